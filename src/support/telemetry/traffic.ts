// Totals of the client requests that one node has served, over all its front ends. It sums the front ends' own latency
// histograms when it is read, so a request costs nothing more here.

import type { RefusedCommand, Vitals } from '../schemas/status.ts'
import { LatencyRecorder, RouteLatency } from './latency.ts'

export type TrafficKind = 'reads' | 'writes' | 'batches' | 'redis'

/** In seconds. Members exchange counts without their bounds, so a change needs a new feature level. */
export const TRAFFIC_BOUNDS: readonly number[] = new LatencyRecorder().bounds

/** A script can answer with any code, which counts as `other`. */
const ERROR_CODES =
  'ERR WRONGTYPE TRYAGAIN UNKNOWN OOM NOAUTH WRONGPASS NOPERM NOSCRIPT EXECABORT CROSSSLOT TOOLARGE other'.split(' ')

/** What the Redis port has served. */
export class RedisCounters {
  connections = 0
  accepted = 0
  rejected = 0
  hits = 0
  misses = 0
  /** By the name of a supported command. */
  readonly commands: Map<string, number> = new Map(['get', 'set'].map((name) => [name, 0]))
  readonly errors: Map<string, number> = new Map(ERROR_CODES.map((code) => [code, 0]))
  /** By command, with the most recent last. `resp/refusals.ts` bounds the names. */
  readonly refused: Map<string, RefusedCommand> = new Map()
  /** The latency of commands on keys. A command counts as a 500 if the cluster could not serve it. */
  readonly latency: RouteLatency = new RouteLatency('RESP', '*', [2, 5])

  countCommand(name: string): void {
    this.commands.set(name, (this.commands.get(name) ?? 0) + 1)
  }

  countRead(isHit: boolean): void {
    if (isHit) this.hits++
    else this.misses++
  }

  countError(message: string): void {
    const code = ERROR_CODES.find((known) => message.startsWith(`${known} `)) ?? 'other'
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1)
  }
}

export class TrafficMeter {
  readonly redis: RedisCounters = new RedisCounters()
  readonly #sources: (readonly [TrafficKind, RouteLatency, isTimed: boolean])[] = []
  #failedOperations = 0
  #shed = 0

  /** Without `isTimed`, the requests are counted but their latency is left out. */
  include(kind: TrafficKind, latency: RouteLatency, isTimed = true): void {
    this.#sources.push([kind, latency, isTimed])
  }

  countShed(): void {
    this.#shed++
  }

  /** A batch is a 200 even if its operations fail. */
  countBatchResult(status: number): void {
    if (status >= 500) this.#failedOperations++
    else if (status === 429) this.#shed++
  }

  totals(): Vitals['traffic'] {
    const latency = [0, ...TRAFFIC_BOUNDS.map(() => 0)]
    const totals = { reads: 0, writes: 0, batches: 0, redis: 0, failed: this.#failedOperations, shed: this.#shed }
    for (const [kind, { byClass }, isTimed] of this.#sources) {
      for (const [statusClass, { count, counts }] of byClass) {
        if (count === 0) continue
        totals[kind] += count
        if (statusClass === '5xx') totals.failed += count
        if (!isTimed) continue
        for (const [index, inBucket] of counts.entries()) latency[index] = (latency[index] ?? 0) + inBucket
      }
    }
    return { ...totals, latency }
  }
}

// Totals of the client requests that one node has served, over all its front ends. It sums the front ends' own latency
// histograms when it is read, so a request costs nothing more here.

import type { Vitals } from '../schemas/status.ts'
import { LatencyRecorder, type RouteLatency } from './latency.ts'

export type TrafficKind = 'reads' | 'writes' | 'batches' | 'redis'

/** In seconds. Members exchange counts without their bounds, so a change needs a new feature level. */
export const TRAFFIC_BOUNDS: readonly number[] = new LatencyRecorder().bounds

export class TrafficMeter {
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

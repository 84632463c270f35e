// Generates a closed-loop load of reads and writes for `quorate bench` and measures it at the client.
// Each worker owns its keys and overwrites them under their causal context, so the load creates no siblings.

import { randomBytes } from 'node:crypto'
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import { kvPath } from '../../clients/client/http.ts'
import { type Answer, expectSuccess, receiptOf } from '../command/answers.ts'
import { CommandError } from '../command/exit-status.ts'
import type { NodeClient } from './node-client.ts'

export interface LoadPlan {
  readonly bucket: string
  /** At least `concurrency`. */
  readonly keys: number
  readonly valueBytes: number
  readonly concurrency: number
  /** 0 to 1. */
  readonly readFraction: number
  readonly durationMs: number
  /** Sent with every read and write. */
  readonly headers: Readonly<Record<string, string | undefined>>
}

export interface OperationStats {
  readonly succeeded: number
  readonly failed: number
  /** Successes whose receipt gave the `strict` or the `linearizable` guarantee. */
  readonly strict: number
  readonly perSecond: number
  /** The latencies of successful operations, or null if there were none. */
  readonly latencyMs: { readonly p50: number; readonly p95: number; readonly p99: number; readonly max: number } | null
}

export interface LoadResult {
  readonly seconds: number
  readonly reads: OperationStats
  readonly writes: OperationStats
  /** The number of failures for each reason. */
  readonly failures: Readonly<Record<string, number>>
}

interface Key {
  readonly path: string
  /** Null until a write was attempted. */
  context: string | null
}

interface Worker {
  readonly node: NodeClient
  readonly keys: readonly Key[]
}

/** The values expire this long after the measurement, in case the command is killed before it deletes them. */
const TTL_MARGIN_SECONDS = 3600
/** Keeps a worker from spinning on a closed port. */
const FAILURE_PAUSE_MS = 50
const FAILURE_REASONS_MAX = 20

export class LoadGenerator {
  /** Unique to this run, so that no existing key is touched. */
  readonly keyPrefix: string = `bench-${randomBytes(6).toString('hex')}-`
  readonly #plan: LoadPlan
  readonly #workers: readonly Worker[]
  readonly #value: Buffer
  readonly #writeHeaders: LoadPlan['headers']
  #stopped = false

  constructor(nodes: readonly NodeClient[], plan: LoadPlan) {
    this.#plan = plan
    this.#value = randomBytes(plan.valueBytes)
    this.#writeHeaders = {
      ...plan.headers,
      'content-type': 'application/octet-stream',
      'quorate-ttl': String(Math.ceil(plan.durationMs / 1000) + TTL_MARGIN_SECONDS),
    }
    this.#workers = Array.from({ length: plan.concurrency }, (_, worker) => ({
      node: nodes[worker % nodes.length] as NodeClient,
      keys: Array.from({ length: Math.ceil((plan.keys - worker) / plan.concurrency) }, (_, index) => ({
        path: kvPath(plan.bucket, this.keyPrefix + (index * plan.concurrency + worker)),
        context: null,
      })),
    }))
  }

  /** Ends `populate` and `measure` after the requests in flight. */
  stop(): void {
    this.#stopped = true
  }

  /** Writes every key once, unmeasured. Throws the first failure. */
  async populate(): Promise<void> {
    const errors: unknown[] = []
    const work = async ({ node, keys }: Worker): Promise<void> => {
      for (const key of keys) if (!this.#stopped && errors.length === 0) await this.#write(node, key)
    }
    await Promise.all(this.#workers.map((worker) => work(worker).catch((error: unknown) => errors.push(error))))
    if (errors.length > 0) throw errors[0]
  }

  /** `onProgress` gets the fraction of the duration that has passed. */
  async measure(onProgress: (fraction: number) => void): Promise<LoadResult> {
    const { durationMs, readFraction } = this.#plan
    const reads = new Recorder()
    const writes = new Recorder()
    const failures = new Map<string, number>()
    const startedAt = performance.now()
    const work = async ({ node, keys }: Worker): Promise<void> => {
      for (let now = performance.now(); !this.#stopped && now - startedAt < durationMs; now = performance.now()) {
        const key = keys[Math.floor(Math.random() * keys.length)] as Key
        const recorder = Math.random() < readFraction ? reads : writes
        try {
          const answer = await (recorder === reads ? this.#read(node, key) : this.#write(node, key))
          recorder.recordSuccess(performance.now() - now, answer)
        } catch (error) {
          if (!(error instanceof CommandError)) throw error
          recorder.failed++
          const reason = error.message.split('\n')[0] ?? ''
          const label = failures.has(reason) || failures.size < FAILURE_REASONS_MAX ? reason : 'other'
          failures.set(label, (failures.get(label) ?? 0) + 1)
          await delay(FAILURE_PAUSE_MS)
        }
        onProgress((now - startedAt) / durationMs)
      }
    }
    await Promise.all(this.#workers.map(work))
    const seconds = (performance.now() - startedAt) / 1000
    return {
      seconds,
      reads: reads.stats(seconds),
      writes: writes.stats(seconds),
      failures: Object.fromEntries(failures),
    }
  }

  /** Deletes the keys that were written. Returns false if some may remain; a worker gives up at its first failure. */
  async cleanUp(): Promise<boolean> {
    const work = async ({ node, keys }: Worker): Promise<boolean> => {
      for (const { path, context } of keys) {
        if (context === null) continue
        const answer = await node.ask('DELETE', path, { headers: { 'quorate-context': context } })
        if (answer.status >= 400) return false
      }
      return true
    }
    return (await Promise.all(this.#workers.map((worker) => work(worker).catch(() => false)))).every(Boolean)
  }

  async #read(node: NodeClient, key: Key): Promise<Answer> {
    const answer = await node.ask('GET', key.path, { headers: this.#plan.headers })
    // 300 lists siblings, which a write with an unknown outcome can leave.
    expectSuccess(answer, false)
    return answer
  }

  async #write(node: NodeClient, key: Key): Promise<Answer> {
    const headers = { ...this.#writeHeaders, 'quorate-context': key.context ?? undefined }
    // A failed write may still have been stored, so the next one must supersede whatever is there.
    key.context = 'latest'
    const answer = await node.ask('PUT', key.path, { headers, body: this.#value })
    expectSuccess(answer, false)
    key.context = answer.headers.get('quorate-context') ?? key.context
    return answer
  }
}

class Recorder {
  failed = 0
  #strict = 0
  readonly #microseconds = createHistogram()

  recordSuccess(ms: number, answer: Answer): void {
    this.#microseconds.record(Math.max(1, Math.round(ms * 1000)))
    if (['strict', 'linearizable'].includes(String(receiptOf(answer)?.['guarantee']))) this.#strict++
  }

  stats(seconds: number): OperationStats {
    const { count } = this.#microseconds
    const ms = (percentile: number): number => this.#microseconds.percentile(percentile) / 1000
    return {
      succeeded: count,
      failed: this.failed,
      strict: this.#strict,
      perSecond: count === 0 ? 0 : Math.round((count / seconds) * 10) / 10,
      latencyMs: count === 0 ? null : { p50: ms(50), p95: ms(95), p99: ms(99), max: ms(100) },
    }
  }
}

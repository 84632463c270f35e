// Counts the latencies and the failures of the requests of `quorate bench`.

import { createHistogram } from 'node:perf_hooks'
import { type Answer, receiptOf } from '../../command/answers.ts'
import type { CommandError } from '../../command/exit-status.ts'

export type Latencies = Readonly<Record<'p50' | 'p95' | 'p99' | 'max', number>>

export interface OperationStats {
  readonly succeeded: number
  readonly failed: number
  /** Successes whose receipt gave the `strict` or the `linearizable` guarantee. */
  readonly strict: number
  readonly perSecond: number
  readonly latencyMs: Latencies | null
}

const FAILURE_REASONS_MAX = 20

export class Recorder {
  failed = 0
  #strict = 0
  readonly #microseconds = createHistogram()

  get succeeded(): number {
    return this.#microseconds.count
  }

  recordSuccess(ms: number, answer: Answer): void {
    this.#microseconds.record(Math.max(1, Math.round(ms * 1000)))
    if (['strict', 'linearizable'].includes(receiptOf(answer)?.guarantee ?? '')) this.#strict++
  }

  /** The latency percentiles of successful operations in milliseconds, or null if there were none. */
  latencies(): Latencies | null {
    const ms = (percentile: number): number => this.#microseconds.percentile(percentile) / 1000
    return this.succeeded === 0 ? null : { p50: ms(50), p95: ms(95), p99: ms(99), max: ms(100) }
  }

  stats(seconds: number): OperationStats {
    const { succeeded, failed } = this
    const perSecond = succeeded === 0 ? 0 : Math.round((succeeded / seconds) * 10) / 10
    return { succeeded, failed, strict: this.#strict, perSecond, latencyMs: this.latencies() }
  }
}

export class FailureCounts {
  readonly #counts = new Map<string, number>()

  add(error: CommandError): void {
    const reason = error.message.split('\n')[0] ?? ''
    const label = this.#counts.has(reason) || this.#counts.size < FAILURE_REASONS_MAX ? reason : 'other'
    this.#counts.set(label, (this.#counts.get(label) ?? 0) + 1)
  }

  byReason(): Record<string, number> {
    return Object.fromEntries(this.#counts)
  }
}

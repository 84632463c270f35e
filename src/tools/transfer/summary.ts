// Counts what a transfer has done, and words it for progress lines and summaries.

import type { Outcome } from './record-job.ts'
import type { Environment } from './environment.ts'

export class Stopwatch {
  readonly #startedAt = performance.now()
  #doneBefore = 0

  /** Leaves the work of an earlier run out of the rate. */
  countFrom(done: number): void {
    this.#doneBefore = done
  }

  rate(done: number): number {
    return this.json(done).perSecond
  }

  json(done: number): { readonly seconds: number; readonly perSecond: number } {
    const seconds = (performance.now() - this.#startedAt) / 1000
    return { seconds, perSecond: Math.round((done - this.#doneBefore) / Math.max(seconds, 0.001)) }
  }

  describe(done: number): string {
    const { seconds, perSecond } = this.json(done)
    return `in ${seconds.toFixed(1)} s (${perSecond}/s)`
  }
}

/** Merges the calls that come before the next microtask, so that a batch of outcomes words only one progress line. */
export function oncePerIteration(show: () => void): () => void {
  let isQueued = false
  const run = (): void => {
    isQueued = false
    show()
  }
  return () => {
    if (!isQueued) void Promise.resolve().then(run)
    isQueued = true
  }
}

/** The most distinct reasons that are counted. A limit is needed, because reasons that name a key are all different. */
const REASONS_MAX = 100

/** The outcomes of the records of an import or a restore. */
export class Tally {
  /** Records that the cluster now holds, whether they had to be written or not. */
  stored = 0
  created = 0
  unchanged = 0
  withSiblings = 0
  kept = 0
  expired = 0
  failed = 0
  /** Whether a bucket's quota has refused a record. */
  isFull = false
  readonly reasons: Map<string, number> = new Map()
  readonly #env: Environment
  readonly #failuresMax: number

  constructor(env: Environment, failuresMax: number) {
    this.#env = env
    this.#failuresMax = failuresMax
  }

  get mustStop(): boolean {
    return this.isFull || this.failed >= this.#failuresMax
  }

  /** Reports a failure at once. `subject` names the record. */
  add(outcome: Outcome, subject: () => string): void {
    if (outcome.type === 'written' || outcome.type === 'unchanged') {
      this.stored++
      if (outcome.type === 'unchanged') this.unchanged++
      else if (outcome.created) this.created++
      if (outcome.siblings > 1) this.withSiblings++
    } else if (outcome.type === 'failed') {
      if (!this.mustStop) this.#env.note(`${subject()}: ${outcome.reason}`)
      this.failed++
      this.isFull ||= outcome.refusal?.code === 'bucket-full'
      const known = this.reasons.get(outcome.reason)
      if (known !== undefined || this.reasons.size < REASONS_MAX) this.reasons.set(outcome.reason, (known ?? 0) + 1)
    } else this[outcome.type]++
  }

  /** Summarizes the failures by reason, if there are too many to read one by one. */
  printReasons(): void {
    if (this.failed > 3)
      for (const [reason, count] of [...this.reasons].slice(0, 10)) this.#env.note(`  ${count} × ${reason}`)
    if (this.mustStop && !this.isFull) this.#env.note(`  stopped at --failures-max ${this.#failuresMax}`)
  }
}

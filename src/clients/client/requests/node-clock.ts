// Estimates a node's wall clock, to tell the node when the client stops waiting for a write.
//
// A node that was frozen reads old requests when it resumes. By then the client has retried elsewhere and may have
// written the key again, so the old write would replace a newer one. The node therefore refuses what arrives after its
// deadline. The estimate starts at the client's own clock, and each error is corrected: a refusal carries the node's
// time, and the `Date` of a response shows a node that is behind.

import { clock } from '../time.ts'

/** A `Date` header is rounded down to the second. */
export const DATE_PRECISION_MS = 1000

export class NodeClock {
  /** The node's time at zero on the `performance.now()` clock, which neither clock steps nor fake timers move. */
  #originMs = clock.originMs
  #lastDate: unknown

  /** The node's time in `ms` from now. */
  after(ms: number): number {
    return Math.ceil(this.#originMs + clock.now() + ms)
  }

  /** Advances the estimate, given that the node's clock has already shown `nowMs`. */
  hasPassed(nowMs: number): void {
    this.#originMs = Math.max(this.#originMs, nowMs - clock.now())
  }

  /** Moves the estimate back if a response's `Date` header shows that it is ahead. The request was sent at `sentAt`. */
  noteDate(date: unknown, sentAt: number): void {
    if (date === this.#lastDate || typeof date !== 'string') return
    this.#lastDate = date
    const originMsMax = Date.parse(date) + DATE_PRECISION_MS - sentAt
    if (originMsMax < this.#originMs) this.#originMs = originMsMax
  }
}

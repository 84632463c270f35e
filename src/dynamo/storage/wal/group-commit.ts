// Adaptive group commit: whether the next WAL batch should wait for more entries. Syncing a batch costs about as much
// as coordinating a whole write, however few entries it holds, so under load a short wait pays off.
// Invariant: a lone write never waits, and no wait lasts beyond `WAIT_MS_MAX` after the previous batch began.

import type { Clock } from '../../../support/ports/clock.ts'

/** A batch with fewer entries does not indicate load. */
const ENTRIES_MIN = 4
const WAIT_MS_MAX = 3

function none(): void {}

export class GroupCommit {
  readonly #clock: Clock
  /** The previous batch's entry count and start time. */
  #lastEntries = 0
  #lastBegun = 0
  /** The wait ends when the next batch has this many entries, or when `#endWait` is called. */
  #wanted = Infinity
  #endWait: () => void = none

  constructor(clock: Clock) {
    this.#clock = clock
  }

  begun(entries: number, now: number): void {
    this.#lastBegun = now
    this.#lastEntries = entries
  }

  /** Reports how many entries the next batch now holds. */
  holds(entries: number): void {
    if (entries >= this.#wanted) this.#endWait()
  }

  /**
   * Whether a batch with this many entries should wait for more. A batch as large as the previous one does not wait:
   * the writers acknowledged by that one have probably all returned.
   */
  isWorthWaiting(entries: number): boolean {
    if (this.#lastEntries < ENTRIES_MIN || entries >= this.#lastEntries) return false
    return this.#clock.monotonic() < this.#lastBegun + WAIT_MS_MAX
  }

  /** Resolves when the next batch is as large as the previous one, or at the deadline. */
  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#endWait = (): void => {
        timer.cancel()
        this.#wanted = Infinity
        this.#endWait = none
        resolve()
      }
      this.#wanted = this.#lastEntries
      const leftMs = this.#lastBegun + WAIT_MS_MAX - this.#clock.monotonic()
      const timer = this.#clock.after(Math.max(0, leftMs), () => this.#endWait())
    })
  }
}

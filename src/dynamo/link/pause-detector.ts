// Detects that this process was paused (stopped, or its machine suspended) for so long that its peers will have timed
// it out. After such a pause a link counts as responsive only once something has been received on it again.

export class PauseDetector {
  readonly #longMs: number
  #seenAt: number
  #endedAt = -Infinity

  /** `longMs` is the failure timeout of the peers. */
  constructor(longMs: number, now: number) {
    this.#longMs = longMs
    this.#seenAt = now
  }

  /** Returns true if a pause has just ended. Call it much more often than once per `longMs`. */
  noticePause(now: number): boolean {
    const isLong = now - this.#seenAt > this.#longMs
    if (isLong) this.#endedAt = now
    this.#seenAt = now
    return isLong
  }

  /**
   * Whether no pause has occurred since `heardAt`. This includes one that `noticePause` has not seen yet, as requests may be
   * read before timers run.
   */
  hasRunSince(heardAt: number, now: number): boolean {
    return heardAt >= this.#endedAt && now - this.#seenAt <= this.#longMs
  }
}

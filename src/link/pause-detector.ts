// Whether this process itself stood still (stopped, or its machine asleep), for so long that the others will have given it up. Then no
// link is taken for good before something was heard on it again. Knows nothing of links.

export class PauseDetector {
  readonly #longMs: number
  #seenAt: number
  #endedAt = -Infinity

  /** `longMs`: others wait no longer than that. */
  constructor(longMs: number, now: number) {
    this.#longMs = longMs
    this.#seenAt = now
  }

  /** To be called far more often than once in `longMs`. True: it has just ended. */
  isOver(now: number): boolean {
    const isLong = now - this.#seenAt > this.#longMs
    if (isLong) this.#endedAt = now
    this.#seenAt = now
    return isLong
  }

  /** What was heard at that time still holds. Requests may be read before any timer runs. */
  isSince(heardAt: number, now: number): boolean {
    return heardAt >= this.#endedAt && now - this.#seenAt <= this.#longMs
  }
}

// How long a member may leave a heartbeat unanswered before its link is closed: phi accrual (Hayashibara, Défago, Yared
// and Katayama, 2004) over its response times. A consistently slow member is not declared dead, and one that timed out
// although it was alive gets more time for a while.
// Invariant: the timeout is between the minimum and three times the minimum.

/**
 * The smoothing factor. It is smaller than that of TCP's round-trip estimate (RFC 6298), so one late reply counts for a
 * few dozen samples.
 */
const WEIGHT = 1 / 32
/**
 * Four standard deviations above the mean: phi is 4.5, or one reply in 30,000 if response times were normally
 * distributed.
 */
const DEVIATIONS = 4
const MAX_FACTOR = 3

export class AdaptiveTimeout {
  readonly #minMs: number
  #meanMs: number | null = null
  #variance = 0

  /** `minMs` is allowed however fast the replies have been, because any process may pause briefly. */
  constructor(minMs: number) {
    this.#minMs = minMs
  }

  /** Records a response time. */
  answered(afterMs: number): void {
    if (this.#meanMs === null) {
      this.#meanMs = afterMs
      this.#variance = (afterMs / 2) ** 2
      return
    }
    const off = afterMs - this.#meanMs
    this.#meanMs += WEIGHT * off
    this.#variance = (1 - WEIGHT) * (this.#variance + WEIGHT * off * off)
  }

  /**
   * Records that the member timed out although it was alive. Otherwise the slowest replies would never be sampled, and
   * a member that is slightly slower than the timeout would time out forever. The sample is capped, so a long outage
   * does not delay the detection of a real failure.
   */
  noteFalseTimeout(silentMs: number): void {
    this.answered(Math.min(silentMs, this.#minMs))
  }

  /** The time within which nearly all replies arrive. After it, the member is probed through other members. */
  get usualMs(): number {
    return (this.#meanMs ?? 0) + DEVIATIONS * Math.sqrt(this.#variance)
  }

  /** The timeout after which the link is closed. */
  get maxMs(): number {
    return Math.min(this.#minMs + this.usualMs, MAX_FACTOR * this.#minMs)
  }
}

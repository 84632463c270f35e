// How long a member may leave a question unanswered before it counts as gone: phi accrual (Hayashibara, Défago, Yared, Katayama 2004) over
// the times that its answers took. A person who always answers slowly is not thought dead for it; one who fell silent once, and was well,
// is given more time for a while. Knows nothing of links or clocks. Invariant: never less than the least, never more than three times it.

/** Like the smoothed round trip of TCP (RFC 6298), but slower: a single late answer is remembered for some dozens of others. */
const WEIGHT = 1 / 32
/** Four standard deviations beyond the mean: phi is 4.5, one answer in 30,000 if times were normally distributed. */
const DEVIATIONS = 4
const MAX_FACTOR = 3

export class AdaptiveTimeout {
  readonly #minMs: number
  #meanMs: number | null = null
  #variance = 0

  /** `minMs`: what is always given, however quick the answers were; a short pause is nothing unusual for anybody. */
  constructor(minMs: number) {
    this.#minMs = minMs
  }

  /** An answer came after so long. */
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
   * It was given up after that silence, and was alive: an answer that nobody waited for. Without this the slowest answers would never
   * count, and who takes a little longer than the least would be given up for ever. One that lasted for hours teaches no more than a short
   * one: the next may be a death.
   */
  noteFalseTimeout(silentMs: number): void {
    this.answered(Math.min(silentMs, this.#minMs))
  }

  /** Hardly any answer takes longer: from then on something may be wrong. */
  get usualMs(): number {
    return (this.#meanMs ?? 0) + DEVIATIONS * Math.sqrt(this.#variance)
  }

  /** From then on it is taken for gone. */
  get maxMs(): number {
    return Math.min(this.#minMs + this.usualMs, MAX_FACTOR * this.#minMs)
  }
}

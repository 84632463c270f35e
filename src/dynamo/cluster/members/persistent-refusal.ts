// Decides when refusals by peers have lasted long enough that this node must stop. A single refusal proves little:
// members refuse a name while another process or storage seems alive under it, and a crashed one seems alive until the
// failure timeout. An address may also have been reused by an unrelated node. So only refusals that outlast the failure
// timeout count.

/**
 * After this many failure timeouts without a refusal, the next one starts a new series. A refused node retries much
 * sooner.
 */
const FORGOTTEN_AFTER = 10

export class PersistentRefusal {
  readonly #silenceMs: number
  /** The times of the first and the last refusal of the current series. */
  #since = -Infinity
  #lastAt = -Infinity
  /** The peers whose recent refusal still stands, with its time. */
  readonly #refusers = new Map<string | null, number>()

  /** `silenceMs` is the failure timeout. */
  constructor(silenceMs: number) {
    this.#silenceMs = silenceMs
  }

  /**
   * Records a refusal; `by` is null if the peer does not matter. Returns whether the series has outlasted the failure
   * timeout.
   */
  refuse(now: number, by: string | null = null): boolean {
    for (const [refuser, at] of this.#refusers) if (now - at > this.#silenceMs) this.#refusers.delete(refuser)
    this.#refusers.set(by, now)
    if (now - this.#lastAt > FORGOTTEN_AFTER * this.#silenceMs) this.#since = now
    this.#lastAt = now
    return now - this.#since > this.#silenceMs
  }

  /**
   * Records that a member has admitted this node, or all have if `by` is null. Other refusals stand, but the series
   * restarts, since those members may yet catch up.
   */
  accept(by: string | null = null): void {
    this.#lastAt = -Infinity
    if (by === null) this.#refusers.clear()
    else this.#refusers.delete(by)
  }

  isRefused(now: number): boolean {
    for (const at of this.#refusers.values()) if (now - at <= this.#silenceMs) return true
    return false
  }
}

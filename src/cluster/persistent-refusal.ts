// Whether this node has to go, since others refuse it: one refusal says little. Members refuse a name as long as they hear another process, or
// another storage, under it, and one that died without a word is heard until its silence has lasted; an address may be a stranger's by now, while
// the others are right. What lasts is true. Pure.

/** A refusal so many silences ago is another matter. Whoever is refused comes again much sooner. */
const FORGOTTEN_AFTER = 10

export class PersistentRefusal {
  readonly #silenceMs: number
  /** When it was refused first, and last. */
  #since = -Infinity
  #lastAt = -Infinity
  /** Who has refused lately and not taken it back, and when. */
  readonly #refusers = new Map<string | null, number>()

  /** `silenceMs`: a member that was not heard for so long is gone. */
  constructor(silenceMs: number) {
    this.#silenceMs = silenceMs
  }

  /** Once more; `by`: null where it does not matter who. True: it has lasted. */
  refuse(now: number, by: string | null = null): boolean {
    for (const [refuser, at] of this.#refusers) if (now - at > this.#silenceMs) this.#refusers.delete(refuser)
    this.#refusers.set(by, now)
    if (now - this.#lastAt > FORGOTTEN_AFTER * this.#silenceMs) this.#since = now
    this.#lastAt = now
    return now - this.#since > this.#silenceMs
  }

  /** A member takes this node in; null: all do. What others said stands, but has to last anew: they may yet learn better. */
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

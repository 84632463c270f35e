// Limits a recurring log message to its first occurrence and then one per interval.
// Invariant: memory is bounded, even though keys may contain names chosen by unauthenticated peers.

const INTERVAL_MS = 60_000
const KEYS_MAX = 1000

export class LogRateLimiter {
  readonly #monotonic: () => number
  readonly #loggedAt = new Map<string, number>()

  constructor(monotonic: () => number) {
    this.#monotonic = monotonic
  }

  /** Returns true if the key was not logged within the interval, and assumes that the caller logs it now. */
  isDue(...key: readonly (string | null)[]): boolean {
    const text = key.join('\n')
    const now = this.#monotonic()
    const loggedAt = this.#loggedAt.get(text)
    if (loggedAt !== undefined && now - loggedAt < INTERVAL_MS) return false
    if (loggedAt === undefined && this.#loggedAt.size >= KEYS_MAX) this.#loggedAt.clear()
    this.#loggedAt.set(text, now)
    return true
  }
}

// What happens again and again and is to be said seldom: the first time, and then once an interval. Decides only whether it is due.
// Invariant: what strangers make up as names takes bounded memory.

const INTERVAL_MS = 60_000
const KEYS_MAX = 1000

export class LogRateLimiter {
  readonly #monotonic: () => number
  readonly #loggedAt = new Map<string, number>()

  constructor(monotonic: () => number) {
    this.#monotonic = monotonic
  }

  /** True where nobody was told so within the interval; whoever asks tells then. */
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

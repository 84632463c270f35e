// Collects the violations that checkers find. Each names its guarantee, so that reports and mutant runs can show which
// check caught a bug.

/** What a violation can name: the guarantees, `listing`, and `crash` for an assertion or an exception inside a node. */
export const GUARANTEES: readonly string[] = [...Array.from({ length: 23 }, (_, i) => `G${i + 1}`), 'listing', 'crash']

export interface Violation {
  /** One of `GUARANTEES`. */
  readonly guarantee: string
  /** Simulated milliseconds. */
  readonly at: number
  readonly what: string
}

/** The limit is per guarantee, so that many violations of one cannot hide those of another. */
const KEPT_MAX = 20

export class Violations {
  readonly found: Violation[] = []
  readonly #now: () => number
  readonly #trace: (event: string) => void

  constructor(now: () => number, trace: (event: string) => void) {
    this.#now = now
    this.#trace = trace
  }

  has(guarantee: string): boolean {
    return this.found.some((violation) => violation.guarantee === guarantee)
  }

  add(guarantee: string, what: string): void {
    this.#trace(`VIOLATION ${guarantee} ${what}`)
    const kept = this.found.filter((violation) => violation.guarantee === guarantee).length
    if (kept < KEPT_MAX) this.found.push({ guarantee, at: this.#now(), what })
  }
}

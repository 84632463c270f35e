// Collects the violations that checkers find. Each names its guarantee, so that reports and mutant runs can show which
// check caught a bug. A checker that excuses everything finds nothing, so its verdicts are counted too.

/**
 * What a violation can name: the guarantees, `listing`, `refusals` for the rules of quotas and standbys, and `crash` for
 * an assertion or an exception inside a node.
 */
export const GUARANTEES: readonly string[] = [
  ...Array.from({ length: 27 }, (_, i) => `G${i + 1}`),
  'listing',
  'refusals',
  'crash',
]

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
  /** Counts by `<checker>: judged` and `<checker>: excused, <reason>`. */
  readonly verdicts: Map<string, number> = new Map()
  readonly #now: () => number
  readonly #trace: (event: string) => void

  constructor(now: () => number, trace: (event: string) => void) {
    this.#now = now
    this.#trace = trace
  }

  has(guarantee: string): boolean {
    return this.found.some((violation) => violation.guarantee === guarantee)
  }

  /** Counts one case of a checker, as excused by the first of `excuses` that is not false. True if there is none. */
  judges(checker: string, ...excuses: readonly (string | false)[]): boolean {
    const excuse = excuses.find(Boolean)
    const name = excuse ? `${checker}: excused, ${excuse}` : `${checker}: judged`
    this.verdicts.set(name, (this.verdicts.get(name) ?? 0) + 1)
    return !excuse
  }

  add(guarantee: string, what: string): void {
    this.#trace(`VIOLATION ${guarantee} ${what}`)
    const kept = this.found.filter((violation) => violation.guarantee === guarantee).length
    if (kept < KEPT_MAX) this.found.push({ guarantee, at: this.#now(), what })
  }
}

// The options and the result of a scenario: violations, injected faults and metrics. Every violation is counted, but
// only the first messages are kept.

import type { SeededRandom } from '../../src/simulator/seeded-random.ts'

export interface ScenarioOptions {
  /** The duration of the load and faults, if the scenario is not limited by `cycles`. */
  readonly seconds: number
  /** The number of faults of each kind, or 0 to inject faults until `seconds` have passed. */
  readonly cycles: number
  /** Whether to run the short form that the integration tests use. */
  readonly short: boolean
  /** For the upgrade scenarios: the version of the release to start from, if not the latest. */
  readonly from?: string | undefined
  /**
   * The source of all random choices; each user takes its own fork. A seed repeats the choices, but not the timing of
   * the processes.
   */
  readonly random: SeededRandom
  readonly printStatus: (line: string) => void
}

export type Scenario = (options: ScenarioOptions) => Promise<Verdict>

/** One convergence after faults: the number of divergent keys and the time to repair them. */
export interface Convergence {
  readonly keys: number
  readonly seconds: number
}

const MESSAGES_MAX = 50

export class Verdict {
  readonly #messages: string[] = []
  #violations = 0
  readonly metrics: Record<string, number | string> = {}
  /** The number of injected faults of each kind. */
  readonly injected: Record<string, number> = {}
  /** The parts that could not run on this system, each with its reason. */
  readonly skipped: Record<string, string> = {}
  /** The number of writes with each outcome. Retries of a write count once. */
  readonly writes: Record<'acknowledged' | 'failed' | 'unknown', number> = { acknowledged: 0, failed: 0, unknown: 0 }
  /** Sloppy puts whose coordinator could reach W nodes for the whole request. */
  readonly sloppy: Record<'sent' | 'acknowledged', number> = { sent: 0, acknowledged: 0 }
  readonly convergences: Convergence[] = []

  violate(what: string): void {
    this.#violations++
    if (this.#messages.length < MESSAGES_MAX) this.#messages.push(what)
  }

  /** Records the violation `what` unless `holds` is true. */
  hold(holds: boolean, what: string): boolean {
    if (!holds) this.violate(what)
    return holds
  }

  count(metric: string, by: number = 1): void {
    const before = this.metrics[metric]
    this.metrics[metric] = (typeof before === 'number' ? before : 0) + by
  }

  /** Counts an injected fault. */
  inject(fault: string): void {
    this.injected[fault] = (this.injected[fault] ?? 0) + 1
  }

  skip(what: string, why: string): this {
    this.skipped[what] = why
    return this
  }

  get violated(): number {
    return this.#violations
  }

  get violations(): readonly string[] {
    return this.#messages
  }
}

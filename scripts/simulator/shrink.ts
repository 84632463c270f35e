// Shrinks a failing seed to a short scenario that violates the same guarantee, with less time and fewer nodes, faults,
// clients and operations. This is delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing
// Input", TSE 2002). The result is always a scenario that was run and failed.

import { invariant } from '../../src/errors.ts'
import type { SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import type { Violation } from '../../src/simulator/reports/violation.ts'
import type { Actions } from '../../src/simulator/world.ts'

/** A seed with some parts left out. */
export interface Scenario {
  readonly plan: SeedPlan
  readonly leftOut: Actions
  readonly activeUntilMs: number
}

/** The result of running a scenario. */
export interface Ending {
  /** The first violation of the guarantee, or null if it held. */
  readonly violation: Violation | null
  /** The faults and operations that were started. */
  readonly done: Actions
}

export interface ShrinkOptions {
  readonly play: (scenario: Scenario) => Promise<Ending>
  /** The maximum number of scenarios to run. */
  readonly triesMax: number
  readonly onProgress: (tries: number, done: Actions) => void
}

/** Operations are named `client:number`. */
const clientOf = (operation: string): string => operation.slice(0, operation.indexOf(':'))

const NODES_MIN = 3

export class Shrinker {
  readonly #options: ShrinkOptions
  #scenario: Scenario
  #ending: Ending
  #tries = 0

  /** `ending` is the result of `scenario`, and must have a violation. */
  constructor(scenario: Scenario, ending: Ending, options: ShrinkOptions) {
    invariant(ending.violation !== null, 'only a failing scenario can be shrunk')
    this.#options = options
    this.#scenario = scenario
    this.#ending = ending
  }

  get ending(): Ending {
    return this.#ending
  }

  get tries(): number {
    return this.#tries
  }

  async shrink(): Promise<Scenario> {
    await this.#withLessTime()
    await this.#withFewerNodes()
    for (let before = Infinity; this.#size < before && !this.#isOver;) {
      before = this.#size
      await this.#without(
        'faults',
        [...this.#ending.done.faults].map((fault) => [fault]),
      )
      await this.#without('operations', this.#byClient())
      await this.#without(
        'operations',
        [...this.#ending.done.operations].map((operation) => [operation]),
      )
      await this.#withLessTime()
    }
    await this.#withFewerNodes()
    return this.#scenario
  }

  get #size(): number {
    return this.#ending.done.faults.size + this.#ending.done.operations.size
  }

  get #isOver(): boolean {
    return this.#tries >= this.#options.triesMax
  }

  #byClient(): string[][] {
    const clients = Map.groupBy(this.#ending.done.operations, clientOf)
    return [...clients.values()]
  }

  /** Drops everything after the violation. */
  async #withLessTime(): Promise<void> {
    const { violation } = this.#ending
    if (violation && violation.at < this.#scenario.activeUntilMs)
      await this.#try({ ...this.#scenario, activeUntilMs: violation.at })
  }

  /**
   * Fewer nodes give an entirely different history from the same random streams, so the violation may no longer occur.
   */
  async #withFewerNodes(): Promise<void> {
    const { plan } = this.#scenario
    const least = Math.max(NODES_MIN, ...plan.buckets.map(({ settings }) => Math.min(settings.n, plan.nodes)))
    for (let nodes = least; nodes < plan.nodes && !this.#isOver; nodes++)
      if (await this.#try({ ...this.#scenario, plan: { ...plan, nodes } })) return
  }

  /** Runs ddmin over the groups: it removes ever smaller chunks for as long as the scenario still fails. */
  async #without(what: 'faults' | 'operations', groups: readonly (readonly (number | string)[])[]): Promise<void> {
    let left = groups
    for (let parts = 1; left.length > 0 && !this.#isOver;) {
      const size = Math.ceil(left.length / parts)
      let isShorter = false
      for (let from = 0; from < left.length && !this.#isOver;) {
        const without = left.slice(from, from + size).flat()
        if (await this.#try({ ...this.#scenario, leftOut: this.#more(what, without) })) {
          isShorter = true
          left = left.toSpliced(from, size)
        } else from += size
      }
      if (size === 1 && !isShorter) return
      parts = Math.min(left.length, isShorter ? parts : 2 * parts)
      if (parts === 0) return
    }
  }

  #more(what: 'faults' | 'operations', names: readonly (number | string)[]): Actions {
    const { leftOut } = this.#scenario
    return { ...leftOut, [what]: new Set([...leftOut[what], ...names]) }
  }

  async #try(scenario: Scenario): Promise<boolean> {
    this.#tries++
    const ending = await this.#options.play(scenario)
    this.#options.onProgress(this.#tries, this.#ending.done)
    if (ending.violation === null) return false
    this.#scenario = scenario
    this.#ending = ending
    return true
  }
}

// Takes the steps of membership on copies of a cluster's state.

import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { type Counterexample, type Order, Stepper, type Visit } from '../search.ts'
import { settle } from './background.ts'
import type { TableCheck } from './released.ts'
import { BrokenRule, type Setup, State } from './state.ts'
import { type Step, stepsAfter } from './steps.ts'
import { checkWayOut } from './way-out.ts'
import { writeEverywhere } from './writes.ts'

export interface MembershipOptions {
  /** How many of the steps may be commands. */
  readonly commandsMax: number
  readonly rules: readonly number[]
  readonly checkTable: TableCheck
}

interface MembershipVisit extends Visit {
  readonly state: State
  readonly commands: number
}

/** Takes steps from the initial state, and checks the rules after each. */
export class MembershipStepper extends Stepper<MembershipVisit, Step> {
  readonly #start: MembershipVisit
  readonly #options: MembershipOptions
  readonly #withWayOut = new Set<string>()

  constructor(setup: Setup, options: MembershipOptions) {
    super()
    const state = State.initial(setup, options.rules)
    writeEverywhere(state)
    this.#start = { state, steps: [], commands: 0 }
    this.#options = options
  }

  stepsAfter({ state }: MembershipVisit): Step[] {
    return stepsAfter(state)
  }

  /** Most steps are commands, so the kind is drawn first. Otherwise few changes would make progress. */
  orderOfWalk(random: SeededRandom): Order<Step> {
    const kindsOf = (steps: readonly Step[]): Step[][] => [...Map.groupBy(steps, ({ kind }) => kind).values()]
    return { sort: (steps) => random.shuffle(kindsOf(steps)).flatMap((alike) => random.shuffle(alike)) }
  }

  /** `seen` has the fewest commands that have led to each state. */
  async take(
    from: MembershipVisit,
    step: Step,
    seen: Map<string, number>,
  ): Promise<MembershipVisit | Counterexample | null> {
    const { commandsMax, rules, checkTable } = this.#options
    const commands = from.commands + Number(step.kind === 'command')
    if (commands > commandsMax) return null
    const state = from.state.copy()
    const steps = [...from.steps, step.text]
    try {
      if (!(await step.take(state))) return null
      for (const name of step.names) state.touched.add(name)
      await settle(state)
      writeEverywhere(state)
      const key = state.key()
      if ((seen.get(key) ?? Infinity) <= commands) return null
      seen.set(key, commands)
      for (const { table } of state.nodes.values()) checkTable(table)
      if (rules.includes(5)) await checkWayOut(state, this.#withWayOut)
      return { state, steps, commands }
    } catch (error) {
      if (!(error instanceof BrokenRule)) throw new Error(`after: ${steps.join('; ')}`, { cause: error })
      return { rule: error.rule, what: error.message, steps }
    }
  }

  async replay(
    texts: readonly string[],
    seen: Map<string, number> = new Map(),
  ): Promise<MembershipVisit | Counterexample> {
    let visit = this.#start
    seen.set(visit.state.key(), 0)
    for (const text of texts) {
      const step = stepsAfter(visit.state).find((one) => one.text === text)
      const next = step ? await this.take(visit, step, seen) : null
      if (next && 'rule' in next) return next
      visit = next ?? visit
    }
    return visit
  }
}

// A breadth-first search over the states of a cluster, so the first sequence that breaks a rule is a shortest one.

import { settle } from './background.ts'
import type { TableCheck } from './released.ts'
import { BrokenRule, type Setup, State } from './state.ts'
import { type Step, stepsAfter } from './steps.ts'
import { checkWayOut } from './way-out.ts'
import { writeEverywhere } from './writes.ts'

export interface SearchOptions {
  /** The texts of the steps with which every sequence begins. They count towards the limits. */
  readonly first: readonly string[]
  readonly stepsMax: number
  /** How many of the steps may be commands. */
  readonly commandsMax: number
  readonly rules: readonly number[]
  readonly checkTable: TableCheck
  /** Selects the states from which a search takes its last step, by index, and the walks, by seed. */
  readonly isInShare?: (index: number) => boolean
}

export interface Counterexample {
  readonly rule: number
  readonly what: string
  readonly steps: readonly string[]
}

export interface SearchResult {
  readonly states: number
  /** Null if no sequence breaks a rule. */
  readonly counterexample: Counterexample | null
}

export interface Visit {
  readonly state: State
  readonly steps: readonly string[]
  readonly commands: number
}

/** Takes steps from the initial state, and checks the rules after each. */
export class Stepper {
  readonly start: Visit
  readonly #options: SearchOptions
  readonly #withWayOut = new Set<string>()

  constructor(setup: Setup, options: SearchOptions) {
    const state = State.initial(setup, options.rules)
    writeEverywhere(state)
    this.start = { state, steps: [], commands: 0 }
    this.#options = options
  }

  /** Null if the step is impossible, or leads to a known state. `seen` has the fewest commands that have led to each state. */
  async take(from: Visit, step: Step, seen: Map<string, number>): Promise<Visit | Counterexample | null> {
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

  /** Takes the steps with these texts, and skips those that lead to no new state. */
  async replay(texts: readonly string[], seen: Map<string, number> = new Map()): Promise<Visit | Counterexample> {
    let visit = this.start
    seen.set(visit.state.key(), 0)
    for (const text of texts) {
      const step = stepsAfter(visit.state).find((one) => one.text === text)
      const next = step ? await this.take(visit, step, seen) : null
      if (next && 'rule' in next) return next
      visit = next ?? visit
    }
    return visit
  }

  /** Takes the first steps of every sequence. Throws a `RangeError` if one of them is impossible. */
  async begin(seen: Map<string, number>): Promise<Visit | Counterexample> {
    const { first } = this.#options
    const begun = await this.replay(first, seen)
    const skipped = first.find((text, i) => begun.steps[i] !== text)
    if (skipped === undefined || 'rule' in begun) return begun
    throw new RangeError(`"${skipped}" is not a step that leads to a new state there`)
  }
}

/** Throws a `RangeError` if one of the first steps is impossible. */
export async function search(setup: Setup, options: SearchOptions): Promise<SearchResult> {
  const stepper = new Stepper(setup, options)
  const seen = new Map<string, number>()
  const begun = await stepper.begin(seen)
  if ('rule' in begun) return { states: seen.size, counterexample: begun }

  let frontier = [begun]
  for (let depth = begun.steps.length + 1; depth <= options.stepsMax; depth++) {
    const next: Visit[] = []
    const isLast = depth === options.stepsMax
    for (const [index, from] of frontier.entries()) {
      if (isLast && options.isInShare?.(index) === false) continue
      for (const step of stepsAfter(from.state)) {
        const reached = await stepper.take(from, step, seen)
        if (reached && 'rule' in reached) return { states: seen.size, counterexample: reached }
        if (reached && !isLast) next.push(reached)
      }
    }
    frontier = next
  }
  return { states: seen.size, counterexample: null }
}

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

interface Visit {
  readonly state: State
  readonly steps: readonly string[]
  readonly commands: number
}

/** Throws a `RangeError` if one of the first steps is impossible. */
export async function search(setup: Setup, options: SearchOptions): Promise<SearchResult> {
  const { first, stepsMax, commandsMax, rules, checkTable } = options
  const initial = State.initial(setup, rules)
  writeEverywhere(initial)
  /** The fewest commands that have led to each state. */
  const seen = new Map([[initial.key(), 0]])
  const withWayOut = new Set<string>()

  /** Null if the step is impossible, or leads to a known state. */
  const visitAfter = async (from: Visit, step: Step): Promise<Visit | null> => {
    const commands = from.commands + Number(step.isCommand)
    const state = from.state.copy()
    if (commands > commandsMax || !(await step.take(state))) return null
    for (const name of step.names) state.touched.add(name)
    await settle(state)
    writeEverywhere(state)
    const key = state.key()
    if ((seen.get(key) ?? Infinity) <= commands) return null
    seen.set(key, commands)
    for (const { table } of state.nodes.values()) checkTable(table)
    if (rules.includes(5)) await checkWayOut(state, withWayOut)
    return { state, steps: [...from.steps, step.text], commands }
  }

  let frontier: Visit[] = [{ state: initial, steps: [], commands: 0 }]
  for (let depth = 1; depth <= stepsMax; depth++) {
    const next: Visit[] = []
    for (const from of frontier) {
      for (const step of stepsAfter(from.state)) {
        if (depth <= first.length && step.text !== first[depth - 1]) continue
        try {
          const visit = await visitAfter(from, step)
          if (visit && depth < stepsMax) next.push(visit)
        } catch (error) {
          const steps = [...from.steps, step.text]
          if (!(error instanceof BrokenRule)) throw new Error(`after: ${steps.join('; ')}`, { cause: error })
          return { states: seen.size, counterexample: { rule: error.rule, what: error.message, steps } }
        }
      }
    }
    if (depth <= first.length && seen.size <= depth)
      throw new RangeError(`"${first[depth - 1]}" is not a step that leads to a new state there`)
    frontier = next
  }
  return { states: seen.size, counterexample: null }
}

// A breadth-first search over the states of a cluster, so the first sequence that breaks a rule is a shortest one. A
// `Stepper` supplies the states and the steps of what is explored.

import type { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'

export interface SearchOptions {
  /** The texts of the steps with which every sequence begins. They count towards the limits. */
  readonly first: readonly string[]
  readonly stepsMax: number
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

export interface Step {
  readonly text: string
}

export interface Order<S extends Step> {
  sort(steps: readonly S[]): S[]
}

/** A state, and the texts of the steps that have led to it. */
export interface Visit {
  readonly steps: readonly string[]
}

/** Takes steps from an initial state, and checks the rules after each. */
export abstract class Stepper<V extends Visit = Visit, S extends Step = Step> {
  abstract stepsAfter(visit: V): readonly S[]

  /** Null if the step is impossible, or leads to a state in `seen`. */
  abstract take(from: V, step: S, seen: Map<string, number>): Promise<V | Counterexample | null>

  /** Takes the steps with these texts, and skips those that `take` does not. */
  abstract replay(texts: readonly string[], seen?: Map<string, number>): Promise<V | Counterexample>

  /** The order in which one random walk tries its next steps. */
  abstract orderOfWalk(random: SeededRandom): Order<S>

  /** Takes the first steps of every sequence. Throws a `RangeError` if one of them is impossible. */
  async begin(first: readonly string[], seen: Map<string, number>): Promise<V | Counterexample> {
    const begun = await this.replay(first, seen)
    const skipped = first.find((text, i) => begun.steps[i] !== text)
    if (skipped === undefined || 'rule' in begun) return begun
    throw new RangeError(`"${skipped}" is not a step that leads to a new state there`)
  }
}

/** Throws a `RangeError` if one of the first steps is impossible. */
export async function search(stepper: Stepper, options: SearchOptions): Promise<SearchResult> {
  const seen = new Map<string, number>()
  const begun = await stepper.begin(options.first, seen)
  if ('rule' in begun) return { states: seen.size, counterexample: begun }

  let frontier = [begun]
  for (let depth = begun.steps.length + 1; depth <= options.stepsMax; depth++) {
    const next: Visit[] = []
    const isLast = depth === options.stepsMax
    for (const [index, from] of frontier.entries()) {
      if (isLast && options.isInShare?.(index) === false) continue
      for (const step of stepper.stepsAfter(from)) {
        const reached = await stepper.take(from, step, seen)
        if (reached && 'rule' in reached) return { states: seen.size, counterexample: reached }
        if (reached && !isLast) next.push(reached)
      }
    }
    frontier = next
  }
  return { states: seen.size, counterexample: null }
}

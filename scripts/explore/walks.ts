// Random walks, which reach far beyond the depth of the exhaustive search. A walk that breaks a rule is shortened.

import { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import type { Counterexample, SearchOptions, SearchResult, Stepper, Visit } from './search.ts'

export interface WalkOptions extends SearchOptions {
  readonly walks: number
  /** The seed of the first walk. Each further walk has the next number. */
  readonly seed: number
}

/** Throws a `RangeError` if one of the first steps is impossible. */
export async function walkAtRandom(stepper: Stepper, options: WalkOptions): Promise<SearchResult> {
  let states = 0
  for (let seed = options.seed; seed < options.seed + options.walks; seed++) {
    if (options.isInShare?.(seed) === false) continue
    const end = await walk(stepper, new SeededRandom(`walk ${seed}`), options)
    states += end.steps.length
    if ('rule' in end) return { states, counterexample: await shortened(stepper, end) }
  }
  return { states, counterexample: null }
}

async function walk(
  stepper: Stepper,
  random: SeededRandom,
  { first, stepsMax }: SearchOptions,
): Promise<Visit | Counterexample> {
  const seen = new Map<string, number>()
  const order = stepper.orderOfWalk(random)
  let at = await stepper.begin(first, seen)
  while (!('rule' in at) && at.steps.length < stepsMax) {
    let next: Visit | Counterexample | null = null
    for (const step of order.sort(stepper.stepsAfter(at))) next ??= await stepper.take(at, step, seen)
    if (next === null) break
    at = next
  }
  return at
}

/** Leaves out steps for as long as the same rule breaks. */
async function shortened(stepper: Stepper, found: Counterexample): Promise<Counterexample> {
  for (const i of found.steps.keys()) {
    const end = await stepper.replay(found.steps.toSpliced(i, 1))
    if ('rule' in end && end.rule === found.rule) return shortened(stepper, end)
  }
  return found
}

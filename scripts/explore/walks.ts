// Random walks, which reach far beyond the depth of the exhaustive search. A walk that breaks a rule is shortened.

import { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import type { Counterexample, SearchOptions, SearchResult, Step, Stepper, Visit } from './search.ts'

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

async function walk(stepper: Stepper, random: SeededRandom, { first, stepsMax }: SearchOptions): Promise<Visit | Counterexample> {
  const seen = new Map<string, number>()
  let at = await stepper.begin(first, seen)
  while (!('rule' in at) && at.steps.length < stepsMax) {
    let next: Visit | Counterexample | null = null
    for (const step of inRandomOrder(stepper.stepsAfter(at), random)) next ??= await stepper.take(at, step, seen)
    if (next === null) break
    at = next
  }
  return at
}

/** Most steps are of one kind, so the kind is drawn first. Otherwise little would make progress. */
function inRandomOrder(steps: readonly Step[], random: SeededRandom): Step[] {
  const byKind = Map.groupBy(steps, ({ kind }) => kind)
  return random.shuffle([...byKind.values()]).flatMap((alike) => random.shuffle(alike))
}

/** Leaves out steps for as long as the same rule breaks. */
async function shortened(stepper: Stepper, found: Counterexample): Promise<Counterexample> {
  for (const i of found.steps.keys()) {
    const end = await stepper.replay(found.steps.toSpliced(i, 1))
    if ('rule' in end && end.rule === found.rule) return shortened(stepper, end)
  }
  return found
}

// Runs a search and its walks for each setup, and prints what they find.

import { refuse } from '../support/command-line.ts'
import { search, type SearchOptions, type Stepper } from './search.ts'
import { walkAtRandom, type WalkOptions } from './walks.ts'

export interface Exploration {
  /** Names the setup in the output. */
  readonly title: string
  readonly searching: Stepper
  /** A walk has fewer limits than the search. */
  readonly walking: Stepper
}

/** Stops at the first broken rule. Returns the exit status. */
export async function explore(
  explorations: Iterable<Exploration>,
  options: { readonly search: SearchOptions; readonly walks: WalkOptions },
  usage: string,
): Promise<number> {
  const refuseSteps = (error: unknown): never => {
    if (error instanceof RangeError) refuse(error.message, usage)
    throw error
  }
  for (const { title, searching, walking } of explorations) {
    const searched = await search(searching, options.search).catch(refuseSteps)
    const walked = searched.counterexample ? null : await walkAtRandom(walking, options.walks)
    const { counterexample } = walked ?? searched
    console.log(`${title}: ${searched.states} states${walked ? `, and ${walked.states} steps at random` : ''}`)
    if (counterexample === null) continue
    for (const [i, step] of counterexample.steps.entries()) console.log(`  ${i + 1}. ${step}`)
    console.log(`rule ${counterexample.rule} is broken: ${counterexample.what}`)
    return 1
  }
  console.log('no rule is broken')
  return 0
}

// Repeats a measurement: first until V8 has optimized the code that it runs, and then for the rounds that count.

import { refuse, wholeNumber } from '../../support/command-line.ts'

/** Fewer rounds say too little about a figure's spread. */
export const ROUNDS_MIN = 3
/** The warm-up ends with the first step that costs at least this share of the one before. */
const STEADY_SHARE = 0.95
const WARM_UP_STEPS_MAX = 8

export function roundsOf(flags: { readonly rounds: string; readonly write: boolean }, usage: string): number {
  const rounds = wholeNumber('rounds', flags.rounds, 1, usage)
  if (flags.write && rounds < ROUNDS_MIN)
    refuse(`--write needs at least ${ROUNDS_MIN} rounds, because the manual gives each figure's spread`, usage)
  return rounds
}

export async function warmUntilSteady(costOfStep: () => Promise<number>): Promise<void> {
  let lastCost = Infinity
  for (let step = 1; step <= WARM_UP_STEPS_MAX; step++) {
    const cost = await costOfStep()
    if (cost >= STEADY_SHARE * lastCost) return
    lastCost = cost
  }
}

export async function inRounds<T>(rounds: number, measure: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  while (results.length < rounds) results.push(await measure())
  return results
}

// Repeats a measurement: first until V8 has optimized the code that it runs, and then for the rounds that count.

import { median } from '../../harness/statistics.ts'
import { refuse, wholeNumber } from '../../support/command-line.ts'
import { printStatus } from './report.ts'

/** Fewer rounds say too little about a figure's spread. */
export const ROUNDS_MIN = 3
/** The warm-up compares the medians of this many steps, so that one noisy step cannot end it. */
const WINDOW_STEPS = 3
/** A cost has settled when it is at least this share of what it was in the window before. */
const STEADY_SHARE = 0.95
const WARM_UP_STEPS_MAX = 24

export function roundsOf(flags: { readonly rounds: string; readonly write: boolean }, usage: string): number {
  const rounds = wholeNumber('rounds', flags.rounds, 1, usage)
  if (flags.write && rounds < ROUNDS_MIN)
    refuse(`--write needs at least ${ROUNDS_MIN} rounds, because the manual gives each figure's spread`, usage)
  return rounds
}

export async function warmUntilSteady(costOfStep: () => Promise<number>): Promise<void> {
  const costs: number[] = []
  while (costs.length < WARM_UP_STEPS_MAX) {
    costs.push(await costOfStep())
    if (costs.length < 2 * WINDOW_STEPS) continue
    const earlier = median(costs.slice(-2 * WINDOW_STEPS, -WINDOW_STEPS))
    if (median(costs.slice(-WINDOW_STEPS)) >= STEADY_SHARE * earlier) return
  }
  printStatus(`The cost was still falling after ${WARM_UP_STEPS_MAX} steps of warm-up.`)
}

export async function inRounds<T>(rounds: number, measure: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  while (results.length < rounds) results.push(await measure())
  return results
}

// Runs the transition model on random histories. No read may miss an acknowledged write, and some read must when any
// one rule is broken. To replay a seed, pass it to `firstFailure` as `from`.

import { expect, test } from 'vitest'
import { firstFailure } from './random-histories.ts'
import { TransitionModel } from './transition-model.ts'

test('reads see every acknowledged write while members join, leave and die', () => {
  const least = { reads: 1000, writes: 1000, transitions: 2000, losses: 50 }
  const totals = { reads: 0, writes: 0, transitions: 0, losses: 0 }
  const names = ['reads', 'writes', 'transitions', 'losses'] as const
  const failure = firstFailure((below) => new TransitionModel(below, null), {
    seeds: 200,
    onEnd: ({ done }) => {
      for (const name of names) totals[name] += done[name]
    },
  })
  expect(failure).toBeNull()
  for (const name of names) expect(totals[name], name).toBeGreaterThan(least[name])
})

test.each([
  ['writes ignore the new replicas', 1],
  ['a new replica syncs with only one old replica', 1],
  ['reads go to the new replicas before cutover', 1],
  ['replicas serve requests with another digest', 1],
  // Only about one history in 500 exposes this.
  ['read repair skips the new replicas', 480],
] as const)('the model detects a missed write if %s', (mutant, from) => {
  expect(firstFailure((below) => new TransitionModel(below, mutant), { seeds: 400, from })?.why).toContain('misses')
})

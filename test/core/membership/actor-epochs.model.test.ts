// Runs the epoch model on random histories. Retiring actors must never discard a stored write, and must do so when any
// one rule is broken. To replay a seed, pass it to `firstFailure` as `from`.

import { expect, test } from 'vitest'
import { EpochModel } from './epoch-model.ts'
import { firstFailure } from './random-histories.ts'

test('actors are retired without losing a write, despite late messages and lost disks', () => {
  const least = { writes: 1000, epochs: 5000, losses: 100, late: 50 }
  const totals = { writes: 0, epochs: 0, losses: 0, late: 0 }
  const names = ['writes', 'epochs', 'losses', 'late'] as const
  const failure = firstFailure((below) => new EpochModel(below, null), {
    seeds: 150,
    onEnd: ({ done }) => {
      for (const name of names) totals[name] += done[name]
    },
  })
  expect(failure).toBeNull()
  for (const name of names) expect(totals[name], name).toBeGreaterThan(least[name])
})

test.each([
  'a member acknowledges with writes in progress',
  'a member acknowledges while it holds hints',
  'a member acknowledges based on older syncs',
  'late client writes are accepted',
  'actors are retired one epoch early',
  'a restored disk retires actors without a sync',
] as const)('the model detects data loss if %s', (mutant) => {
  expect(firstFailure((below) => new EpochModel(below, mutant), { seeds: 500 })?.why).toMatch(/gives up|lost/)
})

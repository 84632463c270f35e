// Random histories of the model: no write that was held is ever taken for over, and with each rule broken one is. To replay a seed: give
// `firstFailure` its number as `from`.

import { expect, test } from 'vitest'
import { EpochModel } from './epoch-model.ts'
import { firstFailure } from './random-histories.ts'

test(
  'lives end, and nothing that came of them is lost, whatever is late and whose disk is gone',
  { timeout: 60_000 },
  () => {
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
  },
)

test.each([
  'a word is said while writes are under way',
  'a word is said while hints are kept',
  'a word is said on older exchanges',
  'late writes of clients are taken',
  'lives are closed an era earlier',
  'an older disk takes lives for closed',
] as const)('the model sees it where %s', { timeout: 60_000 }, (mutant) => {
  expect(firstFailure((below) => new EpochModel(below, mutant), { seeds: 500 })?.why).toMatch(/gives up|lost/)
})

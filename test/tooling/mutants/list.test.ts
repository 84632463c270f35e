// Catches a mutant that no longer applies, without the cost of running the mutants.

import { existsSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { MUTANTS } from '../../../scripts/mutants/list.ts'
import { MEMBERSHIP_MUTANTS } from '../../../scripts/mutants/membership.ts'
import { NAMED_TESTS } from '../../../scripts/mutants/named-tests.ts'
import { ONE_KEY_MUTANTS } from '../../../scripts/mutants/one-key.ts'
import { PARTITION_MUTANTS, propertyFor } from '../../../scripts/mutants/partitions.ts'
import { NAMED_MUTANTS, shareOf } from '../../../scripts/mutants/selection.ts'
import { WITHOUT_FSYNC } from '../../../scripts/torture/scenarios/without-fsync.ts'
import { PROPERTIES } from '../../partitions/properties.ts'

test.each([...NAMED_MUTANTS, ...MEMBERSHIP_MUTANTS, ...ONE_KEY_MUTANTS, WITHOUT_FSYNC])(
  '$name still fits the sources',
  ({ edits }) => {
    for (const { file, find } of edits)
      expect(readFileSync(file, 'utf8').split(find).length - 1, `${file}: ${find}`).toBe(1)
  },
)

test.for(Object.entries(NAMED_TESTS))('the mutant %s and its named test exist', ([name, file]) => {
  expect(MUTANTS.map((mutant) => mutant.name)).toContain(name)
  expect(existsSync(file), file).toBe(true)
})

test('the mutants that the partition properties must catch exist', () => {
  expect(NAMED_MUTANTS.map(({ name }) => name)).toEqual(expect.arrayContaining([...PARTITION_MUTANTS]))
})

test('each partition property that states a promise has a mutant to catch', () => {
  const promises = PROPERTIES.filter((property) => !property.expectsCounterexample)
  expect(new Set(PARTITION_MUTANTS.map(propertyFor))).toEqual(new Set(promises.map(({ name }) => name)))
})

test('twenty seeds cover every mutant once, and none has an empty share', () => {
  const shares = Array.from({ length: 20 }, (_, seed) => shareOf(MUTANTS, 20, seed))
  expect(shares).not.toContainEqual([])
  expect(shares.flat()).toHaveLength(MUTANTS.length)
  expect(new Set(shares.flat()).size).toBe(MUTANTS.length)
})

test('a new mutant moves no other into or out of a share', () => {
  const added = { name: 'added', guarantee: 'G1', edits: [] }
  expect(shareOf([added, ...MUTANTS], 20, 1).filter((one) => one !== added)).toEqual(shareOf(MUTANTS, 20, 1))
})

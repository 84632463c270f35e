// How the readings of one snapshot are combined and compared.

import { expect, test } from 'vitest'
import { type Reading, shownIn, whyNotEqual } from '../../../scripts/simulator/checkers/atomic/snapshot-readings.ts'

const reading =
  (isComplete: boolean) =>
  (prefix: string, ...items: [string, number][]): Reading => ({
    prefix,
    isComplete,
    items: items.map(([key, value]) => [key, { isMet: true, value }]),
  })
const [complete, partial] = [reading(true), reading(false)]

test('a missing key counts as absent only under the prefix of a complete reading', () => {
  const readings = [complete('a', ['a1', 1]), partial('', ['b1', 2], ['a1', 1])]
  expect(whyNotEqual(readings)).toBeNull()
  expect(Object.fromEntries(shownIn(readings, ['a1', 'a2', 'b1', 'b2']))).toEqual({
    a1: { isMet: true, value: 1 },
    a2: { isMet: true, existed: false },
    b1: { isMet: true, value: 2 },
  })
})

test.for<[string, RegExp, ...Reading[]]>([
  ['two values of a key', /^a is .*1.* and also .*2/, partial('', ['a', 1]), partial('', ['a', 2])],
  ['a key that a complete reading lacks', /^a is .*false.* and also/, complete(''), partial('a', ['a', 1])],
  ['a key that is listed twice', /^a is listed twice/, complete('', ['a', 1], ['a', 1])],
  ['a key without the prefix', /^b is listed under the prefix a/, complete('a', ['b', 1])],
])('rejects %s', ([, why, ...readings]) => {
  expect(whyNotEqual(readings)).toMatch(why)
})

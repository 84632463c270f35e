import { expect, test } from 'vitest'
import {
  type Addition,
  incrementsIn,
  type Removal,
  whyWrong,
} from '../../../scripts/simulator/checkers/causality/data-type-ledger.ts'

const FINAL = { isFinal: true, keepsEach: false }
const added = (fate: Addition['fate'], id = 0): Addition => ({ name: 'a', id, start: 10, fate })
const judge = (additions: Addition[], removals: Removal[], isShown: boolean): string | null =>
  whyWrong({ additions, removals }, new Map(isShown ? [['a', null]] : []), FINAL)

test('finds the increments in a sum, and one that counts twice', () => {
  expect(incrementsIn(1n + 64n)).toEqual([0, 3])
  expect(incrementsIn(1n + 2n * 16n)).toContain('increment 2 counts 2 times')
  expect(incrementsIn(-4n)).toContain('negative')
})

test('a safe add must be there unless a removal may have seen it', () => {
  expect(judge([added('safe')], [{ name: 'a', sawUntil: 9, saw: [] }], false)).toContain('lost')
  expect(judge([added('safe')], [{ name: 'b', sawUntil: 11, saw: [] }], false)).toContain('lost')
  expect(judge([added('safe')], [{ name: null, sawUntil: 11, saw: [] }], false)).toBeNull()
  for (const isShown of [true, false]) expect(judge([added('unknown')], [], isShown)).toBeNull()
})

test('an element must not be there if all its adds were refused or removed', () => {
  const first = added('safe')
  const removals = [{ name: 'a', sawUntil: 20, saw: [first] }]
  expect(judge([first, added('not-applied', 1)], removals, true)).toContain('refused or removed')
  expect(judge([first, added('unknown', 1)], removals, true)).toBeNull()
})

test('a counter keeps each of its safe increments', () => {
  const ledger = { additions: [added('safe', 0), added('safe', 1)], removals: [] }
  expect(whyWrong(ledger, new Map([['a', [1]]]), { isFinal: true, keepsEach: true })).toContain('addition 0')
})

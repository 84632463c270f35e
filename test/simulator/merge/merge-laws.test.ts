// Tests that exactly the broken laws are reported for each merge, and that a lost edit is attributed to the right
// merge.

import { describe, expect, test } from 'vitest'
import {
  addToList,
  canonical,
  type Json,
  lostByName,
  MergeFailed,
  MergeFunction,
} from '../../../src/simulator/merge/merge-function.ts'
import { MergeLaws } from '../../../src/simulator/merge/merge-laws.ts'
import { MergeLedger } from '../../../src/simulator/merge/merge-ledger.ts'
import { Scene } from '../checkers/scene.ts'

function merging(merge: (siblings: Json[]) => unknown): MergeFunction {
  return new MergeFunction({ merge, change: addToList, initial: [], lost: lostByName }, (code) => code())
}

/** The laws that `merge` breaks on these sets of siblings. */
function brokenBy(merge: (siblings: Json[]) => unknown, ...sets: readonly (readonly Json[])[]): string[] {
  const laws = new MergeLaws()
  for (const siblings of sets) laws.examine(merging(merge), siblings)
  for (const { broken, smallest } of laws.verdicts.values()) expect(smallest === null).toBe(broken === 0)
  return [...laws.verdicts].filter(([, { broken }]) => broken > 0).map(([law]) => law)
}

const LISTS = [[['a'], ['b']] as Json[], [['a', 'b'], ['b', 'c'], ['d']] as Json[]]
const numbers = (values: Json[]): number[] => values.map(Number)
const flat = (values: Json[]): Json[] => values.flatMap((value) => (Array.isArray(value) ? (value as Json[]) : []))

describe('laws', () => {
  test('a sorted union satisfies all laws', () =>
    expect(brokenBy((siblings) => [...new Set(flat(siblings))].sort(), ...LISTS)).toEqual([]))
  test('the maximum satisfies all laws', () =>
    expect(brokenBy((siblings) => Math.max(...numbers(siblings)), [3, 1], [2, 5, 4, 1])).toEqual([]))
  test('the order of object keys is ignored', () =>
    expect(
      brokenBy(
        (siblings) => Object.fromEntries(siblings.flatMap((one) => Object.entries(one as object))),
        [{ a: 1 }, { b: 2 }],
      ),
    ).toEqual([]))

  test('taking the first sibling breaks only the order law', () =>
    expect(brokenBy((siblings) => siblings[0], ...LISTS)).toEqual(['order']))
  test('an unsorted union breaks only the order law', () =>
    expect(brokenBy((siblings) => [...new Set(flat(siblings))], ...LISTS)).toEqual(['order']))
  test('a sum breaks only the repetition law', () =>
    expect(brokenBy((siblings) => numbers(siblings).reduce((a, b) => a + b, 0), [3, 1, 2])).toEqual(['repetition']))
  test('a mean breaks the grouping law', () =>
    expect(brokenBy((siblings) => numbers(siblings).reduce((a, b) => a + b, 0) / siblings.length, [3, 1, 8])).toContain(
      'grouping',
    ))
  test('a stateful merge breaks determinism', () => {
    let calls = 0
    expect(brokenBy(() => ++calls, [3, 1])).toContain('determinism')
  })

  test('the smallest counterexample is kept', () => {
    const laws = new MergeLaws()
    for (const set of [
      ['a long one', 'another long one'],
      ['a', 'b'],
      ['middle', 'sized'],
    ])
      laws.examine(
        merging((siblings) => siblings[0]),
        set,
      )
    expect(laws.verdicts.get('order')).toMatchObject({ tried: 3, broken: 3, smallest: { siblings: ['a', 'b'] } })
    expect(laws.hold).toBe(false)
  })

  test('a merge may mutate its arguments', () => {
    const siblings: Json[] = [['b'], ['a']]
    expect(
      brokenBy((given) => {
        const [first = [], ...others] = given as Json[][]
        for (const other of others) first.push(...other)
        return [...new Set(first)].sort()
      }, siblings),
    ).toEqual([])
    expect(siblings).toEqual([['b'], ['a']])
  })
})

describe('the result of a merge', () => {
  test.for([
    ['nothing', (): void => {}, /not JSON; is a `return` missing/],
    ['a function', (): unknown => merging, /not JSON/],
    ['a promise', async (): Promise<Json[]> => [], /promise/],
    ['a bigint', (): bigint => 1n, /not JSON/],
    [
      'an exception',
      (): never => {
        throw new TypeError('oops')
      },
      /merge threw TypeError: oops/,
    ],
  ] as const)('is rejected if it is %s', ([, merge, why]) => {
    const siblings: Json[] = ['x', 'y']
    expect(() => merging(merge).merge(siblings)).toThrow(why)
    try {
      merging(merge).merge(siblings)
    } catch (error) {
      expect(error).toBeInstanceOf(MergeFailed)
      expect((error as MergeFailed).siblings).toEqual(siblings)
    }
  })

  test('is normalized by a JSON round trip', () =>
    expect(merging(() => ({ at: new Date(0), none: undefined })).merge([1])).toEqual({
      at: '1970-01-01T00:00:00.000Z',
    }))
})

test('canonical ignores the order of object keys but not of array elements', () => {
  expect(canonical({ a: 1, b: { d: 2, c: [1, 2] } })).toBe(canonical({ b: { c: [1, 2], d: 2 }, a: 1 }))
  expect(canonical([1, 2])).not.toBe(canonical([2, 1]))
})

test('an edit is lost unless its exact id appears in the value', () => {
  const edits = ['c1-1', 'c1-2', 'c1-12'].map((id, i) => ({ id, client: 'c1', number: i + 1 }))
  expect(lostByName(edits, [])).toEqual(['c1-1', 'c1-2', 'c1-12'])
  expect(lostByName(edits, { deep: [{ list: ['c1-12'] }], 'c1-2': true })).toEqual(['c1-1'])
})

test('a lost edit is attributed to the first merge that dropped it, and unacknowledged edits do not count', async () => {
  const scene = await Scene.open()
  const ledger = new MergeLedger()
  const edit = (id: string, fate: 'acknowledged' | 'unknown'): void => {
    const { write } = scene.write(id, { fate })
    ledger.edits.push({ id, client: 'c0', number: ledger.edits.length + 1, key: scene.key, write, isJudged: true })
  }
  edit('kept', 'acknowledged')
  edit('dropped', 'acknowledged')
  edit('never written', 'acknowledged')
  edit('perhaps', 'unknown')
  const merge = (at: number, siblings: readonly Json[], merged: Json): void =>
    void ledger.merges.push({ client: 'c1', at, key: scene.key, siblings, merged })
  merge(1, [['dropped'], ['kept']], ['dropped', 'kept'])
  merge(2, [['dropped', 'kept'], ['perhaps']], ['kept'])
  merge(3, [['dropped'], []], [])
  const lost = ledger.lostFrom(
    scene.key,
    ['kept'],
    merging(() => []),
  )
  expect(lost.map(({ edit: { id }, by }) => [id, by?.at ?? null])).toEqual([
    ['dropped', 2],
    ['never written', null],
  ])
})

// What a tally drops below a settled floor, and what it keeps.

import { describe, expect, test } from 'vitest'
import { NONE_RETIRED } from '../../../../src/core/causality/actor.ts'
import { COUNTER } from '../../../../src/extensions/data-types/model/counter.ts'
import { floorsIn } from '../../../../src/extensions/data-types/model/floors.ts'
import {
  add,
  attemptsWith,
  compact,
  EMPTY_TALLY,
  INCREMENTS_REMEMBERED,
  joinTallies,
  settle,
  sumOf,
  type Tally,
} from '../../../../src/extensions/data-types/model/tally.ts'

const hex = (n: number): string => n.toString(16).padStart(16, '0')
const NOW_MS = 1000

/** Adds 1 for each number, as a client that awaits each answer before it goes on. */
function adding(tally: Tally, actor: number, numbers: readonly number[], client = 1): Tally {
  return numbers.reduce((sum, number) => {
    const dot = { actor: hex(actor), counter: 1 + Math.max(0, ...sum.shares.map(({ revision }) => revision)) }
    const write = { client: hex(client), number, floor: number }
    return add(sum, dot, 1n, hex(client * 2 ** 20 + number), NOW_MS, false, write)
  }, tally)
}

function settled(tally: Tally, surveyed: Tally = tally): Tally {
  return settle(tally, { ...surveyed, floors: floorsIn(tally.attempts) }, NOW_MS)
}

const numbersIn = ({ attempts }: Tally): unknown[] => attempts.map(({ write }) => write?.number)

describe('a tally with floors', () => {
  const tally = adding(EMPTY_TALLY, 1, [2, 3, 4])

  test('drops attempts only once their floor is settled, and again after an older copy has brought them back', () => {
    expect(numbersIn(compact(tally, NONE_RETIRED, NOW_MS, null))).toEqual([2, 3, 4])
    expect(numbersIn(settled(tally))).toEqual([4])
    const joined = compact(joinTallies(tally, settled(tally)), NONE_RETIRED, NOW_MS, null)
    expect(numbersIn(joined)).toEqual([4])
    expect(sumOf(joined)).toBe(3n)
  })

  test('is not settled while it lacks a write that the survey found, in a share or folded', () => {
    const other = adding(EMPTY_TALLY, 2, [2])
    expect(numbersIn(settled(tally, other))).toEqual([2, 3, 4])
    expect(numbersIn(settled(tally, compact(other, hex(2), NOW_MS, null)))).toEqual([2, 3, 4])
    expect(numbersIn(settled(tally, adding(tally, 1, [5])))).toEqual([2, 3, 4])
  })

  test.each([
    ['earlier', 1],
    ['later', 3],
  ])('keeps a duplicate in the %s share discounted, whichever copies arrive afterwards', (_, actor) => {
    const mine = adding(EMPTY_TALLY, 2, [2, 3])
    const theirs = adding(EMPTY_TALLY, actor, [2])
    const dropped = settled(joinTallies(mine, theirs))
    expect(dropped.attempts).toHaveLength(2)
    for (const copy of [EMPTY_TALLY, mine, theirs]) expect(sumOf(joinTallies(copy, dropped))).toBe(2n)
  })

  test('survives its encoding', () => {
    const added = { ...adding(settled(tally), 1, [2 ** 40]), forgottenUpToMs: 7 }
    expect(COUNTER.decode(COUNTER.encode({ added, deleted: tally }))).toEqual({ added, deleted: tally })
  })

  test('holds the latest of 10,000 clients that write once, as many as without floors', () => {
    let crowd = EMPTY_TALLY
    for (let client = 1; client <= 10_000; client++) {
      crowd = adding(crowd, 1, [2], client)
      if (client % 1000 === 0) crowd = settled(crowd)
    }
    expect(sumOf(crowd)).toBe(10_000n)
    expect(crowd.attempts).toHaveLength(INCREMENTS_REMEMBERED)
    expect(attemptsWith(crowd, hex((10_001 - INCREMENTS_REMEMBERED) * 2 ** 20 + 2), NOW_MS)).toHaveLength(1)
    expect(COUNTER.encode({ added: crowd, deleted: EMPTY_TALLY }).length).toBeLessThan(64 << 10)
  })
})

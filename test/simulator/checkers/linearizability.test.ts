// The linearizability checker on histories that are known to be good or bad, and on random ones against brute force.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  type Call,
  type Condition,
  type Expiry,
  type Operation,
  type Step,
  whyNotLinearizable,
} from '../../../scripts/simulator/checkers/atomic/linearizability.ts'
import type { Answer } from '../../../src/simulator/atomic/values.ts'

const at = (start: number, end: number, call: Call, answer: Answer | null): Operation => ({ call, start, end, answer })
const OK = { isMet: true }
const putOf = (value: number, condition: Condition = 'always', expiry: Expiry | null = null): Call => ({
  op: 'put',
  condition,
  value,
  expiry,
})
const put = (start: number, end: number, value: number, answer: Answer = OK): Operation =>
  at(start, end, putOf(value), answer)
const unknown = (start: number, call: Call): Operation => at(start, Infinity, call, null)
const get = (start: number, end: number, value: number | null): Operation =>
  at(start, end, { op: 'get' }, value === null ? { isMet: true, existed: false } : { isMet: true, value })
const ADD: Call = { op: 'increment', condition: 'always', by: 1, expiry: null }
const add = (start: number, end: number, value: number): Operation => at(start, end, ADD, { isMet: true, value })
const remove = (start: number, end: number): Operation => at(start, end, { op: 'delete', condition: 'always' }, OK)
const brief = at(0, 1, putOf(1, 'always', { earliest: 10, latest: 20 }), OK)
const revised = (revision: number): Answer => ({ isMet: true, revision })
const UNMET = { isMet: false }
const command = (start: number, steps: Step[], ...results: Answer[]): Operation =>
  at(start, start + 1, { op: 'execute', steps }, { isMet: true, results })
const watched = put(0, 1, 1, revised(5))
const guarded = (start: number, ...results: Answer[]): Operation =>
  command(
    start,
    [
      { op: 'get', condition: { revision: 5 } },
      { op: 'replace', value: 2 },
    ],
    ...results,
  )
const extend = (earliest: number, answer: Answer): Operation =>
  at(2, 3, { op: 'touch', condition: 'extends', expiry: { earliest, latest: earliest + 5 } }, answer)
const APPEND: Step = { op: 'append', value: 23, lengthMax: 4, needsString: true }
const LIMIT: Step = { op: 'increment', condition: { below: 1 }, by: 1, expiry: null }

test.each<[string, Operation[]]>([
  ['nothing', []],
  ['reads during a write see either value', [put(0, 1, 1), put(2, 9, 2), get(3, 4, 1), get(5, 6, 2)]],
  ['concurrent writes in the order opposite to their starts', [put(0, 5, 1), put(1, 4, 2), get(6, 7, 1)]],
  ['an unknown write that appears much later', [unknown(0, putOf(1)), put(1, 2, 2), get(3, 4, 2), get(5, 6, 1)]],
  ['an unknown write that never appears', [unknown(0, putOf(1)), get(1, 2, null)]],
  ['two of three unknown increments', [unknown(0, ADD), unknown(0, ADD), unknown(0, ADD), add(1, 2, 3)]],
  ['one winner of a race', [at(0, 3, putOf(1, 'absent'), { isMet: false }), at(1, 2, putOf(2, 'absent'), OK)]],
  ['an expiry within its bounds', [brief, get(11, 12, 1), get(13, 14, null)]],
  [
    'a touch that removes the expiry',
    [brief, at(2, 3, { op: 'touch', condition: 'always', expiry: null }, OK), get(30, 31, 1)],
  ],
  ['a guard on an unchanged key', [watched, guarded(2, OK, OK), get(4, 5, 2)]],
  ['a guard that skips its command', [watched, put(2, 3, 3), guarded(4, UNMET, UNMET), get(6, 7, 3)]],
  ['an extension between overlapping bounds', [brief, extend(12, OK)]],
  ['no extension between overlapping bounds', [brief, extend(12, UNMET)]],
  [
    'appends up to the limit',
    [put(0, 1, 1), command(2, [APPEND, APPEND], { ...OK, length: 3 }, { ...OK, refusal: 'overflow' }), get(4, 5, 123)],
  ],
  ['a hash that refuses an append', [put(0, 1, -1), command(2, [APPEND], { ...OK, refusal: 'wrong-type' })]],
])('accepts %s', (_name, history) => {
  expect(whyNotLinearizable(history)).toBeNull()
})

test.each<[string, Operation[]]>([
  ['a stale read', [put(0, 1, 1), put(2, 3, 2), get(4, 5, 1)]],
  ['a read from the future', [get(0, 1, 1), put(2, 3, 1)]],
  ['a value that nobody wrote', [put(0, 1, 1), get(2, 3, 7)]],
  ['reads that go back during a write', [put(0, 1, 1), put(2, 9, 2), get(3, 4, 2), get(5, 6, 1)]],
  ['an unknown write that comes and goes', [put(0, 1, 1), unknown(2, putOf(2)), get(3, 4, 2), get(5, 6, 1)]],
  ['an unknown write before its start', [get(0, 1, 1), unknown(2, putOf(1))]],
  ['two winners of a race', [at(0, 3, putOf(1, 'absent'), OK), at(1, 2, putOf(2, 'absent'), OK)]],
  ['a failed condition of a write that won', [at(0, 1, putOf(1, 'absent'), { isMet: false }), get(2, 3, 1)]],
  [
    'two swaps from one value',
    [put(0, 1, 1), at(2, 5, putOf(2, { value: 1 }), OK), at(2, 5, putOf(3, { value: 1 }), OK)],
  ],
  ['a lost increment', [add(0, 3, 1), add(1, 2, 1)]],
  ['an increment that counts twice', [unknown(0, ADD), get(1, 2, 2)]],
  ['a deleted value that returns', [put(0, 1, 1), remove(2, 3), get(4, 5, 1)]],
  ['an expired value that returns', [brief, get(11, 12, null), get(13, 14, 1)]],
  ['an early expiry', [brief, get(2, 3, null)]],
  ['a late expiry', [brief, get(21, 22, 1)]],
  ['a revision that repeats after a delete', [put(0, 1, 1, revised(5)), remove(2, 3), put(4, 5, 2, revised(5))]],
  ['a revision that changes without a write', [put(0, 1, 1, revised(5)), at(2, 3, { op: 'get' }, revised(6))]],
  ['a guard that misses a write', [watched, put(2, 3, 3), guarded(4, OK, OK)]],
  ['a guard that fails without a write', [watched, guarded(2, UNMET, UNMET)]],
  ['a step that runs after its guard has failed', [watched, put(2, 3, 3), guarded(4, UNMET, OK)]],
  ['a read between the steps of a command', [command(0, [{ op: 'replace', value: 1 }, APPEND], OK, OK), get(0, 1, 1)]],
  ['a limiter that admits too many', [command(0, [LIMIT], OK), command(0, [LIMIT], OK)]],
  ['a replacement that drops the expiry', [brief, command(2, [{ op: 'replace', value: 2 }], { ...OK, hasTtl: false })]],
  ['an extension that shortens', [brief, extend(4, OK)]],
  ['an append to a hash', [put(0, 1, -1), command(2, [APPEND], OK)]],
])('rejects %s', (_name, history) => {
  expect(whyNotLinearizable(history)).toMatch(/^no order explains/)
})

/** Tries every order of reads and unconditional writes. */
function hasOrder(left: readonly Operation[], value: number | null): boolean {
  if (left.every(({ answer }) => answer === null)) return true
  return left.some((next) => {
    const rest = left.filter((other) => other !== next)
    if (rest.some(({ end }) => end < next.start)) return false
    if (next.call.op === 'put') return hasOrder(rest, next.call.value)
    return (next.answer?.value ?? null) === value && hasOrder(rest, value)
  })
}

test('agrees with brute force on random histories', async () => {
  const shape = fc.tuple(fc.nat(10), fc.nat(5), fc.constantFrom('put', 'unknown', 'get', 'get'), fc.nat(3))
  const verdicts = new Set<boolean>()
  await fc.assert(
    fc.property(fc.array(shape, { maxLength: 7 }), (shapes) => {
      const history = shapes.map(([start, length, kind, value]) => {
        if (kind === 'get') return get(start, start + length, value || null)
        return kind === 'put' ? put(start, start + length, value || 1) : unknown(start, putOf(value || 1))
      })
      verdicts.add(hasOrder(history, null))
      expect(whyNotLinearizable(history) === null).toBe(hasOrder(history, null))
    }),
    { numRuns: 1000 },
  )
  expect(verdicts.size).toBe(2)
})

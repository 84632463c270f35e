// The checker of strict serializability on histories that are known to be good or bad, and on random ones against brute
// force.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Expiry } from '../../../scripts/simulator/checkers/atomic/linearizability.ts'
import {
  asTransaction,
  type Part,
  type Transaction,
  whyNotSerializable,
} from '../../../scripts/simulator/checkers/atomic/strict-serializability.ts'

const put = (key: string, value: number, expiry: Expiry | null = null): Part => ({
  key,
  call: { op: 'put', value, expiry },
  answer: { isMet: true },
})
const get = (key: string, value: number | null): Part => ({
  key,
  call: { op: 'get' },
  answer: value === null ? { isMet: true, existed: false } : { isMet: true, value },
})
const add = (key: string): Part => ({ key, call: { op: 'increment', by: 1, expiry: null }, answer: { isMet: true } })
const exists = (key: string, isMet: boolean): Part => ({
  key,
  call: { op: 'get', condition: 'exists' },
  answer: { isMet },
})
const ending =
  (outcome: Transaction['outcome']) =>
  (start: number, end: number, ...parts: Part[]): Transaction => ({ parts, start, end, outcome })
const [committed, aborted, observed] = [ending('committed'), ending('aborted'), ending('observed')]
const unknown = (start: number, ...parts: Part[]): Transaction => ending('unknown')(start, Infinity, ...parts)

const both = committed(0, 10, put('a', 1), put('b', 2))
const brief = committed(0, 1, put('a', 1, { earliest: 10, latest: 20 }))

test.for<[string, Transaction[]]>([
  [
    'a concurrent read sees nothing or everything',
    [both, committed(1, 2, get('a', null), get('b', null)), committed(3, 4, get('a', 1), get('b', 2))],
  ],
  [
    'single reads come before and after a transaction',
    [both, committed(1, 2, get('a', null)), committed(3, 4, get('b', 2))],
  ],
  ['an operation sees the earlier ones', [committed(0, 1, put('a', 1), add('a'), get('a', 2))]],
  [
    'an unknown transaction applies late',
    [unknown(0, add('a'), add('b')), committed(5, 6, get('a', null)), committed(7, 8, get('a', 1), get('b', 1))],
  ],
  [
    'an unknown transaction never applies',
    [unknown(0, add('a'), add('b')), committed(5, 6, get('a', null), get('b', null))],
  ],
  [
    'an unknown single write applies',
    [
      asTransaction('a', { call: put('a', 1).call, start: 0, end: Infinity, answer: null }),
      committed(5, 6, get('a', 1)),
    ],
  ],
  ['an abort undoes its writes', [aborted(0, 1, put('a', 1), exists('b', false)), committed(2, 3, get('a', null))]],
  [
    'a listing takes a value for expired before a read does',
    [brief, observed(11, 12, get('a', null)), committed(13, 14, get('a', 1))],
  ],
])('accepts a history in which %s', ([, history]) => {
  expect(whyNotSerializable(history)).toBeNull()
})

test.for<[string, Transaction[]]>([
  ['a read sees half of a transaction', [both, committed(1, 2, get('a', 1), get('b', null))]],
  ['two single reads see half of a transaction', [both, committed(1, 2, get('a', 1)), committed(3, 4, get('b', null))]],
  ['a serializable read is stale', [both, committed(11, 12, get('a', null), get('b', null))]],
  [
    "two transactions each miss the other's write",
    [committed(0, 9, get('a', null), put('b', 1)), committed(0, 9, get('b', null), put('a', 2))],
  ],
  [
    'an unknown transaction applies in part',
    [unknown(0, add('a'), add('b')), committed(5, 6, get('a', 1), get('b', null))],
  ],
  ['an unknown transaction applies twice', [unknown(0, add('a'), add('b')), committed(5, 6, get('a', 2), get('b', 2))]],
  [
    'an unknown transaction applies although its check fails',
    [unknown(0, add('a'), exists('b', true)), committed(5, 6, get('a', 1))],
  ],
  ['an aborted write is read', [aborted(0, 1, put('a', 1), exists('b', false)), committed(2, 3, get('a', 1))]],
  ['a check fails without a reason', [both, aborted(11, 12, exists('b', false))]],
  [
    'a value returns after an abort found it expired',
    [brief, aborted(11, 12, exists('a', false)), committed(13, 14, get('a', 1))],
  ],
  ['a value expires within a transaction', [brief, committed(11, 12, get('a', 1), get('a', null))]],
  ['a listing lacks an acknowledged key', [both, observed(11, 12, get('b', null))]],
  ['a listing has an aborted key', [aborted(0, 9, put('a', 1), exists('b', false)), observed(1, 2, get('a', 1))]],
])('rejects a history in which %s', ([, history]) => {
  expect(whyNotSerializable(history)).toMatch(/^no order explains/)
})

test('a search that reaches its limit fails as undecided', () => {
  const writes = Array.from({ length: 30 }, (_, at) => committed(0, 1, put('a', at + 1)))
  expect(whyNotSerializable([...writes, committed(2, 3, get('a', 99))], 100)).toMatch(/^undecided after 100 states/)
})

/** Tries every order of transactions that read and write without conditions. */
function hasOrder(left: readonly Transaction[], values: Readonly<Record<string, number>>): boolean {
  if (left.every(({ outcome }) => outcome === 'unknown')) return true
  return left.some((next) => {
    const rest = left.filter((other) => other !== next)
    const after = { ...values }
    for (const { key, call, answer } of next.parts)
      if (call.op === 'put') after[key] = call.value
      else if (answer?.value !== after[key]) return false
    return rest.every(({ end }) => end >= next.start) && hasOrder(rest, next.outcome === 'aborted' ? values : after)
  })
}

test('agrees with brute force on random histories', async () => {
  const part = fc
    .tuple(fc.boolean(), fc.constantFrom('a', 'b'), fc.nat(2))
    .map(([isWrite, key, value]) => (isWrite ? put(key, value || 1) : get(key, value || null)))
  const transaction = fc
    .tuple(
      fc.nat(10),
      fc.nat(8),
      fc.constantFrom(committed, committed, aborted, null),
      fc.array(part, { minLength: 1, maxLength: 3 }),
    )
    .map(([start, length, known, parts]) => known?.(start, start + length, ...parts) ?? unknown(start, ...parts))
  const verdicts = new Set<boolean>()
  await fc.assert(
    fc.property(fc.array(transaction, { maxLength: 6 }), (history) => {
      verdicts.add(hasOrder(history, {}))
      expect(whyNotSerializable(history) === null).toBe(hasOrder(history, {}))
    }),
    { numRuns: 1000 },
  )
  expect(verdicts.size).toBe(2)
})

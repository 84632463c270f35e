// The checker of snapshots on histories that are known to be good or bad. Each snapshot is requested at 10 and granted at 20.

import { expect, test } from 'vitest'
import type { Expiry } from '../../../scripts/simulator/checkers/atomic/linearizability.ts'
import type { Answer } from '../../../src/simulator/atomic/values.ts'
import { asSent, type Observed, type Sent, whyNoInstant } from '../../../scripts/simulator/checkers/atomic/snapshots.ts'
import type { Part } from '../../../scripts/simulator/checkers/atomic/strict-serializability.ts'

const TAKING = { start: 10, end: 20 }

const answerOf = (value: number | null): Answer =>
  value === null ? { isMet: true, existed: false } : { isMet: true, value }
const put = (key: string, value: number, expiry: Expiry | null = null): Part => ({
  key,
  call: { op: 'put', value, expiry },
  answer: { isMet: true },
})
const get = (key: string, value: number | null): Part => ({ key, call: { op: 'get' }, answer: answerOf(value) })
const add = (key: string): Part => ({ key, call: { op: 'increment', by: 1, expiry: null }, answer: { isMet: true } })
const exists = (key: string, isMet: boolean): Part => ({
  key,
  call: { op: 'get', condition: 'exists' },
  answer: { isMet },
})

const committed = (start: number, end: number, ...parts: Part[]): Sent =>
  asSent({ parts, start, end, outcome: 'committed' })
const unknown = (start: number, ...parts: Part[]): Sent => asSent({ parts, start, end: Infinity, outcome: 'unknown' })
const notApplied = (start: number, end: number, ...intent: Part[]): Sent => ({ start, end, intent, result: null })
/** Writes `b` if `a` exists, and ends by finding that it does not. */
const abortedWrite = (start: number, end: number): Sent => ({
  ...asSent({ parts: [exists('a', false)], start, end, outcome: 'aborted' }),
  intent: [exists('a', true), put('b', 2)],
})

function group(values: Record<string, number | null>, ...requests: Sent[]): Observed {
  return { requests, shown: new Map(Object.entries(values).map(([key, value]) => [key, answerOf(value)])) }
}

const both = [put('a', 1), put('b', 2)]
const expiringAt = (at: number): Sent => committed(0, 1, put('a', 1, { earliest: at, latest: at }))
const revised = committed(0, 1, { ...put('a', 1), answer: { isMet: true, revision: 5 } })
const withRevision = (revision: number): Observed => ({
  requests: [revised],
  shown: new Map([['a', { ...answerOf(1), revision }]]),
})

test.for<[string, ...Observed[]]>([
  ['has what was acknowledged before its request', group({ a: 1, b: 2 }, committed(0, 9, ...both))],
  ['lacks what began after its grant', group({ a: null, b: null }, committed(21, 22, ...both))],
  ['has a transaction that ran while it was taken', group({ a: 1, b: 2 }, committed(12, 13, ...both))],
  ['lacks a transaction that ran while it was taken', group({ a: null, b: null }, committed(12, 13, ...both))],
  ['has a transaction that was acknowledged after its grant', group({ a: 1, b: 2 }, committed(19, 30, ...both))],
  ['has a transaction with an unknown outcome', group({ a: 1, b: 2 }, unknown(0, ...both))],
  ['lacks a transaction with an unknown outcome', group({ a: null, b: null }, unknown(0, ...both))],
  [
    'has an unknown write that no later read finds',
    group({ a: 1 }, unknown(0, put('a', 1)), committed(21, 22, get('a', null))),
  ],
  ['has a transaction that was in flight and then failed', group({ a: 1, b: 2 }, notApplied(5, 11, ...both))],
  [
    'has a transaction that was in flight and then aborted',
    group({ a: 1, b: 2 }, unknown(0, put('a', 1)), abortedWrite(5, 25)),
  ],
  [
    'has two writes in flight in another order than they took later',
    group({ a: 1 }, committed(5, 25, put('a', 1)), committed(5, 26, put('a', 2)), committed(27, 28, get('a', 2))),
  ],
  [
    'has the first of two consecutive writes to different groups',
    group({ a: 1 }, committed(11, 12, put('a', 1))),
    group({ x: null }, committed(13, 14, put('x', 1))),
  ],
  ['has a value that expires while it is taken', group({ a: 1 }, expiringAt(15))],
  ['lacks a value that expires while it is taken', group({ a: null }, expiringAt(15))],
  ['was read only in part', group({ a: 1 }, committed(0, 9, ...both))],
  ['has the revision of the last write', withRevision(5)],
])('accepts a snapshot that %s', ([, ...groups]) => {
  expect(whyNoInstant(groups, TAKING)).toBeNull()
})

test.for<[string, ...Observed[]]>([
  ['lacks what was acknowledged before its request', group({ a: null, b: null }, committed(0, 9, ...both))],
  ['has what began after its grant', group({ a: 1, b: 2 }, committed(21, 22, ...both))],
  ['has an unknown write that began after its grant', group({ a: 1 }, unknown(21, put('a', 1)))],
  ['has half of a transaction that ran while it was taken', group({ a: 1, b: null }, committed(12, 13, ...both))],
  ['has half of a transaction in flight', group({ a: null, b: 2 }, committed(5, 25, ...both))],
  ['has half of an unknown transaction', group({ a: 1, b: null }, unknown(0, ...both))],
  ['has a transaction twice', group({ a: 2 }, committed(5, 25, add('a')))],
  ['has a transaction that had failed before its request', group({ a: 1, b: 2 }, notApplied(5, 9, ...both))],
  [
    'has a transaction that had aborted before its request',
    group({ a: 1, b: 2 }, unknown(0, put('a', 1)), abortedWrite(5, 9)),
  ],
  [
    'has a transaction without the write that it read',
    group({ a: null, b: 2 }, committed(5, 25, put('a', 1)), committed(5, 25, exists('a', true), put('b', 2))),
  ],
  [
    'lacks an unknown write that a read had found',
    group({ a: null }, unknown(0, put('a', 1)), committed(5, 6, get('a', 1))),
  ],
  [
    'has only the second of two consecutive writes',
    group({ a: null, b: 2 }, committed(11, 12, put('a', 1)), committed(13, 14, put('b', 2))),
  ],
  [
    'has only the second of two consecutive writes to different groups',
    group({ a: null }, committed(11, 12, put('a', 1))),
    group({ x: 1 }, committed(13, 14, put('x', 1))),
  ],
  [
    'has a failed write together with one that began after the failure',
    group({ a: 1, b: 2 }, notApplied(11, 12, put('a', 1)), committed(13, 14, put('b', 2))),
  ],
  ['has a value that nobody wrote', group({ a: 7 })],
  ['has a value that had expired before its request', group({ a: 1 }, expiringAt(9))],
  ['lacks a value that expires after its grant', group({ a: null }, expiringAt(21))],
  [
    'has an open write that builds on an expiry after its grant',
    group({ a: 1, b: 1 }, committed(0, 1, put('a', 5, { earliest: 21, latest: 21 })), unknown(5, add('a'), add('b'))),
  ],
  ['has another revision than the last write', withRevision(6)],
])('rejects a snapshot that %s', ([, ...groups]) => {
  expect(whyNoInstant(groups, TAKING)).toMatch(/^no order explains/)
})

// Concurrent saves of a session merge field by field, in any order.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  EMPTY_RECORD,
  mergeRecords,
  remainingMs,
  REMOVALS_MAX,
  revise,
} from '../../../src/clients/adapters/session-record.ts'

const cookie = (expiresAtMs: number, originalMaxAge: number): object => ({
  expires: new Date(expiresAtMs).toISOString(),
  originalMaxAge,
})

it('keeps each side’s change and removal, and not the later side’s stale copy', () => {
  const base = revise(EMPTY_RECORD, { a: 1, b: 1, c: 1 }, 100)
  const early = revise(base, { a: 2, b: 1 }, 200)
  const late = revise(base, { a: 1, b: 2, c: 1, d: 1 }, 300)
  expect(mergeRecords([early, late]).session).toEqual({ a: 2, b: 2, d: 1 })
})

it('lets a change win over the value that it replaces when the clock is behind', () => {
  const base = revise(EMPTY_RECORD, { a: 'old' }, 5000)
  expect(mergeRecords([base, revise(base, { a: 'new' }, 10)]).session).toEqual({ a: 'new' })
})

it('keeps a changed maxAge against a later renewal, and otherwise the later expiry', () => {
  const base = revise(EMPTY_RECORD, { cookie: cookie(60_000, 60_000) }, 0)
  const remembered = revise(base, { cookie: cookie(9_000_100, 9_000_000) }, 100)
  const renewed = revise(base, { cookie: cookie(60_200, 59_999) }, 200)
  expect(mergeRecords([remembered, renewed]).session).toEqual(remembered.session)
  expect(mergeRecords([base, renewed]).session).toEqual(renewed.session)
})

it.for([150, 200, 250])('keeps one whole session of two regenerations, the second at %i, and no late save', (nowMs) => {
  const base = revise(EMPTY_RECORD, { cart: 1 }, 100)
  const one = revise(base, { __fastifySessionMetadata: { generation: 'one' }, user: 'alice' }, 200)
  const other = revise(base, { __fastifySessionMetadata: { generation: 'other' }, theme: 'dark' }, nowMs)
  const late = revise(base, { cart: 2, planted: 1 }, 900)
  expect(mergeRecords([one, late, other])).toEqual(nowMs < 200 ? one : other)
})

it.for([[null], [false]])('gives the default TTL to a cookie whose expires is %s', ([expires]) => {
  expect(remainingMs(revise(EMPTY_RECORD, { cookie: { expires } }, 1000), 1000, 77)).toBe(77)
})

it('remembers a bounded number of removed fields', () => {
  let record = EMPTY_RECORD
  for (let index = 0; index < 3 * REMOVALS_MAX; index++) record = revise(record, { [`nonce${index}`]: 1 }, index)
  expect(Object.keys(record.changedAt)).toHaveLength(REMOVALS_MAX + 1)
  expect(record.changedAt).toHaveProperty(`nonce${3 * REMOVALS_MAX - 2}`)
})

it('merges commutatively, associatively and idempotently', async () => {
  const fields = fc.dictionary(
    fc.constantFrom('a', 'b', 'constructor', '__proto__', '__fastifySessionMetadata'),
    fc.nat(2),
  )
  const record = fc
    .array(fc.tuple(fields, fc.nat(3)), { maxLength: 3 })
    .map((saves) => saves.reduce((base, [session, nowMs]) => revise(base, session, nowMs), EMPTY_RECORD))
  await fc.assert(
    fc.property(record, record, record, (a, b, c) => {
      const all = mergeRecords([a, b, c])
      expect(mergeRecords([c, mergeRecords([b, a])])).toEqual(all)
      expect(mergeRecords([all, b])).toEqual(all)
    }),
  )
})

// A request is served once, however the network reorders, repeats or drops frames.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { RequestDeduplicator } from '../../../src/dynamo/link/request-deduplicator.ts'

test('each id is new exactly once, under any reordering, repetition and gaps', async () => {
  const ids = fc
    .uniqueArray(fc.integer({ min: 1, max: 900 }), { minLength: 1, maxLength: 200 })
    .chain((given) => fc.shuffledSubarray([...given, ...given, ...given], { minLength: 3 * given.length }))
  await fc.assert(
    fc.property(ids, (came) => {
      const deduplicator = new RequestDeduplicator(1024)
      expect(came.filter((id) => deduplicator.isNew(id)).sort()).toEqual([...new Set(came)].sort())
    }),
  )
})

test('an id overtaken by more than the bound throws instead of passing for a duplicate', () => {
  const deduplicator = new RequestDeduplicator(1000)
  for (let id = 2; id < 5000; id++) expect(deduplicator.isNew(id)).toBe(true)
  expect(deduplicator.isNew(1)).toBe(true)
  for (let id = 5001; id <= 6999; id += 2) expect(deduplicator.isNew(id)).toBe(true)
  expect(deduplicator.isNew(5000)).toBe(true)
  for (let id = 7001; id <= 9001; id += 2) expect(deduplicator.isNew(id)).toBe(true)
  expect(() => deduplicator.isNew(7000)).toThrow('too many')
  for (const id of [7002, 9000]) expect([deduplicator.isNew(id), deduplicator.isNew(id)]).toEqual([true, false])
  expect(deduplicator.isNew(8999)).toBe(false)
})

test('an id far below a jump throws instead of passing for a duplicate', () => {
  const deduplicator = new RequestDeduplicator(1000)
  for (const id of [1, 2, 5000]) expect(deduplicator.isNew(id)).toBe(true)
  expect(() => deduplicator.isNew(3)).toThrow('too many')
  expect(deduplicator.isNew(4000)).toBe(true)
})

test('ids wrap around', () => {
  const deduplicator = new RequestDeduplicator(1024)
  expect(deduplicator.isNew(2 ** 32 - 1)).toBe(true)
  expect(deduplicator.isNew(1)).toBe(true)
  expect(deduplicator.isNew(2)).toBe(true)
  expect(deduplicator.isNew(2)).toBe(false)
  expect(deduplicator.isNew(1)).toBe(false)
})

// A set that took every skipped id would exceed its maximum size and throw.
test('a huge jump in the ids remembers only the latest ones', () => {
  const deduplicator = new RequestDeduplicator(1024)
  expect(deduplicator.isNew(2 ** 30)).toBe(true)
  expect(deduplicator.isNew(2 ** 30 - 1024)).toBe(true)
  expect(() => deduplicator.isNew(2 ** 30 - 1025)).toThrow('came after too many others')
})

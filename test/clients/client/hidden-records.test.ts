// The records of transactions in listings and feeds, and an application's own keys under their prefix.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Bucket, PageOptions } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'

const PREFIX = '~quorate/transactions/'
/** In key order. The last three sort after the records, and the third just before them. */
const OWN = ['a', 'b', '~quorate/transactions', '~quorate/transactions0', '~z', 'é']

async function withRecords() {
  const { admin, listings } = await serve()
  await admin.createBucket('b', { conflict: 'atomic', ordered: true })
  const bucket = admin.bucket<number>('b')
  const records = Array.from({ length: 300 }, (_, at) => PREFIX + at)
  await bucket.setMany([...OWN, ...records].map((key) => [key, 1] as const))
  return { bucket, listings }
}

async function pagesOf(bucket: Bucket<number>, options: PageOptions): Promise<string[][]> {
  const pages: string[][] = []
  let cursor: string | null = null
  do {
    const page = await bucket.page({ ...options, cursor })
    pages.push(page.entries.map(({ key }) => key))
    cursor = page.cursor
  } while (cursor !== null)
  return pages
}

describe('a listing of an atomic bucket', () => {
  test('in key order skips all records with one request', async () => {
    const { bucket, listings } = await withRecords()
    for (const order of ['asc', 'desc'] as const) {
      const before = listings()
      const expected = order === 'asc' ? OWN : OWN.toReversed()
      expect((await pagesOf(bucket, { order, limit: 1 })).flat()).toEqual(expected)
      // One request finds the end of the bucket.
      expect(listings() - before).toBeLessThanOrEqual(OWN.length + 2)
      expect(await Array.fromAsync(bucket.keys({ order, pageSize: 2 }))).toEqual(expected)
    }
  })

  test('keeps to a range that ends or begins among the records', async () => {
    const { bucket } = await withRecords()
    const among = `${PREFIX}2`
    const keysOf = async (options: PageOptions) => (await pagesOf(bucket, { ...options, limit: 1 })).flat()
    expect(await keysOf({ order: 'asc', end: among })).toEqual(OWN.slice(0, 3))
    expect(await keysOf({ order: 'asc', start: among })).toEqual(OWN.slice(3))
    expect(await keysOf({ order: 'desc', end: among })).toEqual(OWN.slice(0, 3).toReversed())
    expect(await keysOf({ order: 'desc', start: among })).toEqual(OWN.slice(3).toReversed())
    expect(await keysOf({ order: 'desc', prefix: '~quorate/' })).toEqual(OWN.slice(2, 4).toReversed())
  })

  test('in hash order takes few requests, and its pages are full and skip no key', async () => {
    const { bucket, listings } = await withRecords()
    const keys = await Array.fromAsync(bucket.keys({ pageSize: 1 }))
    expect(keys.toSorted()).toEqual(OWN)
    expect(listings()).toBeLessThanOrEqual(8)
    for (const limit of [1, 2, 4]) {
      const before = listings()
      const pages = await pagesOf(bucket, { limit })
      expect(pages.flat()).toEqual(keys)
      expect(pages.slice(0, -1).filter(({ length }) => length !== limit)).toEqual([])
      expect(listings() - before).toBeLessThanOrEqual(8 * pages.length)
      expect(await Array.fromAsync(bucket.keys({ limit }))).toEqual(keys.slice(0, limit))
    }
  })
})

function spyOnWarnings(): () => string[] {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => emitWarning.mockRestore())
  return () => emitWarning.mock.calls.map(([, options]) => String((options as { code?: string }).code))
}

describe('a key of the application under the records’ prefix', () => {
  const key = `${PREFIX}mine`

  test.each(['siblings', 'lww', 'counter'] as const)(
    'is listed and fed in a bucket with conflict=%s',
    async (conflict) => {
      const warnings = spyOnWarnings()
      const db = (await serve()).client({ warnings: true })
      await db.createBucket('b', { conflict, changesSeconds: 60 })
      const bucket = db.bucket<number>('b')
      await (conflict === 'counter' ? bucket.increment(key) : bucket.set(key, 1))
      expect(await Array.fromAsync(bucket.keys())).toEqual([key])
      expect((await bucket.page()).entries).toMatchObject([{ key, value: 1 }])
      const fed = new Set<string>()
      for await (const { changes, more } of bucket.changes()) {
        for (const change of changes) fed.add(change.key)
        if (!more) break
      }
      expect([...fed]).toEqual([key])
      expect(warnings()).toEqual([])
    },
  )

  test('is listed once another client has replaced the atomic bucket', async () => {
    const { admin, app } = await serve()
    await admin.createBucket('b', { conflict: 'atomic' })
    await app.bucket('b').set('k', 1)
    await admin.deleteBucket('b')
    await admin.bucket('b').set(key, 1)
    expect(await Array.fromAsync(app.bucket('b').keys())).toEqual([key])
  })

  test.each<[string, (bucket: Bucket<number>) => Promise<unknown>]>([
    ['set', (bucket) => bucket.set(key, 1)],
    ['create', (bucket) => bucket.create(key, 1)],
    ['update', (bucket) => bucket.update(key, () => 1)],
    ['increment', (bucket) => bucket.increment(key)],
    ['lock', async (bucket) => (await bucket.lock(key)).release()],
    ['a transaction', (bucket) => bucket.transaction((tx) => tx.set(key, 1))],
  ])('causes a warning when %s writes it in an atomic bucket, unlike a record', async (_, write) => {
    const warnings = spyOnWarnings()
    const db = (await serve()).client({ warnings: true })
    await db.createBucket('b', { conflict: 'atomic' })
    const bucket = db.bucket<number>('b')
    await bucket.transaction((tx) => tx.set('k', 1), { idempotencyKey: 'once' })
    await bucket.delete(`${PREFIX}once`)
    expect(warnings()).toEqual([])
    await write(bucket)
    expect(warnings()).toEqual(['QUORATE_RESERVED_KEY'])
  })
})

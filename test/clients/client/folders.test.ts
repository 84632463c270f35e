// Pages with a delimiter, from a real node.

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { type Bucket, createClient, type PageOptions } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'

/** Each page as its keys followed by its prefixes. */
async function pagesOf(bucket: Bucket<number>, options: PageOptions): Promise<string[][]> {
  const pages: string[][] = []
  let cursor: string | null = null
  do {
    const page = await bucket.page({ delimiter: '/', ...options, cursor })
    pages.push([...page.entries.map(({ key }) => key), ...page.prefixes])
    cursor = page.cursor
  } while (cursor !== null)
  return pages.filter(({ length }) => length > 0)
}

async function bucketWith(conflict: 'lww' | 'atomic', keys: readonly string[]): Promise<Bucket<number>> {
  const { admin } = await serve()
  await admin.createBucket('b', { conflict, ordered: true })
  const bucket = admin.bucket<number>('b')
  await bucket.setMany(keys.map((key) => [key, 1] as const))
  return bucket
}

test('entries and prefixes count towards the limit together', async () => {
  const bucket = await bucketWith('lww', ['a/', 'a/1', 'a/b/1', 'b', 'c/1', 'c/2', 'd'])
  const all = { entries: [{ key: 'b', value: 1 }, { key: 'd' }], prefixes: ['a/', 'c/'], cursor: null }
  expect(await bucket.page({ delimiter: '/' })).toMatchObject(all)
  expect(await pagesOf(bucket, { limit: 3, pageSize: 2 })).toEqual([['b', 'a/', 'c/'], ['d']])
  expect(await pagesOf(bucket, { limit: 3, order: 'desc' })).toEqual([['d', 'b', 'c/'], ['a/']])
  expect(await pagesOf(bucket, { start: 'a/2', end: 'c/1' })).toEqual([['b', 'a/']])
  expect(await pagesOf(bucket, { prefix: 'a/' })).toEqual([['a/', 'a/1', 'a/b/']])
  expect(await bucket.page({ delimiter: '' })).toMatchObject({ entries: { length: 7 }, prefixes: [] })
  await expect(bucket.page({ delimiter: '\ud800' })).rejects.toThrow('the delimiter is not valid Unicode')
})

test('the folder of transaction records appears only if it has another key in the range', async () => {
  const records = Array.from({ length: 30 }, (_, at) => `~quorate/transactions/${at}`)
  const bucket = await bucketWith('atomic', ['a/1', ...records, '~z'])
  for (const order of ['asc', 'desc'] as const) {
    const namesOf = async (options: PageOptions) =>
      (await pagesOf(bucket, { ...options, order, limit: 1 })).flat().sort()
    expect(await namesOf({})).toEqual(['a/', '~z'])
    expect(await namesOf({ prefix: '~quorate/' })).toEqual([])
    expect(await namesOf({ delimiter: '1' })).toEqual(['a/1', '~z'])
    await bucket.set('~quorate/un', 1)
    expect(await namesOf({})).toEqual(['a/', '~quorate/', '~z'])
    expect(await namesOf({ end: '~quorate/u' })).toEqual(['a/'])
    await bucket.delete('~quorate/un')
  }
})

test('the flat page of a node that ignores the delimiter is an error', async () => {
  const node = createServer((_request, response) => {
    response.setHeader('content-type', 'application/json')
    response.end(JSON.stringify({ keys: ['a/1'], items: [], cursor: null, more: false }))
  })
  await once(node.listen(0, '127.0.0.1'), 'listening')
  const db = createClient(`127.0.0.1:${(node.address() as AddressInfo).port}`, { discover: false })
  onTestFinished(async () => {
    await db.close()
    node.close()
  })
  await expect(db.bucket('b').page({ delimiter: '/' })).rejects.toThrow('a node ignores the delimiter')
})

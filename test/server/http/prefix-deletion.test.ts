// A delete by prefix over HTTP: against a plain model in every mode, and what it refuses.

import * as fc from 'fast-check'
import { afterAll, expect, test, vi } from 'vitest'
import { PRESETS } from '../../../src/core/membership/bucket-settings.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { nameOfKey } from '../../../src/support/binary-keys.ts'
import { RECEIPT, startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
const databases = ['redis', 'redis-cache'].map((bucket, number) => ({ number, bucket }))
const app = await buildHttpApp({ node, logger: null, redis: { databases, cache: false } })
afterAll(async () => await app.close())

const PUT = { op: 'put', text: 'v' }
const RECORDS = '~quorate/transactions/'

interface Page {
  readonly deleted: number
  readonly cursor: string | null
}

async function write(bucket: string, keys: readonly string[], operation: object = PUT): Promise<void> {
  const ops = keys.map((key) => ({ ...operation, bucket, key }))
  const answer = await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })
  expect(answer.json<{ results: { status: number }[] }>().results.filter(({ status }) => status >= 300)).toEqual([])
}

async function keysOf(bucket: string): Promise<string[]> {
  return (await app.inject(`/v1/kv/${bucket}?limit=1000`)).json<{ keys: string[] }>().keys.sort()
}

async function page(target: string, more: object = {}): Promise<Page> {
  return (await app.inject({ method: 'DELETE', url: `/v1/kv/${target}`, ...more })).json<Page>()
}

async function allPages(target: string, limit: number): Promise<number> {
  let deleted = 0
  for (let cursor: string | null = ''; cursor !== null;) {
    const next = await page(`${target}&limit=${limit}&cursor=${cursor}`)
    expect(Object.keys(next), JSON.stringify(next)).toEqual(['deleted', 'cursor'])
    expect(next.deleted).toBeLessThanOrEqual(limit)
    deleted += next.deleted
    cursor = next.cursor
  }
  return deleted
}

const part = fc.oneof(
  fc.constantFrom('a', 'A', 'ab', '~', '~quorate/', RECORDS),
  fc.constantFrom(...'*?[\\/%+ &#\0\né\uFDD0\uFEFF\uFFFD\uFFFF'.split(''), '%41', 'e\u0301', '😀', '😁'),
  fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
)
const text = fc.array(part, { minLength: 1, maxLength: 2 }).map((parts) => parts.join(''))

/** Each key begins with some of the prefix, so that many keys match and many just fail to. */
function cases(isBinary: boolean): fc.Arbitrary<{ prefix: string; keys: Buffer[] }> {
  const tail = fc.oneof(fc.constant(''), text, fc.constant(RECORDS.slice(1)), isBinary ? fc.uint8Array() : text)
  const keys = fc.array(fc.tuple(fc.nat(2), tail), { minLength: 6, maxLength: 16 })
  return fc.tuple(fc.oneof(text, fc.constant('~')), keys).map(([prefix, drawn]) => {
    const heads = [prefix, Array.from(prefix).slice(0, -1).join(''), '']
    const all = drawn.map(([head, rest]) => Buffer.concat([Buffer.from(heads[head]!), Buffer.from(rest)]))
    return { prefix, keys: [Buffer.from('k'), ...all.filter((key) => !/^\.{0,2}$/.test(key.toString()))] }
  })
}

test.each([
  ['siblings', { conflict: 'siblings' }, PUT],
  ['ordered', { conflict: 'lww', ordered: true }, PUT],
  ['cache', PRESETS.cache, PUT],
  ['atomic', { conflict: 'atomic' }, PUT],
  ['counter', { conflict: 'counter' }, { op: 'increment' }],
  ['set', { conflict: 'set' }, { op: 'update', add: ['a'] }],
  ['map', { conflict: 'map' }, { op: 'update', set: { a: 1 } }],
  ['redis', { conflict: 'atomic' }, PUT],
  ['redis-cache', PRESETS.cache, PUT],
] as const)('in a bucket of the kind %s, exactly the keys with the prefix go', async (bucket, settings, operation) => {
  await node.putBucket(bucket, settings)
  const neighbour = `${bucket}a`
  const namesOf = (keys: Buffer[]): string[] => [...new Set(keys.map(nameOfKey))].sort()
  const begins = (key: Buffer, start: string): boolean => Buffer.from(start).every((byte, at) => key[at] === byte)
  const drawn = cases(bucket.startsWith('redis'))
  const property = fc.property(drawn, fc.constantFrom(1, 3, 1000), async ({ prefix, keys }, limit) => {
    const all = namesOf(keys)
    const isSpared = (key: Buffer): boolean =>
      settings.conflict === 'atomic' && nameOfKey(key).startsWith(RECORDS) && !prefix.startsWith('~quorate/')
    const kept = namesOf(keys.filter((key) => !begins(key, prefix) || isSpared(key)))
    for (const name of [bucket, neighbour]) await node.clearBucket(name)
    // A key that is drawn twice gets siblings.
    await write(bucket, keys.map(nameOfKey), operation)
    await write(neighbour, all)
    const target = `${bucket}?prefix=${encodeURIComponent(prefix)}`
    const count = all.length - kept.length
    expect([await allPages(`${target}&dryRun=true`, limit), await keysOf(bucket)]).toEqual([count, all])
    expect([await allPages(target, limit), await keysOf(bucket), await keysOf(neighbour)]).toEqual([count, kept, all])
    expect(await allPages(target, limit)).toBe(0)
  })
  await fc.assert(property, { numRuns: 20 })
})

test('a request that could be misread deletes nothing', async () => {
  await write('b', ['t1', 't2'])
  const others = [
    'prefix=t1',
    'dryRun',
    'dry-run=true',
    'dryRun=yes',
    'dryRun=0&dryRun=1',
    'end=t2',
    'key=t1',
    'limit=0',
    'T:',
    '=1',
    'olderThan=30d',
    'dry=true',
    'sloppy=true',
    'ifMatch=1',
    'id=7',
    'beforeRequestId=7',
    '_dryRun=true',
  ]
  expect(await page('b?')).toMatchObject({ status: 405, code: 'method-not-allowed' })
  for (const query of ['prefix', 'prefix=', 'Prefix=t', ...others.map((other) => `prefix=t&${other}`)])
    expect(await page(`b?${query}`), query).toMatchObject({ status: 400, code: 'bad-query' })
  expect(await page('b?prefix=t', { payload: { dryRun: true } })).toMatchObject({ code: 'bad-body' })
  expect(await page('b?prefix=t', { headers: { 'if-match': '"1"' } })).toMatchObject({ code: 'bad-header' })
  expect(await page('b?prefix=t', { headers: { 'quorate-deadline': '1' } })).toMatchObject({ code: 'deadline-passed' })
  expect(await page('b?prefix=t', { headers: { 'quorate-expect-conflict': 'lww' } })).toMatchObject({ status: 409 })
  expect(await page('b?prefix=t&w=2')).toMatchObject({ code: 'bad-quorum' })
  expect(await page('b?prefix=%FF')).toMatchObject({ code: 'bad-url' })
  expect(await page(`b?prefix=${'t'.repeat(1025)}`)).toMatchObject({ code: 'key-too-long' })
  expect(await keysOf('b')).toEqual(['t1', 't2'])
})

test('the parameters that clients and proxies add are ignored', async () => {
  for (const name of [
    '_',
    '_t',
    'X-Amz-Date',
    'utm_source',
    'requestId',
    'trace_id',
    'correlation-id',
    'traceparent',
  ]) {
    await write('tagged', ['AT&T:1', 'ATLAS:1'])
    expect(await page(`tagged?prefix=AT%26T:&${name}=1`), name).toEqual({ deleted: 1, cursor: null })
  }
})

test('a cursor belongs to its bucket and prefix, and that of a dry run deletes nothing', async () => {
  await write('c', ['t1', 't2'])
  const { cursor } = await page('c?prefix=t&limit=1&dryRun=true')
  for (const target of ['c?prefix=t', 'c?prefix=t1&dryRun=true', 'd?prefix=t&dryRun=true'])
    expect(await page(`${target}&cursor=${cursor}`)).toMatchObject({ code: 'bad-cursor' })
})

test('a page ends before a key that it cannot delete, and the next one names that key', async () => {
  await write('e', ['t1', 't2', 't3', 't4'])
  const real = node.coordinator.delete.bind(node.coordinator)
  const spy = vi
    .spyOn(node.coordinator, 'delete')
    .mockImplementation(async (asked) => (asked.key === 't2' ? { type: 'clock-ahead', receipt: RECEIPT } : real(asked)))
  const { deleted, cursor } = await page('e?prefix=t')
  const failed = await page(`e?prefix=t&cursor=${cursor}`)
  spy.mockRestore()
  expect([deleted, failed]).toMatchObject([3, { status: 503, key: 't2', deleted: 0, cursor }])
  expect(await page(`e?prefix=t&cursor=${cursor}`)).toEqual({ deleted: 1, cursor: null })
})

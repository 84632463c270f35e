// Pages and limits, what `update` keeps, URLs with a path prefix, and the warnings about buckets.

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Client, type ClientOptions, connect, type PageOptions } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const timeout = '60s'
let cluster: TestCluster
let db: Client

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, args: ['--partitions', '8'] })
  db = await connect(cluster.urls, { timeout })
  await db.createBucket('atomic', { conflict: 'atomic', ttl: '1d' })
})
afterAll(() => db.close().then(() => cluster.stop()))

describe('listings', () => {
  const keys = Array.from({ length: 25 }, (_, at) => `k${String(at).padStart(2, '0')}`)
  beforeAll(async () => {
    await db.createBucket('listed', { ordered: true })
    await db.bucket('listed').setMany([...keys, 'other'].map((key) => [key, key]))
  })

  async function pagesOf(options: PageOptions): Promise<unknown[][]> {
    const pages: unknown[][] = []
    let cursor: string | null = null
    do {
      const page = await db.bucket('listed').page({ prefix: 'k', ...options, cursor })
      pages.push(page.entries.map(({ value }) => value))
      cursor = page.cursor
    } while (cursor !== null)
    return pages
  }

  test('pages are full, and have each key once', async () => {
    const unordered = await pagesOf({ limit: 10, pageSize: 3 })
    expect([unordered.map(({ length }) => length), new Set(unordered.flat())]).toEqual([[10, 10, 5], new Set(keys)])
    expect(await pagesOf({ order: 'desc', start: 'k03', end: 'k06', limit: 2 })).toEqual([['k05', 'k04'], ['k03']])
    expect(await pagesOf({ order: 'asc' })).toEqual([keys])
  })

  test('keys and entries end at their limit', async () => {
    const options = { order: 'asc', limit: 7, pageSize: 5 } as const
    expect(await Array.fromAsync(db.bucket('listed').keys(options))).toEqual(keys.slice(0, 7))
    expect(await Array.fromAsync(db.bucket('listed').entries(options), ({ key }) => key)).toEqual(keys.slice(0, 7))
    expect(await Array.fromAsync(db.bucket('listed').keys({ limit: 5000 }))).toHaveLength(26)
  })

  test('a bad limit or cursor is refused', async () => {
    const bucket = db.bucket('listed')
    for (const limit of [0, -1, 1.5, Number.NaN, '5' as never])
      await expect(bucket.page({ limit })).rejects.toThrow('limit must be a whole number')
    for (const cursor of ['altered', 5 as never, '\ud800'])
      await expect(bucket.page({ cursor })).rejects.toMatchObject({ code: 'bad-cursor' })
  })
})

describe('update', () => {
  const next = (n = 0): number => n + 1

  test('keeps the expiry on request, and adds to the metadata', async () => {
    const bucket = db.bucket<number>('atomic', { ttl: '5h' })
    await bucket.update('k', next, { keepTtl: true, keepMeta: true, ttl: '1h', meta: { a: 'é', b: '1' } })
    const { expiresAt } = await bucket.getEntry('k')
    expect(Math.round((Number(expiresAt) - Date.now()) / 3_600_000)).toBe(1)
    await bucket.update('k', next, { keepTtl: true, keepMeta: true, ttl: '2h', meta: { B: '2' } })
    expect(await bucket.getEntry('k')).toMatchObject({ value: 2, expiresAt, meta: { a: 'é', b: '2' } })
    await bucket.update('k', next, { ttl: null, keepMeta: false })
    await bucket.update('k', next, { keepTtl: true })
    const entry = await bucket.getEntry('k')
    expect([entry.value, entry.expiresAt, entry.meta]).toEqual([4, null, {}])
    await expect(bucket.update('k', next, { keepTtl: 1 as never })).rejects.toMatchObject({ outcome: 'not-applied' })
  })

  test('runs again if the bucket has become atomic since its read', async () => {
    await using other = await connect(cluster.urls, { timeout })
    const overtaken = async (n?: number): Promise<number> => {
      await other.createBucket('late', { conflict: 'atomic' })
      await other.bucket('late').create('k', 10)
      return next(n)
    }
    expect(await db.bucket<number>('late').update('k', overtaken)).toBe(11)
  })
})

test.for([true, false])('a URL may have a path prefix, with discover=%s', async (discover) => {
  const paths: string[] = []
  const proxy = createServer((incoming, response) => {
    const { method, headers, url = '' } = incoming
    paths.push(url)
    const forwarded = request(cluster.urls[0] + url.replace('/a/b', ''), { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    )
    incoming.pipe(forwarded.on('error', () => response.destroy()))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => proxy.close().closeAllConnections())
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/a/b`
  await using client = await connect(discover ? `${url}/` : url.replace('http://', ''), { discover, timeout })
  const bucket = client.bucket(`proxied-${discover}`)
  await bucket.setMany({ 'x/1': 1, 'x/2': 2 })
  expect((await bucket.page()).entries).toHaveLength(2)
  for await (const { value } of bucket.watch('x/1')) if (value === 1) break
  expect(await client.request('GET', '/healthz', { node: `${url}/` })).toMatchObject({ status: 200, url })
  const member = discover && (await client.request('GET', '/healthz', { node: 'node-0' }))
  expect(member && [member.status, member.url]).toEqual(discover && [200, cluster.urls[0]])
  expect(paths.filter((path) => !/^\/a\/b\/\w/.test(path))).toEqual([])
})

describe('warnings', () => {
  async function warningsOf(use: (client: Client) => Promise<unknown>, options?: ClientOptions): Promise<string[]> {
    using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    await using client = await connect(cluster.urls, { timeout, ...options })
    await use(client)
    await use(client)
    return warn.mock.calls.map(([message, how]) => `${(how as { code: string }).code} ${String(message)}`)
  }

  const settings = async (client: Client): Promise<void> => {
    const cache = { preset: 'cache', ttl: '1m', maxBytes: '1.5 MiB', r: 'one', ordered: false } as const
    await client.createBucket('same', cache, { keepExisting: true })
    await client.createBucket('atomic', { conflict: 'atomic', ttl: '1h', ordered: true }, { keepExisting: true })
  }

  test('a setting that keepExisting leaves unapplied, however it is spelled', async () => {
    expect(await warningsOf(settings)).toEqual([
      expect.stringMatching(/^QUORATE_SETTINGS_KEPT bucket 'atomic' .*ttlSeconds at 86400 instead of 3600, ordered/),
    ])
  })

  test('an option turns them off', async () => {
    expect(await warningsOf(settings, { warnings: false })).toEqual([])
  })
})

// Stampede protection on five real nodes, over plain HTTP and through `getOrCompute`.

import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { type Bucket, type ClientOptions, connect } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { withSteadyLeaseOwners } from './stalls.ts'

let cluster: TestCluster

interface Reply {
  readonly status: number
  readonly text: string
  readonly token: string | null
  readonly headers: Headers
}

async function call(node: number, method: string, path: string, headers = {}, init: RequestInit = {}): Promise<Reply> {
  const response = await fetch(`${cluster.urls[node % 5]}/v1/${path}`, {
    method,
    headers: { 'quorate-timeout': '60s', ...headers },
    ...init,
  })
  const token = response.headers.get('quorate-lease-token')
  return { status: response.status, text: await response.text(), token, headers: response.headers }
}

function read(node: number, key: string, headers = {}, init: RequestInit = {}): Promise<Reply> {
  return call(node, 'GET', `kv/pages/${key}`, { 'quorate-lease': '60s', ...headers }, init)
}

function leaseWrite(key: string, token: string | null, body: string, headers = {}): Promise<Reply> {
  return call(1, 'PUT', `kv/pages/${key}`, { 'quorate-lease-token': token, ...headers }, { body })
}

function codeOf({ status, text }: Reply): string {
  return `${status} ${(JSON.parse(text) as { code: string }).code}`
}

async function waiters(node: number): Promise<number> {
  return (JSON.parse((await call(node, 'GET', 'stats')).text) as { leases: { waiters: number } }).leases.waiters
}

async function storeExpired(key: string, body: string): Promise<void> {
  await call(0, 'PUT', `kv/pages/${key}?ttl=1ms&w=all&sloppy=false`, {}, { body })
  for (let node = 0; node < 5; node++)
    await expect.poll(async () => (await call(node, 'GET', `kv/pages/${key}`)).status).toBe(404)
}

function testOfOneHolder(title: string, check: () => Promise<void>): void {
  test(title, () => withSteadyLeaseOwners(cluster, check))
}

beforeAll(async () => {
  cluster = await startCluster({ nodes: 5, memory: true, args: ['--partitions', '32', ...SLOW_FAILURE_DETECTION] })
  await using db = await connect(cluster.urls, { timeout: '60s' })
  await db.createBucket('pages', { preset: 'cache', staleWhileRevalidateSeconds: 600, negativeTtlSeconds: 600 })
})
afterAll(() => cluster.stop())

describe('over HTTP', () => {
  testOfOneHolder('100 clients through five nodes cause one computation, and all get its value', async () => {
    let computations = 0
    const client = async (node: number): Promise<string> => {
      const { text, token } = await read(node, 'home')
      if (token === null) return text
      computations++
      await sleep(1000)
      expect((await leaseWrite('home', token, 'rendered')).status).toBe(201)
      return 'rendered'
    }
    const values = await Promise.all(Array.from({ length: 100 }, (_, node) => client(node)))
    expect([computations, new Set(values)]).toEqual([1, new Set(['rendered'])])
    expect([...(await read(0, 'home')).headers.keys()].filter((name) => name.includes('meta'))).toEqual([])
  })

  testOfOneHolder('one waiter takes over from a dead holder', async () => {
    expect((await read(0, 'dead', { 'quorate-lease': '500ms' })).token).not.toBeNull()
    const replies = Array.from({ length: 10 }, (_, node) => read(node, 'dead'))
    await leaseWrite('dead', (await Promise.race(replies)).token, 'second')
    expect((await Promise.all(replies)).filter(({ text }) => text === 'second')).toHaveLength(9)
  })

  test('a DELETE during the computation is not overwritten', async () => {
    const { token } = await read(0, 'deleted')
    await call(2, 'DELETE', 'kv/pages/deleted')
    expect(codeOf(await leaseWrite('deleted', token, 'outdated'))).toBe('412 lease-lost')
    expect((await call(3, 'GET', 'kv/pages/deleted?r=all')).status).toBe(404)
  })

  testOfOneHolder('within the stale window all get the value while one holds the lease', async () => {
    await storeExpired('stale', 'old')
    const replies = await Promise.all(Array.from({ length: 20 }, (_, node) => read(node, 'stale')))
    expect(new Set(replies.map(({ text, headers }) => text + headers.get('quorate-stale')))).toEqual(new Set(['old?1']))
    expect(replies.filter(({ token }) => token).length).toBeLessThanOrEqual(1)
  })

  testOfOneHolder(
    'a waiter gives up at its timeout, leaves with its connection, and learns of a negative entry',
    async () => {
      const { token } = await read(0, 'absent')
      const late = await read(1, 'absent', { 'quorate-timeout': '1s' })
      expect([late.status, late.token, late.headers.get('retry-after')]).toEqual([404, null, '1'])
      const leaving = new AbortController()
      const gone = read(1, 'absent', {}, { signal: leaving.signal }).catch(() => 'gone')
      const staying = read(1, 'absent')
      await expect.poll(() => waiters(1)).toBe(2)
      leaving.abort()
      await expect.poll(() => waiters(1)).toBe(1)
      expect((await call(2, 'DELETE', 'kv/pages/absent', { 'quorate-lease-token': token })).status).toBe(204)
      const negative = await staying
      expect([await gone, negative.token, negative.headers.get('quorate-negative')]).toEqual(['gone', null, '?1'])
    },
  )

  testOfOneHolder('a released lease passes on, and can then not be renewed', async () => {
    const held = { 'quorate-lease-token': (await read(0, 'released')).token, 'quorate-lease': '60s' }
    expect((await call(1, 'POST', 'kv/pages/released/lease', held)).status).toBe(204)
    const next = read(2, 'released')
    expect((await call(1, 'DELETE', 'kv/pages/released/lease', held)).status).toBe(204)
    expect((await next).token).not.toBeNull()
    expect(codeOf(await call(1, 'POST', 'kv/pages/released/lease', held))).toBe('412 lease-lost')
  })

  test('bad requests are refused with their cause', async () => {
    const { token, headers } = await read(0, 'bad')
    const context = (await call(0, 'PUT', 'kv/pages/other', {}, { body: 'v' })).headers.get('quorate-context')
    expect(headers.get('retry-after')).toBeNull()
    for (const lease of ['0', '61', '-1', 'soon', ''])
      expect(codeOf(await read(0, 'bad', { 'quorate-lease': lease }))).toBe('400 bad-header')
    for (const wrong of [token, context, '', 'é'.repeat(20)])
      expect(codeOf(await leaseWrite('other', wrong, 'v'))).toBe('400 bad-lease-token')
    expect(codeOf(await leaseWrite('bad', `${token}A`, 'v'))).toBe('400 bad-lease-token')
    expect(codeOf(await call(0, 'GET', 'kv/pages/bad', { 'quorate-context': token }))).toBe('400 bad-context')
    expect(codeOf(await leaseWrite('bad', token, 'v', { 'if-none-match': '*' }))).toBe('400 bad-request')
    expect(codeOf(await call(0, 'GET', 'kv/plain/k', { 'quorate-lease': '1s' }))).toBe('409 lease-unsupported')
  })

  testOfOneHolder('a batch reads with leases without waiting, and writes with them', async () => {
    const batch = async (...ops: object[]): Promise<Record<string, unknown>[]> => {
      const body = JSON.stringify({ ops: ops.map((op) => ({ bucket: 'pages', key: 'batched', ...op })) })
      const { text } = await call(0, 'POST', 'batch', { 'content-type': 'application/json' }, { body })
      return (JSON.parse(text) as { results: Record<string, unknown>[] }).results
    }
    const [first, second] = await batch({ op: 'get', lease: 60 }, { op: 'get', lease: 60 })
    expect([second?.['leaseToken'], second?.['retryAfter']]).toEqual([undefined, 1])
    const put = { op: 'put', text: 'v', leaseToken: first?.['leaseToken'] }
    expect(await batch(put, put, { op: 'get', lease: 60 })).toMatchObject([
      { status: 201 },
      { status: 412, code: 'lease-lost' },
      { status: 200, text: 'v' },
    ])
  })
})

describe('getOrCompute', () => {
  async function pages(options: ClientOptions = {}): Promise<Bucket<string>> {
    const db = await connect(cluster.urls, { timeout: '60s', ...options })
    onTestFinished(() => db.close())
    return db.bucket<string>('pages')
  }

  /** A function that signals its start and returns when the test says so. */
  function gated() {
    const [started, result] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
    const compute = (): Promise<string> => (started.resolve(), result.promise)
    return { compute, started: started.promise, ...result }
  }

  testOfOneHolder('computes once for many clients and callers, although it outlasts its lease', async () => {
    const clients = await Promise.all([pages(), pages(), pages({ batch: false })])
    const compute = vi.fn(() => sleep(7000, 'slow'))
    const calls = clients.flatMap((bucket) => Array.from({ length: 30 }, () => bucket.getOrCompute('slow', compute)))
    expect(new Set(await Promise.all(calls))).toEqual(new Set(['slow']))
    expect(compute.mock.calls).toEqual([['slow']])
  })

  testOfOneHolder('lets callers in this and another client take over when the function throws', async () => {
    const [a, b] = await Promise.all([pages(), pages()])
    const failing = gated()
    const first = a.getOrCompute('throws', failing.compute, { lease: 60 }).catch((error: unknown) => error)
    await failing.started
    const compute = vi.fn(() => 'second')
    const signal = AbortSignal.timeout(40_000)
    const others = [a, b].map((bucket) => bucket.getOrCompute('throws', compute, { signal }))
    failing.reject(new Error('backend down'))
    expect(await Promise.all([first, ...others])).toEqual([new Error('backend down'), 'second', 'second'])
    expect(compute).toHaveBeenCalledOnce()
  })

  testOfOneHolder('serves a stale value while it refreshes, and reports a failed refresh', async () => {
    const bucket = await pages()
    await storeExpired('refreshed', '"old"')
    const onError = vi.fn()
    await vi.waitFor(async () => {
      expect(await bucket.getOrCompute('refreshed', () => Promise.reject(new Error('down')), { onError })).toBe('old')
      expect(onError).toHaveBeenCalledWith(new Error('down'))
    })
    const refresh = gated()
    const compute = vi.fn(refresh.compute)
    await vi.waitFor(async () => {
      expect(await bucket.getOrCompute('refreshed', compute)).toBe('old')
      expect(compute).toHaveBeenCalledOnce()
    })
    refresh.resolve('new')
    await expect.poll(() => bucket.get('refreshed')).toBe('new')
  })

  testOfOneHolder('remembers undefined', async () => {
    const bucket = await pages()
    const compute = vi.fn(() => undefined)
    for (let i = 0; i < 3; i++) expect(await bucket.getOrCompute('nothing', compute)).toBeUndefined()
    expect(compute).toHaveBeenCalledOnce()
  })

  test('gives a call that follows another client’s delete no value from before it', async () => {
    const [a, b] = await Promise.all([pages(), pages()])
    const outdated = gated()
    const first = a.getOrCompute('invalidated', outdated.compute)
    await outdated.started
    await b.delete('invalidated')
    const second = a.getOrCompute('invalidated', () => 'current')
    outdated.resolve('outdated')
    expect([await first, await second, await b.get('invalidated', { r: 'all' })]).toEqual([
      'outdated',
      'current',
      'current',
    ])
  })

  test('closing releases the lease of a function that is stuck, whose caller still gets its result', async () => {
    const db = await connect(cluster.urls, { timeout: '60s' })
    const stuck = gated()
    const first = db.bucket<string>('pages').getOrCompute('closed', stuck.compute, { lease: 60 })
    await stuck.started
    await db.close()
    expect((await read(0, 'closed', { 'quorate-timeout': '30s' })).token).not.toBeNull()
    stuck.resolve('late')
    expect(await first).toBe('late')
  })

  test("sees the client's own deletes and lease writes of a hot key, although other nodes have cached it", async () => {
    await using db = await connect(cluster.urls, { timeout: '60s' })
    await db.createBucket('hot', { preset: 'cache', localCacheMs: 60_000 })
    const bucket = db.bucket<number>('hot')
    for (let round = 0; round < 5; round++) {
      await bucket.delete('k')
      for (let at = 0; at < 20; at++) {
        expect(await bucket.getOrCompute('k', () => round)).toBe(round)
        expect(await bucket.get('k')).toBe(round)
      }
    }
  })

  test('aborts one caller alone, and refuses bad arguments', async () => {
    const bucket = await pages()
    const [slow, leaving] = [gated(), new AbortController()]
    const first = bucket.getOrCompute('aborted', slow.compute, { signal: leaving.signal })
    const second = bucket.getOrCompute('aborted', slow.compute)
    await slow.started
    leaving.abort()
    await expect(first).rejects.toMatchObject({ name: 'AbortError' })
    slow.resolve('kept')
    expect(await second).toBe('kept')
    await expect(bucket.getOrCompute('k', () => 'v', { lease: '2m' })).rejects.toMatchObject({ code: 'bad-argument' })
    await expect(bucket.getOrCompute('k', () => 'v'.repeat(2 << 20))).rejects.toMatchObject({ code: 'value-too-large' })
  })
})

test('a draining node sends its waiters elsewhere', async () => {
  await read(0, 'drained')
  const waiting = read(4, 'drained')
  await expect.poll(() => waiters(4)).toBe(1)
  await cluster.kill(4, 'SIGTERM')
  expect(codeOf(await waiting)).toBe('503 not-ready')
})

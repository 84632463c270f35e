// To everything that observes a database, FLUSHDB is a delete of each key. It needs only a quorum, so all of this runs
// with one of three nodes down. `security.test.ts` checks its scope.

import { afterAll, beforeAll, expect, test } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'

/** Enough for batches of every size. */
const KEYS = Array.from({ length: 500 }, (_, at) => `k${at}`).toSorted()
const mirrorTarget = await servedNode(afterAll)
let cluster: TestCluster

beforeAll(async () => {
  cluster = await startRespCluster(3)
  await configure(cluster, 'redis-1', { conflict: 'atomic', changesSeconds: 3600 })
  await configure(cluster, 'redis-2', { conflict: 'lww', changesSeconds: 3600 })
  await configure(cluster, 'redis-3', { conflict: 'atomic' })
  await configure(cluster, 'redis-4', { conflict: 'lww', changesSeconds: 3600 })
  await cluster.kill(2)
})
afterAll(() => cluster.stop())

async function clientOf(database: number): Promise<RawClient> {
  const client = await RawClient.connect(cluster.node(0).sparePort)
  await client.send('SELECT', database)
  return client
}

async function fill(database: number, keys: readonly string[]): Promise<void> {
  using client = await clientOf(database)
  for (let at = 0; at < keys.length; at += 20) {
    const sets = keys.slice(at, at + 20).map((key) => `SET ${key} v`)
    expect(await client.pipeline(...sets)).toEqual(sets.map(() => '+OK'))
  }
}

async function flush(database: number): Promise<void> {
  using client = await clientOf(database)
  expect(await client.pipeline('FLUSHDB', 'DBSIZE')).toEqual(['+OK', ':0'])
}

/** Observers use the other node. */
const http = (path: string, init?: RequestInit): Promise<Response> => fetch(`${cluster.urls[1]}/v1/${path}`, init)

async function post<Body>(path: string, body: object): Promise<Body> {
  const headers = { 'content-type': 'application/json' }
  const response = await http(path, { method: 'POST', headers, body: JSON.stringify(body) })
  expect(response.status).toBe(200)
  return (await response.json()) as Body
}

async function revisionOfPut(headers: Record<string, string> = {}): Promise<number> {
  const response = await http('kv/redis-3/fenced', { method: 'PUT', body: 'v', headers })
  expect(response.ok).toBe(true)
  return Number(response.headers.get('quorate-revision'))
}

interface FeedPage {
  readonly changes: readonly { readonly key: string; readonly deleted?: true }[]
  readonly cursor: string
  readonly more: boolean
}

test.each([
  ['atomic', 1],
  ['lww', 2],
])('watchers and feeds of an %s database see the deletes', async (_mode, database) => {
  const bucket = `redis-${database}`
  await fill(database, KEYS)
  const { headers } = await http(`kv/${bucket}/k0`)
  const watch = http(`kv/${bucket}/k0/watch?wait=100s&after=${encodeURIComponent(headers.get('etag')!)}`)
  let page = await post<FeedPage>(`changes/${bucket}`, { cursor: 'now' })
  await flush(database)
  expect((await watch).status).toBe(404)
  const deleted = new Set<string>()
  do {
    page = await post<FeedPage>(`changes/${bucket}`, { cursor: page.cursor })
    for (const change of page.changes) if (change.deleted) deleted.add(change.key)
  } while (page.more)
  expect([...deleted].toSorted()).toEqual(KEYS)
})

test('a mirror deletes its copies', async () => {
  const mirrored = async (): Promise<unknown> => {
    const sides = ['--from', cluster.urls[1]!, '--to', mirrorTarget.url]
    const { status, stderr } = await runCli(['mirror', ...sides, '--bucket', 'redis-4', '--once'])
    expect(status, stderr).toBe(0)
    return (await fetch(`${mirrorTarget.url}/v1/kv/redis-4`)).json()
  }
  await fill(4, ['copied'])
  expect(await mirrored()).toMatchObject({ keys: ['copied'] })
  await flush(4)
  expect(await mirrored()).toMatchObject({ keys: [] })
})

test('a retry gets its first result without writing again, and a new write gets a higher revision', async () => {
  const first = await revisionOfPut({ 'idempotency-key': 'once' })
  await flush(3)
  expect(await revisionOfPut({ 'idempotency-key': 'once' })).toBe(first)
  expect((await http('kv/redis-3/fenced')).status).toBe(404)
  expect(await revisionOfPut()).toBeGreaterThan(first)
})

test('a snapshot keeps its keys', async () => {
  await fill(3, ['kept'])
  const { id } = await post<{ id: string }>('snapshots', { buckets: ['redis-3'] })
  await flush(3)
  const listing = await http(`kv/redis-3?prefix=kept&snapshot=${encodeURIComponent(id)}`)
  expect(await listing.json()).toMatchObject({ items: [{ key: 'kept' }] })
})

test.each([
  ['present', ['*-1']],
  ['absent', ['*1', '+OK']],
])('after a WATCH of a key that was %s, EXEC answers %j', async (key, expected) => {
  await fill(3, ['present'])
  using client = await clientOf(3)
  await client.send('WATCH', key)
  await flush(3)
  expect(await client.pipeline('MULTI', `SET ${key} w`, 'EXEC')).toEqual(['+OK', '+QUEUED', expected])
})

test.for([
  [5, { conflict: 'atomic' }],
  [6, { preset: 'cache' }],
] as const)('a standby refuses a flush and every other write, and serves reads: %i', async ([database, settings]) => {
  const change = (json: object) =>
    runCli([
      'bucket',
      `redis-${database}`,
      ...Object.entries(json).map((pair) => pair.join('=')),
      '--url',
      cluster.urls[0],
    ])
  await change(settings)
  using client = await clientOf(database)
  await client.pipeline('SET k 1', 'HSET h f v')
  expect(await change({ standby: true })).toMatchObject({ status: 0, stderr: saying(/are absent.*node-2/) })
  const refused = saying(/^-READONLY /)
  const script = (call: string): string[] => ['EVAL', `return redis.call(${call})`, '1', 'k']
  const writes = ['SET k 2', 'INCR k', 'DEL k h', 'MSET a 1 b 2', 'EXPIRE k 5', 'HSET h f w', 'FLUSHDB', 'FLUSHALL']
  for (const write of [...writes, script("'SET', KEYS[1], 2")])
    expect(await client.pipeline('GET k', 'GET k', write, 'GET k'), String(write)).toEqual(['$1', '$1', refused, '$1'])
  expect((await client.pipeline('MULTI', 'INCR k', 'EXEC')).at(-1)).toEqual(refused)
  expect((await client.pipeline('MULTI', 'GET k', 'HGET h f', 'EXEC')).at(-1)).toEqual(['*2', '$1', '$v'])
  expect(await client.pipeline(script("'GET', KEYS[1]"), 'HGET h f', 'HGET h f', 'HLEN h')).toEqual([
    '$1',
    '$v',
    '$v',
    ':1',
  ])
  expect(await client.pipeline('WATCH k', 'MULTI', 'INCR k', 'EXEC')).toEqual(['+OK', '+OK', '+QUEUED', refused])
  const watchedRead = async (keys: string) => (await client.pipeline(`WATCH ${keys}`, 'MULTI', 'GET k', 'EXEC')).at(-1)
  if ('conflict' in settings)
    for (const keys of ['k', 'k h absent']) expect(await watchedRead(keys)).toEqual(['*1', '$1'])
  await client.send('WATCH', 'k')
  await change({ standby: false })
  expect(await client.send('INCR', 'k')).toBe(':2')
  await change({ standby: true })
  if ('conflict' in settings) expect(await watchedRead('k')).toEqual(['*-1'])
  await change({ standby: false })
})

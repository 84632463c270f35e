// The replicas of a full cache hold different keys, and a flush must reach those of all.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { storedKey } from '../../../src/clients/adapters/stored-keys.ts'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'

/** The adapter stores every tenth under its hash. */
const KEYS = Array.from({ length: 400 }, (_, at) => `page:${at}`.padEnd(at % 10 === 0 ? 1100 : 0))
let cluster: TestCluster

beforeAll(async () => {
  cluster = await startRespCluster(4)
  for (const bucket of ['redis-0', 'redis-1']) await configure(cluster, bucket, { preset: 'cache', maxBytes: '40KiB' })
  await configure(cluster, 'redis-2', { preset: 'cache', n: 1 })
})
afterAll(() => cluster.stop())

async function send(node: number, database: number, ...words: string[]): Promise<unknown> {
  using client = await RawClient.connect(cluster.node(node).sparePort)
  await client.send('SELECT', database)
  return await client.send(...words)
}

function keyvOf(database: number): KeyvQuorate {
  const url = cluster.urls[0]
  return new KeyvQuorate({ url, bucket: `redis-${database}`, namespace: 'app', timeout: '60s' })
}

/** How many of the keys each node returns. */
function countValues(database: number): Promise<unknown[]> {
  const stored = KEYS.map((key) => storedKey(`app/${key}`))
  return Promise.all(cluster.urls.map((_url, node) => send(node, database, 'EXISTS', ...stored)))
}

test.for([
  ['FLUSHDB', 0, null],
  ['an adapter’s clear', 1, 'kept'],
] as const)('after %s, no node returns an old value', async ([how, database, neighbour], { onTestFinished }) => {
  const keyv = keyvOf(database)
  onTestFinished(() => keyv.disconnect())
  await keyv.setMany(KEYS.map((key) => ({ key, value: 'old'.padEnd(200) })))
  const bucket = keyv.client.bucket(`redis-${database}`)
  expect(await countValues(database)).not.toContain(':0')
  // A full cache may evict any key, so the neighbour needs room.
  if (neighbour) await configure(cluster, `redis-${database}`, { preset: 'cache', maxBytes: '1MiB' })
  await bucket.set('other/page', 'kept')
  await (how === 'FLUSHDB' ? send(0, database, 'FLUSHDB') : keyv.clear())
  expect(await countValues(database)).toEqual([':0', ':0', ':0', ':0'])
  expect((await bucket.get('other/page')) ?? null).toBe(neighbour)
})

test('with a member down, a flush fails only if some keys have no replica left', async ({ onTestFinished }) => {
  await send(0, 0, 'SET', 'page', 'old')
  await cluster.kill(3)
  expect([await send(0, 0, 'FLUSHDB'), await send(1, 0, 'EXISTS', 'page')]).toEqual(['+OK', ':0'])
  expect(await send(0, 2, 'FLUSHDB')).toMatch(/^-TRYAGAIN/)
  const keyv = keyvOf(2)
  onTestFinished(() => keyv.disconnect())
  await expect(keyv.clear()).rejects.toMatchObject({ code: 'quorum-not-met' })
})

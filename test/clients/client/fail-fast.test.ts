// The option `failFast` on real nodes. The client's timeout is far beyond that of a test, so a call that retries until
// its timeout fails the test.

import { createCache } from 'cache-manager'
import Keyv from 'keyv'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import {
  type Bucket,
  type Client,
  type ClientOptions,
  connect,
  UnavailableError,
} from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const FAIL_FAST = { failFast: true, timeout: '1h', warnings: false } as const
const ALL = [0, 1, 2]
let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster({
    nodes: 3,
    args: ['--partitions', '16', ...SLOW_FAILURE_DETECTION],
    timeoutMs: 180_000,
  })
  await using db = await connect(cluster.urls, { timeout: '60s' })
  await Promise.all([db.lww('lww'), db.cache('cache'), db.atomic('atomic'), db.counters('counter')])
})

afterAll(() => cluster?.stop())

async function open(options: ClientOptions = {}, urls: readonly string[] = cluster.urls): Promise<Client> {
  const db = await connect(urls, { ...FAIL_FAST, ...options })
  onTestFinished(() => db.close())
  return db
}

/** A handle of a client with discovery, of one without, and of one with a single address. */
async function handlesOf(bucket: string): Promise<Bucket<unknown>[]> {
  const clients = await Promise.all([open(), open({ discover: false }), open({ discover: false }, [cluster.urls[0]])])
  const handles = clients.map((db) => db.bucket(bucket))
  for (const handle of handles) await handle.set('k', 1)
  return handles
}

function signal(nodes: readonly number[], name: 'SIGSTOP' | 'SIGCONT'): void {
  for (const node of nodes) process.kill(cluster.node(node).pid!, name)
}

async function untilWorking(handles: readonly Bucket<unknown>[]): Promise<void> {
  for (const handle of handles)
    await expect.poll(() => handle.set('k', 1, { w: 'all', sloppy: false })).toHaveProperty('receipt')
}

/** Many callers use every kind of write, and share the keys that invite contention. */
async function work(db: Client): Promise<void> {
  const callers = Array.from({ length: 20 }, async (_, caller) => {
    await Promise.all(['siblings', 'lww', 'cache'].map((name) => db.bucket(name).set(`k${caller}`, caller)))
    expect(await db.bucket('lww').get(`k${caller}`)).toBe(caller)
    await db.bucket('counter').increment(`k${caller}`)
    await db.bucket<number>('atomic').update('hot', (count = 0) => count + 1)
    expect(await db.bucket('cache').getOrCompute(`computed${caller}`, () => 1)).toBe(1)
  })
  await Promise.all(callers)
}

test('no call fails while the cluster is healthy, or one node is frozen or dead', async () => {
  const db = await open({ timeout: '30s' })
  await work(db)
  signal([1], 'SIGSTOP')
  try {
    await work(db)
  } finally {
    await cluster.kill(1)
  }
  await work(db)
})

test('calls fail without a majority, with the answer of the node that is left', async () => {
  const db = await open()
  await cluster.kill(2)
  for (const call of [
    () => db.bucket('lww').get('k'),
    () => db.bucket('atomic').set('k', 1),
    () => db.bucket('siblings').set('k', 1),
  ])
    await expect(call()).rejects.toMatchObject({ name: 'UnavailableError', code: 'quorum-not-met' })
  await Promise.all([cluster.restart(1), cluster.restart(2)])
  await untilWorking([db.bucket('lww')])
})

test('with all nodes frozen, only the first call takes its timeout', async () => {
  const handles = await handlesOf('lww')
  signal(ALL, 'SIGSTOP')
  try {
    const calls = handles.map(async (handle) => {
      await expect(handle.get('k', { timeout: '1s' })).rejects.toThrow(UnavailableError)
      await expect(handle.get('k')).rejects.toThrow(UnavailableError)
      await expect(handle.set('k', 2)).rejects.toMatchObject({ outcome: 'not-applied' })
    })
    await Promise.all(calls)
  } finally {
    signal(ALL, 'SIGCONT')
  }
  await untilWorking(handles)
})

test('with all nodes dead, calls fail and a wrap goes on, while a lock and a watch wait for the recovery', async () => {
  const handles = await handlesOf('lww')
  const keyv = new Keyv(new KeyvQuorate(cluster.urls, { ...FAIL_FAST, bucket: 'cache' }))
  keyv.on('error', () => {})
  onTestFinished(() => keyv.disconnect())
  const cache = createCache({ stores: [keyv] })
  await cache.wrap('before', () => 1)
  const patient = (await open()).bucket('atomic')
  await patient.set('watched', 1)
  await Promise.all(ALL.map((node) => cluster.kill(node)))

  const waiting = Promise.all([patient.lock('lock'), patient.watch('watched').next()])
  for (const handle of handles) {
    await expect(handle.get('k')).rejects.toThrow(/failed on every node. Tried:/)
    await expect(handle.set('k', 2)).rejects.toMatchObject({ name: 'UnavailableError', outcome: 'not-applied' })
  }
  expect(await cache.wrap('during', () => 2)).toBe(2)
  await expect(connect(cluster.urls, FAIL_FAST)).rejects.toThrow(UnavailableError)

  await Promise.all(ALL.map((node) => cluster.restart(node)))
  await untilWorking(handles)
  expect(await waiting).toMatchObject([{ key: 'lock' }, { value: { value: 1 } }])
})

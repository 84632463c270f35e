// Everyday work of the Node client, on a cluster as people run it: grown from one node to three, with zones, TLS, tokens
// and 30 ms between the nodes. Every call must succeed, and a healthy cluster must receive that work once.
//
// After a stall, the client rightly sends a call again. A repeated delete then finds nothing, and a read of a cache may
// reach a replica that lags. So counts and results are judged only for work during which no process has stalled.

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { NarrowLink } from '../../../scripts/harness/narrow-link.ts'
import type { Bucket, BucketChanges, Client, ClientOptions } from '../../../src/clients/client/index.ts'
import { connect } from '../../../src/clients/client/index.ts'
import { seededBytes } from '../../helpers/seeded-bytes.ts'
import { longestStallMs, type Stats } from './stalls.ts'

const CALLERS = 32
const BULK = 3000
const LINK_BITS_PER_SECOND = 8_000_000
/** An event loop that is this late counts as stalled. The client allows an attempt at least 150 ms to reach its node. */
const STALL_MS = 100

const SETTINGS = {
  siblings: { conflict: 'siblings', ordered: true, changesSeconds: 600 },
  lww: { conflict: 'lww', ordered: true, changesSeconds: 600 },
  cache: { preset: 'cache' },
  atomic: { conflict: 'atomic', ordered: true, changesSeconds: 600 },
  counter: { conflict: 'counter', changesSeconds: 600 },
  set: { conflict: 'set', changesSeconds: 600 },
  map: { conflict: 'map', changesSeconds: 600 },
} satisfies Record<string, BucketChanges>
type Mode = keyof typeof SETTINGS
const MODES = Object.keys(SETTINGS) as Mode[]
const PLAIN_MODES: Mode[] = ['siblings', 'lww', 'cache', 'atomic']

let cluster: Cluster

beforeAll(async () => {
  const zoneOf = (index: number): string => `zone-${index}`
  cluster = await Cluster.start({ nodes: 3, grows: true, zoneOf, isSecure: true, args: SLOW_FAILURE_DETECTION })
  await Promise.all(MODES.map((mode) => cluster.configure(mode, SETTINGS[mode])))
  await cluster.setDistance(30)
})
afterAll(() => cluster.stop())

/** Each piece of work gets a new client, which has no connections and knows nothing about the network. */
async function newClient(urls = cluster.nodes.map(({ url }) => url), options: ClientOptions = {}): Promise<Client> {
  const db = await connect(urls, { ...cluster.credentials, timeout: '2m', warnings: false, ...options })
  onTestFinished(() => db.close())
  return db
}

const SERIES = {
  writes: [
    /^quorate_http_request_duration_seconds_count\{method="(PUT|POST|DELETE)",route="\/v1\/(kv|transaction)/,
    /^quorate_batch_operations_total\{op="(?!get")/,
  ],
  overloaded: [/^quorate_http_overloaded_total/, /^quorate_admission_shed_total\{reason="(?!gone")/],
}

async function counts(): Promise<Record<keyof typeof SERIES, number>> {
  const lines = (await cluster.fromEach('/metrics')).flatMap(({ body }) => body.toString().split('\n'))
  const sumOf = (patterns: RegExp[]): number =>
    lines
      .filter((line) => patterns.some((pattern) => pattern.test(line)))
      .reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
  return { writes: sumOf(SERIES.writes), overloaded: sumOf(SERIES.overloaded) }
}

/** Runs the work, and returns whether this process or a node has stalled meanwhile. */
async function stallsDuring(work: () => Promise<unknown>): Promise<boolean> {
  const statsOfNodes = () => Promise.all(cluster.nodes.map((node) => cluster.json<Stats>(node, '/v1/stats')))
  const stallMs = await longestStallMs(statsOfNodes, work)
  if (stallMs >= STALL_MS)
    process.emitWarning(`A process stalled for ${Math.round(stallMs)} ms, so this work is not judged.`)
  return stallMs >= STALL_MS
}

/** Runs work that needs this many writes. Each refusal or retry adds one, and short delays may cause a few. */
async function expectOnce(writes: number, work: () => Promise<unknown>, wrongResults: Error[] = []): Promise<void> {
  const before = await counts()
  if (await stallsDuring(work)) return
  const after = await counts()
  expect(wrongResults).toEqual([])
  expect(after.writes - before.writes).toBeGreaterThanOrEqual(writes)
  expect(after.overloaded - before.overloaded).toBe(0)
  expect(after.writes - before.writes).toBeLessThanOrEqual(writes + Math.max(10, writes / 20))
}

const keysOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, at) => `${prefix}/${at}`)

async function firstOf<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item
  return undefined
}

interface Work {
  readonly name: string
  readonly modes: readonly Mode[]
  readonly callers?: number
  /** The writes that one caller needs. */
  readonly writes: number
  /** The work of one caller, who owns `key` and the keys that begin with it. */
  readonly run: (bucket: Bucket<unknown>, key: string, mode: Mode) => Promise<void>
}

/** Gives a key a value with the call that its mode has for that, and returns the value. */
async function write(bucket: Bucket<unknown>, key: string, mode: Mode): Promise<unknown> {
  if (mode === 'counter') return bucket.increment(key, 7)
  if (mode === 'set') return bucket.add(key, ['a']).then(() => ['a'])
  await (mode === 'map' ? bucket.setFields(key, { a: 1 }) : bucket.set(key, { a: 1 }))
  return { a: 1 }
}

const WORK: Work[] = [
  {
    name: 'write, read, watch and delete a key',
    modes: MODES,
    writes: 2,
    async run(bucket, key, mode) {
      const value = await write(bucket, key, mode)
      expect(await bucket.get(key)).toEqual(value)
      expect(await bucket.getEntry(key)).toMatchObject({ value })
      expect(await firstOf(bucket.watch(key))).toMatchObject({ value })
      expect(await bucket.delete(key)).toBe(true)
      expect(await bucket.has(key)).toBe(false)
    },
  },
  {
    name: 'list and delete the keys of a prefix',
    modes: MODES,
    writes: 2,
    async run(bucket, prefix, mode) {
      const key = `${prefix}a`
      const value = await write(bucket, key, mode)
      expect(await Array.fromAsync(bucket.keys({ prefix }))).toEqual([key])
      expect(await Array.fromAsync(bucket.entries({ prefix }))).toMatchObject([{ key, value }])
      expect(await bucket.page({ prefix, limit: 10 })).toMatchObject({ entries: [{ key, value }] })
      expect(await bucket.deletePrefix(prefix)).toBe(1)
    },
  },
  {
    name: 'set, get and delete many keys',
    modes: PLAIN_MODES,
    writes: 20,
    async run(bucket, prefix) {
      const keys = keysOf(prefix, 10)
      await bucket.setMany(keys.map((key) => [key, key]))
      expect(await bucket.getMany(keys)).toEqual(keys)
      expect(await bucket.deleteMany(keys)).toEqual(keys.map(() => true))
    },
  },
  {
    name: 'update a key',
    modes: PLAIN_MODES,
    writes: 2,
    async run(bucket, key) {
      for (const sum of [1, 2]) expect(await bucket.update(key, (value) => Number(value ?? 0) + 1)).toBe(sum)
    },
  },
  {
    name: 'touch a key',
    modes: ['lww', 'cache', 'atomic'],
    writes: 2,
    async run(bucket, key) {
      await bucket.set(key, 1, { ttl: '1h' })
      expect(await bucket.touch(key, '2h')).toBe(true)
    },
  },
  {
    name: 'compute a missing value',
    modes: ['cache'],
    writes: 1,
    async run(bucket, key) {
      expect(await bucket.getOrCompute(key, () => 1)).toBe(1)
    },
  },
  {
    name: 'create, increment and change keys in a transaction',
    modes: ['atomic'],
    writes: 3,
    async run(bucket, key) {
      expect(await bucket.create(key, 1)).toBe(true)
      expect(await bucket.increment(key)).toBe(2)
      await bucket.transaction(async (tx) => tx.set(`${key}copy`, await tx.get(key)))
      expect(await bucket.get(`${key}copy`)).toBe(2)
    },
  },
  {
    name: 'take and release a lock',
    modes: ['atomic'],
    writes: 2,
    async run(bucket, key) {
      const lock = await bucket.lock(key, { ttl: '5m' })
      expect(await lock.release()).toBe(true)
    },
  },
  {
    name: 'remove elements and fields',
    modes: ['set', 'map'],
    writes: 2,
    async run(bucket, key, mode) {
      await (mode === 'set' ? bucket.add(key, ['a', 'b']) : bucket.setFields(key, { a: 1, b: 2 }))
      await (mode === 'set' ? bucket.remove(key, ['a']) : bucket.removeFields(key, ['a']))
      expect(await bucket.get(key)).toEqual(mode === 'set' ? ['b'] : { b: 2 })
    },
  },
  {
    name: 'follow the changes of a prefix',
    modes: MODES.filter((mode) => mode !== 'cache'),
    // New consumers start one at a time, because each makes the replicas scan.
    callers: 4,
    writes: 1,
    async run(bucket, prefix, mode) {
      await write(bucket, `${prefix}a`, mode)
      for await (const { changes } of bucket.changes({ prefix })) {
        if (changes.length > 0) return expect(changes).toMatchObject([{ key: `${prefix}a` }])
      }
    },
  },
]

test.for(WORK)('many callers in each mode $name', async ({ name, modes, callers: count = CALLERS, writes, run }) => {
  const db = await newClient()
  const callers = modes.flatMap((mode) => keysOf(name, count).map((key) => ({ mode, key: `${key}/` })))
  const wrongResults: Error[] = []
  const noteWrongResult = (error: Error): void => {
    if (error.name !== 'AssertionError') throw error
    wrongResults.push(error)
  }
  const work = () => Promise.all(callers.map(({ mode, key }) => run(db.bucket(mode), key, mode).catch(noteWrongResult)))
  await expectOnce(callers.length * writes, work, wrongResults)
})

test.for<Mode>(['siblings', 'lww', 'cache'])(`one Promise.all sets ${BULK} keys in %s`, async (mode) => {
  const bucket = (await newClient()).bucket(mode)
  await expectOnce(BULK, () => Promise.all(keysOf('bulk', BULK).map((key) => bucket.set(key, { theme: 'dark' }))))
})

test('one Promise.all deletes 1000 keys', async () => {
  const bucket = (await newClient()).bucket('lww')
  await expectOnce(1000, () => Promise.all(keysOf('bulk', 1000).map((key) => bucket.delete(key))))
})

test('twenty clients each set ten keys at once', async () => {
  const clients = await Promise.all(Array.from({ length: 20 }, () => newClient()))
  const setMany = (db: Client, at: number) =>
    db.bucket('siblings').setMany(keysOf(`of-${at}`, 10).map((key) => [key, 1]))
  await expectOnce(200, () => Promise.all(clients.map(setMany)))
})

describe('behind a narrow link', () => {
  /** Runs work that moves this many bytes in one direction. Headers and handshakes add a little. */
  async function expectOneCrossing(
    direction: 'up' | 'down',
    bytes: number,
    work: (bucketOf: (mode: Mode) => Bucket<Uint8Array>) => Promise<unknown>,
  ): Promise<void> {
    using link = new NarrowLink(LINK_BITS_PER_SECOND)
    const db = await newClient(await Promise.all(cluster.nodes.map(({ url }) => link.to(url))), { discover: false })
    // A bucket's first call reads its settings.
    await Promise.all(PLAIN_MODES.map((mode) => db.bucket(mode).has('absent')))
    const hasStalled = await stallsDuring(() => work((mode) => db.bucket(mode, { codec: 'bytes' })))
    expect(link[direction].bytes).toBeGreaterThan(bytes)
    if (!hasStalled) expect(link[direction].bytes).toBeLessThan(bytes + 500_000)
  }

  const LARGE = seededBytes(1_000_000)

  test('a large value is uploaded once', async () => {
    await expectOneCrossing('up', LARGE.length, (bucketOf) => bucketOf('siblings').set('large', LARGE))
  })

  test('large values that share the link for longer than an attempt are uploaded once, beside small ones', async () => {
    const modes: Mode[] = [...PLAIN_MODES, 'siblings', 'lww']
    await expectOneCrossing('up', modes.length * LARGE.length, async (bucketOf) => {
      const large = modes.map((mode, at) => bucketOf(mode).set(`large/${at}`, LARGE))
      const small = keysOf('small', 3).map(async (key) => {
        for (let round = 0; round < 5; round++) await bucketOf('lww').set(key, Buffer.from('small'))
      })
      await expectOnce(modes.length + 15, () => Promise.all([...large, ...small]))
    })
  })

  test('a large setMany is uploaded once', async () => {
    const entries = keysOf('many', 200).map((key) => [key, LARGE.subarray(0, 10_000)] as const)
    await expectOneCrossing('up', 2_000_000, (bucketOf) => bucketOf('lww').setMany(entries))
  })

  test('large values are downloaded once', async () => {
    const direct = await newClient()
    await Promise.all(PLAIN_MODES.map((mode) => direct.bucket(mode, { codec: 'bytes' }).set('read', LARGE)))
    await expectOneCrossing('down', PLAIN_MODES.length * LARGE.length, async (bucketOf) => {
      const values = await Promise.all(PLAIN_MODES.map((mode) => bucketOf(mode).get('read')))
      expect(values.map((value) => LARGE.equals(value!))).toEqual(PLAIN_MODES.map(() => true))
    })
  })
})

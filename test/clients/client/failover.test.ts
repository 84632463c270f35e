// One client while real nodes crash, freeze, join and are cut off from each other.

import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type Client, type ClientOptions, connect, UnavailableError } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { IS_RELEASE } from '../../suites.ts'
import { transport } from './transports.ts'

const WORKERS = 32
const CALLS = 3000
const timeout = '90s'
let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, args: ['--partitions', '16'], timeoutMs: 180_000 })
})

afterAll(() => cluster?.stop())

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const union = (lists: number[][]): number[] => [...new Set(lists.flat())].sort((a, b) => a - b)

async function open(options: ClientOptions = {}, url = cluster.urls[0]): Promise<Client> {
  const db = await connect(url, { timeout, ...transport(), ...options })
  onTestFinished(() => db.close())
  return db
}

test('calls fail over from a frozen node, and the writes that it reads later undo nothing', async () => {
  const db = await open()
  await db.createBucket('frozen-lww', { conflict: 'lww' })
  const buckets = [db.bucket<number>('frozen'), db.bucket<number>('frozen-lww')]
  // So many calls overflow to every node, so some reach the frozen one.
  const keys = range(40).map(String)
  const setAll = async (value: number): Promise<string[]> => {
    const results = await Promise.all(buckets.map((bucket) => bucket.setMany(keys.map((key) => [key, value]))))
    return results.flat().map(({ receipt }) => receipt.node)
  }
  await expect.poll(() => setAll(1)).toContain('node-1')
  const pid = cluster.node(1).pid!
  process.kill(pid, 'SIGSTOP')
  try {
    await setAll(2)
    await setAll(3)
  } finally {
    process.kill(pid, 'SIGCONT')
  }
  // A call through the resumed node shows that it has read the older requests.
  await (await open({ discover: false }, cluster.node(1).url)).bucket('frozen').set('probe', 0, { w: 'all' })
  for (const bucket of buckets) expect(await bucket.getMany(keys, { r: 'all' })).toEqual(keys.map(() => 3))
})

test('a first attempt that a killed node has stored alone brings back no value', async () => {
  const db = await open()
  const bucket = await db.siblings<string>('stranded', { codec: 'text' })
  const lone = (await open({ discover: false }, cluster.node(1).url)).bucket<string>('stranded', { codec: 'text' })
  // A large value goes to its key's first primary replica.
  const old = 'old'.repeat(10_000)
  const keys: string[] = []
  for (let at = 0; keys.length < 4; at++) {
    const { receipt } = await bucket.set(`key-${at}`, old, { w: 'all' })
    if (receipt.node === 'node-1') keys.push(`key-${at}`)
  }
  const entries = await Promise.all(keys.map((key) => bucket.getEntry(key)))

  // What the frozen nodes have not read is lost with them.
  const others = [0, 2]
  for (const other of others) process.kill(cluster.node(other).pid!, 'SIGSTOP')
  const stranded = 'new'.repeat(10_000)
  const sets = Promise.all(keys.map((key, at) => bucket.set(key, stranded, { context: entries[at]!.context })))
  const isStored = async (): Promise<boolean> => (await lone.getMany(keys, { r: 1 })).every((one) => one === stranded)
  await expect.poll(isStored).toBe(true)
  await lone.set('flushes the log', '', { w: 1, context: null })
  await Promise.all([1, ...others].map((node) => cluster.kill(node)))
  await Promise.all(others.map((other) => cluster.restart(other)))
  await sets
  await bucket.setMany(keys.slice(0, 2).map((key) => [key, 'later']))
  await bucket.deleteMany(keys.slice(2))
  await cluster.restart(1)

  const found = await Promise.all(keys.map((key) => bucket.getEntry(key, { r: 'all' })))
  expect(found.map(({ siblings }) => siblings.map(({ value }) => value.slice(0, 5)))).toEqual([
    ['later'],
    ['later'],
    [],
    [],
  ])
})

test('a set without a read quorum replaces what the client last saw', async () => {
  const bucket = (await open()).bucket<string>('split')
  await bucket.set('key', 'before', { w: 'all' })
  await cluster.partition([0], [1], [2])
  try {
    for (const value of ['during', 'still during']) {
      await bucket.set('key', value, { w: 1 })
      // Only the node that took the write can answer under the remembered context.
      for (const _ of range(4)) expect(await bucket.get('key', { r: 1 })).toBe(value)
    }
  } finally {
    await cluster.heal()
  }
  expect((await bucket.getEntry('key', { r: 'all' })).siblings).toMatchObject([{ value: 'still during' }])
})

if (IS_RELEASE)
  test('3,000 mixed calls succeed while nodes crash and one joins, and no write is lost or shown twice', async () => {
    const db = await open()
    await db.createBucket('last', { conflict: 'lww' })
    const plain = db.bucket<number>('plain')
    const last = db.bucket<number>('last')
    const lists = db.bucket<number[]>('lists', { merge: union })
    const expected = new Map<string, number | undefined>()
    const added = range(WORKERS * 4).map((): number[] => [])
    const coordinators = new Set<string>()
    let calls = 0
    let isCalm = false
    /** Beyond this many calls the workers slow down, which leaves the machine to a node that is starting. */
    let fullSpeedUntil = 0
    let isCrashing = false
    const writing = new Set<number>()
    /** Values whose first attempt may be on a crashed node's disk alone. A delete cannot replace that attempt. */
    const inDoubt = new Set<unknown>()
    const expectValue = (key: string, value: unknown): void => {
      if (expected.get(key) !== undefined || !inDoubt.has(value)) expect([key, value]).toEqual([key, expected.get(key)])
    }

    async function work(worker: number): Promise<void> {
      for (let step = 0; calls < CALLS || !isCalm; step++) {
        if (calls >= fullSpeedUntil && !isCalm) await delay(200)
        const number = calls++
        const bucket = step % 3 === 0 ? last : plain
        const key = `${bucket.name}-${worker}-${(step >> 3) % 4}`
        const kind = (step * 5 + (step >> 5)) % 8
        if (kind < 3) {
          if (bucket === plain) writing.add(number)
          if (bucket === plain && isCrashing) inDoubt.add(number)
          coordinators.add((await bucket.set(key, number)).receipt.node)
          expected.set(key, number)
          writing.delete(number)
        } else if (kind < 6) expectValue(key, await bucket.get(key))
        else if (kind === 6) {
          await bucket.delete(key)
          expected.set(key, undefined)
        } else {
          await lists.update(String(number % added.length), (list = []) => [...list, number])
          added[number % added.length]!.push(number)
        }
      }
    }

    async function disturb(): Promise<void> {
      const moreCalls = async (): Promise<void> => {
        const from = calls
        fullSpeedUntil = from + CALLS / 7
        await expect.poll(() => calls - from).toBeGreaterThan(CALLS / 10)
      }
      try {
        for (const node of range(3)) {
          await moreCalls()
          for (const number of writing) inDoubt.add(number)
          isCrashing = true
          await cluster.kill(node)
          isCrashing = false
          await moreCalls()
          await cluster.restart(node)
        }
        await moreCalls()
        await cluster.addNode()
        await expect.poll(() => coordinators.has('node-3')).toBe(true)
      } finally {
        isCalm = true
      }
    }

    await Promise.all([disturb(), ...range(WORKERS).map(work)])

    const other = await open({}, cluster.node(3).url)
    await Promise.all(
      [...expected].map(async ([key, value]) => {
        const entry = await other.bucket(key.split('-')[0]!).getEntry(key, { r: 'all' })
        expectValue(key, entry.value)
        expect(entry.siblings.filter((sibling) => sibling.value === value).length).toBeLessThan(2)
      }),
    )
    const merged = await other.bucket('lists', { merge: union }).getMany(added.map((_, index) => String(index)))
    expect(merged.map((list = []) => list.toSorted((a, b) => a - b))).toEqual(added.map((list) => union([list])))
  }, 600_000)

test('with every node down a call fails and lists what it tried, and the client recovers', async () => {
  const bucket = (await open()).bucket('plain')
  await bucket.set('survivor', 1)
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)))
  const error = await bucket.get('survivor', { timeout: '5s' }).catch((error: unknown) => error as UnavailableError)
  expect(error).toBeInstanceOf(UnavailableError)
  const { attempts, message } = error as UnavailableError
  expect(attempts.map(({ url }) => url).sort()).toEqual(cluster.urls.toSorted())
  for (const url of cluster.urls) expect(message).toContain(url)
  await expect(bucket.set('survivor', 2, { timeout: 300 })).rejects.toMatchObject({ outcome: 'not-applied' })
  const reading = bucket.get('survivor')
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)))
  expect(await reading).toBe(1)
})

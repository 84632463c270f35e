// Reads and listings in a cluster whose members are not equally far apart.

import { expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginIncrement } from '../atomic/atomic-helpers.ts'
import { BUCKET, nodeOf, runItems, Scenario, type ScenarioOptions } from '../scenario.ts'

const timings = { heartbeatMs: 500, failureTimeoutMs: 2000, hedgeMs: 250 }
const FAR_MS = 150
const KEYS = Array.from({ length: 12 }, (_, index) => `key-${index}`)
const REQUEST = { bucket: BUCKET, timeoutMs: 4000 }

/** The hosts lie on a line, and the round trip between two is the difference of their positions. */
async function beginAt(positionsMs: readonly number[], options: ScenarioOptions = {}): Promise<Scenario> {
  const s = await Scenario.begin({ nodes: positionsMs.length, timings, ...options })
  const { hosts, network, time } = s.cluster
  for (const key of KEYS) {
    if (options.bucket?.conflict === 'counter') await time.runToCompletion(beginIncrement(s.r0, { key, w: 'all' }))
    else await s.write(s.r0, 'tea', options.bucket?.conflict === 'atomic' ? {} : { w: 'all' }, key)
  }
  await time.runFor(100)
  // A member whose link gets longer while it runs would count as slow.
  for (const [from, a] of hosts.entries())
    for (const [to, b] of hosts.entries())
      network.setDelay(a.name, b.name, Math.abs(positionsMs[from]! - positionsMs[to]!) / 2)
  await s.kill(...hosts)
  await s.restart(...hosts)
  await time.runFor(3000)
  for (const host of hosts) expect(host.node!.components!.links.slow.size).toBe(0)
  return s
}

async function timeOf({ cluster: { time } }: Scenario, begin: () => Promise<object>[]): Promise<number> {
  const startedAt = time.now
  for (const outcome of await time.runToCompletion(Promise.all(begin()))) expect(outcome).not.toHaveProperty('outcome')
  return time.now - startedAt
}

/** The longest time that each kind of read takes through this host. */
async function readTimes(s: Scenario, host: Host): Promise<Record<string, number>> {
  const { coordinator } = nodeOf(host)
  const longest = async (read: (key: string) => Promise<object>): Promise<number> => {
    let ms = 0
    for (const key of KEYS) ms = Math.max(ms, await timeOf(s, () => [read(key)]))
    return ms
  }
  const startedAt = s.cluster.time.now
  await runItems(
    s,
    host,
    'get',
    REQUEST,
    KEYS.map((key) => ({ key })),
  )
  return {
    batch: s.cluster.time.now - startedAt,
    lone: await longest((key) => coordinator.get({ ...REQUEST, key })),
    explained: await longest((key) => coordinator.get({ ...REQUEST, key, explain: true })),
    spread: await longest((key) => coordinator.get({ ...REQUEST, key, spread: true })),
    concurrent: await timeOf(s, () => KEYS.map((key) => coordinator.get({ ...REQUEST, key }))),
    listing: await timeOf(s, () => [coordinator.list({ ...REQUEST, prefix: '', limit: 100, cursor: null })]),
  }
}

const atLeast = (limitMs: number, times: Record<string, number>): string[] =>
  Object.keys(times).filter((kind) => times[kind]! >= limitMs)

/** The replicas that answer a read of each key. */
async function readersOf(s: Scenario, host: Host): Promise<string[][]> {
  const readers: string[][] = []
  for (const key of KEYS) readers.push((await s.get(host, { explain: true }, key)).explain!.map(({ node }) => node))
  return readers
}

test.for(['siblings', 'lww', 'atomic', 'counter'] as const)(
  'no read in a bucket of mode %s waits for the distant one of three members',
  async (conflict) => {
    const s = await beginAt([0, 0, FAR_MS], { bucket: { conflict } })
    const [a, b, far] = s.cluster.hosts as [Host, Host, Host]
    for (const host of [a, b]) expect(atLeast(FAR_MS, await readTimes(s, host))).toEqual([])
    expect((await readTimes(s, far)).concurrent).toBeLessThan(2 * FAR_MS)
  },
)

test.for(['siblings', 'atomic'] as const)(
  'five members read a bucket of mode %s from the nearest quorum, whether or not they are a replica',
  async (conflict) => {
    const s = await beginAt([0, 0, 0, 30, 180], { bucket: { conflict } })
    for (const host of s.cluster.hosts.slice(0, 3)) expect(atLeast(180, await readTimes(s, host))).toEqual([])
  },
)

test('the read before a write does not wait for the distant member', async () => {
  const s = await beginAt([0, 0, FAR_MS])
  const { coordinator } = nodeOf(s.cluster.hosts[0])
  for (const key of KEYS) expect(await timeOf(s, () => [coordinator.delete({ ...REQUEST, key })])).toBeLessThan(FAR_MS)
})

test('a read that needs the distant member does not lead the reads that start with it there', async () => {
  const s = await beginAt([0, 0, FAR_MS], { repairOptions: { readAllRate: 0 } })
  const [near, , far] = s.cluster.hosts as [Host, Host, Host]
  const { coordinator, status } = nodeOf(near)
  const isFarFirst = (key: string): boolean =>
    status.place(BUCKET, key).preferenceList.find((name) => name !== near.name) === far.name
  const leading = KEYS.find(isFarFirst)!
  const begin = (): Promise<object>[] => {
    void coordinator.get({ ...REQUEST, key: leading, r: 'all' })
    return KEYS.filter((key) => key !== leading).map((key) => coordinator.get({ ...REQUEST, key }))
  }
  expect(await timeOf(s, begin)).toBeLessThan(FAR_MS)
})

test('reads use the distant member at once when a near one is dead', async () => {
  const s = await beginAt([0, 0, FAR_MS])
  const [a, b] = s.cluster.hosts as [Host, Host]
  await s.kill(b)
  expect((await readTimes(s, a)).lone).toBeLessThan(timings.hedgeMs)
})

test.for<[string, number[], ScenarioOptions]>([
  ['members that are about equally far', [0, 40, -55], {}],
  ['a bucket with eviction', [0, 0, FAR_MS], { bucket: { conflict: 'lww', eviction: true } }],
])('reads follow the preference order with %s', async ([, positionsMs, options]) => {
  const s = await beginAt(positionsMs, { ...options, repairOptions: { readAllRate: 0 } })
  const [host] = s.cluster.hosts as [Host]
  const firstPeerOf = (key: string) =>
    nodeOf(host)
      .status.place(BUCKET, key)
      .preferenceList.find((name) => name !== host.name)
  const firstAsked = (await readersOf(s, host)).map((readers) => readers.find((name) => name !== host.name))
  expect(firstAsked).toEqual(KEYS.map(firstPeerOf))
  expect(new Set(firstAsked).size).toBe(2)
})

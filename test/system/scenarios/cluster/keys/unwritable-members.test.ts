// Reads ask a member that cannot store writes only if the other primary replicas cannot make R.

import { expect, test, vi } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, KEY, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const timings = { heartbeatMs: 500, failureTimeoutMs: 2000, hedgeMs: 250 }
const repairOptions = { handoff: false, antiEntropy: false }
const LISTING = { bucket: BUCKET, prefix: '', limit: 10, cursor: null, timeoutMs: 4000 }
/** The options of a read on the fast path, in a full round, and of a hot key. */
const KINDS = [{}, { explain: true }, { spread: true }]

/** Takes the hosts' directories away, and returns a function that puts them back. */
async function obstruct(s: Scenario, ...hosts: Host[]): Promise<() => void> {
  const obstacle = { cause: 'the directory is gone', remedy: null }
  const spies = hosts.map(({ node }) =>
    vi.spyOn(node!.components!.storage, 'writeObstacle', 'get').mockReturnValue(obstacle),
  )
  await s.cluster.time.runFor(timings.heartbeatMs + 50)
  return () => spies.forEach((spy) => spy.mockRestore())
}

/** Starts a cluster in which the first primary replica has missed the deletion of the key. */
async function begin(options: ScenarioOptions = {}): Promise<Scenario> {
  const s = await Scenario.begin({ nodes: 4, timings, bucket: { conflict: 'lww', r: 1 }, ...options })
  await s.write(s.r0, 'tea', { w: 'all' })
  await s.cluster.time.runFor(3000)
  await obstruct(s, s.r0)
  expect(await s.delete(s.r1)).toMatchObject({ type: 'deleted' })
  await s.cluster.time.runFor(50)
  return s
}

const list = (s: Scenario, host: Host, options: object = {}): Promise<object> =>
  s.cluster.time.runToCompletion(nodeOf(host).coordinator.list({ ...LISTING, ...options }))

async function expectShown(s: Scenario, hosts: readonly Host[], values: string[] | null): Promise<void> {
  for (const host of hosts) {
    for (const kind of KINDS) expect(await s.shows(host, kind)).toEqual(values)
    expect(await list(s, host)).toMatchObject({ keys: values ? [KEY] : [] })
  }
}

test.for([0, 1])('no node returns a deleted value if the share of reads that ask all is %d', async (readAllRate) => {
  const s = await begin({ repairOptions: { readAllRate } })
  await expectShown(s, s.cluster.hosts, null)
})

test('a lease read, which asks every primary, gets a lease instead of the deleted value', async () => {
  const s = await begin({ bucket: { conflict: 'lww', r: 1, durability: 'memory', eviction: true } })
  const options = { bucket: BUCKET, key: KEY, timeoutMs: 4000, leaseMs: 1000 }
  for (const host of [s.r1, s.f]) {
    const outcome = await s.cluster.time.runToCompletion(nodeOf(host).coordinator.leaseRead(options))
    expect(outcome).toMatchObject({ type: 'not-found', lease: { granted: expect.anything() as unknown } })
    await s.cluster.time.runFor(3000)
  }
})

test('every member of a large cluster knows within one heartbeat interval', async () => {
  const s = await begin({ nodes: 16 })
  await expectShown(s, s.cluster.hosts, null)
})

test('a member that restarts knows as soon as it is linked', async () => {
  const s = await begin()
  await s.kill(s.f)
  await s.restart(s.f)
  expect([...s.f.node!.components!.links.unwritable]).toEqual([s.r0.name])
})

test('it counts when the others cannot make R', async () => {
  const s = await begin()
  for (const host of [s.r0, s.f]) expect(await s.get(host, { r: 3 })).toMatchObject({ receipt: { replied: 3 } })
  await s.kill(s.r1)
  await expectShown(s, [s.r0, s.r2, s.f], null)
  for (const host of [s.r0, s.r2, s.f]) {
    expect(await s.get(host, { r: 2, sloppy: false })).toMatchObject({ type: 'not-found' })
    expect(await list(s, host, { r: 2 })).toMatchObject({ keys: [] })
  }
  await s.kill(s.r2)
  await expectShown(s, [s.r0, s.f], ['tea'])
})

test.for([
  ['another primary', 1],
  ['it', 2],
] as const)('if a primary freezes, %s answers before the hedge delay at R=%d', async ([, r]) => {
  const s = await begin({ repairOptions: { readAllRate: 0 } })
  s.r1.process!.pause(1200)
  const { time } = s.cluster
  const startedAt = time.now
  const reads = [s.r0, s.r2, s.f].flatMap((host) =>
    KINDS.map((kind) => nodeOf(host).coordinator.get({ bucket: BUCKET, key: KEY, timeoutMs: 4000, r, ...kind })),
  )
  for (const read of await time.runToCompletion(Promise.all(reads))) expect(read.type).toBe('not-found')
  expect(time.now - startedAt).toBeLessThan(timings.hedgeMs)
})

test('a read that is hedged for a late primary asks the other healthy one first', async () => {
  const s = await begin({ timings: { ...timings, hedgeMs: 30 }, repairOptions: { readAllRate: 0 } })
  for (const kind of KINDS.slice(0, 2)) {
    s.r1.process!.pause(55)
    expect(await s.shows(s.r0, kind)).toBeNull()
    await s.cluster.time.runFor(100)
  }
})

test('a read that needs one of two such members still asks the healthy one', async () => {
  const s = await Scenario.begin({ nodes: 4, timings, bucket: { conflict: 'lww' } })
  await s.write(s.r0, 'tea', { w: 'all' })
  await obstruct(s, s.r0, s.r1)
  await s.write(s.r2, 'coffee', { w: 1 })
  await expectShown(s, s.cluster.hosts, ['coffee'])
})

test('a salvage includes what only such a member holds', async () => {
  const s = await Scenario.begin({ nodes: 3, timings, bucket: { conflict: 'lww', r: 1 }, repairOptions })
  await s.cutOff(s.r0)
  await s.write(s.r0, 'tea', { w: 1 })
  await obstruct(s, s.r0)
  await s.reunite()
  expect(s.records(s.r1) + s.records(s.r2)).toBe(0)
  for (const host of s.cluster.hosts) {
    expect(await list(s, host, { salvage: true })).toMatchObject({ keys: [KEY] })
    expect(await s.shows(host, { salvage: true })).toEqual(['tea'])
  }
})

test('it is asked again once it stores writes', async () => {
  const s = await Scenario.begin({ nodes: 4, timings })
  const restore = await obstruct(s, s.r0)
  restore()
  await s.cluster.time.runFor(timings.heartbeatMs + 50)
  for (const { node } of s.cluster.hosts) expect([...node!.components!.links.unwritable]).toEqual([])
})

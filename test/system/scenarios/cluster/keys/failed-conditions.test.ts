// A conditional write that has failed does not come back beside one that has passed in its place, and no acknowledged
// write is lost for that (G2).

import { expect, test } from 'vitest'
import type { PutOptions } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { Scenario } from '../scenario.ts'
import { ABSENT, holdWrites, unchanged } from './conditions.ts'

/** Leaves a write on its coordinator `r0` alone, which is then cut off. */
async function strand(s: Scenario, options: Partial<PutOptions>, afterMs = 50): Promise<void> {
  const others = s.cluster.hosts.filter((host) => host !== s.r0)
  const resume = holdWrites(s.r0, others)
  const failing = s.beginPut(s.r0, 'failed', { timeoutMs: 1000, ...options })
  await s.cluster.time.runFor(afterMs)
  await s.cutOff(s.r0)
  expect(await s.cluster.time.runToCompletion(failing)).toMatchObject({ outcome: 'unknown' })
  resume()
}

/** Expects these values from a strict read as soon as all nodes are back, and from each replica after repair. */
async function expectAfterRepair(s: Scenario, values: string[] | null): Promise<void> {
  await s.reunite()
  expect(await s.shows(s.r0, { r: 'all' })).toEqual(values)
  await s.cluster.time.runFor(25_000)
  for (const host of [s.r0, s.r1, s.r2]) expect(await s.shows(host, { r: 1 })).toEqual(values)
}

test.for([
  { n: 3, idempotencyKey: undefined },
  { n: 3, idempotencyKey: 'own' },
  { n: 5, idempotencyKey: undefined },
])('the failed write is gone, also after further updates (%o)', async ({ n, idempotencyKey }) => {
  const s = await Scenario.begin({ nodes: n, bucket: { n } })
  await s.write(s.r0, 'first', { w: 'all' })
  await strand(s, { precondition: await unchanged(s, s.r0), idempotencyKey })
  for (const value of ['second', 'third']) await s.write(s.r1, value, { precondition: await unchanged(s, s.r1) })
  await expectAfterRepair(s, ['third'])
})

test('a failed create is gone after its coordinator has restarted, although the key was deleted meanwhile', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  await strand(s, { precondition: ABSENT })
  await s.kill(s.r0)
  await s.write(s.r1, 'winner', { precondition: ABSENT })
  await s.delete(s.r1)
  await s.cluster.time.runFor(600_000)
  await s.restart(s.r0)
  await expectAfterRepair(s, null)
  await s.until(() => s.cluster.hosts.every((host) => s.records(host) === 0))
})

test('the failed write stays if it has replaced an acknowledged one that the winner has not seen', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const context = await s.write(s.r0, 'first', { w: 'all' })
  const ofFirst = await unchanged(s, s.r0)
  const { replicas } = s.r0.node!.components!
  // Neither the write nor its repair leaves `r0`.
  const write = replicas.write.bind(replicas)
  replicas.write = (member, ...rest) => (member === s.r0.name ? write(member, ...rest) : undefined)
  const unseen = await s.put(s.r0, 'unseen', { context, w: 1 })
  const etag = unseen.type === 'stored' ? unseen.etag : null
  await strand(s, { precondition: { type: 'match', etags: [etag!] }, timeoutMs: 300 }, 200)
  replicas.write = write
  await s.write(s.r1, 'winner', { precondition: ofFirst })
  await expectAfterRepair(s, ['failed', 'winner'])
})

test('the acknowledged write stays if the clocks step back and the replicas forget the turn', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  await strand(s, { precondition: ABSENT })
  await s.kill(s.r1, s.r2)
  s.cluster.stepAllClocks(-3_600_000)
  s.cluster.start(s.r1)
  await s.restartAlone(s.r2)
  await s.until(() => s.r1.serving)
  await s.write(s.r1, 'winner', { precondition: ABSENT })
  await s.reunite()
  await s.cluster.time.runFor(40_000)
  expect(await s.shows(s.r0, { r: 'all' })).toEqual(['failed', 'winner'])
})

test('a write that has passed elsewhere stays, although its turn has lapsed at one replica', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  holdWrites(s.r0, [s.r1])
  await s.write(s.r0, 'first', { precondition: ABSENT })
  await s.kill(s.r0)
  expect(await s.put(s.r1, 'rival', { precondition: ABSENT })).toMatchObject({ type: 'precondition-failed' })
  await s.restart(s.r0)
  await expectAfterRepair(s, ['first'])
})

test('the failed write is gone although the value that it replaces came from a clock that is ahead', async () => {
  const s = await Scenario.begin({ nodes: 5 })
  s.r2.process!.clock.jump(300)
  const first = await s.put(s.r2, 'first', { w: 'all' })
  const precondition = { type: 'match', etags: [first.type === 'stored' ? first.etag! : ''] } as const
  holdWrites(s.f, [s.r1, s.r2])
  void s.beginPut(s.f, 'failed', { precondition, timeoutMs: 1000 })
  await s.cluster.time.runFor(50)
  expect(await s.shows(s.r0, { r: 1 })).toEqual(['failed'])
  await s.cutOff(s.f, s.r0)
  await s.write(s.r1, 'winner', { precondition })
  await expectAfterRepair(s, ['winner'])
})

test('in a memory bucket, a write stays that has passed with a replica that then loses it', async () => {
  const s = await Scenario.begin({ nodes: 3, timings: { hedgeMs: 60 }, bucket: { durability: 'memory' } })
  const { network, time } = s.cluster
  const cut = (a: Host, b: Host): void => {
    network.cut(a.name, b.name)
    network.cut(b.name, a.name)
  }
  await time.runFor(3000)
  holdWrites(s.r0, [s.r1])
  const { faults } = s.r0.disk
  s.r0.disk.faults = { ...faults, walMs: 400 }
  const writing = s.beginPut(s.r0, 'acknowledged', { precondition: ABSENT })
  await s.until(() => s.records(s.r0) === 1)
  cut(s.r1, s.r0)
  cut(s.r1, s.r2)
  expect(await time.runToCompletion(writing)).toMatchObject({ type: 'stored', receipt: { guarantee: 'strict' } })
  await s.kill(s.r0)
  s.r0.disk.faults = faults
  network.healAll()
  cut(s.r2, s.r0)
  cut(s.r2, s.r1)
  await s.restartAlone(s.r0)
  await time.runFor(6000)
  await s.write(s.r1, 'second', { precondition: ABSENT })
  await expectAfterRepair(s, ['acknowledged', 'second'])
})

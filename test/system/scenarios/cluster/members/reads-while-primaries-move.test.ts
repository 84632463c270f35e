// What a strict read returns during a membership change must also be visible to later reads from the new replicas.
// Streaming delivers the data from before the change; the read itself must write back anything newer.

import { expect, test, vi } from 'vitest'
import type { PutOptions } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { Scenario } from '../scenario.ts'

const KEYS = Array.from({ length: 20 }, (_, i) => `key ${i}`)

/**
 * Three nodes hold a value for each key, and three more join. Without anti-entropy no data is streamed, so the change
 * stays in progress.
 */
async function moving(options: Partial<PutOptions> = {}): Promise<{ scenario: Scenario; joiningNode: Host }> {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: { antiEntropy: false, readAllRate: 0 } })
  for (const key of KEYS) await scenario.write(scenario.r0, 'old', { w: 'all', ...options }, key)
  const joiningNode = await join(scenario, 3)
  return { scenario, joiningNode }
}

async function join(scenario: Scenario, count: number): Promise<Host> {
  const { cluster } = scenario
  const joiningNodes = Array.from({ length: count }, () => cluster.add())
  for (const joiningNode of joiningNodes) cluster.start(joiningNode)
  const knowsAll = (host: Host): boolean =>
    host.node?.components?.clusterView().ring.members.length === cluster.hosts.length
  await scenario.until(() => cluster.hosts.every((host) => host.serving && knowsAll(host)))
  await scenario.reunite()
  return joiningNodes[0]!
}

/** Reads every key strictly and returns the number of write-backs. */
async function writtenBack(scenario: Scenario, through: Host): Promise<number> {
  const sent = vi.spyOn(through.node!.components!.replicas, 'write')
  for (const key of KEYS)
    expect(await scenario.get(through, {}, key)).toMatchObject({ receipt: { guarantee: 'strict' } })
  const count = sent.mock.calls.length
  sent.mockRestore()
  return count
}

async function overwrite(scenario: Scenario): Promise<void> {
  for (const key of KEYS) await scenario.write(scenario.r0, 'new', { w: 'all' }, key)
}

test('a value from before the change is not written back', async () => {
  const { scenario, joiningNode } = await moving()
  expect([await writtenBack(scenario, scenario.r0), await writtenBack(scenario, joiningNode)]).toEqual([0, 0])
})

test('a value written since the change began is written back, because streaming may have missed it', async () => {
  const { scenario, joiningNode } = await moving()
  await overwrite(scenario)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
  expect(await writtenBack(scenario, joiningNode)).toBeGreaterThan(0)
})

test('it is written back even after the old replicas have restarted', async () => {
  const { scenario } = await moving()
  const { r0, r1, r2 } = scenario
  await overwrite(scenario)
  await scenario.kill(r0, r1, r2)
  await scenario.restart(r0, r1, r2)
  expect(await writtenBack(scenario, r0)).toBeGreaterThan(0)
})

test('it is written back after a disk is replaced, because replicas that finished streaming do not stream again', async () => {
  const { scenario, joiningNode } = await moving()
  await overwrite(scenario)
  await scenario.kill(joiningNode)
  joiningNode.disk.wipe()
  await scenario.restart(joiningNode)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
})

// The earlier set of changes may still be committed without the new one, and then streaming is not repeated.
test('it is written back after a further change is proposed', async () => {
  const { scenario } = await moving()
  await overwrite(scenario)
  await join(scenario, 1)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
})

test('an expired value is written back, so that it cannot become live again on the new replicas', async () => {
  const { scenario } = await moving({ ttlMs: 30_000 })
  await scenario.cluster.time.runFor(30_000)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
})

test('a read whose write-back times out keeps its answer, although the ring changes meanwhile', async () => {
  const { scenario } = await moving()
  const { cluster, r0, r1 } = scenario
  await overwrite(scenario)
  for (const { name } of cluster.hosts.slice(3)) cluster.network.cut(r0.name, name)
  const { coordinator, components } = r0.node!
  const reads = Promise.all(KEYS.map((key) => coordinator.get({ bucket: BUCKET, key, timeoutMs: 100 })))
  await cluster.time.runFor(10)
  void components!.membership.propose({ type: 'set', name: r1.name, weight: 2, zone: '' })
  const outcomes = await cluster.time.runToCompletion(reads)
  expect(outcomes.map(({ type }) => type)).toEqual(KEYS.map(() => 'found'))
  expect(outcomes.map(({ receipt }) => receipt.guarantee)).toContain('eventual')
})

test.each([
  ['known to be down', true],
  ['silent', false],
])('the only fallback stands in among the primaries that lack a quorum, if the others are %s', async (_, isKnown) => {
  const { scenario } = await moving()
  const { cluster, r0 } = scenario
  const { ring } = r0.node!.components!.clusterView()
  const placements = KEYS.map((key) => ({ key, id: ring.partitionIdOf(BUCKET, key, 3) }))
  const { key, id } = placements.find(({ id }) => ring.primaries(id).length === 5)!
  const { readers, others } = ring.quorumsOf(id)
  const [shared, leaving] = [true, false].map((isShared) => readers.find((name) => others!.includes(name) === isShared))
  const reachable = [shared!, leaving!, ring.fallbacks(id)[0]!].map((name) => cluster.host(name))
  if (isKnown) await scenario.cutOff(...reachable)
  else for (const host of cluster.hosts) if (!reachable.includes(host)) cluster.network.cut(shared!, host.name)
  expect(await scenario.put(reachable[0]!, 'new', { timeoutMs: 200 }, key)).toMatchObject({ type: 'stored' })
})

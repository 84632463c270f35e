// Dev mode lets a replica lose its copy of a key, but only where a walk of the Merkle trees brings it back.

import { expect, test } from 'vitest'
import { invariant } from '../../../../../src/errors.ts'
import type { DevReplica, LossOutcome } from '../../../../../src/server/node/dev-replica.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import type { ReplicaCopy } from '../../../../../src/support/schemas/status.ts'
import { BUCKET, configure, KEY, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

/** All primaries have the key, and the repairs are paused. */
async function begin(bucket: ScenarioOptions['bucket'] = {}): Promise<Scenario> {
  const s = await Scenario.begin({ nodes: 4, bucket })
  for (const host of s.cluster.hosts) {
    await s.kill(host)
    configure(host, { dev: true })
    await s.restart(host)
  }
  await s.write(s.r0, 'tea')
  await pass(s, 1000)
  for (const host of s.cluster.hosts) nodeOf(host).devRepair?.set({ handoff: false, antiEntropy: false })
  return s
}

function pass(s: Scenario, ms: number): Promise<void> {
  const end = s.cluster.time.now + ms
  return s.until(() => s.cluster.time.now >= end)
}

function replicaOf(host: Host): DevReplica {
  const { devReplica } = nodeOf(host)
  invariant(devReplica !== null, 'the node runs in dev mode')
  return devReplica
}

function show(s: Scenario, host: Host): Promise<ReplicaCopy> {
  return s.cluster.time.runToCompletion(replicaOf(host).show(BUCKET, KEY))
}

function lose(s: Scenario, host: Host): Promise<LossOutcome> {
  return s.cluster.time.runToCompletion(replicaOf(host).lose(BUCKET, KEY))
}

async function expectRefusal(s: Scenario, host: Host, reason: string): Promise<void> {
  const { versions } = await show(s, host)
  expect(await lose(s, host)).toHaveProperty('reason', expect.stringContaining(reason))
  expect(await show(s, host)).toMatchObject({ versions })
}

/** The replica that has lost its copy syncs last, so the others first see the loss. */
async function repair(s: Scenario): Promise<void> {
  for (const host of [s.r0, s.r2, s.r1]) await s.cluster.time.runToCompletion(nodeOf(host).repairNow())
}

test.for(['siblings', 'lww'] as const)('a loss changes only the tree, and a walk repairs it: %s', async (conflict) => {
  const s = await begin({ conflict })
  const before = await show(s, s.r1)
  expect(await lose(s, s.r1)).toEqual({ type: 'lost', versions: before.versions })
  expect(await show(s, s.r1)).toEqual({ ...before, versions: [], keys: 0, root: '0'.repeat(16) })
  expect(await lose(s, s.r1)).toEqual({ type: 'no-copy' })
  await expectRefusal(s, s.r0, `${s.r1.name} did not confirm`)
  await repair(s)
  expect(await show(s, s.r1)).toMatchObject({ ...before, walk: { digests: 33, records: 1, repaired: 1 } })
  await lose(s, s.r1)
  expect(await show(s, s.r1)).not.toHaveProperty('walk')
})

test.for(['siblings', 'lww'] as const)('reads and restarts do not spread the loss: %s', async (conflict) => {
  const s = await begin({ conflict })
  const { versions } = await show(s, s.r1)
  await lose(s, s.r1)
  for (const host of s.cluster.hosts) await s.get(host, { r: 'all' })
  await pass(s, 1000)
  await s.kill(s.r1)
  await s.restart(s.r1)
  await repair(s)
  await s.kill(s.r1)
  await s.restart(s.r1)
  for (const host of [s.r0, s.r1, s.r2]) expect(await show(s, host)).toMatchObject({ versions })
})

test('requests to all primaries at once do not lose the key', async () => {
  const s = await begin()
  const outcomes: LossOutcome[] = []
  // The requests overlap only under some delays of the network.
  for (let attempt = 0; attempt < 20; attempt++) {
    const losses = [s.r0, s.r1, s.r2].map((host) => replicaOf(host).lose(BUCKET, KEY))
    outcomes.push(...(await s.cluster.time.runToCompletion(Promise.all(losses))))
    await repair(s)
  }
  expect(outcomes).toContainEqual({ type: 'refused', reason: expect.stringContaining('at the same time') as unknown })
  expect([s.r0, s.r1, s.r2].map((host) => s.records(host))).toEqual([1, 1, 1])
  expect(await s.shows(s.r0)).toEqual(['tea'])
})

test.for([
  ['atomic', { conflict: 'atomic' }],
  ['durability=memory', { durability: 'memory' }],
  ['eviction', { conflict: 'lww', durability: 'memory', eviction: true }],
  ['only replica', { n: 1 }],
] as const)('the bucket forbids a loss: %s', async ([reason, bucket]) => {
  const s = await begin(bucket)
  await expectRefusal(s, s.r0, reason)
})

test('the state of the key or of the cluster forbids a loss', async () => {
  const s = await begin({ conflict: 'lww' })
  await expectRefusal(s, s.f, 'not a primary')
  await s.write(s.r0, 'brief', { ttlMs: 600_000, w: 'all' })
  await expectRefusal(s, s.r0, 'an expiry')
  await s.cutOff(s.r1)
  await s.write(s.r0, 'missed')
  await expectRefusal(s, s.r0, `${s.r1.name} did not answer`)
  await s.reunite()
  await expectRefusal(s, s.r0, 'holds a hint')
  await s.cluster.time.runToCompletion(nodeOf(s.r0).changeMembers([{ type: 'leave', name: s.f.name }], true))
  await expectRefusal(s, s.r0, 'members are changing')
})

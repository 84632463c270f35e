// The readiness checks for load balancers and rollouts.

import { expect, test, vi } from 'vitest'
import { QuorateError } from '../../../../../src/errors.ts'
import type { ReadinessChecks } from '../../../../../src/server/node/api.ts'
import { AntiEntropy } from '../../../../../src/dynamo/repair/anti-entropy.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from '../scenario.ts'

const MEMORY = { nodes: 3, bucket: { durability: 'memory' } } as const

function reasons({ cluster }: Scenario, check: keyof ReadinessChecks, ...hosts: Host[]): Promise<(string | null)[]> {
  const checks = { quorum: false, joined: false, complete: false, [check]: true }
  return cluster.time.runToCompletion(Promise.all(hosts.map((host) => nodeOf(host).status.whyNotReady(checks))))
}

function failSyncs(): Disposable {
  return vi.spyOn(AntiEntropy.prototype, 'round').mockRejectedValue(new QuorateError('refused', 'no space'))
}

test('only the smaller side of a partition has no quorum', async () => {
  const s = await Scenario.begin({ partitions: 64 })
  await s.cutOff(s.r0, s.r1)
  const lost: unknown = expect.stringContaining('no majority')
  expect(await reasons(s, 'quorum', s.r0, s.r1, s.r2, s.f, s.last)).toEqual([lost, lost, null, null, null])
  expect(await reasons(s, 'complete', s.r0)).toEqual([null])
  await s.reunite()
  expect(await reasons(s, 'quorum', s.r0)).toEqual([null])
})

const NEVER_JOINED: unknown = expect.stringContaining('no quorum since it started')

test('a node that restarts without its peers has not joined until it reaches them', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  await s.cutOff(s.r0)
  await s.kill(s.r0)
  await s.restartAlone(s.r0)
  expect(await reasons(s, 'complete', s.r0)).toEqual([null])
  expect(await reasons(s, 'joined', s.r0, s.r1, s.r2)).toEqual([NEVER_JOINED, null, null])
  await s.reunite()
  expect(await reasons(s, 'joined', s.r0)).toEqual([null])
})

test('a node stays joined when it loses its quorum, even if it was never probed', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  await s.kill(s.r1, s.r2)
  await s.cluster.time.runFor(3000)
  expect(await reasons(s, 'quorum', s.r0)).toEqual([expect.stringContaining('no majority')])
  expect(await reasons(s, 'joined', s.r0)).toEqual([null])
})

test('after a power cut, nodes have joined once a majority is back', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  await s.kill(...s.cluster.hosts)
  await s.restartAlone(s.r0)
  expect(await reasons(s, 'joined', s.r0)).toEqual([NEVER_JOINED])
  await s.restartAlone(s.r1)
  expect(await reasons(s, 'joined', s.r1)).toEqual([null])
  // The first node had its quorum between two probes.
  await s.kill(s.r1)
  await s.cluster.time.runFor(3000)
  expect(await reasons(s, 'joined', s.r0)).toEqual([null])
})

test.for([
  ['rebuilding', 'up'],
  ['rebuilding', 'dead'],
  ['resyncing', 'up'],
  ['resyncing', 'dead'],
] as const)('a %s node is incomplete until it has synced with a member that is %s', async ([state, other]) => {
  const s = await Scenario.begin(MEMORY)
  await s.write(s.r1, 'tea', { w: 'all' })
  await s.kill(s.r0, ...(other === 'dead' ? [s.r2] : []))
  if (state === 'rebuilding') s.r0.disk.wipe()
  await s.restart(s.r0)
  expect(await reasons(s, 'complete', s.r0, s.r1)).toEqual([expect.stringContaining(state), null])
  await s.cluster.time.runFor(3000)
  if (other === 'dead') {
    expect(await reasons(s, 'complete', s.r0)).toEqual([expect.stringContaining(state)])
    await s.restart(s.r2)
    await s.cluster.time.runFor(3000)
  }
  expect([await reasons(s, 'complete', s.r0), s.records(s.r0)]).toEqual([[null], 1])
})

test('syncs that fail after a crash of all nodes do not keep them unready', async () => {
  const s = await Scenario.begin(MEMORY)
  using _ = failSyncs()
  await s.kill(...s.cluster.hosts)
  await s.restart(...s.cluster.hosts)
  expect(await reasons(s, 'complete', ...s.cluster.hosts)).toEqual([null, null, null])
})

test.for(['rebuilding', 'resyncing'])('the overview of another member shows that one is %s', async (state) => {
  const s = await Scenario.begin(MEMORY)
  const incomplete = async (): Promise<string[]> => {
    const { reports } = await s.cluster.time.runToCompletion(nodeOf(s.r1).status.overview())
    return reports.filter(({ complete }) => !complete).map(({ name }) => name)
  }
  await s.write(s.r1, 'tea', { w: 'all' })
  await s.cluster.time.runFor(3000)
  expect(await incomplete()).toEqual([])
  using _ = failSyncs()
  await s.kill(s.r0)
  if (state === 'rebuilding') s.r0.disk.wipe()
  await s.restart(s.r0)
  await s.reunite()
  expect(await incomplete()).toEqual([s.r0.name])
})

test('a rebuild that fails keeps a node unready only while it reaches a complete member', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  using _ = failSyncs()
  for (const host of [s.r0, s.r1]) {
    await s.kill(host)
    host.disk.wipe()
    await s.restart(host)
  }
  await s.cluster.time.runFor(3000)
  expect(await reasons(s, 'complete', s.r0)).toEqual([expect.stringContaining('rebuilding')])
  await s.kill(s.r2)
  expect(await reasons(s, 'complete', s.r0, s.r1)).toEqual([null, null])
})

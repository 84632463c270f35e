// The readiness checks for load balancers and rollouts.

import { expect, test, vi } from 'vitest'
import { QuorateError } from '../../../src/errors.ts'
import { AntiEntropy } from '../../../src/repair/anti-entropy.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from './scenario.ts'

const MEMORY = { nodes: 3, bucket: { durability: 'memory' } } as const

function reasons({ cluster }: Scenario, check: 'quorum' | 'complete', ...hosts: Host[]): Promise<(string | null)[]> {
  const checks = { quorum: false, complete: false, [check]: true }
  return cluster.time.runToCompletion(Promise.all(hosts.map((host) => nodeOf(host).whyNotReady(checks))))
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

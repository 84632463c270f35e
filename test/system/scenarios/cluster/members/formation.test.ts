// More nodes start than `--expect` says, or joining nodes are configured like initial members. All must end up in one
// cluster.

import { expect, test } from 'vitest'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { IS_RELEASE } from '../../../../suites.ts'

const SEEDS = Array.from({ length: IS_RELEASE ? 10 : 2 }, (_, seed) => seed)

/** Restarts nodes that exit, as a supervisor would, until all serve. Returns the distinct member lists. */
async function untilOne(cluster: SimulatedCluster): Promise<string[]> {
  const isThere = ({ serving }: Host): boolean => serving
  const isFormed = await cluster.time.runUntilCondition(() => {
    for (const host of cluster.hosts) if (host.fatal !== null) cluster.start(host)
    return cluster.hosts.every(isThere) && !cluster.isChanging
  }, 60_000)
  expect(isFormed).toBe(true)
  const known = cluster.hosts.map(({ node }) => node?.components?.membership.table?.names.join() ?? 'none')
  return [...new Set(known)]
}

test.each(SEEDS)('five nodes that expect three start at once and form one cluster (seed %i)', async (seed) => {
  const cluster = new SimulatedCluster({ seed, nodes: 3, partitions: 8 })
  for (const one of [cluster.add(), cluster.add()]) one.attributes = { ...one.attributes, expect: 3 }
  cluster.startAll()
  expect(await untilOne(cluster)).toEqual(['node-0,node-1,node-2,node-3,node-4'])
})

// The nodes that are left out of the formation must not form a second cluster.
test.each(SEEDS)('six nodes that expect three form one cluster despite high latency (seed %i)', async (seed) => {
  const latency = { minMs: 2, meanMs: 6, bytesPerMs: 125_000 }
  const cluster = new SimulatedCluster({ seed, nodes: 3, partitions: 8, latency })
  for (const one of [cluster.add(), cluster.add(), cluster.add()]) one.attributes = { ...one.attributes, expect: 3 }
  cluster.startAll()
  expect(await untilOne(cluster)).toEqual(['node-0,node-1,node-2,node-3,node-4,node-5'])
})

test.each(SEEDS)('three more nodes that also expect three join the existing cluster (seed %i)', async (seed) => {
  const cluster = new SimulatedCluster({ seed, nodes: 3, partitions: 8 })
  cluster.startAll()
  await cluster.untilServing()
  const joiningNodes = [cluster.add(), cluster.add(), cluster.add()]
  for (const one of joiningNodes) one.attributes = { ...one.attributes, expect: 3 }
  for (const one of joiningNodes) cluster.start(one)
  expect(await untilOne(cluster)).toEqual(['node-0,node-1,node-2,node-3,node-4,node-5'])
  expect(cluster.hosts.map(({ starts }) => starts)).toEqual([1, 1, 1, 1, 1, 1])
})

// More nodes than are expected, and newcomers that were started as if they were founders: there is one cluster in the end, with all of them.

import { expect, test } from 'vitest'
import { type Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'

const SEEDS = Array.from({ length: 30 }, (_, seed) => seed)

/** As a supervisor does: who ends is started again. */
async function untilOne(cluster: SimulatedCluster): Promise<string[]> {
  const isThere = ({ serving }: Host): boolean => serving
  await cluster.time.runUntilCondition(() => {
    for (const host of cluster.hosts) if (host.fatal !== null) cluster.start(host)
    return cluster.hosts.every(isThere) && !cluster.isChanging
  }, 60_000)
  const known = cluster.hosts.map(({ node }) => node?.components?.membership.table?.names.join() ?? 'nobody')
  return [...new Set(known)]
}

// Found by a review: of so many most never founded anything, and no new start helped.
test.each(SEEDS)('three are expected and five come at once (seed %i)', async (seed) => {
  const cluster = new SimulatedCluster({ seed, nodes: 3, partitions: 8 })
  for (const one of [cluster.add(), cluster.add()]) one.attributes = { ...one.attributes, expect: 3 }
  cluster.startAll()
  expect(await untilOne(cluster)).toEqual(['node-0,node-1,node-2,node-3,node-4'])
})

// Found by a review: those who had been passed over founded another one.
test.each(SEEDS)('three are expected and six come, far from each other (seed %i)', async (seed) => {
  const latency = { minMs: 2, meanMs: 6, bytesPerMs: 125_000 }
  const cluster = new SimulatedCluster({ seed, nodes: 3, partitions: 8, latency })
  for (const one of [cluster.add(), cluster.add(), cluster.add()]) one.attributes = { ...one.attributes, expect: 3 }
  cluster.startAll()
  expect(await untilOne(cluster)).toEqual(['node-0,node-1,node-2,node-3,node-4,node-5'])
})

// Found by a review: they founded another one, and members who met them there ended.
test.each(SEEDS)('three more come, and expect three like the first ones (seed %i)', async (seed) => {
  const cluster = new SimulatedCluster({ seed, nodes: 3, partitions: 8 })
  cluster.startAll()
  await cluster.untilServing()
  const joiningNodes = [cluster.add(), cluster.add(), cluster.add()]
  for (const one of joiningNodes) one.attributes = { ...one.attributes, expect: 3 }
  for (const one of joiningNodes) cluster.start(one)
  expect(await untilOne(cluster)).toEqual(['node-0,node-1,node-2,node-3,node-4,node-5'])
  expect(cluster.hosts.map(({ starts }) => starts)).toEqual([1, 1, 1, 1, 1, 1])
})

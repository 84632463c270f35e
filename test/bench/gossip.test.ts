// Runs the gossip benchmark's measurement on a small cluster, to check that a change spreads quickly.

import { expect, test } from 'vitest'
import { formedCluster } from '../../scripts/bench/gossip/formed-cluster.ts'
import { spread } from '../../scripts/bench/gossip/spreading.ts'
import type { Host } from '../../src/simulator/simulated-cluster.ts'

test('a change reaches all running nodes of a ten-node cluster within three rounds', async () => {
  const cluster = await formedCluster(10, 1)
  const [reporter, gone] = cluster.hosts as [Host, Host]
  cluster.crash(gone, 'reset', false)
  await cluster.time.runFor(10_000)
  const { rounds, ms, bytes } = await spread(cluster, reporter, gone, 1)
  expect(rounds).toBeGreaterThan(0)
  expect(rounds).toBeLessThan(4)
  expect([ms < 2000, bytes > 0]).toEqual([true, true])
})

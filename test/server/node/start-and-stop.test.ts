// Stopping a node during startup, stopping it twice, and the wait after a restart.

import { expect, test } from 'vitest'
import { SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'

test('a node that is stopped during startup never serves', async () => {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 4 })
  const [host] = cluster.hosts
  cluster.start(host!)
  const { node } = host!
  // Stop between two polls of the startup loop. The next poll notices and ends the process.
  await cluster.time.runFor(450)
  expect(node!.readiness().ready).toBe(false)
  await cluster.time.runToCompletion(node!.lifecycle.stop())
  expect(await cluster.time.runUntilCondition(() => host!.fatal !== null, 5000)).toBe(true)
  expect(host!.fatal).toContain('stopped before it served')
  expect(node!.readiness().ready).toBe(false)
})

test('a second stop waits for the first to finish', async () => {
  const cluster = new SimulatedCluster({ seed: 2, nodes: 1, partitions: 4 })
  cluster.startAll()
  await cluster.untilServing()
  const node = cluster.hosts[0]!.node!
  void node.lifecycle.stop()
  const second = node.lifecycle.stop()
  let ended = false
  void second.then(() => {
    ended = true
  })
  await Promise.resolve()
  expect(ended).toBe(false)
  await cluster.time.runToCompletion(second)
  expect(() => node.components!.storage.setCatalog('late', Buffer.of(1))).toThrow('closed')
})

test('a restarted node waits until any time that it may have reported before has passed', async () => {
  const cluster = new SimulatedCluster({ seed: 3, nodes: 1, partitions: 4 })
  cluster.startAll()
  await cluster.untilServing()
  const [host] = cluster.hosts
  cluster.crash(host!, 'reset', true)
  const from = cluster.time.now
  cluster.start(host!)
  await cluster.untilServing()
  // A node adopts peers' times up to two clock bounds of 500 ms ahead.
  expect(cluster.time.now - from).toBeGreaterThanOrEqual(1000)
})

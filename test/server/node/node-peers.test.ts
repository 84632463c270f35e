// A node's view of its peers and its requests to them, tested with whole nodes on a simulated network.

import { expect, test } from 'vitest'
import { invariant } from '../../../src/errors.ts'
import type { QuorateNode } from '../../../src/server/node/node.ts'
import { type Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'

async function formed(): Promise<{ cluster: SimulatedCluster; a: Host; b: Host; c: Host }> {
  const cluster = new SimulatedCluster({ seed: 'peers', nodes: 3, partitions: 8 })
  cluster.startAll()
  await cluster.untilServing()
  const [a, b, c] = cluster.hosts
  invariant(a !== undefined && b !== undefined && c !== undefined, 'three hosts')
  return { cluster, a, b, c }
}

function nodeOf({ node }: Host): QuorateNode {
  invariant(node !== null, 'the node is running')
  return node
}

const versions = (host: Host): unknown =>
  Object.fromEntries(
    nodeOf(host)
      .status.cluster()
      .members.map(({ name, version }) => [name, version]),
  )

test('the software version of each member is known once it has connected', async () => {
  const { cluster, a, c } = await formed()
  const all = { 'node-0': 'simulated', 'node-1': 'simulated', 'node-2': 'simulated' }
  expect(versions(a)).toEqual(all)
  cluster.crash(c, 'reset', false)
  await cluster.time.runFor(5000)
  expect(versions(a)).toEqual(all)
  cluster.crash(a, 'reset', false)
  cluster.start(a)
  expect(await cluster.time.runUntilCondition(() => a.serving, 10_000)).toBe(true)
  expect(versions(a)).toEqual({ ...all, 'node-2': null })
})

test('a listing that peers could not decode fails without closing any link', async () => {
  const { cluster, a, b, c } = await formed()
  const lost: string[] = []
  for (const host of [a, b, c]) {
    const { components } = nodeOf(host)
    components?.links.onChange((member, reachable) => lost.push(`${host.name} ${member} ${reachable}`))
  }
  const listing = { bucket: 'b', prefix: '€'.repeat(342), limit: 10, cursor: null, timeoutMs: 1000 }
  const outcome = await cluster.time.runToCompletion(nodeOf(a).coordinator.list(listing))
  expect(outcome.type).toBe('quorum-not-met')
  await cluster.time.runFor(5000)
  expect(lost).toEqual([])
  const honest = await cluster.time.runToCompletion(nodeOf(a).coordinator.list({ ...listing, prefix: '€'.repeat(341) }))
  expect(honest).toMatchObject({ type: 'page', keys: [], more: false })
})

// Checks the order of primaries at each step of an upgrade. All nodes must have the same one, whatever their releases.

import type { RingStatus } from '../../../src/support/schemas/status.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { MAIN } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import type { Verdict } from '../verdict.ts'

const WITHIN_MS = 60_000

function orderOf({ preferenceLists }: RingStatus): string {
  return JSON.stringify(preferenceLists)
}

function replicasOf({ preferenceLists }: RingStatus): string {
  return JSON.stringify(preferenceLists.map((list) => list.toSorted((a, b) => a - b)))
}

function isEven({ members, partitions }: RingStatus): boolean {
  return members.every(({ primary }) => Math.abs(primary - partitions / members.length) <= 2)
}

/**
 * `before` is the ring before the upgrade. A skewed one must be even while all nodes are upgraded, and every other must
 * be unchanged.
 */
export async function checkOrder(
  cluster: Cluster,
  before: RingStatus,
  wasSkewed: boolean,
  verdict: Verdict,
): Promise<void> {
  const isBalanced = wasSkewed && cluster.nodes.every(({ main }) => main === MAIN)
  const rings = (): Promise<RingStatus[]> =>
    Promise.all(cluster.nodes.map((node) => cluster.json<RingStatus>(node, '/v1/ring')))
  if (isBalanced) await until('the order of primaries is even', async () => (await rings()).every(isEven), WITHIN_MS)
  const all = await rings()
  const orders = new Set((isBalanced ? all : [...all, before]).map(orderOf))
  verdict.hold(orders.size === 1, `the nodes have ${orders.size} orders of primaries`)
  verdict.hold(
    all.every((ring) => replicasOf(ring) === replicasOf(before)),
    'the upgrade has moved replicas',
  )
  verdict.count(isBalanced ? 'balanced orders' : 'unchanged orders')
}

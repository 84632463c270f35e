// The further checks of a node that already serves: whether it is worth sending requests to, and whether a rollout may
// stop the next node. Each returns the reason why not, or null.

import { bucketDefaults } from '../cluster/cluster-view.ts'
import { partitionId } from '../core/ring/partition.ts'
import type { Components } from './components.ts'
import { poll } from './poll.ts'

const PROBE_MS = 500

/** In a large cluster two dead members cost a few partitions their quorum on every node, so that is not enough. */
export function whyNoQuorum({ clusterView, membership, links }: Components): string | null {
  const { ring, self } = clusterView()
  const away = new Set(ring.members.filter((member) => member !== self && !links.reachable(member)))
  if (away.size === 0) return null
  const { n } = bucketDefaults(membership)
  let lost = 0
  for (let partition = 0; partition < ring.partitions; partition++) {
    const { readers } = ring.quorumsOf(partitionId(partition, n))
    if (2 * readers.filter((member) => away.has(member)).length >= readers.length) lost++
  }
  if (2 * lost <= ring.partitions) return null
  return `this node reaches no majority of replicas for ${lost} of ${ring.partitions} partitions`
}

/**
 * A rebuild or resync ends only after a sync with every member, so one dead member would stop a rollout for good. This
 * waits only for what the reachable members can supply. A membership change does not count, since it involves all nodes.
 */
export async function whyIncomplete(components: Components): Promise<string | null> {
  const { links, repairScheduler } = components
  if (!repairScheduler.canRebuildMore)
    return repairScheduler.hasResynced() ? null : 'this node is resyncing after an unclean shutdown'
  const rebuilding = 'this node is rebuilding its data from the other members'
  if (!repairScheduler.status().peers.some(({ node, error }) => error !== null && links.reachable(node)))
    return rebuilding
  // If all members are stuck in a rebuild, for example on full disks, none would ever be ready.
  const replies = links.members.map((member) => poll(links, member, { type: 'probe', member }, PROBE_MS))
  if ((await Promise.all(replies)).every((reply) => reply?.bootstrapping)) return null
  return `${rebuilding}, and its last sync failed; /v1/repair has the error`
}

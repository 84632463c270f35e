// Checks G12 directly on the nodes' state. A ring layout is retired only after all ring members read from the next one.
// Otherwise one member could write only to the new primaries while another reads from the old ones, which clients would
// notice only if both used the same key at that moment. Also, a node never drops a partition while it is one of its
// primaries.

import type { PartitionId } from '../../../core/ring/partition.ts'
import type { RingLayout } from '../../../core/ring/placement.ts'
import type { Host } from '../../simulated-cluster.ts'
import type { World } from '../../world.ts'

export function checkPlacements({ cluster, plan, disksTrusted, violations }: World): void {
  if (plan.memory || !disksTrusted) return
  for (const behind of cluster.hosts) {
    const known = behind.node?.components?.membership.table?.transitions
    // A node that lost its disk may have an outdated layout. It cannot read with it, because nodes with a newer layout
    // refuse its requests.
    if (!known || !behind.serving || behind.disk.dataLosses > 0) continue
    const readFrom = known.layouts.length - (known.step === 'cutover' ? 0 : 1)
    const holdsIn = ({ ringMembers }: RingLayout): boolean => ringMembers.some(({ name }) => name === behind.name)
    for (const ahead of cluster.hosts) {
      const there = ahead.node?.components?.membership.table?.transitions
      if (!there || there.layouts.length - 1 <= readFrom) continue
      if (there.layouts.slice(readFrom).every(holdsIn) && !there.removed.has(behind.name))
        violations.add('G12', `${ahead.name} has retired ring ${readFrom + 1}, and ${behind.name} still reads from it`)
    }
  }
}

/**
 * Called when a host starts to drop a partition. Clients would rarely notice an early drop, because the other primaries
 * hide it.
 */
export function checkDrop({ violations }: World, { name, node }: Host, partition: PartitionId): void {
  violations.judges('G12 dropped partitions')
  if (node?.components?.membership.ring?.isPrimary(partition, name) === true)
    violations.add('G12', `${name} drops partition ${partition}, of which it is still a primary`)
}

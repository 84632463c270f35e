// G12, before any client notices: a placement is retired only when all who hold data read from the next. Otherwise one member writes to the
// new homes alone while another reads from the old ones, and it takes a key that both touch just then to show it. And nobody drops a
// partition while he counts as one of its homes. Reads only.

import type { PartitionId } from '../../core/ring/partition.ts'
import type { RingLayout } from '../../core/ring/placement.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'

export function checkPlacements({ cluster, plan, disksTrusted, violations }: World): void {
  if (plan.memory || !disksTrusted) return
  for (const behind of cluster.hosts) {
    const known = behind.node?.components?.membership.table?.transitions
    // Who has lost his disk has lost what he had heard; he reads nothing by it, since nobody answers who knows better.
    if (!known || !behind.serving || behind.disk.dataLosses > 0) continue
    const readFrom = known.layouts.length - (known.step === 'switching' ? 0 : 1)
    const holdsIn = ({ ringMembers }: RingLayout): boolean => ringMembers.some(({ name }) => name === behind.name)
    for (const ahead of cluster.hosts) {
      const there = ahead.node?.components?.membership.table?.transitions
      if (!there || there.layouts.length - 1 <= readFrom) continue
      if (there.layouts.slice(readFrom).every(holdsIn) && !there.removed.has(behind.name))
        violations.add('G12', `${ahead.name} has retired ring ${readFrom + 1}, and ${behind.name} still reads from it`)
    }
  }
}

/** When a host begins to remove a partition. The other homes mostly make up for one that is too early. */
export function checkDrop({ violations }: World, { name, node }: Host, partition: PartitionId): void {
  if (node?.components?.membership.ring?.isPrimary(partition, name) === true)
    violations.add('G12', `${name} drops partition ${partition}, of which it is a home still`)
}

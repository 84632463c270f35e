// A partition is *orphaned* if it is streaming, and all its old replicas are gone.
//
// Removing a member can reassign a streaming partition, and the members that were receiving it then drop their copies.
// For an orphaned partition those are the last copies. So their holders keep them until the cutover, and serve them to
// the new replicas as a bootstrapping replica would: the records count, but the clock proves nothing.

import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'

/** Whether the partition is orphaned. An old replica is gone if it is being removed, or if `isUp` is false for it. */
export function isOrphaned(
  { ring, participants }: ClusterView,
  partition: PartitionId,
  isUp: (member: string) => boolean = () => true,
): boolean {
  if (ring.pending?.isRead !== false) return false
  return !ring.quorumsOf(partition).readers.some((member) => participants.includes(member) && isUp(member))
}

// Decides whether a member may acknowledge a cutover. The last acknowledgement commits the transition, and then the old
// replicas drop their partitions and the leaving members exit.
//
// The acknowledgements of the streaming step do not prove that a copy still exists, because a disk can be lost
// afterwards. So a member acknowledges only under two conditions, whose facts `repair/cutover-proof.ts` gathers:
//
// 1. For each partition that the member gives up, the successors (`successorsOf`) durably hold all that the member
//    holds of that partition.
// 2. Every member that stays has just answered that it is intact. Any acknowledgement may be the last one, and may come
//    long after the other members checked their successors. A successor that has lost its disk since then must rebuild
//    while the old replicas still exist.

import type { PartitionId } from '../ring/partition.ts'
import type { Ring } from '../ring/ring.ts'
import type { Transitions } from './transitions.ts'

/** One member's view of a transition that is in its cutover. */
export interface Cutover {
  readonly self: string
  readonly transitions: Transitions
  readonly ring: Ring
}

export interface CutoverFacts extends Cutover {
  /** The partitions in which this member has records. */
  readonly held: readonly PartitionId[]
  /** Whether the successor durably holds what this member held of the partition at some time during the cutover. */
  readonly hasCopy: (successor: string, partition: PartitionId) => boolean
  /** Whether the member has just answered, from the storage that the member table lists, that it is not rebuilding. */
  readonly isIntact: (member: string) => boolean
}

/** The members that keep this one from acknowledging the cutover. It may acknowledge if there is none. */
export function cutoverWaitsFor(facts: CutoverFacts): readonly string[] {
  const lacking = facts.held.flatMap((partition) =>
    successorsOf(facts, partition).filter((successor) => !facts.hasCopy(successor, partition)),
  )
  const notIntact = membersToProbe(facts).filter((member) => !facts.isIntact(member))
  return [...new Set([...lacking, ...notIntact])].sort()
}

/** The members that must be intact. This member is among them, because it passes nothing on while it rebuilds. */
export function membersToProbe({ self, transitions, ring }: Cutover): readonly string[] {
  return transitions.participants.filter(
    (member) => member === self || (ring.members.includes(member) && !ring.isGoing(member)),
  )
}

/** The replicas that must hold this member's copy of the partition. There are none unless it gives the partition up. */
export function successorsOf({ self, transitions, ring }: Cutover, partition: PartitionId): readonly string[] {
  const { readers: next, others: former } = ring.quorumsOf(partition)
  if (!former?.includes(self) || next.includes(self)) return []

  const remaining = next.filter((member) => transitions.participants.includes(member))
  // If all new replicas are being removed, the cutover waits until one has the copy or the transition is reopened.
  if (remaining.length === 0) return next
  // If a new replica arrives for each one that goes, only the arriving replicas need the copy, and the others may lag.
  // A replica that is out of space then does not hold up the join that would relieve it.
  const arriving = remaining.filter((member) => !former.includes(member))
  const going = former.filter((member) => !next.includes(member))
  return arriving.length >= going.length ? arriving : remaining
}

// The rules for a removed member whose table differs from that of its peers.
//
// A member can know of its own removal and still have a ring that keeps it. That happens if its table has another removal,
// which its peers have not heard of: it then ignores the table of that member, or finds that too few would remain.
//
// Its peers may meanwhile have decided that the removal loses nothing, and then created a bucket with w=1 or n=1. They
// count on its writes going to the new replicas too, which is so only under their ring. So such a member takes no client
// requests until its own transition is agreed or removes it.

import type { MemberTable } from '../membership/member-table.ts'
import type { Transitions } from '../membership/transitions.ts'

/** Whether `seen`, a peer's transitions or its own, remove the member in its current transition or a later one. */
export function namesInRemoval(seen: Transitions, own: Transitions, member: string): boolean {
  if (seen.layouts.length < own.layouts.length) return false
  return seen.changes.some(({ type, name }) => type === 'remove' && name === member)
}

/** `namedAt` is the number of the member's layouts when `namesInRemoval` last held for it. */
export function isRemovalDisputed(own: Transitions, member: string, namedAt: number): boolean {
  return namedAt === own.layouts.length && own.step === 'streaming' && own.participants.includes(member)
}

/**
 * A removed member serves a sync only under the same table, so what it alone knows must be taken over. `self` publishes
 * that as its own proposal. It cannot if that includes an agreement, or its own removal.
 *
 * Call it only after a check under this table has heard every participant. None of them has then agreed on an earlier set
 * that `self` has acknowledged, and none can agree on this one without `self`.
 */
export function withNewsOfRemoved(table: MemberTable, self: string, theirs: MemberTable): MemberTable | 'conflict' {
  const merged = table.merge(theirs)
  if (merged === 'foreign-cluster') return 'conflict'
  if (merged.syncDigest === table.syncDigest) return table
  const isSameTransition = merged.transitions.layouts.length === table.transitions.layouts.length
  const mayAdopt = isSameTransition && needsAckOf(table.transitions, self) && needsAckOf(merged.transitions, self)
  return mayAdopt ? merged : 'conflict'
}

function needsAckOf({ step, waitingFor, removed }: Transitions, member: string): boolean {
  return step === 'streaming' && waitingFor.includes(member) && !removed.has(member)
}

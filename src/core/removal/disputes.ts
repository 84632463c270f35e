// The rules for a removed member whose table differs from that of its peers.
//
// A member can know of its own removal and still compute a ring that includes it. That happens if its table has the
// removal of a second member, which its peers have not heard of. It then ignores the second member's table, or finds
// that too few members would remain.
//
// The peers may meanwhile have decided that the removal loses nothing, and then created a bucket with w=1 or n=1. They
// rely on the member's writes going to the new replicas too, which holds only under their ring. So the removal is
// *disputed*, and the member takes no client requests until its own transition is agreed or removes it.

import type { MemberTable } from '../membership/member-table.ts'
import type { Transitions } from '../membership/transitions.ts'

/**
 * Whether `seen` removes the member, in the transition that `own` is running or in a later one. `own` are the member's
 * transitions, and `seen` may be a peer's or the same.
 */
export function namesInRemoval(seen: Transitions, own: Transitions, member: string): boolean {
  if (seen.layouts.length < own.layouts.length) return false
  return seen.changes.some(({ type, name }) => type === 'remove' && name === member)
}

/**
 * Whether the member must refuse client requests. `namedAt` is the number of the member's layouts when `namesInRemoval`
 * last held for it.
 */
export function isRemovalDisputed(own: Transitions, member: string, namedAt: number): boolean {
  return namedAt === own.layouts.length && own.step === 'streaming' && own.participants.includes(member)
}

/**
 * Merges the table of a removed member, `theirs`, into `table`. A removed member serves a sync only to a node with the
 * same table, so `self` must adopt the changes that only the removed member knows, and publish them as its own
 * proposal. Returns `conflict` if it cannot, because they include an agreement or the removal of `self`.
 *
 * Call it only after a check under this table has heard every participant. None of them has then agreed on an earlier
 * set that `self` has acknowledged, and none can agree on this one without `self`.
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

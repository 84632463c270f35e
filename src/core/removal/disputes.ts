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
 * that as its own proposal, provided that it may still make one and that it includes no agreement.
 */
export function withNewsOfRemoved(table: MemberTable, self: string, theirs: MemberTable): MemberTable {
  const merged = table.merge(theirs)
  if (merged === 'foreign-cluster' || merged.syncDigest === table.syncDigest) return table
  const isSameTransition = merged.transitions.layouts.length === table.transitions.layouts.length
  const mayAdopt = isSameTransition && table.transitions.mayExtend(self) && merged.transitions.mayExtend(self)
  return mayAdopt ? merged : table
}

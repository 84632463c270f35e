// How one member adds its proposals to the member table.

import type { Feature } from '../feature-levels.ts'
import type { Change } from './changes.ts'
import type { MemberTable } from './member-table.ts'

export interface Proposer {
  readonly name: string
  /** Whether its link to the member is up. */
  readonly reaches: (member: string) => boolean
  /** The members that do not support the feature. */
  readonly membersWithout: (feature: Feature) => readonly string[]
}

/** Whether the others would take a proposal of this member. They ignore the table of one that is being removed. */
export function isHeard({ transitions }: MemberTable, member: string): boolean {
  return transitions.mayPropose(member) && !transitions.isBeingRemoved(member)
}

/** Returns the same table if the others would not take the proposal. */
export function withProposal(table: MemberTable, by: Proposer, change: Change): MemberTable {
  if (!isHeard(table, by.name)) return table
  const { transitions } = table
  const { participants, removed } = transitions
  const others = participants.filter((name) => name !== by.name && name !== change.name && !removed.has(name))
  return table.moved(transitions.propose(by.name, change, others.every(by.reaches)))
}

/** Proposes again the removals that were deferred although the current transition waits for their members. */
export function withOverdueRemovals(table: MemberTable, by: Proposer): MemberTable {
  let after = table
  for (const removal of table.transitions.overdueRemovals) after = withProposal(after, by, removal)
  return after.revision === table.revision ? table : after
}

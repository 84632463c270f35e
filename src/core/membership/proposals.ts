// How one member adds its proposals to the member table.

import type { Change } from './changes.ts'
import type { MemberTable } from './member-table.ts'
import type { Proposer } from './proposer.ts'
import { reopens, withReopeningStep } from './reopening.ts'

/** Whether the others would take a proposal of this member. They ignore the table of a member that is being removed. */
export function isHeard({ transitions }: MemberTable, member: string): boolean {
  return transitions.mayPropose(member) && !transitions.isIgnored(member)
}

/** Adds a proposed change to the table. Returns the same table if the other members would not take the proposal. */
export function withProposal(table: MemberTable, by: Proposer, change: Change): MemberTable {
  if (!isHeard(table, by.name)) return table
  const { transitions } = table
  if (change.type === 'remove' && reopens(table, by, [change])) {
    if (transitions.mayExtend(by.name)) return withReopeningStep(table.moved(transitions.propose(by.name, change)), by)
    // The request to reopen comes first, because the removed member may be the last one that a commit waits for.
    return table.moved(transitions.requestReopening().propose(by.name, change))
  }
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

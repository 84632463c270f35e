// Decides which peers a node without a member table links to. The cluster name and the secret do not tell its own
// cluster from another one, because both are often shared. And anyone may call: a cluster keeps dialing the address of a
// dead member after that address has gone to an unrelated node. One link is enough to be taken in, because the members
// add every node that sends them its formation view. So the node links only to:
//
// - the members of the cluster that it has already found;
// - its seeds, whichever side has dialed;
// - a cluster that lists its name, as a member that has lost its disk or as an awaited replacement;
// - other initial members. Its seeds need not name all of those, so a caller counts as one if every seed has answered and
//   members are still missing.
//
// The refusal is `wrong-peer`, after which a node of any release just tries again later.

import type { Identity } from '../../../core/membership/identity.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import type { HelloFrame } from '../../../support/protocol/messages.ts'
import type { SeedAnswers } from '../../link/dialing.ts'
import type { Table } from './table-encoding.ts'

/** What a node without a member table knows. */
export interface Newcomer {
  readonly self: Identity
  /** How many initial members it waits for; null if it only joins. */
  readonly expect: number | null
  readonly seeds: SeedAnswers
  /** The initial members that it knows, including itself. */
  readonly candidates: readonly Identity[]
  /** The id of the cluster that it has found and still hears from, or null. */
  readonly foundId: string | null
}

/** Why the authenticated peer is a stranger, as text for that peer's operator; null if it may be linked. */
export function whyStranger(hello: HelloFrame, theirs: Table, newcomer: Newcomer): string | null {
  const { self, expect, seeds, candidates, foundId } = newcomer
  if (theirs.type === 'formed' && foundId !== null)
    return theirs.table.clusterId === foundId ? null : `${self.name} is joining another cluster`
  if (seeds.includes(hello) || candidates.some(({ storage }) => storage === hello.storage)) return null
  const notSent = `${self.name} is in no cluster yet, and its own --join has not led to ${hello.name}`
  if (theirs.type === 'formed') return isAwaitedBy(theirs.table, hello.name, newcomer) ? null : notSent
  if (expect === null || expect === 1 || theirs.view.expect === 1) return notSent
  if (theirs.view.expect !== expect) return `${self.name} expects a different number of members`
  if (!seeds.haveAllAnswered) return `${self.name} waits for the nodes that its own --join names`
  return seeds.count + 1 < expect ? null : notSent
}

function isAwaitedBy(table: MemberTable, caller: string, { self, expect, seeds }: Newcomer): boolean {
  if (table.storageOf(self.name) === self.storage) return true
  // The member of that name is the caller itself, so it has lost nothing.
  if (caller === self.name) return false
  // Clusters often use the same names, so the seeds have the first word. An initial member cannot wait for all of them,
  // because it would form a second cluster meanwhile.
  if (expect === null && !seeds.haveBeenTried) return false
  const isReplacement = table.transitions.awaitedReplacements.some(({ replacement }) => replacement === self.name)
  return isReplacement || table.member(self.name) !== undefined
}

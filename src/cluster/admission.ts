// Who may be linked to this node: members by the storage that the table has for them, newcomers who ask to become members, and whoever
// comes with an empty disk to take the place of one that is heard no more. Decides nothing about what becomes of them.
// Invariant: of two processes under one name at most one is let in, the one that is known.

import { MalformedBytes } from '../core/bytes.ts'
import type { Identity } from '../core/membership/identity.ts'
import type { MemberTable } from '../core/membership/member-table.ts'
import type { Admission } from '../link/settings.ts'
import type { HelloFrame } from '../protocol/messages.ts'
import { decodeTable, type Table } from './tables.ts'

export interface PeerPresence {
  /** Whether the member's link is up and fresh, and with which storage. */
  readonly heard: (member: string) => string | null
  /** The storage that other members reach under this name, though this node does not; null: none that is known. */
  readonly heardElsewhere: (member: string) => string | null
}

export interface Known extends PeerPresence {
  readonly self: Identity
  /** Whether the member's disk was further when it was last heard. */
  readonly isOutdated: (hello: HelloFrame) => boolean
  /** Null: this node belongs to no cluster yet. */
  readonly table: MemberTable | null
}

type Refusal = Extract<Admission, { accept: false }>

const ACCEPTED: Admission = { accept: true }

export function admission(hello: HelloFrame, known: Known): Admission {
  let theirs: Table
  try {
    theirs = decodeTable(hello.table)
  } catch (error) {
    if (error instanceof MalformedBytes) return refused('protocol', error.message)
    throw error
  }
  if (!known.table) return amongInitialMembers(hello, theirs, known.self)
  const member = known.table.member(hello.name)
  if (!member) return ofNonMember(hello, theirs, known.table)
  if (member.storage !== hello.storage) return ofNewStorage(hello, theirs, member, known.table, known)
  return known.isOutdated(hello) ? refused('outdated', `the disk of ${hello.name} was further`) : ACCEPTED
}

/** Founders wait for different names. Which of two with one name has to go is settled by no more than that both say the same. */
function amongInitialMembers(hello: HelloFrame, theirs: Table, self: Identity): Admission {
  const mustGo = theirs.type === 'formation' && hello.name === self.name && self.storage < hello.storage
  return mustGo ? refused('name-taken', `another node that founds this cluster is called ${self.name} too`) : ACCEPTED
}

/** Without an id it has never been a member, and asks to become one. With one, others may have taken it in. */
function ofNonMember(hello: HelloFrame, theirs: Table, table: MemberTable): Admission {
  const merged = theirs.type === 'formed' ? table.merge(theirs.table) : table
  if (merged === 'foreign-cluster') return refused('wrong-cluster', 'the member tables are of different clusters')
  if (hello.clusterId === null || merged.member(hello.name)) return ACCEPTED
  return refused('unknown-member', `${hello.name} is no member of ${table.clusterId} any more`)
}

/** With an id it speaks as a member; without one it has only found the cluster and asks for the name's place. */
function ofNewStorage(
  hello: HelloFrame,
  theirs: Table,
  member: Identity,
  table: MemberTable,
  { self, heard, heardElsewhere }: Known,
): Admission {
  const owner = table.ownerOf(hello.storage)
  if (owner !== undefined) return refused('name-taken', `storage ${hello.storage} is that of ${owner}`)
  if (hello.clusterId !== null && theirs.type === 'formed') {
    const merged = table.merge(theirs.table)
    if (merged === 'foreign-cluster') return refused('wrong-cluster', 'the member tables are of different clusters')
    // Who has left by what it brings has no storage in any table, and all wait for that word.
    if (merged.member(hello.name) && merged.storageOf(hello.name) !== hello.storage)
      return refused('replaced', `${hello.name} has another storage now`)
  }
  // Not while its predecessor is still heard — or is this very process.
  const isHeard = heard(hello.name) === member.storage || heardElsewhere(hello.name) === member.storage
  return hello.name === self.name || isHeard
    ? refused('name-taken', `${hello.name} is alive with storage ${member.storage}`)
    : ACCEPTED
}

function refused(reason: Refusal['reason'], detail: string): Admission {
  return { accept: false, reason, detail }
}

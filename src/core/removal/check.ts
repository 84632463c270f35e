// Keeps an unforced removal from discarding the last copy of a write, however late it takes effect.
//
// The decision on a request (`decision.ts`) sees only the cluster's state at that moment. But a removal can be delayed:
// it may wait for an earlier transition, or stay on the disk of a node that stopped before it told the others.
// Meanwhile the removed member can return and take writes that no other member has, in a bucket with n=1 or w=1 that
// did not exist at the time of the request.
//
// So every member checks again when a transition streams without the removed members. If the removed members could hold
// all copies of a write, the checking member syncs with them before it acknowledges, as it would with a member that
// leaves, and waits for them if they are down.
//
// Buckets that are created after the check do not matter, because their writes go to the new replicas too. But a new
// replica may lose its disk, or an added change may choose another replica. Both change the digest of the member table,
// so the check is then repeated for those writes.

import type { BucketSettings } from '../membership/bucket-settings.ts'
import type { MemberRemoval } from '../membership/changes.ts'
import type { MemberTable } from '../membership/member-table.ts'
import type { Transitions } from '../membership/transitions.ts'
import { holdersOfOnlyCopies } from '../quorum/cover.ts'
import type { Ring } from '../ring/ring.ts'
import type { RemovalNote, RemovalNotes } from './notes.ts'
import { isStillForced } from './replacements.ts'

/** What one member knows without asking another. */
export interface RemovalView {
  readonly self: string
  readonly table: MemberTable
  readonly notes: RemovalNotes
  readonly reaches: (member: string) => boolean
}

/** What a member knows once every participant has the same table, and has sent its own notes and buckets. */
export interface CheckFacts extends RemovalView {
  readonly ring: Ring
  readonly buckets: readonly BucketSettings[]
}

export interface CheckResult {
  /** The removed members that this member has to sync with. */
  readonly needed: readonly string[]
  readonly notes: RemovalNotes
}

/**
 * The removed members that this member must sync with before it acknowledges, unless a check finds that it need not.
 */
export function awaitedRemoved({ self, table, notes }: RemovalView): readonly string[] {
  return membersToCheck(table.transitions).filter((name) => name !== self && !notes.has(notNeeded(table, name)))
}

/** Whether an operator's force still counts for this removal. */
export function countsAsForced({ table, notes }: RemovalView, removal: MemberRemoval): boolean {
  return isStillForced(table, removal) && !notes.has(returned(removal))
}

/** The removals whose force ends if their member returns. */
export function forcedReplacements({ transitions }: MemberTable): readonly MemberRemoval[] {
  return transitions.removals.filter(({ isForced, replacement }) => isForced && replacement !== undefined)
}

/**
 * Notes the removed members that are up, and drops obsolete notes. Call it whenever the table or a link changes. Only a
 * member that `hasAnswered` counts as returned, because the link to a dead one stays open until it times out.
 */
export function updatedNotes(view: RemovalView, hasAnswered: (member: string) => boolean): RemovalNotes {
  const { table, notes, reaches } = view
  const { transitions } = table
  const forced = forcedReplacements(table)
  const returns = forced.filter(({ name }) => hasAnswered(name)).map(returned)
  const up = membersToCheck(transitions).filter(reaches)
  const relevant = forced.map(returned)
  for (const name of transitions.removed)
    relevant.push(notNeeded(table, name), attemptNote('passed', table, name), attemptNote('up', table, name))
  return notes.with([...returns, ...up.map((name) => attemptNote('up', table, name))]).among(relevant)
}

export function checkRemovals(facts: CheckFacts): CheckResult {
  const { table, notes } = facts
  const passed = membersToCheck(table.transitions).filter((name) => notes.has(attemptNote('passed', table, name)))
  const neededAtFirst = membersToSyncWith(facts).filter((name) => !passed.includes(name))
  const needed = [...neededAtFirst, ...holdersOfLateWrites(facts, passed)]
  const findings: RemovalNote[] = []
  for (const name of awaitedRemoved(facts)) {
    if (needed.includes(name)) continue
    // A member whose removal is deferred may still be a new replica, so its later writes need not reach another.
    if (table.transitions.isBeingRemoved(name)) findings.push(attemptNote('passed', table, name))
    findings.push(notNeeded(table, name))
  }
  return { needed, notes: notes.with(findings) }
}

/**
 * The first check of a removal. It returns the removed members that may hold the only copies of a write. It also
 * returns those that are up and are removed only as part of a replacement, since they can hand over their data.
 *
 * An operator who forces a member's removal accepts the loss of the writes that only that member and those already
 * being removed hold. That consent does not extend to a pending replacement that the removal merely sets off.
 */
function membersToSyncWith(facts: CheckFacts): readonly string[] {
  const { table, ring, buckets, reaches } = facts
  const removed = removedRingMembers(table.transitions)
  const unforced = unforcedAmong(facts, removed)
  const amongUnforced = holdersOfOnlyCopies(ring, buckets, unforced)
  const amongAll = holdersOfOnlyCopies(ring, buckets, removed)
  return removed.filter((name) => {
    const isReplaced = removalsOf(table.transitions, name).every(({ replacement }) => replacement !== undefined)
    if (!isReplaced) return amongUnforced.includes(name)
    return reaches(name) || (unforced.includes(name) && amongAll.includes(name))
  })
}

/**
 * The repeated check, for removals that have passed the first. It returns the members that may since have taken writes
 * which no other old replica has.
 */
function holdersOfLateWrites(facts: CheckFacts, passed: readonly string[]): readonly string[] {
  const { table, notes, ring, buckets } = facts
  const wereUp = passed.filter((name) => notes.has(attemptNote('up', table, name)))
  return holdersOfOnlyCopies(ring, buckets, unforcedAmong(facts, wereUp))
}

function unforcedAmong(view: RemovalView, members: readonly string[]): readonly string[] {
  const { transitions } = view.table
  return members.filter((name) => !removalsOf(transitions, name).some((removal) => countsAsForced(view, removal)))
}

/**
 * The removed members that need a check. A removal needs none if an operator has given up its member's data for good.
 */
function membersToCheck(transitions: Transitions): readonly string[] {
  const isFinal = ({ isForced, replacement }: MemberRemoval): boolean => isForced && replacement === undefined
  return removedRingMembers(transitions).filter((name) => !removalsOf(transitions, name).some(isFinal))
}

/**
 * The old replicas that the streaming step does not wait for. They include a member whose removal is deferred to the
 * next transition because it has acknowledged: that member has the others' writes, but the others may not have its
 * writes.
 */
function removedRingMembers(transitions: Transitions): readonly string[] {
  if (transitions.step !== 'streaming') return []
  return [...transitions.removed].filter(
    (name) => transitions.mayPropose(name) && !transitions.participants.includes(name),
  )
}

function removalsOf({ removals }: Transitions, name: string): readonly MemberRemoval[] {
  return removals.filter((removal) => removal.name === name)
}

function notNeeded({ digest }: MemberTable, name: string): RemovalNote {
  return { type: 'not-needed', name, digest }
}

function attemptNote(type: 'passed' | 'up', { transitions }: MemberTable, name: string): RemovalNote {
  const transition = transitions.layouts.length
  return { type, attempt: { name, transition, cancellations: transitions.cancellationsOf(name) } }
}

function returned(removal: MemberRemoval): RemovalNote {
  return { type: 'returned', removal }
}

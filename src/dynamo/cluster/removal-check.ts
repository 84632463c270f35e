// Decides which removed members the others must sync with before a removal takes effect. `removed-members.ts` gathers the
// facts and keeps the results.

import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { MemberRemoval } from '../../core/membership/changes.ts'
import type { MemberTable } from '../../core/membership/member-table.ts'
import type { Transitions } from '../../core/membership/transitions.ts'
import { holdersOfOnlyCopies } from '../../core/quorum/cover.ts'
import type { Ring } from '../../core/ring/ring.ts'

export interface RemovalFacts {
  readonly transitions: Transitions
  readonly ring: Ring
  readonly buckets: readonly BucketSettings[]
  /** Whether an operator's force still counts for this removal. */
  readonly isForced: (removal: MemberRemoval) => boolean
  readonly reaches: (member: string) => boolean
}

/** The members whose removal is streaming and needs the check, because no operator has given up their data for good. */
export function removalsToCheck(transitions: Transitions): readonly string[] {
  const isGivenUp = (name: string): boolean =>
    transitions.removals.some((one) => one.name === name && one.isForced && one.replacement === undefined)
  return removedRingMembers(transitions).filter((name) => !isGivenUp(name))
}

/**
 * These are the removed members that may hold the only copies of a write, and those that can hand over their data
 * although only a replacement has named them.
 *
 * An operator who forces a removal accepts the loss of what it shares with the removals that are under way. That does
 * not extend to a pending replacement which it merely sets off.
 */
export function membersToSyncWith({ transitions, ring, buckets, isForced, reaches }: RemovalFacts): readonly string[] {
  const removalsOf = (name: string): readonly MemberRemoval[] => transitions.removals.filter((one) => one.name === name)
  const removed = removedRingMembers(transitions)
  const unforced = removed.filter((name) => !removalsOf(name).some(isForced))
  const amongUnforced = holdersOfOnlyCopies(ring, buckets, unforced)
  const amongAll = holdersOfOnlyCopies(ring, buckets, removed)
  return removed.filter((name) => {
    const isReplaced = removalsOf(name).every(({ replacement }) => replacement !== undefined)
    if (!isReplaced) return amongUnforced.includes(name)
    return reaches(name) || (unforced.includes(name) && amongAll.includes(name))
  })
}

/**
 * After its removal has passed the check, a member that is up can still take writes that no other old replica has. They
 * go to the new replicas too, but those may lose their disks, or an added change may choose others. Of the members that
 * were up during their removal, this returns those that may hold such writes, unless an operator has given them up.
 */
export function holdersOfLateWrites(
  { transitions, ring, buckets, isForced }: RemovalFacts,
  wereUp: readonly string[],
): readonly string[] {
  const forced = transitions.removals.filter(isForced).map(({ name }) => name)
  const unforced = wereUp.filter((name) => !forced.includes(name))
  return holdersOfOnlyCopies(ring, buckets, unforced)
}

/** A pass holds for one transition, and only until the removal is cancelled. */
export function passNote(transitions: Transitions, name: string): string {
  return `passed ${name} ${transitions.layouts.length} ${transitions.cancellationsOf(name)}`
}

export function wasUpNote(transitions: Transitions, name: string): string {
  return `up ${name} ${transitions.layouts.length} ${transitions.cancellationsOf(name)}`
}

/** This note holds until a change is added or cancelled, or a member's storage is replaced. */
export function notNeededNote(table: MemberTable, name: string): string {
  return `not-needed ${name} ${table.digest}`
}

function removedRingMembers(transitions: Transitions): readonly string[] {
  return [...transitions.removed].filter((name) => transitions.isBeingRemoved(name) && transitions.mayPropose(name))
}

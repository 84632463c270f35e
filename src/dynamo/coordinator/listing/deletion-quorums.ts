// The quorums of a listing whose keys are to be deleted, and of those deletes. The bucket's own are not enough: with
// R + W ≤ N, or after `w` was raised, a listing can miss an acknowledged key, which would silently survive.

import type { Level } from '../../../core/membership/bucket-settings.ts'
import type { SettingsInForce } from '../../../core/membership/cluster-view.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import type { DeletionQuorums } from '../operations.ts'

/** How many replicas a read needs to overlap every write quorum that counts. `n` is the effective N. */
export function overlapOfWrites({ settings, lowestW = settings.w }: SettingsInForce, n: number): number {
  return settings.conflict === 'atomic' ? effectiveQuorum('quorum', n) : n - effectiveQuorum(lowestW, n) + 1
}

/** The listing's R. It is at least W, so that a tombstone on which all replies agree is on W replicas. */
export function repliesForDeletion(inForce: SettingsInForce, n: number): number {
  const { r, w } = inForce.settings
  return Math.max(overlapOfWrites(inForce, n), effectiveQuorum(r, n), effectiveQuorum(w, n))
}

/**
 * Chooses the quorums for the deletes. A delete at the bucket's W hides the key from strict reads. If the bucket's R is
 * too low for strict reads, W rises towards N − R + 1, but not above the number of replicas that answered the listing.
 * In a cache, the listing asks all reachable replicas.
 */
export function deletionQuorums(
  { settings }: SettingsInForce,
  n: number,
  listed: { readonly required: number; readonly answered: number },
  askedW: Level = 1,
): DeletionQuorums {
  const overlapOfReads = n - effectiveQuorum(settings.r, n) + 1
  const wMin = Math.max(effectiveQuorum(settings.w, n), effectiveQuorum(askedW, n))
  const w = Math.max(wMin, Math.min(overlapOfReads, listed.answered))
  return { r: listed.required, w, expectsStrict: w >= overlapOfReads && !settings.eviction }
}

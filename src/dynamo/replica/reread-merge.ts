// Merges a record from files that were unreadable for a while with the one that the replica has now. The present record
// holds what survived the damage, which may be outdated, and what has been written since.
//
// The caller guarantees that no tombstone of the partition has been purged since the damage.

import { sameDot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { type ConflictMode, policyOf } from '../../core/causality/merge-policy.ts'
import { EMPTY_RECORD, type KeyRecord, keyStateOf, knows, mergeIntoRecord } from '../../core/causality/record.ts'
import { unstrip } from '../../core/causality/record-pruning.ts'
import { isLive, type Version } from '../../core/causality/version.ts'

/** A record, which is `EMPTY_RECORD` for an absent key, and its partition clock. */
export interface Copy {
  readonly record: KeyRecord
  readonly clock: DotSet
}

export interface RereadRules {
  readonly conflict: ConflictMode
  /**
   * Whether the old versions were unreadable on every replica. If not, a later delete lists all versions that it
   * supersedes.
   */
  readonly wasLost: boolean
  readonly nowMs: number
}

/** Merges the two copies. The result lists its whole causal history, so it is valid under either clock. */
export function mergeReread(old: Copy, present: Copy, { conflict, wasLost, nowMs }: RereadRules): KeyRecord {
  const keyState = keyStateOf(present.record, present.clock)
  const later = keyState.versions.filter(({ dot }) => !knows(old.record, old.clock, dot))
  // Registers and data types store a delete as an expired version.
  const isDelete = (version: Version): boolean =>
    conflict === 'siblings' ? version.content === null : !isLive(version, nowMs)
  // A delete could not name the versions that were unreadable, but it came after them.
  const isDeletedSince = wasLost && later.some(isDelete)
  const received = present.clock.open()
  const seen = keyState.seen.clone()
  for (const { dot } of old.record.versions) if (isDeletedSince || received.has(dot)) seen.add(dot)
  const merged = mergeIntoRecord(old.record, old.clock, { ...keyState, seen }, policyOf({ conflict }).rule).record
  if (merged === null) return EMPTY_RECORD
  // A value that survived may have moved to another file since.
  const versions = merged.versions.map((kept) => keyState.versions.find(({ dot }) => sameDot(dot, kept.dot)) ?? kept)
  return unstrip({ ...merged, versions }, old.clock)
}

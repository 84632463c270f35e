// Merges a record from files that were unreadable for a while with the one that the replica has now. The present record
// holds what survived the damage, which may be outdated, and what has been written since.
//
// The caller guarantees that no tombstone of the partition has been purged since the damage.

import { sameDot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import type { Conflict } from '../../core/causality/key-state.ts'
import { EMPTY_RECORD, type KeyRecord, keyStateOf, knows, mergeIntoRecord } from '../../core/causality/record.ts'
import { unstrip } from '../../core/causality/record-pruning.ts'
import { isLive } from '../../core/causality/version.ts'

/** A record, which is `EMPTY_RECORD` for an absent key, and its partition clock. */
export interface Copy {
  readonly record: KeyRecord
  readonly clock: DotSet
}

/** The result lists its whole causal history, so it is valid under either clock. */
export function mergeReread(old: Copy, present: Copy, conflict: Conflict, nowMs: number): KeyRecord {
  const keyState = keyStateOf(present.record, present.clock)
  const later = keyState.versions.filter(({ dot }) => !knows(old.record, old.clock, dot))
  // A delete could not name the versions that were unreadable, but it came after them.
  const isDeletedSince = later.some((version) => !isLive(version, nowMs))
  const received = present.clock.open()
  const seen = keyState.seen.clone()
  for (const { dot } of old.record.versions) if (isDeletedSince || received.has(dot)) seen.add(dot)
  const merged = mergeIntoRecord(old.record, old.clock, { ...keyState, seen }, conflict).record
  if (merged === null) return EMPTY_RECORD
  // A value that survived may have moved to another file since.
  const versions = merged.versions.map((kept) => keyState.versions.find(({ dot }) => sameDot(dot, kept.dot)) ?? kept)
  return unstrip({ ...merged, versions }, old.clock)
}

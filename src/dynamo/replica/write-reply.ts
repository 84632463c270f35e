// Builds a primary replica's acknowledgement of a merged write.
//
// Invariant: the returned context never covers a live sibling that the writer has not seen.

import {
  areDuplicateAttempts,
  liveOf,
  sameTokenTombstones,
  uniteTokenTombstones,
} from '../../core/at-most-once/attempts.ts'
import { type Dot, sameDot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { contextOf, type KeyRecord, type Merged } from '../../core/causality/record.ts'
import type { Version } from '../../core/causality/version.ts'
import { holds, type KeyState } from '../../core/causality/key-state.ts'
import { invariant } from '../../errors.ts'
import { NO_VERSIONS, type Proposed } from './write-limits.ts'

/** What a write found on a replica. */
export interface PriorState {
  /** The replica held a live version other than this write and its duplicate attempts. */
  readonly hadLiveValue: boolean
  /** The number of live versions after the write. */
  readonly siblings: number
}

export interface Written extends PriorState {
  readonly type: 'written'
  /** False if the replica had already seen the whole key state. */
  readonly stored: boolean
  readonly durable: boolean
  /**
   * Present only if it was requested, the replica is not bootstrapping, and it now holds exactly the one version
   * written.
   */
  readonly context: DotSet | null
  /** Dots in the key state that this replica dropped as superseded. */
  readonly refused: readonly Dot[]
  readonly bootstrapping: boolean
  /** Whether the replica is resyncing (`resync-state.ts`). */
  readonly resyncing?: boolean | undefined
}

interface MergedWrite extends Proposed {
  /** The partition clock before the merge. */
  readonly clock: DotSet
  readonly nowMs: number
  readonly bootstrapping: boolean
}

export function writtenOf(
  { before, merged, keyState, clock, nowMs, bootstrapping }: MergedWrite,
  { durable, returnContext }: { readonly durable: boolean; readonly returnContext: boolean },
): Written {
  const context = returnContext && !bootstrapping ? contextForWriter(merged, keyState, clock) : null
  const { hadLiveValue, siblings } = priorStateOf({ before, merged, keyState }, nowMs)
  return {
    type: 'written',
    stored: merged.stored,
    durable,
    hadLiveValue,
    siblings,
    context,
    refused: merged.refused,
    bootstrapping,
  }
}

/** The record's context, or null if it covers something that the writer does not know. */
function contextForWriter({ record, refused }: Merged, keyState: KeyState, clock: DotSet): DotSet | null {
  if (record === null) return null
  const holdsOnlyThisWrite = record.versions.length === 1 && keyState.versions.length === 1 && refused.length === 0
  if (!holdsOnlyThisWrite) return null
  // The context is also withheld if it would cover superseded versions whose token tombstones the writer lacks.
  if (hasOtherTokenTombstones(record, keyState)) return null
  const held = record.versions[0] as Version
  invariant(holds(keyState.versions, held.dot), 'the context for a writer covers no version but its own')
  return contextOf(record, clock)
}

export function priorStateOf({ before, merged, keyState }: Proposed, nowMs: number): PriorState {
  return {
    hadLiveValue: before !== undefined && hasOtherLiveVersion(before, keyState, nowMs),
    siblings: liveOf(merged.record?.versions ?? NO_VERSIONS, nowMs).length,
  }
}

function hasOtherTokenTombstones({ tokenTombstones }: KeyRecord, keyState: KeyState): boolean {
  return (
    tokenTombstones.length > 0 &&
    !sameTokenTombstones(uniteTokenTombstones(keyState.tokenTombstones, tokenTombstones), keyState.tokenTombstones)
  )
}

/** Whether the record had a live version other than this write and its duplicate attempts. */
function hasOtherLiveVersion(before: KeyRecord, keyState: KeyState, nowMs: number): boolean {
  for (const version of liveOf(before.versions, nowMs)) {
    if (!keyState.versions.some((other) => sameDot(version.dot, other.dot) || areDuplicateAttempts(version, other)))
      return true
  }
  return false
}

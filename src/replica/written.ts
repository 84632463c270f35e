// What a home says of a view that it has merged. Pure. Invariant: it never names what was superseded here to somebody who was not shown it.

import { areDuplicateAttempts, liveOf, sameTokenTombstones, uniteTokenTombstones } from '../core/causality/attempts.ts'
import { type Dot, sameDot } from '../core/causality/dot.ts'
import type { DotSet } from '../core/causality/dot-set.ts'
import { contextOf, type KeyRecord, type Merged } from '../core/causality/record.ts'
import type { Version } from '../core/causality/version.ts'
import type { KeyState } from '../core/causality/key-state.ts'

/** What a write meets where it comes to. */
export interface PriorState {
  /** Something that is neither this write nor another attempt of it. */
  readonly heldLive: boolean
  /** Behind it. */
  readonly siblings: number
}

export interface Written extends PriorState {
  readonly type: 'written'
  /** False: all of it was known before. */
  readonly stored: boolean
  readonly durable: boolean
  /** Only where it was asked for, and this complete replica now holds exactly the view's one version. */
  readonly context: DotSet | null
  /** Dots of the view that this replica has dropped as superseded. */
  readonly refused: readonly Dot[]
  readonly bootstrapping: boolean
}

interface Facts {
  readonly before: KeyRecord | undefined
  readonly merged: Merged
  readonly keyState: KeyState
  /** Before the merge. */
  readonly clock: DotSet
  readonly nowMs: number
  readonly bootstrapping: boolean
}

export function writtenOf(
  { before, merged, keyState, clock, nowMs, bootstrapping }: Facts,
  { durable, returnContext }: { readonly durable: boolean; readonly returnContext: boolean },
): Written {
  const { record } = merged
  const versions = record?.versions ?? NO_VERSIONS
  const only = versions.length === 1 && keyState.versions.length === 1 && merged.refused.length === 0
  // Nor where it would name what was superseded without the tags that died with it.
  const reports = returnContext && only && !bootstrapping && record && !hasOtherTokenTombstones(record, keyState)
  return {
    type: 'written',
    stored: merged.stored,
    durable,
    ...priorStateOf({ before, merged, keyState, nowMs }),
    context: reports ? contextOf(record, clock) : null,
    refused: merged.refused,
    bootstrapping,
  }
}

export function priorStateOf({
  before,
  merged,
  keyState,
  nowMs,
}: Pick<Facts, 'before' | 'merged' | 'keyState' | 'nowMs'>): PriorState {
  return {
    heldLive: before !== undefined && holdsLiveBeside(before, keyState, nowMs),
    siblings: liveOf(merged.record?.versions ?? NO_VERSIONS, nowMs).length,
  }
}

const NO_VERSIONS: readonly Version[] = []

function hasOtherTokenTombstones({ tokenTombstones }: KeyRecord, keyState: KeyState): boolean {
  return (
    tokenTombstones.length > 0 &&
    !sameTokenTombstones(uniteTokenTombstones(keyState.tokenTombstones, tokenTombstones), keyState.tokenTombstones)
  )
}

/** Whether a client would have seen something here that is neither this write nor another attempt of it. */
function holdsLiveBeside(before: KeyRecord, keyState: KeyState, nowMs: number): boolean {
  for (const version of liveOf(before.versions, nowMs)) {
    if (!keyState.versions.some((other) => sameDot(version.dot, other.dot) || areDuplicateAttempts(version, other)))
      return true
  }
  return false
}

// Why a replica refuses a client's write: what would make its key, or its clock, too large for everybody. Pure; decides nothing about
// writes that heal. Invariant: what is known here already is never refused, nor is a deletion for lack of room.

import { isSameKey, liveOf, tokenUseOf } from '../core/causality/attempts.ts'
import { hybridFromMs, type HybridTime, msFromHybrid, timestampAfter } from '../core/causality/hybrid-clock.ts'
import type { KeyRecord, Merged } from '../core/causality/record.ts'
import { greatestTimestamp, type Version } from '../core/causality/version.ts'
import type { KeyState } from '../core/causality/key-state.ts'
import { GROWTH_MAX } from '../protocol/bounds.ts'
import type { RefusalReason } from '../protocol/messages.ts'

export interface ReplicaLimits {
  readonly siblingsMax: number
  readonly siblingBytesMax: number
  /** How far a stamp may be ahead of this node's time; also how far clocks may be apart. Milliseconds. */
  readonly clockBoundMs: number
}

/** What would become of the record. */
export interface Proposed {
  readonly before: KeyRecord | undefined
  readonly merged: Merged
  readonly keyState: KeyState
}

export function reasonToRefuse(
  limits: ReplicaLimits,
  isFull: boolean,
  { before, merged, keyState }: Proposed,
  { wallMs, time }: { readonly wallMs: number; readonly time: HybridTime },
): RefusalReason | null {
  if (!merged.stored) return null
  if (isFull && keyState.versions.some((v) => v.content !== null)) return 'storage-full'
  const had = before?.versions ?? NO_VERSIONS
  // A future timestamp is accepted if it directly follows a stored one, so a clock step cannot make a key unwritable.
  const latest = Math.max(hybridFromMs(wallMs + limits.clockBoundMs), time, timestampAfter(greatestTimestamp(had)))
  for (const { timestamp } of keyState.versions) if (timestamp > latest) return 'clock-ahead'
  // Tags from the future would never be forgotten.
  for (const { timestamp } of keyState.tokenTombstones) if (timestamp > latest) return 'clock-ahead'
  for (const version of keyState.versions) if (before && isOfAnotherBody(version, before)) return 'idempotency-mismatch'
  const after = merged.record?.versions ?? NO_VERSIONS
  // Also where no sibling is added: one after the other could become large.
  if (after.length > 1 && bytesOf(after) > Math.max(limits.siblingBytesMax, bytesOf(had))) return 'too-many-siblings'
  if (after.length <= had.length) return null
  const nowMs = msFromHybrid(time)
  const shown = liveOf(after, nowMs).length
  if (shown > limits.siblingsMax) return 'too-many-siblings'
  // Deletions and expired versions stay until they are collected, and of one write there may be several attempts: but not without end.
  return after.length - shown > 4 * limits.siblingsMax ? 'too-many-siblings' : null
}

/**
 * A hint finds its place at a home beyond these limits too, but not where the record would outgrow a frame: no home could be told of it
 * any more. Homes that hold different things, as much as this each, still travel as one.
 */
export function outgrowsFrames(
  { siblingBytesMax }: ReplicaLimits,
  before: KeyRecord | undefined,
  merged: Merged,
): boolean {
  const after = merged.record?.versions ?? NO_VERSIONS
  const size = bytesOf(after)
  return after.length > 1 && size > GROWTH_MAX * siblingBytesMax && size > bytesOf(before?.versions ?? NO_VERSIONS)
}

function bytesOf(versions: readonly Version[]): number {
  return versions.reduce((sum, v) => sum + (v.content?.bytes.length ?? 0), 0)
}

const NO_VERSIONS: readonly Version[] = []

/** Of the attempts that are held, and of those that are over. */
function isOfAnotherBody(version: Version, { versions, tokenTombstones }: KeyRecord): boolean {
  const used = tokenUseOf(version)
  if (used === null) return false
  const attempts = [...versions.map(tokenUseOf), ...tokenTombstones]
  return attempts.some((other) => other && other.fingerprint !== used.fingerprint && isSameKey(used, other))
}

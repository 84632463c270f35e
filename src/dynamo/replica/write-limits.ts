// The limits on which a replica refuses a client's write: storage quota, clock skew, idempotency conflicts, the
// number and size of siblings, touches of values that are gone, and lease writes that a later write has overtaken.
//
// Invariant: a write that the replica has already seen is never refused.

import { hasLastingToken, haveOtherBodies, isSameKey, liveOf, tokenUseOf } from '../../core/at-most-once/attempts.ts'
import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import { isLeaseWrite } from '../../core/causality/lease-write.ts'
import {
  expiryTimestampOf,
  hybridFromMs,
  type HybridTime,
  msFromHybrid,
  timestampAfter,
} from '../../core/causality/hybrid-clock.ts'
import { type KeyRecord, type Merged, NO_DOTS } from '../../core/causality/record.ts'
import { splitRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced, valueLengthOf } from '../../core/causality/value-ref.ts'
import { compareOrigins, greatestTimestamp, isLive, type Version } from '../../core/causality/version.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import { isMarker } from '../../core/causality/expiry.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { GROWTH_MAX } from '../../support/protocol/bounds.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'

export interface ReplicaLimits {
  readonly siblingsMax: number
  readonly siblingBytesMax: number
  /** The maximum clock skew between nodes, and so how far a timestamp may be ahead of this node's time. */
  readonly clockBoundMs: number
}

/** The record before and after the proposed merge of `keyState`. */
export interface Proposed {
  readonly before: KeyRecord | undefined
  readonly merged: Merged
  readonly keyState: KeyState
  /** The partition's eviction mark, in a bucket with eviction. */
  readonly evictedUpTo?: HybridTime | undefined
  /**
   * Raises the sibling limits. It is set when copying a key whose siblings were accepted by different replicas, and so
   * may exceed the limits together.
   */
  readonly relaxesLimits?: boolean | undefined
}

/** With `relaxesLimits`, a key may have this multiple of `siblingsMax`. Frames limit its bytes to a lower multiple. */
const RELAXED_SIBLINGS_FACTOR = 16
/**
 * Hidden versions (tombstones, expired versions and duplicate attempts) accumulate until they are purged, so a key may
 * have only this multiple of `siblingsMax` of them.
 */
const HIDDEN_VERSIONS_FACTOR = 4

export function reasonToRefuse(
  limits: ReplicaLimits,
  isFull: boolean,
  { before, merged, keyState, evictedUpTo = 0, relaxesLimits }: Proposed,
  { wallMs, time }: { readonly wallMs: number; readonly time: HybridTime },
): RefusalReason | null {
  if (!merged.stored) return null
  if (isFull && bringsValue(keyState)) return 'storage-full'
  const had = before?.versions ?? NO_VERSIONS
  const nowMs = msFromHybrid(time)
  const [arriving] = keyState.versions
  if (arriving?.touch && !holdsValueFor(arriving, had, nowMs)) return 'not-live'
  // A backdated tombstone has an expiry like a negative entry, but a lease write has no context.
  if (arriving && isLeaseWrite(arriving) && keyState.seen.isSubsetWith(NO_DOTS, arriving.dot)) {
    const lastWrite = before ? greatestTimestamp(had) : evictedUpTo
    if (arriving.timestamp <= lastWrite) return 'lease-lost'
  }

  // A future timestamp is accepted if it directly follows a stored one, so a clock step cannot make a key unwritable.
  const stored = Math.max(greatestTimestamp(had), evictedUpTo)
  const latest = Math.max(hybridFromMs(wallMs + limits.clockBoundMs), time, timestampAfter(stored))
  if (hasTimestampAfter(keyState, latest)) return 'clock-ahead'

  for (const version of keyState.versions)
    if (before && hasIdempotencyMismatch(version, before)) return 'idempotency-mismatch'

  const after = merged.record?.versions ?? NO_VERSIONS
  return exceedsSiblingLimits(limits, had, after, nowMs, relaxesLimits) ? 'too-many-siblings' : null
}

/**
 * Whether the key has a live value for a touch to apply to. A later live value counts too: the touch is accepted and
 * superseded by that value, as if it had arrived just before.
 */
function holdsValueFor(touch: Version, had: readonly Version[], nowMs: number): boolean {
  return had.some((held) => isLive(held, nowMs) && compareOrigins(held, touch) >= 0)
}

function hasTimestampAfter({ versions, tokenTombstones }: KeyState, latest: HybridTime): boolean {
  for (const { timestamp } of versions) if (timestamp > latest) return true
  // A token tombstone with a future timestamp would never be forgotten.
  for (const { timestamp } of tokenTombstones) if (timestamp > latest) return true
  return false
}

/** Whether a write that replaces the versions `had` with `after` takes the key over a limit, or further over it. */
function exceedsSiblingLimits(
  limits: ReplicaLimits,
  had: readonly Version[],
  after: readonly Version[],
  nowMs: number,
  relaxesLimits: boolean | undefined,
): boolean {
  const bytesMax = limits.siblingBytesMax * (relaxesLimits ? GROWTH_MAX : 1)
  // Check the size even if no sibling is added, because the siblings could be replaced by large ones one at a time.
  if (after.length > 1 && bytesOf(after) > Math.max(bytesMax, bytesOf(had))) return true
  if (after.length <= had.length) return false

  const shown = liveOf(after, nowMs).length
  const shownMax = limits.siblingsMax * (relaxesLimits ? RELAXED_SIBLINGS_FACTOR : 1)
  const hidden = after.length - shown
  return shown > shownMax || hidden > limits.siblingsMax * HIDDEN_VERSIONS_FACTOR
}

/**
 * Whether any version carries a value. Tombstones and markers do not, and a full storage still accepts them because
 * they free memory.
 */
export function bringsValue({ versions }: Pick<KeyState, 'versions'>): boolean {
  return versions.some((version) => version.content !== null && !isMarker(version) && !isExpiryMarker(version))
}

/**
 * Whether a hint would make the record too large to replicate. Hints may exceed the sibling limits, but only so far
 * that the merged records of replicas with different contents still fit in one frame.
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

/** Whether a write adds the version that records the expiry of a stored version. */
export function recordsExpiry(formats: ValueFormats, { before, merged, keyState }: Proposed): boolean {
  if (!merged.stored || !before?.versions.some(({ expiresAtMs }) => expiresAtMs !== null)) return false
  const timestamps = before.versions.map((v) => expiryTimestampOf(v.timestamp))
  return keyState.versions.some(
    (v) => (v.content === null || formats.hasRemovals(v)) && timestamps.includes(v.timestamp),
  )
}

/** The size of the values that are logged with these versions, which leaves out those in value files. */
export function loggedBytesOf(versions: readonly Version[] = NO_VERSIONS): number {
  let bytes = 0
  for (const version of versions) if (!isReferenced(version)) bytes += valueLengthOf(version.content)
  return bytes
}

/** The size of a record, including its values in files. */
export function storedBytesOf(record: KeyRecord): number {
  return splitRecord(record).length + bytesOf(record.versions) - loggedBytesOf(record.versions)
}

function bytesOf(versions: readonly Version[]): number {
  return versions.reduce((sum, v) => sum + valueLengthOf(v.content), 0)
}

export const NO_VERSIONS: readonly Version[] = []

/** Whether a stored attempt or a token tombstone used the same idempotency key with a different body. */
function hasIdempotencyMismatch(version: Version, { versions, tokenTombstones }: KeyRecord): boolean {
  const used = hasLastingToken(version) ? tokenUseOf(version) : null
  if (used === null) return false
  const attempts = [...versions.map(tokenUseOf), ...tokenTombstones]
  return attempts.some((other) => other && haveOtherBodies(used, other) && isSameKey(used, other))
}

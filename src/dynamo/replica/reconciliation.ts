// Tells a lost version from a purged one, when two complete replicas with equal clocks hold different records. A lost
// version is restored from the peer; a purged one is dropped there too.

import type { DotSet } from '../../core/causality/dot-set.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { type Conflict, holds, type KeyState } from '../../core/causality/key-state.ts'
import { MERGE_POLICIES } from '../../core/causality/merge-policy.ts'
import { contextOf, type KeyRecord } from '../../core/causality/record.ts'
import { compareByTimestamp, isLive, type Version } from '../../core/causality/version.ts'
import type { ValueFormats } from '../../core/value-formats.ts'

/** Whether some replica may have purged a version. */
export type MayBePurged = (version: Version) => boolean

/**
 * Returns a test of whether some replica may have purged a version. Tombstones may have been purged, and so may
 * versions that expire by `expiredByMs`. So may a value with a TTL whose timestamp is after `writtenAfterMs`, a time in
 * the future: the clocks have stepped back since it was written, and it may have expired before that step.
 */
export function mayBePurgedBy(formats: ValueFormats, expiredByMs: number, writtenAfterMs: number): MayBePurged {
  return (version) => {
    // A locked version only looks expired.
    if (!isLive(version, expiredByMs)) return !formats.isLocked(version)
    const writtenAtMs = msFromHybrid(version.timestamp)
    // An expiry before the timestamp means that the write came after the step and inherited a future timestamp.
    const expiresAfterItsWrite = version.expiresAtMs !== null && version.expiresAtMs > writtenAtMs
    const isFromTheFuture = writtenAtMs > writtenAfterMs
    return expiresAfterItsWrite && isFromTheFuture
  }
}

/**
 * Whether the peer's version was lost here: this replica has neither the version nor evidence that it was superseded.
 */
export function isLostHere(
  record: KeyRecord | undefined,
  clock: DotSet,
  version: Version,
  conflict: Conflict,
  mayBePurged: MayBePurged,
): boolean {
  if (record === undefined) return !mayBePurged(version)
  // Trust an existing record, because the peer may run on an older disk. The exception is `lww`, where each of two
  // replicas may have dropped the version that the other holds.
  if (!MERGE_POLICIES[conflict].ordersByTimestamp) return false

  const [held] = record.versions
  if (held === undefined) {
    const wasSuperseded = contextOf(record, clock).has(version.dot)
    return !wasSuperseded && !mayBePurged(version)
  }
  const isNewer = compareByTimestamp(version, held) > 0
  // A purgeable version that this replica received and no longer has was purged here, and `held` arrived afterwards.
  const wasPurged = mayBePurged(version) && clock.has(version.dot)
  return isNewer && !wasPurged
}

/** Whether a change adds or removes a version that no replica may have purged by `nowMs`. */
export function changesLiveVersions(
  formats: ValueFormats,
  before: readonly Version[],
  after: readonly Version[],
  nowMs: number,
): boolean {
  const mayBePurged = mayBePurgedBy(formats, nowMs, Infinity)
  return (
    after.some((version) => !holds(before, version.dot) && !mayBePurged(version)) ||
    before.some((version) => !holds(after, version.dot) && !mayBePurged(version))
  )
}

/**
 * Whether, in an `lww` bucket, the peer purged the version held here and then accepted a write with a smaller
 * timestamp.
 */
export function isPurgedAtPeer(
  record: KeyRecord | undefined,
  keyState: KeyState,
  peerClock: DotSet,
  mayBePurged: MayBePurged,
): boolean {
  const held = record?.versions[0]
  const [theirs] = keyState.versions
  if (held === undefined || theirs === undefined) return false
  const peerHadHeld = peerClock.has(held.dot)
  const peerHasOlder = compareByTimestamp(theirs, held) < 0
  return mayBePurged(held) && peerHadHeld && peerHasOlder
}

// Prunes one record: purges tombstones and expired versions, leaves markers for expired versions that must wait, and
// strips causal metadata that all primary replicas have seen. The rules are in `core/causality`; this pure function
// applies them and works out when the record needs another visit.

import { windowStartOf, withoutDuplicateAttempts } from '../../core/at-most-once/attempts.ts'
import { writtenAtMsOf } from '../../core/causality/backdating.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { writtenExpiryOf } from '../../core/causality/expiry-marker.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { holds } from '../../core/causality/key-state.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import type { KeyRecord, Merged } from '../../core/causality/record.ts'
import { purge, strip } from '../../core/causality/record-pruning.ts'
import type { Version } from '../../core/causality/version.ts'
import { expiredAmong, MARKER_RETENTION_MS, withExpiryMarkers } from '../../core/causality/expiry.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { invariant } from '../../errors.ts'

export interface PruneCriteria {
  /** The dots that every primary has reported. */
  readonly stable: DotSet
  /** In a bucket with a change feed, a dot is pruned only if this floor also covers it (`purge-floors.ts`). */
  readonly floor?: DotSet | undefined
  /** Whether an expired version stays until a write has recorded its expiry, which a change feed needs. */
  readonly recordsExpiry?: boolean
  /** A version may be purged if its `purgeTimeMs` is before this. */
  readonly purgeBeforeMs: number
  /** A version that was written at this time or later stays, because a hint may hold an older write (`repair/hint-horizon.ts`). */
  readonly heldFromMs?: number
  readonly forgetTokensBeforeMs: number
  /** An expired version is purged only if its expiry, and the retention of its removals, also ended before this. */
  readonly expiredBeforeMs: number
  readonly mode: ConflictMode
  /** Whether a version that expired before `purgeBeforeMs` and cannot be purged may become an expiry marker. */
  readonly mayMark: boolean
  /** Called before a purge is logged. */
  readonly beforePurge?: () => void
}

export interface Pruned {
  /** The number of versions purged. */
  readonly purged: number
  /** Whether more can be pruned once more dots are stable. */
  readonly isWaiting: boolean
  /**
   * The next expiry of a version or token tombstone, on the same scale as `purgeBeforeMs`. Infinity if there is none.
   */
  readonly againAtMs: number
  /** The earliest expiry that has yet to be recorded (`PruneCriteria.recordsExpiry`), if there is one. */
  readonly unrecordedAtMs?: number | undefined
}

/**
 * The delay before revisiting a version whose purge waits for hints, as a share of the wait so far. A long wait thus
 * costs few scans.
 */
const HOLD_BACKOFF = 1 / 16

/** Returns the pruned record as `next`, which is the same object if nothing changed, and null if nothing is left. */
export function pruneRecord(
  formats: ValueFormats,
  record: KeyRecord,
  clock: DotSet,
  given: PruneCriteria,
): Pruned & { readonly next: KeyRecord | null } {
  const criteria = given.floor ? { ...given, stable: belowFloor(record, given.stable, given.floor) } : given
  // Fast path: most records hold one version without expiry, and only need their causal metadata stripped.
  const hasOnlyOneVersion = record.versions.length === 1 && record.tokenTombstones.length === 0
  if (hasOnlyOneVersion && neverExpires(record.versions[0] as Version)) return stripRecord(record, clock, criteria)
  // A locked version only looks expired. It must survive even if this node has not learned its bucket's mode yet.
  if (record.versions.some(formats.isLocked)) return { ...stripRecord(record, clock, criteria), againAtMs: 0 }

  const unrecorded = criteria.recordsExpiry ? expiredAmong(record.versions, criteria.purgeBeforeMs) : []
  const isRecorded = unrecorded.length === 0
  const kept = purge(
    record,
    clock,
    criteria.stable,
    (version) => isRecorded && mayPurge(formats, version, record, criteria),
  )
  if (kept !== record) assertProvedSafe(record, given)
  const next = kept && strip(kept, clock, criteria.stable, criteria.forgetTokensBeforeMs)
  const purged = record.versions.length - (next?.versions.length ?? 0)
  if (next === null) return { next, purged, isWaiting: false, againAtMs: Infinity }

  const { purgeBeforeMs, mode, mayMark } = criteria
  const dueTimes = dueTimesOf(formats, next, criteria)
  const ahead = dueTimes.filter((timeMs) => timeMs >= purgeBeforeMs)
  const isOverdue = ahead.length < dueTimes.length
  const isStripped = next.span === null && next.past.isEmpty
  // Each version becomes a marker at its own expiry, which may be long before it is purged.
  const expiries = next.versions.map((v) => v.expiresAtMs ?? Infinity).filter((atMs) => atMs >= purgeBeforeMs)
  const versions = withExpiryMarkers(formats, next.versions, mode, purgeBeforeMs)
  const needsMarkers = versions !== next.versions
  return {
    next: needsMarkers && mayMark ? { ...next, versions } : next,
    purged,
    isWaiting: isOverdue || !isStripped || (needsMarkers && !mayMark),
    againAtMs: isRecorded ? Math.min(...ahead, ...expiries) : -Infinity,
    unrecordedAtMs: isRecorded ? undefined : Math.min(...unrecorded.map((one) => writtenExpiryOf(one) ?? Infinity)),
  }
}

/** A purge cannot be undone, so this checks its proof again, against the criteria as the caller gave them. */
function assertProvedSafe({ versions }: KeyRecord, { stable, floor }: PruneCriteria): void {
  for (const { dot } of versions) {
    invariant(stable.has(dot), 'a record is purged only after every primary has reported its versions')
    invariant(floor === undefined || floor.has(dot), 'a record is purged only below the floor of its change feed')
  }
}

/** Whether time permits the purge of one of the record's versions. `purge` also requires its context to be stable. */
function mayPurge(formats: ValueFormats, version: Version, record: KeyRecord, criteria: PruneCriteria): boolean {
  if (!isPastTimeLimits(formats, version, criteria)) return false
  // A version's removals apply to its siblings, so it must stay for as long as they do.
  return (
    !formats.hasRemovals(version) || record.versions.every((sibling) => isPastTimeLimits(formats, sibling, criteria))
  )
}

/** Whether both time limits of the criteria have passed for a version. */
function isPastTimeLimits(formats: ValueFormats, version: Version, criteria: PruneCriteria): boolean {
  const isDue = dueAtMsOf(formats, version, criteria) < criteria.purgeBeforeMs
  if (!isDue) return false
  // Another replica may receive a sibling at any time during which removals are retained.
  const endedAtMs = formats.hasRemovals(version)
    ? purgeTimeMs(formats, version)
    : (writtenExpiryOf(version) ?? -Infinity)
  return endedAtMs < criteria.expiredBeforeMs
}

/** A version's `purgeTimeMs`, or a later time at which to look again if a hint holds up its purge. */
function dueAtMsOf(
  formats: ValueFormats,
  version: Version,
  { purgeBeforeMs, heldFromMs = Infinity }: PruneCriteria,
): number {
  if (writtenAtMsOf(version) < heldFromMs) return purgeTimeMs(formats, version)
  const retryAtMs = purgeBeforeMs + Math.max(0, purgeBeforeMs - heldFromMs) * HOLD_BACKOFF
  return Math.max(purgeTimeMs(formats, version), retryAtMs)
}

/** When each write and token tombstone of the record may be purged, on the scale of `purgeBeforeMs`. */
function dueTimesOf(
  formats: ValueFormats,
  { versions, tokenTombstones }: KeyRecord,
  criteria: PruneCriteria,
): number[] {
  const { purgeBeforeMs, forgetTokensBeforeMs } = criteria
  return [
    ...withoutDuplicateAttempts(versions).map((version) => dueAtMsOf(formats, version, criteria)),
    // A token tombstone may be purged at the end of its idempotency window.
    ...tokenTombstones.map((dead) => msFromHybrid(windowStartOf(dead)) + purgeBeforeMs - forgetTokensBeforeMs),
  ]
}

/** Like `pruneRecord`, for a bucket with eviction. It purges nothing, because the evictor removes expired records. */
export function stripRecord(
  record: KeyRecord,
  clock: DotSet,
  { stable, forgetTokensBeforeMs }: PruneCriteria,
): Pruned & { readonly next: KeyRecord } {
  const next = strip(record, clock, stable, forgetTokensBeforeMs) ?? record
  return { next, purged: 0, isWaiting: next.span !== null || !next.past.isEmpty, againAtMs: Infinity }
}

/**
 * Whether pruning removed only causal metadata that the clocks imply. Such a change needs no WAL entry: the Merkle
 * digest is the same, no other change depends on it, and if a crash undoes it, the record is simply stripped again.
 */
export function isOnlyStripped(before: KeyRecord, after: KeyRecord): boolean {
  return after.versions === before.versions && after.tokenTombstones.length === before.tokenTombstones.length
}

/**
 * The stable dots that the floor covers. Retired actors are exempt: every context includes all of them, and the floor
 * lags behind, so otherwise nothing would be pruned while actors keep retiring.
 */
function belowFloor({ versions }: KeyRecord, stable: DotSet, floor: DotSet): DotSet {
  if (!versions.every(({ dot }) => floor.has(dot))) return DotSet.empty()
  return stable.intersect(floor.union(DotSet.retiredUpTo(stable.retired)))
}

/**
 * The dots of the versions that a merge removes because its sender has purged them, or null if there are none. If the
 * merge names no write that this replica lacks, nothing can have superseded them.
 */
export function purgedBySender(before: KeyRecord | undefined, { record, received }: Merged): DotSet | null {
  const namesNewWrite = received.length > 0 || (record !== null && !record.past.open().isEmpty)
  if (before === undefined || namesNewWrite) return null
  const kept = record?.versions ?? []
  const purged = before.versions.filter((version) => !neverExpires(version) && !holds(kept, version.dot))
  return purged.length === 0 ? null : DotSet.of(...purged.map(({ dot }) => dot))
}

export function neverExpires(version: Version): boolean {
  return version.expiresAtMs === null && version.content !== null
}

/**
 * The time from which a tombstone or an expired version may be purged. It stays until the clock has passed its
 * timestamp: replicas purge at different moments, and a later write with a smaller timestamp would win on those that
 * have purged and lose on the others.
 */
function purgeTimeMs(formats: ValueFormats, version: Version): number {
  const writtenAtMs = writtenAtMsOf(version)
  if (version.content === null) return writtenAtMs
  return Math.max(
    writtenAtMs,
    writtenExpiryOf(version) ?? Infinity,
    formats.removedAtMsOf(version) + MARKER_RETENTION_MS,
  )
}

// Prunes one record: purges tombstones and expired versions, and strips causal metadata that all primary replicas have
// seen. The rules are in `core/causality`; this pure function applies them and works out when the record needs another
// visit.

import { withoutDuplicateAttempts } from '../core/causality/attempts.ts'
import type { DotSet } from '../core/causality/dot-set.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { purge, type KeyRecord, strip } from '../core/causality/record.ts'
import type { Version } from '../core/causality/version.ts'
import { isMarker, MARKER_RETENTION_MS } from '../core/data-types/data-type.ts'

export interface Pruned {
  /** The number of versions purged. */
  readonly purged: number
  /** More can be pruned once more dots are stable. */
  readonly isWaiting: boolean
  /**
   * The next expiry of a version or token tombstone, on the same scale as `spentBeforeMs`. Infinity if there is none.
   */
  readonly againAtMs: number
}

/**
 * `stable` holds the dots that every primary has reported. A version is spent if its `purgeTimeMs` is before
 * `spentBeforeMs`. An expired one waits until it is before `expiredBeforeMs` too. `next` is the same object if nothing
 * changed, and null if nothing is left of the record.
 */
export function pruneRecord(
  record: KeyRecord,
  clock: DotSet,
  stable: DotSet,
  spentBeforeMs: number,
  forgetTokensBeforeMs: number,
  expiredBeforeMs: number = Infinity,
): Pruned & { readonly next: KeyRecord | null } {
  const isSpent = (version: Version): boolean => purgeTimeMs(version) < spentBeforeMs
  // A deletion marker says what is deleted of its siblings, so it stays for as long as they do.
  const isNeeded = (version: Version): boolean => isMarker(version) && !record.versions.every(isOver)
  const isOver = (version: Version): boolean => isSpent(version) && (version.expiresAtMs ?? -Infinity) < expiredBeforeMs
  const isFinal = (version: Version): boolean => isOver(version) && !isNeeded(version)
  const kept = purge(record, clock, stable, isFinal)
  const next = kept && strip(kept, clock, stable, forgetTokensBeforeMs)
  const purged = record.versions.length - (next?.versions.length ?? 0)
  if (next === null) return { next, purged, isWaiting: false, againAtMs: Infinity }
  const writes = withoutDuplicateAttempts(next.versions)
  const times = [
    ...writes.map(purgeTimeMs),
    // The end of each token tombstone's idempotency window, shifted to the scale of `spentBeforeMs`.
    ...next.tokenTombstones.map(({ timestamp }) => msFromHybrid(timestamp) + spentBeforeMs - forgetTokensBeforeMs),
  ]
  const ahead = times.filter((timeMs) => timeMs >= spentBeforeMs)
  const isClean = next.span === null && next.past.isEmpty && !writes.some(isSpent)
  return { next, purged, isWaiting: !isClean || ahead.length < times.length, againAtMs: Math.min(...ahead) }
}

/** Like `pruneRecord`, for a bucket with eviction. It purges nothing, because the evictor removes spent records. */
export function stripRecord(
  record: KeyRecord,
  clock: DotSet,
  stable: DotSet,
  forgetTokensBeforeMs: number,
): Pruned & { readonly next: KeyRecord } {
  const next = strip(record, clock, stable, forgetTokensBeforeMs) ?? record
  return { next, purged: 0, isWaiting: next.span !== null || !next.past.isEmpty, againAtMs: Infinity }
}

/**
 * From when a tombstone or an expired version may be purged. It stays until the clock has passed its timestamp:
 * replicas purge at different moments, and a later write with a smaller timestamp would win on those that have purged
 * and lose on the others.
 */
function purgeTimeMs(version: Version): number {
  const { content, expiresAtMs, timestamp } = version
  const writtenAtMs = msFromHybrid(timestamp)
  if (isMarker(version)) return writtenAtMs + MARKER_RETENTION_MS
  return content === null ? writtenAtMs : Math.max(writtenAtMs, expiresAtMs ?? Infinity)
}

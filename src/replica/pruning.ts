// What is left of a record when nothing else happens to it: it shrinks as far as all homes know, and what is spent goes. Pure. Invariant:
// it decides nothing; what may go is `core/causality`'s.

import { withoutDuplicateAttempts } from '../core/causality/attempts.ts'
import type { DotSet } from '../core/causality/dot-set.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { purge, type KeyRecord, strip } from '../core/causality/record.ts'
import type { Version } from '../core/causality/version.ts'

export interface Pruned {
  /** Versions taken away. */
  readonly purged: number
  /** Something is left to do as soon as more is stable. */
  readonly isWaiting: boolean
  /** When there is more to do, to be compared with `spentBeforeMs`: a deadline, the end of a dead tag's window; or Infinity. */
  readonly againAtMs: number
}

/**
 * `stable`: dots that every home has reported. A version is spent if its `purgeTimeMs` is before `spentBeforeMs`. `next` is
 * the same record when nothing changes, null when nothing is left.
 */
export function pruneRecord(
  record: KeyRecord,
  clock: DotSet,
  stable: DotSet,
  spentBeforeMs: number,
  forgetTokensBeforeMs: number,
): Pruned & { readonly next: KeyRecord | null } {
  const isSpent = (version: Version): boolean => purgeTimeMs(version) < spentBeforeMs
  const kept = purge(record, clock, stable, isSpent)
  const next = kept && strip(kept, clock, stable, forgetTokensBeforeMs)
  const purged = record.versions.length - (next?.versions.length ?? 0)
  if (next === null) return { next, purged, isWaiting: false, againAtMs: Infinity }
  const writes = withoutDuplicateAttempts(next.versions)
  const times = [
    ...writes.map(purgeTimeMs),
    // On the same scale: when it is past, the tag's window is over.
    ...next.tokenTombstones.map(({ timestamp }) => msFromHybrid(timestamp) + spentBeforeMs - forgetTokensBeforeMs),
  ]
  const ahead = times.filter((timeMs) => timeMs >= spentBeforeMs)
  const isClean = next.span === null && next.past.isEmpty && !writes.some(isSpent)
  return { next, purged, isWaiting: !isClean || ahead.length < times.length, againAtMs: Math.min(...ahead) }
}

/**
 * From when a tombstone or an expired version may be purged. It stays until the clock has passed its timestamp: replicas purge at
 * different moments, and a later write with a smaller timestamp would win on those that have purged and lose on the others.
 */
function purgeTimeMs({ content, expiresAtMs, timestamp }: Version): number {
  const writtenAtMs = msFromHybrid(timestamp)
  return content === null ? writtenAtMs : Math.max(writtenAtMs, expiresAtMs ?? Infinity)
}

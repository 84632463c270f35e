// Removes from a record what no replica needs any more: `strip` drops causal metadata, and `purge` drops tombstones and
// expired versions. Both wait until every primary replica has seen the record's whole context.

import { DotSet } from './dot-set.ts'
import { hybridFromMs } from './hybrid-clock.ts'
import type { Version } from './version.ts'
import { tokenTombstonesOf, tombstonesSince, uniteTokenTombstones, writesOf } from '../at-most-once/attempts.ts'
import { contextOf, isEmptyRecord, type KeyRecord, NO_DOTS, spanOf } from './record.ts'

const NO_VERSIONS: readonly Version[] = []

/**
 * Drops causal metadata that is no longer needed. Returns the same object if nothing changes, and null if nothing is
 * left.
 * - The past shrinks to the dots that the local clock lacks.
 * - The span is dropped once `stable`, the intersection of the clocks that all primary replicas reported, covers the
 *   whole context.
 * - A stable record also drops token tombstones older than `forgetTokensBeforeMs`.
 *
 * It is not enough that every replica has the versions. The dots that a duplicate attempt or a last-writer-wins loser
 * superseded are in the context, but not in the history of any remaining version.
 */
export function strip(
  record: KeyRecord,
  clock: DotSet,
  stable: DotSet,
  forgetTokensBeforeMs: number,
): KeyRecord | null {
  if (record.span === null && record.past.isEmpty && record.tokenTombstones.length === 0) return record
  const past = record.past.subtract(clock)
  const isStable = record.versions.every((v) => stable.has(v.dot)) && contextOf(record, clock).isSubsetOf(stable)
  const tokenTombstones =
    isStable && past.isEmpty
      ? tombstonesSince(record.tokenTombstones, hybridFromMs(forgetTokensBeforeMs))
      : record.tokenTombstones
  const span = isStable ? null : record.span
  if (span === record.span && past.equals(record.past) && tokenTombstones.length === record.tokenTombstones.length)
    return record
  const next: KeyRecord = { versions: record.versions, past, span, tokenTombstones }
  return isEmptyRecord(next) ? null : next
}

/**
 * Undoes `strip` before the clock is discarded after corruption, so that the record alone lists all that it has seen.
 */
export function unstrip(record: KeyRecord, clock: DotSet): KeyRecord {
  const context = contextOf(record, clock)
  const past = context.subtract(DotSet.of(...record.versions.map((v) => v.dot)))
  return { versions: record.versions, past, span: context.tops(), tokenTombstones: record.tokenTombstones }
}

/**
 * Tombstone GC. Removes the versions that `isPurgeable` selects (tombstones and long-expired versions) once `stable`,
 * the intersection of the primary replicas' clocks, covers the record's whole context. From then on no replica can
 * mistake a superseded version for a new one. A duplicate attempt has its own dot and can still arrive, so a token
 * tombstone stays behind.
 *
 * Returns the same object if there is nothing to purge.
 */
export function purge(
  record: KeyRecord,
  clock: DotSet,
  stable: DotSet,
  isPurgeable: (version: Version) => boolean,
): KeyRecord | null {
  // Purge the attempts of one write together; otherwise the first token tombstone would remove the others too early.
  const purgeable = writesOf(record.versions).flatMap(({ write, attempts }) =>
    isPurgeable(write) ? attempts : NO_VERSIONS,
  )
  if (purgeable.length === 0) return record
  if (!record.past.subtract(clock).isEmpty) return record
  if (!contextOf(record, clock).isSubsetOf(stable)) return record
  const next: KeyRecord = {
    ...record,
    past: NO_DOTS,
    versions: record.versions.filter((version) => !purgeable.includes(version)),
    span: spanOf(record),
    tokenTombstones: uniteTokenTombstones(record.tokenTombstones, tokenTombstonesOf(purgeable, true)),
  }
  return isEmptyRecord(next) ? null : next
}

// A record is what a primary replica stores for one key.
//
// Replicas exchange key states (`key-state.ts`), which list every dot that was seen for the key. Storing that list with
// each key would waste space, because the partition clock K, the set of all dots that the replica has received for the
// partition, has nearly all of those dots already. So a record stores only what K cannot supply:
// - Its versions, S: the values and tombstones that nothing has superseded.
// - Its *past*: the dots in the key's history that K lacks, because this replica has not received those writes. If one
//   of them arrives late, the past shows that it is already superseded.
// - Its *span*: for each actor, the highest counter in the key's history. A *stripped* record stores no span, and uses
//   the dots of its versions instead.
//
// The key's seen dots, which a client gets as its context, are rebuilt from the record and K:
//
//   seen = (K, clipped to the span) ∪ past ∪ dots(S)
//
// Clipping keeps the context small. It leaves out the actors that are not in the span, and all counters above the span.
// The retired actors stay covered.
//
// For example, let K be a:1-9, and let this key have been written at a:3 and overwritten at a:7. The record holds the
// version a:7. Its span is a:7 too, so it is stripped, and its context is a:1-7. The context includes dots of other
// keys, such as a:4. That is harmless: a dot names one write of one key, so it matches no version of this key. If a
// write arrives whose client had also seen b:2, which K lacks, b:2 goes into the past.
//
// Invariants: dots(S) ⊆ K, and past ∩ K = ∅. K can grow to include dots of the past, so the second invariant is
// restored lazily, when the record is next merged or stripped (`record-pruning.ts`).

import { sameDot, type Dot, type Actor } from './dot.ts'
import { DotSet } from './dot-set.ts'
import { Span } from './span.ts'
import { MERGE_POLICIES } from './merge-policy.ts'
import type { Version } from './version.ts'
import {
  hasLastingToken,
  NO_TOKEN_TOMBSTONES,
  tokenTombstonesOf,
  sameTokenTombstones,
  uniteTokenTombstones,
} from '../at-most-once/attempts.ts'
import type { TokenTombstone } from '../at-most-once/tokens.ts'
import { type Conflict, holds, mergeVersions, type KeyState, type Knowledge } from './key-state.ts'

export interface KeyRecord {
  /** The versions that nothing has superseded, in dot order. */
  readonly versions: readonly Version[]
  /** The dots in the key's history that the partition clock lacks. */
  readonly past: DotSet
  /** The highest counter of each actor in the key's history. Null if the record is stripped; see `spanOf`. */
  readonly span: Span | null
  /** What remains of the key's removed idempotent writes (`core/at-most-once/attempts.ts`). */
  readonly tokenTombstones: readonly TokenTombstone[]
}

// The empty past. Records are immutable, so they can all share one instance.
export const NO_DOTS: DotSet = DotSet.empty()

export const EMPTY_RECORD: KeyRecord = { versions: [], past: NO_DOTS, span: null, tokenTombstones: NO_TOKEN_TOMBSTONES }

/** Whether the record holds nothing and can be deleted. */
export function isEmptyRecord(record: KeyRecord): boolean {
  return record.versions.length === 0 && record.past.isEmpty && record.tokenTombstones.length === 0
}

/** The record's span: the stored one, or the dots of its versions if it is stripped. */
export function spanOf(record: KeyRecord): Span {
  return record.span ?? versionSpan(record.versions)
}

function versionSpan(versions: readonly Version[]): Span {
  const [first] = versions
  if (first === undefined || versions.length > 1) return Span.of(versions.map(({ dot }) => dot))
  return new Span([first.dot.actor], [first.dot.counter])
}

/** The part of a record's context that comes from the partition clock. */
export function contextFromClock(record: KeyRecord, clock: DotSet): DotSet {
  return clock.clip(spanOf(record))
}

/** The dots seen for this key: the clock clipped to the span, the past, and the dots of the versions. */
export function contextOf(record: KeyRecord, clock: DotSet): DotSet {
  const context = contextFromClock(record, clock)
  if (!record.past.isEmpty) context.addAll(record.past)
  for (const { dot } of record.versions) context.add(dot)
  return context
}

export function keyStateOf(record: KeyRecord, clock: DotSet): KeyState {
  return { versions: record.versions, seen: contextOf(record, clock), tokenTombstones: record.tokenTombstones }
}

/** Whether the replica has seen the dot for this key: the version is held, superseded or purged. */
export function knows(record: KeyRecord, clock: DotSet, dot: Dot): boolean {
  return clock.has(dot) || record.past.has(dot) || holds(record.versions, dot)
}

/** The result of merging an arriving key state into a record. */
export interface Merged {
  /** The record after the merge. Null if nothing is left to keep. */
  readonly record: KeyRecord | null
  /**
   * The dots of the arriving versions that the clock lacks. The caller adds them to the clock and persists them with
   * the record. The rest of `seen` must not be added: it may name writes that this replica has not received.
   */
  readonly received: readonly Dot[]
  /** Whether any arriving version was new to this replica. */
  readonly stored: boolean
  /** The dots of the arriving versions that are not in the result, because something here supersedes them. */
  readonly refused: readonly Dot[]
  /** Whether the record or the clock changes. */
  readonly changed: boolean
}

/**
 * Merges an arriving key state into a replica's record, which is undefined if the replica has none for the key. `clock`
 * is K before the merge and is not modified: the caller adds `received` to it in the WAL entry that stores the record.
 *
 * `alsoSuperseded` is the sender's partition clock, and is given in a full anti-entropy sync. If that clock has the dot
 * of a version that the key state does not hold, the version was superseded at the sender.
 */
export function mergeIntoRecord(
  record: KeyRecord | undefined,
  clock: DotSet,
  keyState: KeyState,
  conflict: Conflict,
  alsoSuperseded?: DotSet,
): Merged {
  if (alsoSuperseded === undefined) {
    const overwrite = mergeOverwrite(record ?? EMPTY_RECORD, clock, keyState, conflict)
    if (overwrite !== null) return overwrite
  }
  return mergeAny(record, clock, keyState, conflict, alsoSuperseded)
}

/**
 * Fast path for the common case: one new version creates the key or supersedes its only version, and no token
 * tombstone is involved. Returns null in every other case.
 *
 * The result equals that of `mergeAny`, for these reasons:
 * - This replica has not seen the arriving version, so that version survives.
 * - The held version is dropped, because the sender has seen it or, in `lww`, because the arriving version is greater.
 * - The held version has no token or only a provisional one, so it leaves no token tombstone.
 * - A version remains and a dot was received, so the record is kept and has changed.
 */
export function mergeOverwrite(mine: KeyRecord, clock: DotSet, keyState: KeyState, conflict: Conflict): Merged | null {
  const [version] = keyState.versions
  const [held] = mine.versions
  if (version === undefined || keyState.versions.length > 1 || mine.versions.length > 1) return null
  if (keyState.tokenTombstones.length > 0 || mine.tokenTombstones.length > 0) return null
  if (held !== undefined) {
    if (hasLastingToken(held) || sameDot(held.dot, version.dot)) return null
    if (!MERGE_POLICIES[conflict].overwrites(version, keyState.seen, held)) return null
  }
  if (clock.has(version.dot) || mine.past.has(version.dot)) return null
  const received = [version.dot]
  const past = pastAfter(mine.past, keyState.seen, clock, received)
  const { actor, counter } = version.dot
  const followsHeld = held === undefined || (held.dot.actor === actor && held.dot.counter < counter)
  // If one actor has made all writes of the key, the new version's own dot implies the span.
  const isOneActor = followsHeld && mine.span === null && keyState.seen.endsWith(version.dot)
  const span = isOneActor ? null : spanAfter(mine, keyState.seen, keyState.versions, clock)
  const record = { versions: keyState.versions, past, span, tokenTombstones: NO_TOKEN_TOMBSTONES }
  return { record, received, stored: true, refused: NO_REFUSED, changed: true }
}

const NO_REFUSED: readonly Dot[] = []

/** The general merge, which handles every case. */
export function mergeAny(
  record: KeyRecord | undefined,
  clock: DotSet,
  keyState: KeyState,
  conflict: Conflict,
  alsoSuperseded: DotSet | undefined,
): Merged {
  const mine = record ?? EMPTY_RECORD
  // A version is *dropped* here if this replica has seen its dot and no longer holds it. Dropped versions are left out
  // of the merge in two cases:
  // - The key has no record. An attempt that was superseded here within the idempotency window would have left a record
  //   with a token tombstone. So a version that the clock covers is either old, or its record was lost. This replica
  //   trusts its clock, and treats the version as old.
  // - The mode is `lww`. Timestamps may decide only among versions that neither side has dropped, because a dropped
  //   version has lost to a greater one, which may have been purged since.
  const ignoresDropped = record === undefined || MERGE_POLICIES[conflict].ordersByTimestamp
  const arriving = ignoresDropped ? notDroppedHere(keyState.versions, mine, clock) : keyState.versions
  const areAllDropped = arriving.length === 0 && keyState.versions.length > 0

  if (!areAllDropped) {
    const survivors = survivorsOf(mine, clock, arriving, keyState, conflict, alsoSuperseded)
    return mergedFrom(survivors, record, clock, keyState)
  }
  // Store nothing, in case the record was lost and the clock misleads. A token tombstone, or a record without versions,
  // would tell other replicas that the arriving versions are superseded.
  if (record === undefined) return refusedAll(keyState)
  // Only `lww` gets here. This replica has dropped the sender's version, and the sender may have dropped this
  // replica's. Each side then keeps its own version until `ReplicaSync.reconcile` picks one.
  return mergedFrom(ownVersionsOf(record, keyState), record, clock, keyState)
}

/** What a record holds after a merge, apart from its causal metadata. */
type Survivors = Pick<KeyRecord, 'versions' | 'tokenTombstones'>

/** Leaves out the versions that this replica has seen and no longer holds. */
function notDroppedHere(versions: readonly Version[], mine: KeyRecord, clock: DotSet): readonly Version[] {
  return versions.filter(({ dot }) => !knows(mine, clock, dot) || holds(mine.versions, dot))
}

/**
 * Applies the merge rule (`mergeVersions`) to the record's versions and `arriving`, a subset of `keyState.versions`.
 */
function survivorsOf(
  mine: KeyRecord,
  clock: DotSet,
  arriving: readonly Version[],
  keyState: KeyState,
  conflict: Conflict,
  alsoSuperseded: DotSet | undefined,
): Survivors {
  const mineKnows: Knowledge = { has: (dot) => knows(mine, clock, dot) }
  let theirsKnow: Knowledge = keyState.seen
  let held = mine.versions
  if (alsoSuperseded !== undefined) {
    theirsKnow = { has: (dot) => keyState.seen.has(dot) || alsoSuperseded.has(dot) }
    // A version that the sender has dropped must not win by its timestamp.
    if (MERGE_POLICIES[conflict].ordersByTimestamp)
      held = held.filter(({ dot }) => !alsoSuperseded.has(dot) || holds(keyState.versions, dot))
  }
  const tokenTombstones = { mine: mine.tokenTombstones, theirs: keyState.tokenTombstones }
  return mergeVersions(held, mineKnows, arriving, theirsKnow, tokenTombstones, conflict)
}

/** Keeps the record's versions and discards the arriving ones, of which only token tombstones remain. */
function ownVersionsOf(mine: KeyRecord, keyState: KeyState): Survivors {
  const known = uniteTokenTombstones(mine.tokenTombstones, keyState.tokenTombstones)
  const tokenTombstones = uniteTokenTombstones(known, tokenTombstonesOf(keyState.versions, false))
  return { versions: mine.versions, tokenTombstones }
}

/** Builds the new record from the survivors, and reports which arriving versions were received and which refused. */
function mergedFrom(
  { versions, tokenTombstones }: Survivors,
  record: KeyRecord | undefined,
  clock: DotSet,
  keyState: KeyState,
): Merged {
  const mine = record ?? EMPTY_RECORD
  const received: Dot[] = []
  const refused: Dot[] = []
  let stored = false
  for (const { dot } of keyState.versions) {
    if (!holds(versions, dot)) refused.push(dot)
    if (clock.has(dot)) continue
    received.push(dot)
    if (!knows(mine, clock, dot)) stored = true
  }

  const past = pastAfter(mine.past, keyState.seen, clock, received)
  const span = spanAfter(mine, keyState.seen, versions, clock)
  const next: KeyRecord = { versions, past, span, tokenTombstones }
  const kept = isEmptyRecord(next) ? null : next
  const changed = received.length > 0 || !sameRecord(record, kept)
  return { record: kept, received, stored, refused, changed }
}

function refusedAll({ versions }: KeyState): Merged {
  return { record: null, received: [], stored: false, refused: versions.map(({ dot }) => dot), changed: false }
}

/** The past after a merge: (past ∪ seen) ∖ K, where K includes the dots received in this merge. */
function pastAfter(past: DotSet, seen: DotSet, clock: DotSet, received: readonly Dot[]): DotSet {
  const [dot] = received
  // The dots of a context have nearly always reached this replica already.
  if (past.isEmpty && dot !== undefined && seen.isSubsetWith(clock, dot)) return NO_DOTS
  const rest = seen.subtract(clock)
  if (!past.isEmpty) rest.addAll(past.subtract(clock))
  for (const dot of received) rest.remove(dot)
  return rest
}

/**
 * The span after a merge: the old span, raised to the highest counters in `seen`, without the retired actors. Returns
 * null if the versions' own dots imply it, as when one actor overwrites a key repeatedly.
 */
function spanAfter(mine: KeyRecord, seen: DotSet, versions: readonly Version[], clock: DotSet): Span | null {
  const span = spanOf(mine).raised(seen.tops()).beyond(clock.retired)
  for (let i = 0; i < span.actors.length; i++) {
    if (!isTop(versions, span.actors[i] as Actor, span.tops[i] as number)) return span
  }
  return null
}

function isTop(versions: readonly Version[], actor: Actor, top: number): boolean {
  for (const { dot } of versions) if (dot.counter === top && dot.actor === actor) return true
  return false
}

function sameRecord(a: KeyRecord | undefined, b: KeyRecord | null): boolean {
  if (!a || !b) return !a && !b
  return (
    a.versions.length === b.versions.length &&
    a.versions.every((v, i) => sameDot(v.dot, (b.versions[i] as Version).dot)) &&
    spanOf(a).equals(spanOf(b)) &&
    a.past.equals(b.past) &&
    sameTokenTombstones(a.tokenTombstones, b.tokenTombstones)
  )
}

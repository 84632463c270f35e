// A record is one key as a primary replica stores it. A key state has all the dots that were seen for its key, but a
// record need not: the partition clock K, which is the set of all dots that the replica has received, has nearly all of
// them. So a record keeps only what K does not say:
// - Its versions, S.
// - Its past: the dots of the key's history that K lacks.
// - Its span: for each actor, the highest counter in the key's history. A record is *stripped* if the dots of its
//   versions imply the span.
//
// A client gets the key's seen dots as its context: seen = (K, cut off at the span) ∪ past. Cutting K off keeps the
// context small.
//
// For example, let K be a:1-9, and let this key have been written at a:3 and overwritten at a:7. The record holds the
// version a:7. Its span is a:7 too, so it is stripped, and its context is a:1-7. That includes dots of other keys, such
// as a:4, which is harmless: a dot names one write of one key, so it can supersede nothing else. If a write arrives that
// has also seen b:2, which K lacks, b:2 goes into the past.
//
// Invariants: dots(S) ⊆ K, and past ∩ K = ∅. The second is restored lazily, whenever the record is touched, since K
// only grows.

import { sameDot, type Dot, type Actor } from './dot.ts'
import { DotSet } from './dot-set.ts'
import { Span } from './span.ts'
import { MERGE_POLICIES } from './merge-policy.ts'
import type { Version } from './version.ts'
import {
  hasLastingToken,
  NO_TOKEN_TOMBSTONES,
  type TokenTombstone,
  tokenTombstonesOf,
  sameTokenTombstones,
  uniteTokenTombstones,
} from './attempts.ts'
import { type Conflict, holds, mergeVersions, type KeyState, type Knowledge } from './key-state.ts'

export interface KeyRecord {
  /** In dot order. */
  readonly versions: readonly Version[]
  readonly past: DotSet
  /** Null if the record is stripped. The span is then that of the versions' own dots. */
  readonly span: Span | null
  readonly tokenTombstones: readonly TokenTombstone[]
}

// Records are immutable, so they can share this.
export const NO_DOTS: DotSet = DotSet.empty()

export const EMPTY_RECORD: KeyRecord = { versions: [], past: NO_DOTS, span: null, tokenTombstones: NO_TOKEN_TOMBSTONES }

/** Whether the record holds nothing and can be deleted. */
export function isEmptyRecord(record: KeyRecord): boolean {
  return record.versions.length === 0 && record.past.isEmpty && record.tokenTombstones.length === 0
}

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

/** The clock up to the record's span, together with its past and the dots of its versions. */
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

export interface Merged {
  /** Null when nothing is left to keep. */
  readonly record: KeyRecord | null
  /** Dots to add to the clock and persist with the record: those of the arriving versions, never the whole `seen`. */
  readonly received: readonly Dot[]
  /** Whether any arriving version was new to this replica. */
  readonly stored: boolean
  /** Arriving versions that are not in the result because they were already superseded here. */
  readonly refused: readonly Dot[]
  readonly changed: boolean
}

/**
 * Merges a key state into a replica's record. `clock` is K before the merge and is not modified: the caller adds
 * `received` to it in the same WAL entry. In a full anti-entropy sync, `alsoSuperseded` is the sender's partition
 * clock: a version that it covers and that the key state does not hold was superseded at the sender.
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
 * The result equals that of `mergeAny`. The arriving version is unknown here, so it survives (in `lww`, as the greater
 * one). The sender has seen the held version, so that one does not. No token tombstone arises. A version remains and a
 * dot was received, so the record is kept and has changed.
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
  // A version superseded here within the idempotency window has left a token tombstone in the record. Without a record,
  // a version that the clock covers is either old or its record was lost, and this replica trusts the clock.
  // In `lww` the timestamp decides only among versions that neither side has dropped: a dropped one lost to a greater
  // one, which may have been purged since.
  const ignoresDropped = record === undefined || MERGE_POLICIES[conflict].ordersByTimestamp
  const arriving = ignoresDropped ? notDroppedHere(keyState.versions, mine, clock) : keyState.versions
  const areAllDropped = arriving.length === 0 && keyState.versions.length > 0

  if (!areAllDropped) {
    const survivors = survivorsOf(mine, clock, arriving, keyState, conflict, alsoSuperseded)
    return mergedFrom(survivors, record, clock, keyState)
  }
  // Create no token tombstone or stub record, which would spread the trust in this clock to other replicas.
  if (record === undefined) return refusedAll(keyState)
  // Only `lww` gets here. The peer may have dropped what this replica holds, too. Both then keep theirs until
  // `ReplicaSync.reconcile` picks one.
  return mergedFrom(ownVersionsOf(record, keyState), record, clock, keyState)
}

/** What a record holds after a merge, apart from its causal metadata. */
type Survivors = Pick<KeyRecord, 'versions' | 'tokenTombstones'>

/** Leaves out the versions that this replica has seen and no longer holds. */
function notDroppedHere(versions: readonly Version[], mine: KeyRecord, clock: DotSet): readonly Version[] {
  return versions.filter(({ dot }) => !knows(mine, clock, dot) || holds(mine.versions, dot))
}

/** Applies the merge rule to the record's versions and to `arriving`, which are among those of `keyState`. */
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

/** Keeps the record's versions. Those of the key state leave only their token tombstones. */
function ownVersionsOf(mine: KeyRecord, keyState: KeyState): Survivors {
  const known = uniteTokenTombstones(mine.tokenTombstones, keyState.tokenTombstones)
  const tokenTombstones = uniteTokenTombstones(known, tokenTombstonesOf(keyState.versions, false))
  return { versions: mine.versions, tokenTombstones }
}

/** Builds the record around the survivors, and says what became of each arriving version. */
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

/** (past ∪ seen) ∖ K, where K includes the dots received in this merge. */
function pastAfter(past: DotSet, seen: DotSet, clock: DotSet, received: readonly Dot[]): DotSet {
  const [dot] = received
  // The dots of a context have nearly always reached this replica already.
  if (past.isEmpty && dot !== undefined && seen.isSubsetWith(clock, dot)) return NO_DOTS
  const rest = seen.subtract(clock)
  if (!past.isEmpty) rest.addAll(past.subtract(clock))
  for (const dot of received) rest.remove(dot)
  return rest
}

/** Returns null if the versions' own dots imply the span, as when one actor overwrites a key repeatedly. */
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

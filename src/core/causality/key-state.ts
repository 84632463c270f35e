// A key state is what a node knows about one key: the versions that it holds and every dot that it has seen, including
// the dots of those versions. Replicas always exchange it whole, because one sibling sent with the full `seen` would
// make the receiver drop the other siblings.
//
// For example, two clients write a key at once, with the dots a:1 and b:1. Neither write has seen the other, so their
// merge holds both as siblings. A third client reads them and writes a:2, with `seen` = {a:1, a:2, b:1}. That state has
// seen both siblings and holds neither, so a merge with it leaves only a:2.
//
// Invariant: if `seen` has a write of this key, it also has every write that this one superseded, and `versions` are
// the seen writes that nothing has superseded. The union of two such states preserves this, and every merge below is
// that union.

import { ByteReader, ByteWriter, MalformedBytes, type Split } from '../bytes.ts'
import { tokenTombstonesOf, isObsoleteAttempt, uniteTokenTombstones } from '../at-most-once/attempts.ts'
import type { TokenTombstone } from '../at-most-once/tokens.ts'
import { decodeTokenTombstones, encodeTokenTombstones } from '../at-most-once/token-tombstone-bytes.ts'
import { compareDots, type Actor, sameDot } from './dot.ts'
import { DotSet } from './dot-set.ts'
import { isJoinOfSuperseded } from './joins.ts'
import { MERGE_POLICIES, type MergePolicy } from './merge-policy.ts'
import { NO_FILE, refOf } from './value-ref.ts'
import { decodeVersion, encodeVersion } from './version-encoding.ts'
import { compareByTimestamp, type Version } from './version.ts'

/** How replicas merge versions: keep concurrent ones as siblings, or let the greatest (timestamp, dot) win. */
export type Conflict = MergePolicy['rule']

export interface KeyState {
  /** In dot order. */
  readonly versions: readonly Version[]
  readonly seen: DotSet
  /** Sorted by id, then dot. */
  readonly tokenTombstones: readonly TokenTombstone[]
}

/** The dots that one side of a merge has seen, as a membership test. */
export interface Knowledge {
  has(dot: Version['dot']): boolean
}

export const EMPTY_KEY_STATE: KeyState = { versions: [], seen: DotSet.empty(), tokenTombstones: [] }

/** The result of applying each side's seen dots to the other side's versions. */
export interface MergeResult {
  /** Survivors, in dot order. */
  readonly versions: readonly Version[]
  readonly tokenTombstones: readonly TokenTombstone[]
}

/**
 * The merge rule: a version survives if both sides hold it or the other side has not seen it.
 * - `siblings`: duplicate attempts that a token tombstone makes obsolete are removed too, and so is a join whose
 *   siblings the other side has superseded (`joins.ts`).
 * - `lww`: if both sides hold a version, the greatest (timestamp, dot) survives. This never contradicts causality,
 *   because a new timestamp is later than any in the write's context.
 */
export function mergeVersions(
  mine: readonly Version[],
  mineKnows: Knowledge,
  theirs: readonly Version[],
  theirsKnow: Knowledge,
  tokenTombstones: { readonly mine: readonly TokenTombstone[]; readonly theirs: readonly TokenTombstone[] },
  conflict: Conflict,
): MergeResult {
  if (MERGE_POLICIES[conflict].ordersByTimestamp)
    return mergeLastWriterWins(mine, mineKnows, theirs, theirsKnow, tokenTombstones)
  const survivors: Version[] = []
  const superseded: Version[] = []
  for (const version of mine) {
    if (hasSuperseded(theirs, theirsKnow, version)) superseded.push(version)
    else survivors.push(version)
  }
  for (const version of theirs) {
    if (holds(mine, version.dot)) continue
    if (hasSuperseded(mine, mineKnows, version)) superseded.push(version)
    else survivors.push(version)
  }
  if (survivors.length > 1) survivors.sort((a, b) => compareDots(a.dot, b.dot))
  const dead = uniteTokenTombstones(
    uniteTokenTombstones(tokenTombstones.mine, tokenTombstones.theirs),
    tokenTombstonesOf(superseded, false),
  )
  const obsolete = dead.length > 0 ? survivors.filter((version) => isObsoleteAttempt(version, dead)) : NONE
  if (obsolete.length === 0) return { versions: survivors, tokenTombstones: dead }
  const versions = survivors.filter((version) => !obsolete.includes(version))
  return { versions, tokenTombstones: uniteTokenTombstones(dead, tokenTombstonesOf(obsolete, false)) }
}

/** Whether the side that holds `held` and has seen `known` has superseded a version of the other side. */
function hasSuperseded(held: readonly Version[], known: Knowledge, version: Version): boolean {
  return known.has(version.dot) ? !holds(held, version.dot) : isJoinOfSuperseded(version, held, known)
}

const NONE: readonly Version[] = []

/** Up to this length, a linear scan is faster than a binary search. */
const FEW = 16

/** `versions` must be in dot order. */
export function holds(versions: readonly Version[], dot: Version['dot']): boolean {
  if (versions.length <= FEW) {
    for (const version of versions) if (sameDot(version.dot, dot)) return true
    return false
  }
  let low = 0
  let high = versions.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (compareDots((versions[middle] as Version).dot, dot) < 0) low = middle + 1
    else high = middle
  }
  const found = versions[low]
  return found !== undefined && sameDot(found.dot, dot)
}

function mergeLastWriterWins(
  mine: readonly Version[],
  mineKnows: Knowledge,
  theirs: readonly Version[],
  theirsKnow: Knowledge,
  tokenTombstones: { readonly mine: readonly TokenTombstone[]; readonly theirs: readonly TokenTombstone[] },
): MergeResult {
  const all = [...mine, ...theirs]
  let versions: readonly Version[]
  if (mine.length > 0 && theirs.length > 0)
    versions = [all.reduce((best, v) => (compareByTimestamp(v, best) > 0 ? v : best))]
  else if (mine.length > 0) versions = mine.filter((v) => !theirsKnow.has(v.dot))
  else versions = theirs.filter((v) => !mineKnows.has(v.dot))
  const superseded = all.filter((v) => !holds(versions, v.dot))
  // Here token tombstones only answer retries. Letting them remove versions could form a cycle with timestamp order.
  const dead = uniteTokenTombstones(tokenTombstones.mine, tokenTombstones.theirs)
  return { versions, tokenTombstones: uniteTokenTombstones(dead, tokenTombstonesOf(superseded, false)) }
}

/**
 * The union of two key states. Commutative, associative and idempotent, except that the order of merges may decide whether
 * a redundant join stays. Replicas still converge, because one that has dropped a join removes it from the others.
 */
export function mergeKeyStates(a: KeyState, b: KeyState, conflict: Conflict): KeyState {
  const { versions, tokenTombstones } = mergeVersions(
    a.versions,
    a.seen,
    b.versions,
    b.seen,
    { mine: a.tokenTombstones, theirs: b.tokenTombstones },
    conflict,
  )
  return { versions, seen: a.seen.union(b.seen), tokenTombstones }
}

/** The key state of a client's write: the new version, which supersedes everything in its context. */
export function writeKeyState(
  version: Version,
  context: DotSet,
  supersededTokens: readonly TokenTombstone[],
): KeyState {
  const seen = context.isEmpty ? DotSet.of(version.dot) : context.clone()
  seen.add(version.dot)
  return { versions: [version], seen, tokenTombstones: supersededTokens }
}

// ── Encoding: seen | token tombstones | versions. Versions index into the actors of `seen`, unless retired. ──

const scratch = new ByteWriter()

export function encodeKeyState(keyState: KeyState): Buffer {
  write(keyState)
  return scratch.take()
}

/** Like `encodeKeyState`, but a large final value is referenced instead of copied and must not change afterwards. */
export function splitKeyState(keyState: KeyState): Buffer | Split {
  write(keyState)
  return scratch.takeSplit()
}

function write(keyState: KeyState): void {
  if (keyState.versions.some(isInFile)) throw new RangeError('a reference to a value file cannot leave its node')
  const writer = scratch
  writer.begin()
  keyState.seen.encode(writer)
  encodeTokenTombstones(writer, keyState.tokenTombstones, keyState.seen.actors())
  encodeVersions(writer, keyState.versions, keyState.seen.actors(), keyState.seen.retired)
}

/** Throws `MalformedBytes`; values are views on the input. */
export function decodeKeyState(bytes: Uint8Array | Split): KeyState {
  const reader = new ByteReader(bytes)
  const seen = DotSet.decode(reader)
  const tokenTombstones = decodeTokenTombstones(reader, seen.actors())
  const versions = decodeVersions(reader, seen.actors(), seen.retired)
  reader.end()
  for (const { dot } of versions) if (!seen.has(dot)) throw new MalformedBytes('version is not among the seen dots')
  if (versions.some(isInFile)) throw new MalformedBytes('a reference to a value file of another node')
  return { versions, seen, tokenTombstones }
}

function isInFile(version: Version): boolean {
  return (refOf(version)?.file ?? NO_FILE) !== NO_FILE
}

export function encodeVersions(
  writer: ByteWriter,
  versions: readonly Version[],
  actors: readonly Actor[],
  retired: Actor,
): void {
  writer.varint(versions.length)
  for (const version of versions) encodeVersion(writer, version, actors, retired)
}

export function decodeVersions(reader: ByteReader, actors: readonly Actor[], retired: Actor): readonly Version[] {
  const count = reader.count(4)
  if (count === 1) return [decodeVersion(reader, actors, retired)]
  const versions: Version[] = []
  for (let i = 0; i < count; i++) {
    const version = decodeVersion(reader, actors, retired)
    if (i > 0 && compareDots((versions[i - 1] as Version).dot, version.dot) >= 0)
      throw new MalformedBytes('versions out of order')
    versions.push(version)
  }
  return versions
}

// A view is what somebody knows of one key: the versions it holds and every dot it has seen, themselves included. It is the only
// thing that travels between replicas, always whole: one sibling sent with the whole `seen` would make the receiver drop the others.
// Invariant: `seen`, restricted to the key's own dots, is causally closed and contains the dots of `versions`, which are its maxima.
// The union of such sets keeps the invariant; every rule of merging below is that union.

import { ByteReader, ByteWriter, MalformedBytes, type Split } from '../bytes.ts'
import {
  type TokenTombstone,
  tokenTombstonesOf,
  decodeTokenTombstones,
  encodeTokenTombstones,
  isObsoleteAttempt,
  uniteTokenTombstones,
} from './attempts.ts'
import { compareDots, type Actor, sameDot } from './dot.ts'
import { DotSet } from './dot-set.ts'
import { compareByTimestamp, decodeVersion, encodeVersion, type Version } from './version.ts'

/** How concurrent versions meet: kept side by side, or the greatest (stamp, dot) wins. Fixed for each bucket. */
export type Conflict = 'siblings' | 'lww'

export interface KeyState {
  /** In dot order. */
  readonly versions: readonly Version[]
  readonly seen: DotSet
  /** In order of id, then dot. */
  readonly tokenTombstones: readonly TokenTombstone[]
}

/** Anything that can say whether it has seen a dot. */
export interface Knowledge {
  has(dot: Version['dot']): boolean
}

export const EMPTY_KEY_STATE: KeyState = { versions: [], seen: DotSet.empty(), tokenTombstones: [] }

/** What is left of two sets of versions when each side's knowledge is applied to the other. */
export interface MergeResult {
  /** Survivors, in dot order. */
  readonly versions: readonly Version[]
  /** Those of `mine` and of `theirs` that did not survive because they are superseded. */
  readonly superseded: readonly Version[]
  readonly tokenTombstones: readonly TokenTombstone[]
}

/**
 * The one merge rule. A version survives when both sides hold it or the other side has not seen it.
 * `siblings`: versions whose tag is dead leave too. `lww`: of the two sides' versions the greatest (stamp, dot) survives where both
 * hold one; stamps extend causality (a new stamp is later than any that its context saw), so this never contradicts it.
 */
export function mergeVersions(
  mine: readonly Version[],
  mineKnows: Knowledge,
  theirs: readonly Version[],
  theirsKnow: Knowledge,
  tokenTombstones: { readonly mine: readonly TokenTombstone[]; readonly theirs: readonly TokenTombstone[] },
  conflict: Conflict,
): MergeResult {
  if (conflict === 'lww') return mergeLastWriterWins(mine, mineKnows, theirs, theirsKnow, tokenTombstones)
  const survivors: Version[] = []
  const superseded: Version[] = []
  for (const version of mine) {
    if (!theirsKnow.has(version.dot) || holds(theirs, version.dot)) survivors.push(version)
    else superseded.push(version)
  }
  for (const version of theirs) {
    if (holds(mine, version.dot)) continue
    if (!mineKnows.has(version.dot)) survivors.push(version)
    else superseded.push(version)
  }
  if (survivors.length > 1) survivors.sort((a, b) => compareDots(a.dot, b.dot))
  const dead = uniteTokenTombstones(
    uniteTokenTombstones(tokenTombstones.mine, tokenTombstones.theirs),
    tokenTombstonesOf(superseded, false),
  )
  const obsolete = dead.length > 0 ? survivors.filter((version) => isObsoleteAttempt(version, dead)) : NONE
  if (obsolete.length === 0) return { versions: survivors, superseded, tokenTombstones: dead }
  const versions = survivors.filter((version) => !obsolete.includes(version))
  return { versions, superseded, tokenTombstones: uniteTokenTombstones(dead, tokenTombstonesOf(obsolete, false)) }
}

const NONE: readonly Version[] = []

/** Up to so many, looking at one after the other is faster than halving. */
const FEW = 16

/** `versions` are in dot order. */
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
  // They tell a retry what became of its write. Nothing dies of them: with the greatest stamp as the other rule there would be a cycle.
  const dead = uniteTokenTombstones(tokenTombstones.mine, tokenTombstones.theirs)
  return { versions, superseded, tokenTombstones: uniteTokenTombstones(dead, tokenTombstonesOf(superseded, false)) }
}

/** The union of two views. Commutative, associative, idempotent. */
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

/** What a client's write says: this version, and that it supersedes all that its context saw. */
export function writeKeyState(
  version: Version,
  context: DotSet,
  supersededTokens: readonly TokenTombstone[],
): KeyState {
  const seen = context.clone()
  seen.add(version.dot)
  return { versions: [version], seen, tokenTombstones: supersededTokens }
}

// ── bytes: seen | dead tags | versions; a version's life is an index into the lives of `seen`, if it is not closed ────────────────────────────────────

const scratch = new ByteWriter()

/** In one piece. */
export function encodeKeyState(keyState: KeyState): Buffer {
  write(keyState)
  return scratch.take()
}

/** The same; a large value that it ends with stays where it is, and must not change any more. */
export function splitKeyState(keyState: KeyState): Buffer | Split {
  write(keyState)
  return scratch.takeSplit()
}

function write(keyState: KeyState): void {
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
  for (const { dot } of versions) if (!seen.has(dot)) throw new MalformedBytes('a version outside what was seen')
  return { versions, seen, tokenTombstones }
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

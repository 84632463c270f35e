// Attempts: versions that carry the tag of an idempotent write, and what is left of them when they go. A client that retries on another
// node makes another version; the tag says that both are one write, to homes that merge them and to whom they are shown.
// Invariant: dead tags are in order of id, then dot. To forget one lets an attempt live that could go, never one go that should live.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import { compareDots, type Dot } from './dot.ts'
import { hybridFromMs, type HybridTime } from './hybrid-clock.ts'
import { type ActorList, placeOf } from './actor-list.ts'
import { isLive, type IdempotencyToken, type Version } from './version.ts'

/** What is left of an attempt of an idempotent write that is no more: a client that retries is told of it. */
export interface TokenTombstone extends IdempotencyToken {
  /** The attempt, its stamp, and what its tag said. */
  readonly dot: Dot
  readonly timestamp: HybridTime
  readonly replaces: boolean
  /**
   * It was superseded under a context that had seen it, or collected: then the others of the write go too. False: it went with one of
   * them, or was found superseded by somebody who cannot tell.
   */
  readonly supersedesDuplicates: boolean
}

/** What is left of those of the versions that are attempts when they go. */
export function tokenTombstonesOf(
  versions: readonly Version[],
  supersedesDuplicates: boolean,
): readonly TokenTombstone[] {
  if (!haveTokens(versions)) return NO_TOKEN_TOMBSTONES
  const tokenTombstones: TokenTombstone[] = []
  for (const { token, dot, timestamp } of versions)
    if (token)
      tokenTombstones.push({
        id: token.id,
        fingerprint: token.fingerprint,
        dot,
        timestamp,
        replaces: token.replaces,
        supersedesDuplicates,
      })
  return latestTombstones(tokenTombstones.sort(compareTokenTombstones), TOKEN_TOMBSTONES_MAX)
}

/** How long a client may retry an idempotent write. After that the same key names another write. */
export const IDEMPOTENCY_WINDOW_MS: number = 24 * 3600 * 1000

/** So many attempts of one key are remembered, the latest ones: a key that is written without end must not grow without end. */
export const TOKEN_TOMBSTONES_MAX = 1024

const WINDOW: HybridTime = hybridFromMs(IDEMPOTENCY_WINDOW_MS)

const NO_TOKEN_TOMBSTONES: readonly TokenTombstone[] = []

/** A mark, and when it was used: an attempt, living or dead. */
interface TokenUse extends IdempotencyToken {
  readonly timestamp: HybridTime
}

/** Whether a client that uses the key at both times means one write; if the bodies differ, by mistake. */
export function isSameKey(a: TokenUse, b: TokenUse): boolean {
  return a.id === b.id && Math.abs(a.timestamp - b.timestamp) <= WINDOW
}

/** Whether a request made now repeats an earlier use of its key. After a clock step that use may have a timestamp in the future. */
export function isRetryOf(request: TokenUse, used: TokenUse): boolean {
  return request.id === used.id && request.timestamp <= tokenExpiry(used)
}

/** Whether both are attempts of one write. */
function isSameWrite(a: TokenUse, b: TokenUse): boolean {
  return isSameKey(a, b) && a.fingerprint === b.fingerprint
}

/** Until when the key names the same write as at that use. */
export function tokenExpiry({ timestamp }: TokenUse): HybridTime {
  return timestamp + WINDOW
}

/** The mark of a version with its time; null without one. */
export function tokenUseOf({ token, timestamp }: Version): TokenUse | null {
  return token && { id: token.id, fingerprint: token.fingerprint, timestamp }
}

/** Whether two versions are attempts of one idempotent write. */
export function areDuplicateAttempts(a: Version, b: Version): boolean {
  const [one, other] = [tokenUseOf(a), tokenUseOf(b)]
  return one !== null && other !== null && isSameWrite(one, other)
}

/**
 * Not an attempt whose context may have seen the dead one, or what came after it: what it superseded would be lost with it. (Its client
 * repeats a write that it has seen replaced, where nobody knows better; that is a new one.) Nothing is lost so: whatever a doomed attempt
 * superseded is older than the dead one, whose successor's context is not; so it goes on from stamp to greater stamp until something lives.
 */
export function isObsoleteAttempt(version: Version, tokenTombstones: readonly TokenTombstone[]): boolean {
  const used = tokenUseOf(version)
  if (used === null) return false
  const basis = version.token?.basis ?? 0
  return tokenTombstones.some((dead) => dead.supersedesDuplicates && basis < dead.timestamp && isSameWrite(used, dead))
}

function haveTokens(versions: readonly Version[]): boolean {
  for (const { token } of versions) if (token !== null) return true
  return false
}

/** The union; one that kills in either kills. Beyond `TOKEN_TOMBSTONES_MAX` the earliest are forgotten. */
export function uniteTokenTombstones(
  a: readonly TokenTombstone[],
  b: readonly TokenTombstone[],
): readonly TokenTombstone[] {
  if (a.length === 0 || b.length === 0) return a.length === 0 ? b : a
  const each: TokenTombstone[] = []
  for (const token of [...a, ...b].sort(compareTokenTombstones)) {
    const last = each.at(-1)
    if (last === undefined || compareTokenTombstones(last, token) !== 0) each.push(token)
    else if (token.supersedesDuplicates && !last.supersedesDuplicates) each[each.length - 1] = token
  }
  // The greatest of a union are among the greatest of its parts: it does not matter who meets whom first.
  return latestTombstones(each, TOKEN_TOMBSTONES_MAX)
}

/** Some `max` with the greatest stamps. */
export function latestTombstones(tokenTombstones: readonly TokenTombstone[], max: number): readonly TokenTombstone[] {
  if (tokenTombstones.length <= max) return tokenTombstones
  const kept = tokenTombstones
    .toSorted((x, y) => y.timestamp - x.timestamp || compareTokenTombstones(x, y))
    .slice(0, max)
  return kept.sort(compareTokenTombstones)
}

export function tombstonesSince(
  tokenTombstones: readonly TokenTombstone[],
  since: HybridTime,
): readonly TokenTombstone[] {
  return tokenTombstones.every(({ timestamp }) => timestamp >= since)
    ? tokenTombstones
    : tokenTombstones.filter(({ timestamp }) => timestamp >= since)
}

function compareTokenTombstones(a: TokenTombstone, b: TokenTombstone): number {
  return a.id < b.id ? -1 : a.id > b.id ? 1 : compareDots(a.dot, b.dot)
}

/** Whether both say the same of the same attempts. */
export function sameTokenTombstones(a: readonly TokenTombstone[], b: readonly TokenTombstone[]): boolean {
  const isSame = (token: TokenTombstone, other: TokenTombstone): boolean =>
    compareTokenTombstones(token, other) === 0 && token.supersedesDuplicates === other.supersedesDuplicates
  return a.length === b.length && a.every((token, i) => isSame(token, b[i] as TokenTombstone))
}

/** What its attempts are to a client. */
interface OneWrite {
  /** With the least dot, and the first deadline: else what has expired would live again by a retry which a partition kept away. */
  readonly write: Version
  readonly attempts: readonly Version[]
}

/** Versions that are attempts of one idempotent write together, any other by itself. */
export function writesOf(versions: readonly Version[]): readonly OneWrite[] {
  const writes: { write: Version; readonly attempts: Version[] }[] = []
  const placesOf = new Map<string, number[]>()
  for (const version of versions) {
    const places = version.token ? (placesOf.get(version.token.id) ?? []) : []
    const at = places.find((place) => areDuplicateAttempts((writes[place] as OneWrite).write, version))
    if (at === undefined) {
      if (version.token) placesOf.set(version.token.id, [...places, writes.length])
      writes.push({ write: version, attempts: [version] })
      continue
    }
    const one = writes[at] as (typeof writes)[number]
    one.attempts.push(version)
    const { expiresAtMs } = version
    if (isBefore(expiresAtMs, one.write.expiresAtMs)) one.write = { ...one.write, expiresAtMs }
  }
  return writes
}

function isBefore(expiresAtMs: number | null, other: number | null): boolean {
  return expiresAtMs !== null && (other === null || expiresAtMs < other)
}

/** Each write once. */
export function withoutDuplicateAttempts(versions: readonly Version[]): readonly Version[] {
  if (versions.length < 2 || !haveTokens(versions)) return versions
  return writesOf(versions).map(({ write }) => write)
}

/** What a client sees of them at `nowMs`: neither deletions nor what has expired, and each write once. */
export function liveOf(versions: readonly Version[], nowMs: number): readonly Version[] {
  const writes = withoutDuplicateAttempts(versions)
  return writes.every((version) => isLive(version, nowMs)) ? writes : writes.filter((version) => isLive(version, nowMs))
}

// ── bytes ────────────────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** `actors` is the table of the enclosing format, which names nearly all of theirs; places beyond it are those of tags that do not kill. */
export function encodeTokenTombstones(
  writer: ByteWriter,
  tokenTombstones: readonly TokenTombstone[],
  actors: ActorList,
): void {
  writer.varint(tokenTombstones.length)
  for (const { id, fingerprint, dot, timestamp, replaces, supersedesDuplicates } of tokenTombstones) {
    writer.hex(id, 8)
    writer.hex(fingerprint, 4)
    const place = Math.max(-1, placeOf(actors, dot.actor)) + 1
    writer.varint(2 * (supersedesDuplicates ? place : actors.length + 1 + place) + (replaces ? 1 : 0))
    if (place === 0) writer.actor(dot.actor)
    writer.varint(dot.counter)
    writer.varint(timestamp)
  }
}

/** Id, fingerprint, and three numbers. */
const TOKEN_TOMBSTONE_BYTES_MIN = 8 + 4 + 3

export function decodeTokenTombstones(reader: ByteReader, actors: ActorList): readonly TokenTombstone[] {
  const count = reader.count(TOKEN_TOMBSTONE_BYTES_MIN)
  if (count === 0) return NO_TOKEN_TOMBSTONES
  const tokenTombstones: TokenTombstone[] = []
  for (let i = 0; i < count; i++) {
    const id = reader.hex(8)
    const fingerprint = reader.hex(4)
    const packed = reader.varint()
    const supersedesDuplicates = Math.floor(packed / 2) <= actors.length
    const place = Math.floor(packed / 2) - (supersedesDuplicates ? 0 : actors.length + 1)
    const actor = place === 0 ? reader.actor() : actors[place - 1]
    if (actor === undefined) throw new MalformedBytes('life out of table')
    if (place === 0 && placeOf(actors, actor) >= 0) throw new MalformedBytes('a life beside its table')
    const dot = { actor, counter: reader.varint() }
    if (dot.counter === 0) throw new MalformedBytes('counter 0')
    const token = { id, fingerprint, dot, timestamp: reader.varint(), replaces: packed % 2 === 1, supersedesDuplicates }
    if (i > 0 && compareTokenTombstones(tokenTombstones[i - 1] as TokenTombstone, token) >= 0)
      throw new MalformedBytes('dead tags out of order')
    tokenTombstones.push(token)
  }
  return tokenTombstones
}

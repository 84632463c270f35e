// An attempt is a version that carries the token of an idempotent write. A client that retries through another node
// creates a second version, and the shared token tells replicas and readers that both are one write. An attempt that is
// removed leaves a token tombstone behind, unless its token is provisional (`tokens.ts`).
//
// Invariants: token tombstones are sorted by id, then dot. Forgetting a token tombstone may keep a duplicate attempt
// alive, but never removes a version that should survive.

import { isCancelled } from './cancellation.ts'
import { compareDots, sameDot } from '../causality/dot.ts'
import { hybridFromMs, type HybridTime } from '../causality/hybrid-clock.ts'
import {
  BRIEF_WINDOW_MS,
  contextTimestampOf,
  IDEMPOTENCY_WINDOW_MS,
  isSameToken,
  type LastingToken,
  type Token,
  type TokenTombstone,
  tokenTombstoneOf,
  type TokenUse,
  useOf,
} from './tokens.ts'
import { isLive, type Version } from '../causality/version.ts'

/** Whether the version leaves a token tombstone when it is removed. */
export function hasLastingToken(version: Version): version is Version & { readonly token: LastingToken } {
  return version.token !== null && !version.token.isProvisional
}

export function tokenTombstonesOf(
  versions: readonly Version[],
  supersedesDuplicates: boolean,
): readonly TokenTombstone[] {
  if (!versions.some(hasLastingToken)) return NO_TOKEN_TOMBSTONES
  const tokenTombstones = versions
    .filter(hasLastingToken)
    .map(({ token, dot, timestamp }) => tokenTombstoneOf(token, dot, timestamp, token.replaces, supersedesDuplicates))
  return latestTombstones(tokenTombstones.sort(compareTokenTombstones), TOKEN_TOMBSTONES_MAX)
}

/**
 * The most token tombstones kept per key, latest first, so that the record of a frequently written key stays bounded.
 */
export const TOKEN_TOMBSTONES_MAX = 1024

const WINDOW: HybridTime = hybridFromMs(IDEMPOTENCY_WINDOW_MS)

export const NO_TOKEN_TOMBSTONES: readonly TokenTombstone[] = []

/** Whether both use the same idempotency key within the window. If their bodies differ, the client made a mistake. */
export function isSameKey(a: TokenUse, b: TokenUse): boolean {
  return a.id === b.id && Math.abs(a.timestamp - b.timestamp) <= WINDOW
}

/**
 * Whether a request made now repeats an earlier use of its idempotency key. After a clock step, the earlier use may
 * have a timestamp in the future.
 */
export function isRetryOf(request: TokenUse, used: TokenUse): boolean {
  return request.id === used.id && request.timestamp <= tokenExpiry(used)
}

/** Whether two tokens with one id have different bodies. */
export function haveOtherBodies(a: Token, b: Token): boolean {
  return tellsBody(a) && tellsBody(b) && !isSameToken(a, b)
}

/** A keyed token has a hash of its body, and the id of a fence stands for one body. */
function tellsBody({ kind }: Token): boolean {
  return kind === 'keyed' || kind === 'fenced'
}

/** Whether both are attempts of one write. */
function isSameWrite(a: TokenUse, b: TokenUse): boolean {
  return isSameKey(a, b) && isSameToken(a, b)
}

/** The time until which the idempotency key names the same write. */
export function tokenExpiry({ timestamp }: TokenUse): HybridTime {
  return timestamp + WINDOW
}

export function tokenUseOf({ token, timestamp }: Version): TokenUse | null {
  return token && useOf(token, timestamp)
}

/** Whether two versions are attempts of one idempotent write. */
export function areDuplicateAttempts(a: Version, b: Version): boolean {
  const one = tokenUseOf(a)
  const other = tokenUseOf(b)
  return one !== null && other !== null && isSameWrite(one, other)
}

/**
 * Whether a token tombstone cancels this version, or removes it as a duplicate attempt.
 *
 * A duplicate is exempt if its context may have seen the removed attempt or anything later, because the versions that it
 * superseded would be lost with it. An exempt version repeats a write that its client has seen replaced, so it counts
 * as a new write.
 *
 * No data is lost: everything that an obsolete attempt superseded is older than the removed attempt, whereas the write
 * that replaced the removed attempt has a context that is at least as recent. Context timestamps therefore grow from
 * one replacement to the next, and the chain ends at a surviving version.
 */
export function isObsoleteAttempt(version: Version, tokenTombstones: readonly TokenTombstone[]): boolean {
  const { token, timestamp } = version
  if (token === null) return false
  if (isCancelled(token.id, timestamp, tokenTombstones)) return true
  const used = useOf(token, timestamp)
  const contextTimestamp = contextTimestampOf(token)
  return tokenTombstones.some(
    (dead) => dead.supersedesDuplicates && contextTimestamp < dead.timestamp && isSameWrite(used, dead),
  )
}

/**
 * Whether the version is a touch of an idempotent write that also has an attempt in `seen`. A touch has no token, so
 * the write is identified by the token tombstone that the touched attempt has left in `held`.
 */
export function isTouchOfAttempt(
  { touch }: Version,
  held: readonly TokenTombstone[],
  seen: readonly TokenTombstone[],
): boolean {
  const origin = touch && held.find(({ dot }) => sameDot(dot, touch.origin))
  return origin !== undefined && seen.some((attempt) => isSameWrite(origin, attempt))
}

function haveTokens(versions: readonly Version[]): boolean {
  for (const { token } of versions) if (token !== null) return true
  return false
}

/**
 * Returns the union, keeping the latest `TOKEN_TOMBSTONES_MAX`. `supersedesDuplicates` is set if either side sets it.
 */
export function uniteTokenTombstones(
  a: readonly TokenTombstone[],
  b: readonly TokenTombstone[],
): readonly TokenTombstone[] {
  if (a.length === 0) return b
  if (b.length === 0) return a
  if (a === b) return a
  // A write adds a few entries to a long list, so those are looked up, and the rest is only copied.
  const short = a.length < b.length ? a : b
  const long = short === a ? b : a
  const each: TokenTombstone[] = []
  let next = 0
  for (const token of short) {
    const place = placeAmong(long, next, token)
    while (next < place) each.push(long[next++] as TokenTombstone)
    const known = long[place]
    const isKnown = known !== undefined && compareTokenTombstones(known, token) === 0
    if (isKnown) next++
    const addsNothing = isKnown && (known.supersedesDuplicates || !token.supersedesDuplicates)
    each.push(addsNothing ? known : token)
  }
  // The latest entries of a union are among the latest of its parts, so the order of merges does not matter.
  return latestTombstones(each.concat(long.slice(next)), TOKEN_TOMBSTONES_MAX)
}

/** The first index from `low` on whose entry is not below `token`. */
function placeAmong(sorted: readonly TokenTombstone[], low: number, token: TokenTombstone): number {
  let high = sorted.length
  // Two replicas have nearly the same list, so the first guess is the very next entry.
  for (let guess = low; low < high; guess = (low + high) >> 1) {
    if (compareTokenTombstones(sorted[guess] as TokenTombstone, token) < 0) low = guess + 1
    else high = guess
  }
  return low
}

/** Keeps the `max` latest entries, in their order. Among equal timestamps, the first ones stay. */
export function latestTombstones(tokenTombstones: readonly TokenTombstone[], max: number): readonly TokenTombstone[] {
  if (tokenTombstones.length <= max) return tokenTombstones
  if (tokenTombstones.length === max + 1) {
    // Each write to a full list drops one entry, which needs no sorting.
    const oldest = tokenTombstones.reduce((a, b) => (b.timestamp <= a.timestamp ? b : a))
    return tokenTombstones.toSpliced(tokenTombstones.lastIndexOf(oldest), 1)
  }
  const timestamps = new Float64Array(tokenTombstones.map(({ timestamp }) => timestamp))
  const keptTimestamps = timestamps.sort().subarray(timestamps.length - max)
  const earliest = keptTimestamps[0] ?? Infinity
  let tiesLeft = keptTimestamps.lastIndexOf(earliest) + 1
  const kept: TokenTombstone[] = []
  for (const token of tokenTombstones) {
    if (token.timestamp > earliest) kept.push(token)
    else if (token.timestamp === earliest && tiesLeft > 0) {
      kept.push(token)
      tiesLeft--
    }
  }
  return kept
}

/** The start of the idempotency window that ends when this token tombstone may be forgotten. */
export function windowStartOf({ kind, timestamp }: TokenTombstone): HybridTime {
  const isBrief = kind === 'brief' || kind === 'cancellation'
  return isBrief ? timestamp + hybridFromMs(BRIEF_WINDOW_MS) - WINDOW : timestamp
}

/** The token tombstones that are still needed in the idempotency window that begins at `since`. */
export function tombstonesSince(
  tokenTombstones: readonly TokenTombstone[],
  since: HybridTime,
): readonly TokenTombstone[] {
  const isNeeded = (tombstone: TokenTombstone): boolean => windowStartOf(tombstone) >= since
  return tokenTombstones.every(isNeeded) ? tokenTombstones : tokenTombstones.filter(isNeeded)
}

export function compareTokenTombstones(a: TokenTombstone, b: TokenTombstone): number {
  if (a.id === b.id) return compareDots(a.dot, b.dot)
  return a.id < b.id ? -1 : 1
}

/** Whether both lists name the same attempts with the same `supersedesDuplicates` flags. */
export function sameTokenTombstones(a: readonly TokenTombstone[], b: readonly TokenTombstone[]): boolean {
  const isSame = (token: TokenTombstone, other: TokenTombstone): boolean =>
    compareTokenTombstones(token, other) === 0 && token.supersedesDuplicates === other.supersedesDuplicates
  return a.length === b.length && a.every((token, i) => isSame(token, b[i] as TokenTombstone))
}

/** The attempts of one write, which a client sees as a single version. */
interface AttemptGroup {
  /**
   * The attempt with the smallest dot, given the earliest expiry of all attempts. Otherwise a retry delayed by a
   * network partition could revive an expired value.
   */
  readonly write: Version
  readonly attempts: readonly Version[]
}

/** Groups the attempts of each idempotent write. Every other version forms its own group. */
export function writesOf(versions: readonly Version[]): readonly AttemptGroup[] {
  if (versions.length === 1) return [{ write: versions[0] as Version, attempts: versions }]
  const writes: { write: Version; readonly attempts: Version[] }[] = []
  const placesOf = new Map<string, number[]>()
  for (const version of versions) {
    const places = version.token ? (placesOf.get(version.token.id) ?? []) : []
    const at = places.find((place) => areDuplicateAttempts((writes[place] as AttemptGroup).write, version))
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

/** Returns one version per write. */
export function withoutDuplicateAttempts(versions: readonly Version[]): readonly Version[] {
  if (versions.length < 2 || !haveTokens(versions)) return versions
  return writesOf(versions).map(({ write }) => write)
}

/** The versions that a client sees at `nowMs`: one per write, without tombstones and expired versions. */
export function liveOf(versions: readonly Version[], nowMs: number): readonly Version[] {
  const writes = withoutDuplicateAttempts(versions)
  return writes.every((version) => isLive(version, nowMs)) ? writes : writes.filter((version) => isLive(version, nowMs))
}

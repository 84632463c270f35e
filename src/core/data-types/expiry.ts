// Computes the versions that replace expired ones, in buckets of every mode but `atomic`. For counters, sets and maps
// the replacement must keep the removals (`data-type.ts`).

import { writesOf } from '../causality/attempts.ts'
import { DotSet } from '../causality/dot-set.ts'
import { expiryMarkerOf, isExpiryMarker } from '../causality/expiry-marker.ts'
import type { KeyState } from '../causality/key-state.ts'
import type { ConflictMode } from '../causality/merge-policy.ts'
import { valueLengthOf } from '../causality/value-ref.ts'
import { compareByTimestamp, isLive, type Version } from '../causality/version.ts'
import { MAP, SET } from './collection.ts'
import { COUNTER } from './counter.ts'
import { contentOf, type DataType, DELETED_AT_MS, hasRemovals, isMarker, removedAtMsOf, stateOf } from './data-type.ts'

/** Calls `use` with the mode's data type. Returns null unless the mode is `counter`, `set` or `map`. */
function withType<Result>(mode: ConflictMode, use: <State>(type: DataType<State>) => Result): Result | null {
  if (mode === 'counter') return use(COUNTER)
  if (mode === 'set') return use(SET)
  if (mode === 'map') return use(MAP)
  return null
}

/** The versions that have expired at `nowMs`. All attempts of an idempotent write expire together, with the earliest. */
export function expiredAmong(versions: readonly Version[], nowMs: number): readonly Version[] {
  const isExpired = (version: Version): boolean =>
    version.content !== null && !isLive(version, nowMs) && !isMarker(version)
  if (!versions.some(isExpired)) return []
  return writesOf(versions).flatMap(({ write, attempts }) => (isExpired(write) ? attempts : []))
}

/** A marker is stored only if it frees at least this much, since it costs a WAL entry. */
const FREED_BYTES_MIN = 32

/**
 * Replaces the versions that expired before `beforeMs` with expiry markers. Returns the same array if none is worth it.
 */
export function withExpiryMarkers(
  versions: readonly Version[],
  mode: ConflictMode,
  beforeMs: number,
  freedBytesMin: number = FREED_BYTES_MIN,
): readonly Version[] {
  const marked = versions.map((version) => {
    const { content, expiresAtMs } = version
    if (content === null || (expiresAtMs ?? Infinity) >= beforeMs || isMarker(version) || isExpiryMarker(version))
      return version
    const bytes = hasRemovals(version) ? withType(mode, (type) => type.removalsOf(content.bytes)) : undefined
    if (bytes === null) return version
    const marker = expiryMarkerOf(version, bytes && { meta: content.meta, bytes })
    return contentBytesOf(version) - contentBytesOf(marker) >= freedBytesMin ? marker : version
  })
  return marked.every((version, at) => version === versions[at]) ? versions : marked
}

/**
 * The most expired versions that `sparingExpired` keeps. A key that expires repeatedly must stay within the sibling
 * limits.
 */
const SPARED_VERSIONS_MAX = 4

/**
 * Returns the key state that a write may supersede if `nowMs` could be wrong. It leaves out the expired values, so that
 * they are *spared* and stay as siblings. The oldest are spared first, since a clock that is ahead has written the
 * newest. Returns null if no value has expired.
 */
export function sparingExpired(keyState: KeyState, nowMs: number): KeyState | null {
  const isExpired = (version: Version): boolean =>
    version.content !== null && !isLive(version, nowMs) && !isMarker(version) && !isExpiryMarker(version)
  if (!keyState.versions.some(isExpired)) return null
  const spared = keyState.versions.filter(isExpired).sort(compareByTimestamp).slice(0, SPARED_VERSIONS_MAX)
  const versions = keyState.versions.filter((version) => !spared.includes(version))
  // `seen` has only the dots of the remaining versions. Any other dot may have added a spared element, and a write that
  // had seen that dot would remove the element.
  const seen = versions.reduce((dots, { dot }) => dots.union(DotSet.of(dot)), DotSet.empty())
  return { ...keyState, versions, seen }
}

export function contentBytesOf({ content }: Version): number {
  return content?.meta.reduce((sum, [name, text]) => sum + name.length + text.length, valueLengthOf(content)) ?? 0
}

/**
 * Joins all of a key's versions into one, after some that have removals have expired. The result is a deletion marker
 * if no version is live, and otherwise expires with the last of them. Null unless the mode is `counter`, `set` or
 * `map`.
 */
export function joinedAfterExpiry(
  versions: readonly Version[],
  mode: ConflictMode,
  nowMs: number,
): Pick<Version, 'content' | 'expiresAtMs'> | null {
  const bytes = withType(mode, (type) => type.encode(stateOf(type, versions, nowMs)))
  const live = versions.filter((version) => isLive(version, nowMs))
  const lastMs = Math.max(DELETED_AT_MS, ...live.map(({ expiresAtMs }) => expiresAtMs ?? Infinity))
  const removedAtMs = Math.max(...versions.map(removedAtMsOf))
  return bytes && { content: contentOf(bytes, removedAtMs), expiresAtMs: lastMs === Infinity ? null : lastMs }
}

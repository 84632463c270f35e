// What takes the place of expired versions in buckets of every mode but `atomic`. For counters, sets and maps it must keep
// their removals (`data-type.ts`).

import { expiryMarkerOf, isExpiryMarker } from '../causality/expiry-marker.ts'
import type { ConflictMode } from '../causality/merge-policy.ts'
import { valueLengthOf } from '../causality/value-ref.ts'
import { isLive, type Version } from '../causality/version.ts'
import { MAP, SET } from './collection.ts'
import { COUNTER } from './counter.ts'
import { contentOf, type DataType, DELETED_AT_MS, hasRemovals, isMarker, removedAtMsOf, stateOf } from './data-type.ts'

/** Returns null if the mode is no data type. */
function withType<Result>(mode: ConflictMode, use: <State>(type: DataType<State>) => Result): Result | null {
  return mode === 'counter' ? use(COUNTER) : mode === 'set' ? use(SET) : mode === 'map' ? use(MAP) : null
}

/** A marker is stored only if it frees at least this much, since it costs a WAL entry. */
const FREED_BYTES_MIN = 32

/** Replaces the versions that expired before `beforeMs` with expiry markers. Returns the same array if none is worth it. */
export function withExpiryMarkers(
  versions: readonly Version[],
  mode: ConflictMode,
  beforeMs: number,
): readonly Version[] {
  const marked = versions.map((version) => {
    const { content, expiresAtMs } = version
    if (content === null || (expiresAtMs ?? Infinity) >= beforeMs || isMarker(version) || isExpiryMarker(version))
      return version
    const bytes = hasRemovals(version) ? withType(mode, (type) => type.removalsOf(content.bytes)) : undefined
    if (bytes === null) return version
    const marker = expiryMarkerOf(version, bytes && { meta: content.meta, bytes })
    return contentBytesOf(version) - contentBytesOf(marker) >= FREED_BYTES_MIN ? marker : version
  })
  return marked.every((version, at) => version === versions[at]) ? versions : marked
}

export function contentBytesOf({ content }: Version): number {
  return content?.meta.reduce((sum, [name, text]) => sum + name.length + text.length, valueLengthOf(content)) ?? 0
}

/**
 * The one version that can replace all of a key's versions once some with removals have expired. It is a deletion marker
 * if none is live, and otherwise lives as long as the last of them. Null if the mode is no data type.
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

// Finds a key's expired versions, and frees their values, in buckets of every mode but `atomic`.

import type { ValueFormats } from '../value-formats.ts'
import { writesOf } from '../at-most-once/attempts.ts'
import { IDEMPOTENCY_WINDOW_MS } from '../at-most-once/tokens.ts'
import { expiryMarkerOf, isExpiryMarker } from './expiry-marker.ts'
import type { ConflictMode } from './merge-policy.ts'
import { valueLengthOf } from './value-ref.ts'
import { isLive, type Version } from './version.ts'

/**
 * The expiry of a *deletion marker*: the version that deletes a counter, set or map. It has a value, but is never live.
 * A plain tombstone is not enough, because a concurrent write still contains everything that was deleted, and only the
 * marker says what that was.
 */
export const DELETED_AT_MS = 1
/** How long after a removal its version is kept for concurrent writes that are still held as hints, and for retries. */
export const MARKER_RETENTION_MS: number = IDEMPOTENCY_WINDOW_MS

export function isMarker({ content, expiresAtMs }: Version): boolean {
  return expiresAtMs === DELETED_AT_MS && content !== null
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
  formats: ValueFormats,
  versions: readonly Version[],
  mode: ConflictMode,
  beforeMs: number,
  freedBytesMin: number = FREED_BYTES_MIN,
): readonly Version[] {
  const marked = versions.map((version) => {
    const { content, expiresAtMs } = version
    if (content === null || (expiresAtMs ?? Infinity) >= beforeMs || isMarker(version) || isExpiryMarker(version))
      return version
    const bytes = formats.hasRemovals(version) ? formats.removalsOf(content.bytes, mode) : undefined
    if (bytes === null) return version
    const marker = expiryMarkerOf(version, bytes && { meta: content.meta, bytes })
    return contentBytesOf(version) - contentBytesOf(marker) >= freedBytesMin ? marker : version
  })
  return marked.every((version, at) => version === versions[at]) ? versions : marked
}

export function contentBytesOf({ content }: Pick<Version, 'content'>): number {
  return content?.meta.reduce((sum, [name, text]) => sum + name.length + text.length, valueLengthOf(content)) ?? 0
}

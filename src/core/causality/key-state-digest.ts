// A digest of a key state, so that replicas that agree need not send the state. Barring hash collisions, two digests
// are equal iff the states have the same versions, token tombstones and seen dots.

import { hash64, hexOf } from '../hash64.ts'
import { WordHash } from '../word-hash.ts'
import { sameTokenTombstones } from '../at-most-once/attempts.ts'
import { formatDot, sameDot } from './dot.ts'
import { type HybridTime, timestampAfter } from './hybrid-clock.ts'
import { type Version, originOf } from './version.ts'
import type { KeyState } from './key-state.ts'

export const NOTHING_DIGEST = 'none'

const EVICTED_PREFIX = 'evicted:'

/** What a replica sends instead of a digest if it lacks the key and has an eviction mark. */
export function evictedDigest(evictedUpTo: HybridTime): string {
  return EVICTED_PREFIX + evictedUpTo
}

/** The eviction mark in a digest made by `evictedDigest`; undefined for any other digest. */
export function evictedUpToIn(digest: string): HybridTime | undefined {
  if (!digest.startsWith(EVICTED_PREFIX)) return undefined
  const time = Number(digest.slice(EVICTED_PREFIX.length))
  return time > 0 && Number.isSafeInteger(time) && Number.isSafeInteger(timestampAfter(time)) ? time : undefined
}

/** Returns 16 hex digits, or `NOTHING_DIGEST` if the key is unknown. */
export function keyStateDigest(keyState: KeyState | null): string {
  if (keyState === null) return NOTHING_DIGEST
  const hash = new WordHash()
  hash.add(keyState.versions.length, keyState.tokenTombstones.length)
  for (const { dot } of keyState.versions) {
    hash.addActor(dot.actor)
    hash.addNumbers(dot.counter, 0)
  }
  for (const { id, dot, supersedesDuplicates } of keyState.tokenTombstones) {
    hash.addTokenId(id)
    hash.addActor(dot.actor)
    hash.addNumbers(dot.counter, supersedesDuplicates ? 1 : 0)
  }
  keyState.seen.hashInto(hash)
  return hexOf(hash.finish())
}

/**
 * The ETag of a set of live versions, equal on all nodes: the dot of a single version, or a hash of several dots. A
 * touch does not change it.
 */
export function entityTag(versions: readonly Version[]): string {
  const [first] = versions
  // A single dot is short enough as it is, and the documentation shows it in this form.
  if (first !== undefined && versions.length === 1) return formatDot(originOf(first))
  return hexOf(hash64(versions.map((version) => formatDot(version.dot)).join()))
}

/**
 * Whether two key states have the same versions and token tombstones. Ignores `seen`, whose gaps may differ harmlessly.
 */
export function sameVersions(a: KeyState, b: KeyState): boolean {
  return (
    a.versions.length === b.versions.length &&
    a.versions.every((version, i) => sameDot(version.dot, (b.versions[i] as Version).dot)) &&
    sameTokenTombstones(a.tokenTombstones, b.tokenTombstones)
  )
}

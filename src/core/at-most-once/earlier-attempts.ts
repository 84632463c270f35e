// What a key state tells a write about the earlier uses of its token.

import { haveOtherBodies, isRetryOf, tokenExpiry, tokenUseOf, writesOf } from './attempts.ts'
import type { HybridTime } from '../causality/hybrid-clock.ts'
import type { KeyState } from '../causality/key-state.ts'
import { answersRetries, lastingTokenOf, provisionalTokenOf, type TokenTombstone, type TokenUse } from './tokens.ts'
import type { Version } from '../causality/version.ts'

/**
 * Finds an earlier attempt of this write: the earliest one that is still stored, or else the token tombstone of the
 * earliest one that was superseded or expired. Returns 'mismatch' if the idempotency key was used with a different body.
 */
export function earlierAttemptIn(keyState: KeyState, asked: TokenUse): Version | 'mismatch' | null {
  const { versions, tokenTombstones } = keyState
  if (tokenTombstones.length === 0 && !versions.some(({ token }) => token?.id === asked.id)) return null
  const isEarlierUse = (used: TokenUse | null): boolean => used !== null && isRetryOf(asked, used)
  const stored = writesOf(versions)
    .flatMap(({ write, attempts }) => attempts.map((attempt) => ({ ...attempt, expiresAtMs: write.expiresAtMs })))
    .filter((version) => version.token !== null && answersRetries(version.token) && isEarlierUse(tokenUseOf(version)))
    .sort((a, b) => a.timestamp - b.timestamp)
  const removed = tokenTombstones.filter(isEarlierUse).sort((a, b) => a.timestamp - b.timestamp)
  if (stored.length + removed.length === 0) return null
  const attempt = stored.find(({ token }) => token && !haveOtherBodies(token, asked))
  if (attempt) return attempt
  const remains = removed.find((tombstone) => !haveOtherBodies(tombstone, asked))
  return remains ? versionFromTombstone(remains) : 'mismatch'
}

/**
 * When the last earlier use of this token id expires, or 0. A token with this context timestamp is not confused with
 * those writes' attempts.
 */
export function earlierUseExpiry({ versions, tokenTombstones }: KeyState, id: string): HybridTime {
  const earlier = [...versions.map(tokenUseOf), ...tokenTombstones].filter((used) => used?.id === id)
  return Math.max(0, ...earlier.map((used) => (used ? tokenExpiry(used) : 0)))
}

/** Reconstructs a version from its token tombstone, which keeps neither its content nor its context timestamp. */
function versionFromTombstone(tombstone: TokenTombstone): Version {
  const { dot, timestamp, replaces } = tombstone
  const version = { dot, timestamp, expiresAtMs: null, token: null, content: null }
  if (tombstone.kind === 'cancellation') return version
  const token =
    tombstone.kind === 'keyed' ? lastingTokenOf(tombstone, 0, replaces) : provisionalTokenOf(tombstone, replaces)
  return { ...version, token }
}

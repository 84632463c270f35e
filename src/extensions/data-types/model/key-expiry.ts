// A counter, set or map has one expiry, although each of its sibling versions stores its own. A *renewal* is a change that
// names an expiry. Every version carries the time of the latest renewal in its history, and the sibling with the latest one
// decides for the key. So a change that has only inherited its expiry cannot undo a concurrent renewal.

import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { compareByTimestamp, greatestTimestamp, isLive, type Version } from '../../../core/causality/version.ts'
import { renewedAtMsOf } from './data-type.ts'

/**
 * The one of the `live` versions whose expiry is the key's. Among equal renewals it is the one that lives longest. A
 * version that had expired on the clock of a sibling's writer belongs to an earlier life of the key, and comes last.
 */
export function deciderOf(live: readonly Version[]): Version | undefined {
  if (live.length < 2) return live[0]
  const writtenAtMs = msFromHybrid(greatestTimestamp(live))
  const order = (a: Version, b: Version): number =>
    Number(isLive(a, writtenAtMs)) - Number(isLive(b, writtenAtMs)) ||
    renewedAtMsOf(a) - renewedAtMsOf(b) ||
    endOf(a) - endOf(b) ||
    compareByTimestamp(a, b)
  return live.toSorted(order).at(-1)
}

/**
 * Gives the siblings the key's expiry. That includes one whose own expiry has passed, if the key was renewed before then
 * and the version still has its value. Returns the same array if nothing changes.
 */
export function withKeyExpiry(versions: readonly Version[], nowMs: number): readonly Version[] {
  if (versions.length < 2) return versions
  const decider = deciderOf(versions.filter((version) => isLive(version, nowMs)))
  if (decider === undefined) return versions
  const { expiresAtMs } = decider
  const renewedAtMs = renewedAtMsOf(decider)
  const decidedAtMs = renewedAtMs || msFromHybrid(decider.timestamp)
  const mustFollow = (version: Version): boolean =>
    version.expiresAtMs !== expiresAtMs && isLive(version, decidedAtMs) && renewedAtMsOf(version) <= renewedAtMs
  if (!versions.some(mustFollow)) return versions
  return versions.map((version) => (mustFollow(version) ? { ...version, expiresAtMs } : version))
}

function endOf({ expiresAtMs }: Version): number {
  return expiresAtMs ?? Number.MAX_SAFE_INTEGER
}

// What must stay of a counter, set or map when some of its versions expire: their removals (`data-type.ts`).

import { DotSet } from '../../../core/causality/dot-set.ts'
import { isExpiryMarker } from '../../../core/causality/expiry-marker.ts'
import { DELETED_AT_MS, isMarker } from '../../../core/causality/expiry.ts'
import { asJoinOf } from '../../../core/causality/joins.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import type { ConflictMode } from '../../../core/causality/merge-policy.ts'
import { compareByTimestamp, isLive, type Version } from '../../../core/causality/version.ts'
import { MAP, SET } from './collection.ts'
import { COUNTER } from './counter.ts'
import { contentOf, type DataType, removedAtMsOf, renewedAtMsOf, stateOf } from './data-type.ts'
import { deciderOf, withKeyExpiry } from './key-expiry.ts'

/** Calls `use` with the mode's data type. Returns null unless the mode is `counter`, `set` or `map`. */
function withType<Result>(mode: ConflictMode, use: <State>(type: DataType<State>) => Result): Result | null {
  if (mode === 'counter') return use(COUNTER)
  if (mode === 'set') return use(SET)
  if (mode === 'map') return use(MAP)
  return null
}

/** Null unless the mode is `counter`, `set` or `map`. */
export function removalsOf(bytes: Uint8Array, mode: ConflictMode): Uint8Array | null {
  return withType(mode, (type) => type.removalsOf(bytes))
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

/**
 * Joins all of a key's versions into one, after some that have removals have expired. The result is a deletion marker
 * if no version is live, and otherwise has the key's expiry. Null unless the mode is `counter`, `set` or
 * `map`.
 */
export function joinedAfterExpiry(
  held: readonly Version[],
  mode: ConflictMode,
  nowMs: number,
): Pick<Version, 'content' | 'expiresAtMs'> | null {
  const versions = withKeyExpiry(held, nowMs)
  const bytes = withType(mode, (type) => type.encode(stateOf(type, versions, nowMs)))
  if (bytes === null) return null
  const decider = deciderOf(versions.filter((version) => isLive(version, nowMs)))
  const removedAtMs = Math.max(...versions.map(removedAtMsOf))
  if (decider === undefined) return { content: contentOf(bytes, removedAtMs), expiresAtMs: DELETED_AT_MS }
  const content = asJoinOf(held, contentOf(bytes, removedAtMs, renewedAtMsOf(decider)))
  return { content, expiresAtMs: decider.expiresAtMs }
}

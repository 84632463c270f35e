// Finds the elements that a set or map still stores although no read returns them. A sibling keeps an element that a
// concurrent version has removed or overwritten, and only the join in a read hides that element.
//
// A replica may drop a hidden element from the sibling, and keep the sibling's dot. Key states travel whole, so the
// sibling is never read without the removal, and every join has the same result as before. Under a new dot, the sibling
// would survive a concurrent DELETE.

import { isExpiryMarker, keptIn } from '../../../core/causality/expiry-marker.ts'
import { hybridFromMs } from '../../../core/causality/hybrid-clock.ts'
import type { Content, Version } from '../../../core/causality/version.ts'
import { MAP } from './collection.ts'
import { hasRemovals, isForeign, stateOf } from './data-type.ts'

function isState(version: Version): version is Version & { readonly content: Content } {
  return version.content !== null && !isForeign(version)
}

/**
 * Drops from each version the elements that another version has removed. Returns the same array if there are none. Sets
 * and maps have the same encoding. Throws `MalformedBytes`.
 */
export function withoutRemovedElements(versions: readonly Version[]): readonly Version[] {
  if (versions.length < 2) return versions
  const removals = versions
    .filter(isState)
    .filter(hasRemovals)
    .map((version) => (isExpiryMarker(version) ? keptIn(version) : MAP.removalsOf(version.content.bytes)))
  if (removals.length === 0) return versions
  const filtered = versions.map((version) => {
    if (!isState(version) || isExpiryMarker(version)) return version
    const state = MAP.decode(version.content.bytes)
    const { elements } = removals.reduce((left, removed) => MAP.without(left, removed), state)
    // The state keeps its own `seen`. With the others' dots, it would remove the elements that they have added.
    const bytes = MAP.encode({ ...state, elements })
    return bytes.length < MAP.encode(state).length ? { ...version, content: { ...version.content, bytes } } : version
  })
  return filtered.every((version, at) => version === versions[at]) ? versions : filtered
}

/**
 * Whether a field has concurrent values that were written by `atMs`. Reads show only the newest. The others must stay,
 * because they become visible again after a remove that saw only the newest.
 */
export function hasConcurrentFieldValues(versions: readonly Version[], atMs: number): boolean {
  const { elements } = stateOf(MAP, versions, atMs)
  const later = hybridFromMs(atMs + 1)
  return [...elements].some(([, entries]) => {
    const earlier = entries.filter(({ timestamp }) => timestamp < later)
    return earlier.some(({ json }) => json !== earlier[0]?.json)
  })
}

// Finds the removed elements that a set or map still stores. A sibling keeps an element that a concurrent version has
// removed or overwritten, and only a read's join hides it. Joining the siblings for good would give all elements one
// expiry, so each sibling is filtered on its own.

import { isExpiryMarker, keptIn } from '../causality/expiry-marker.ts'
import type { Content, Version } from '../causality/version.ts'
import { MAP } from './collection.ts'
import { hasRemovals, isForeign } from './data-type.ts'

export interface OutdatedSibling {
  readonly version: Version
  /** The version's content without the elements that the others have removed. */
  readonly remaining: Content
}

type State = Version & { readonly content: Content }

/** Sets and maps have the same encoding, so the versions may be of either. Throws `MalformedBytes`. */
export function siblingsWithRemovedElements(versions: readonly Version[]): OutdatedSibling[] {
  const states = versions.filter((version): version is State => version.content !== null && !isForeign(version))
  if (states.length < 2) return []
  const removals = states
    .filter(hasRemovals)
    .map((version) => (isExpiryMarker(version) ? keptIn(version) : MAP.removalsOf(version.content.bytes)))
  if (removals.length === 0) return []
  return states.flatMap((version) => {
    if (isExpiryMarker(version)) return []
    const state = MAP.decode(version.content.bytes)
    const { elements } = removals.reduce((left, removed) => MAP.without(left, removed), state)
    // The state keeps its own `seen`. With the others' dots, it would remove the elements that they have added.
    const bytes = MAP.encode({ ...state, elements })
    return bytes.length < MAP.encode(state).length ? [{ version, remaining: { ...version.content, bytes } }] : []
  })
}

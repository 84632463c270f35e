// Sorted lists of actors, as used by dot sets and spans. Nearly all sets in a cluster have one of a few lists, so equal
// lists are interned when that is cheap. Most comparisons are then by reference, and thousands of clocks share one
// list. Lists are never modified in place.

import type { Actor } from './dot.ts'

/** Sorted in ascending order, without duplicates. */
export type ActorList = readonly Actor[]

export const NO_ACTORS: ActorList = []

/** Up to this length, a linear scan is faster than a binary search. */
const FEW = 8

/** The most recently requested list of each length. */
const recent: ActorList[] = [NO_ACTORS]
const RECENT_MAX = 64

/** Returns an immutable, possibly shared list of the first `count` actors. The caller may keep modifying its array. */
export function sharedActors(actors: ActorList, count: number): ActorList {
  if (count > RECENT_MAX) return actors.slice(0, count)
  const known = recent[count]
  if (known !== undefined && known.length === count && isPrefix(known, actors)) return known
  const made = actors.slice(0, count)
  for (let length = recent.length; length < count; length++) recent.push(NO_ACTORS)
  recent[count] = made
  return made
}

function isPrefix(prefix: ActorList, actors: ActorList): boolean {
  for (let i = 0; i < prefix.length; i++) if (prefix[i] !== actors[i]) return false
  return true
}

export function sameActors(a: ActorList, b: ActorList): boolean {
  return a === b || (a.length === b.length && isPrefix(a, b))
}

/** The index of `actor`, or the bitwise complement of its insertion point if it is absent. */
export function placeOf(actors: ActorList, actor: Actor): number {
  if (actors.length <= FEW) {
    for (let i = 0; i < actors.length; i++) if (actors[i] === actor) return i
  }
  let low = 0
  let high = actors.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((actors[middle] as Actor) < actor) low = middle + 1
    else high = middle
  }
  return actors[low] === actor ? low : ~low
}

/** The index of `actor`, expected at or after `from`; negative if absent. Used to walk two sorted lists together. */
export function placeFrom(actors: ActorList, from: number, actor: Actor): number {
  if (actors[from] === actor) return from
  if (actors.length > FEW) return placeOf(actors, actor)
  for (let i = from + 1; i < actors.length; i++) if (actors[i] === actor) return i
  return -1
}

// Lists of lives in order, as sets of dots and spans have them. In a cluster a few lists are those of nearly all sets, so equal lists
// are made one object where that is cheap: then most comparisons are of two references, and thousands of clocks share one list.
// Invariant: lists are never changed in place.

import type { Actor } from './dot.ts'

/** Ascending, each once. */
export type ActorList = readonly Actor[]

export const NO_ACTORS: ActorList = []

/** Up to so many lives looking at one after the other is faster than halving. */
const FEW = 8

/** Of each length the list that was last asked for. */
const recent: ActorList[] = [NO_ACTORS]
const RECENT_MAX = 64

/** A list of the first `count` of these, which may go on to change. */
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

/** Where the life is; where it is not, the complement of where it would be inserted. */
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

/** Where the life is at `from` or behind; negative: nowhere there. For walks along two lists in order. */
export function placeFrom(actors: ActorList, from: number, actor: Actor): number {
  if (actors[from] === actor) return from
  if (actors.length > FEW) return placeOf(actors, actor)
  for (let i = from + 1; i < actors.length; i++) if (actors[i] === actor) return i
  return -1
}

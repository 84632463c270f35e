// The flat arrays behind `DotSet`: scratch space, sharing, encoding and hashing. The intervals of all actors are in one
// `bounds` array, and `ends[i]` is the offset at which the intervals of actor `i` end.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import type { WordHash } from '../word-hash.ts'
import { type Actor, ACTOR_BYTES } from './dot.ts'
import { NONE_RETIRED } from './actor.ts'
import type { ActorList } from './actor-list.ts'

/**
 * Scratch space for results of unknown size. A slice of it has its exact size, whereas a growing array reserves space
 * for seventeen numbers and costs twice as much.
 */
export const built: { retired: Actor; readonly actors: Actor[]; readonly ends: number[]; readonly bounds: number[] } = {
  retired: NONE_RETIRED,
  actors: [],
  ends: [],
  bounds: [],
}

export const NO_ENDS: readonly number[] = []

/** With one interval per actor, `ends` is always 2, 4, 6, …, so all such sets of one length share an array. */
const evenEnds: (readonly number[])[] = []
const EVEN_ENDS_MAX = 64

/** Returns an immutable, possibly shared copy of the first `count` ends. `bounds` is the number of bounds. */
export function sharedEnds(ends: readonly number[], count: number, bounds: number): readonly number[] {
  if (bounds !== 2 * count || count > EVEN_ENDS_MAX) return ends.slice(0, count)
  for (let size = evenEnds.length; size <= count; size++)
    evenEnds.push(Array.from({ length: size }, (_, i) => 2 * i + 2))
  return evenEnds[count] as readonly number[]
}

export function sameNumbers(a: readonly number[], b: readonly number[]): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

/** The retirement bound is encoded as a first actor with no intervals. */
export function encodeLists(
  writer: ByteWriter,
  retired: Actor,
  actors: ActorList,
  ends: readonly number[],
  bounds: readonly number[],
): void {
  if (retired === NONE_RETIRED) {
    writer.varint(actors.length)
  } else {
    writer.varint(actors.length + 1)
    writer.actor(retired)
    writer.varint(0)
  }
  let at = 0
  for (let i = 0; i < actors.length; i++) {
    const end = ends[i] as number
    writer.actor(actors[i] as Actor)
    writer.varint((end - at) / 2)
    let previous = 0
    for (; at < end; at += 2) {
      const lo = bounds[at] as number
      const hi = bounds[at + 1] as number
      writer.varint(lo - previous - 1)
      writer.varint(hi - lo)
      previous = hi
    }
  }
}

/** Decodes into `built` and returns the number of actors. */
export function decodeLists(reader: ByteReader, intervalsMax: number, actorsMax: number): number {
  const entries = reader.count(ACTOR_BYTES + 1)
  if (entries > actorsMax) throw new MalformedBytes('too many actors')
  built.retired = NONE_RETIRED
  let previous = NONE_RETIRED
  let count = 0
  let last = 0
  for (let i = 0; i < entries; i++) {
    const actor = reader.actor()
    if (actor <= previous) throw new MalformedBytes('actors out of order')
    previous = actor
    const intervals = reader.count(2)
    if (intervals === 0) {
      if (i > 0) throw new MalformedBytes('actor without intervals')
      built.retired = actor
      continue
    }
    if (last / 2 + intervals > intervalsMax) throw new MalformedBytes('too many intervals')
    built.actors[count] = actor
    last = decodeIntervals(reader, intervals, built.bounds, last)
    built.ends[count++] = last
  }
  return count
}

function decodeIntervals(reader: ByteReader, count: number, into: number[], at: number): number {
  let last = at
  let previous = 0
  for (let i = 0; i < count; i++) {
    const gap = reader.varint()
    if (i > 0 && gap === 0) throw new MalformedBytes('adjacent intervals')
    const lo = previous + gap + 1
    const hi = lo + reader.varint()
    if (!Number.isSafeInteger(hi)) throw new MalformedBytes('counter too large')
    into[last++] = lo
    into[last++] = hi
    previous = hi
  }
  return last
}

export function hashLists(
  hash: WordHash,
  retired: Actor,
  actors: ActorList,
  ends: readonly number[],
  bounds: readonly number[],
): void {
  // No set has a negative number of actors, so −1 is an unambiguous marker.
  if (retired !== NONE_RETIRED) {
    hash.add(-1, -1)
    hash.addActor(retired)
  }
  hash.add(actors.length, bounds.length)
  for (const actor of actors) hash.addActor(actor)
  // With one interval per actor, the ends are implied.
  if (bounds.length !== 2 * actors.length) for (const end of ends) hash.add(end, 0)
  for (let i = 0; i < bounds.length; i += 2) hash.addNumbers(bounds[i] as number, bounds[i + 1] as number)
}

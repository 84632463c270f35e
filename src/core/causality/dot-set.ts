// A set of dots, used for partition clocks, contexts and the past of a record. Each actor has a list of intervals, so a
// clock without gaps costs one interval per actor however many writes it covers (Gonçalves et al., DAIS 2015,
// "bitmapped version vectors"). Retired actors (`core/membership/actor-epochs.ts`) are represented by a single bound,
// `retired`.
//
// Invariant: actors are sorted, greater than `retired`, and have at least one interval each. Equal sets therefore have
// equal structure and equal encodings.

import type { ByteReader, ByteWriter } from '../bytes.ts'
import type { WordHash } from '../word-hash.ts'
import type { Dot, Actor } from './dot.ts'
import { built, decodeLists, encodeLists, hashLists, NO_ENDS, sameNumbers, sharedEnds } from './dot-lists.ts'
import * as intervals from './intervals.ts'
import { NONE_RETIRED } from './actor.ts'
import { type ActorList, NO_ACTORS, placeFrom, placeOf, sameActors, sharedActors } from './actor-list.ts'
import { Span } from './span.ts'

/** Above this number of bounds, inserting in place is cheaper than copying. */
const MANY = 64
const ONE_END: readonly number[] = [2]

/**
 * Most sets have few actors and last for one request. Flat arrays need three allocations per set, where a map of lists
 * would need a dozen. Clones share the arrays and copy on write.
 */
export class DotSet {
  #actors: ActorList
  /** For each actor, the offset in `#bounds` at which its intervals end and the next actor's start. Never mutated. */
  #ends: readonly number[]
  #bounds: number[]
  #retired: Actor
  /** Whether `#bounds` is unshared and may be modified in place. */
  #isOwn: boolean

  private constructor(actors: ActorList, ends: readonly number[], bounds: number[], retired: Actor, isOwn: boolean) {
    this.#actors = actors
    this.#ends = ends
    this.#bounds = bounds
    this.#retired = retired
    this.#isOwn = isOwn
  }

  static empty(): DotSet {
    return new DotSet(NO_ACTORS, NO_ENDS, [], NONE_RETIRED, true)
  }

  /** The set of all dots of all actors up to and including `last`. */
  static retiredUpTo(last: Actor): DotSet {
    return new DotSet(NO_ACTORS, NO_ENDS, [], last, true)
  }

  static of(...dots: readonly Dot[]): DotSet {
    const [only] = dots
    if (only !== undefined && dots.length === 1)
      return new DotSet([only.actor], ONE_END, [only.counter, only.counter], NONE_RETIRED, true)
    const set = DotSet.empty()
    for (const dot of dots) set.add(dot)
    return set
  }

  get isEmpty(): boolean {
    return this.#actors.length === 0 && this.#retired === NONE_RETIRED
  }

  /** The set contains every dot of every actor up to this bound; '' if no actor is retired. */
  get retired(): Actor {
    return this.#retired
  }

  /** The set without its retired actors. Returns this set itself if it has none. */
  open(): DotSet {
    if (this.#retired === NONE_RETIRED) return this
    return new DotSet(this.#actors, this.#ends, this.#bounds.slice(), NONE_RETIRED, true)
  }

  /** Number of actors, excluding retired ones. */
  get actorCount(): number {
    return this.#actors.length
  }

  /** Number of intervals across all actors, which determines the size of a clock. */
  get intervalCount(): number {
    return this.#bounds.length / 2
  }

  #start(at: number): number {
    return at === 0 ? 0 : (this.#ends[at - 1] as number)
  }

  has(dot: Dot): boolean {
    const at = placeOf(this.#actors, dot.actor)
    if (at < 0) return dot.actor <= this.#retired
    return intervals.contains(this.#bounds, this.#start(at), this.#ends[at] as number, dot.counter)
  }

  /** Adds in place; returns whether it was new. O(log n) where it extends an interval, as in-order arrivals do. */
  add(dot: Dot): boolean {
    const { actor, counter } = dot
    const at = placeOf(this.#actors, actor)
    if (at < 0) {
      if (actor <= this.#retired) return false
      const place = ~at
      const start = this.#start(place)
      this.#actors = sharedActors(this.#actors.toSpliced(place, 0, actor), this.#actors.length + 1)
      this.#ends = this.#ends.toSpliced(place, 0, start)
      this.#insert(place, start, counter)
      return true
    }
    const start = this.#start(at)
    const end = this.#ends[at] as number
    const next = intervals.locate(this.#bounds, start, end, counter)
    if (next < end && (this.#bounds[next] as number) <= counter) return false
    const touchesPrevious = next > start && this.#bounds[next - 1] === counter - 1
    const touchesNext = next < end && this.#bounds[next] === counter + 1
    if (!touchesPrevious && !touchesNext) {
      this.#insert(at, next, counter)
      return true
    }
    this.#own()
    if (touchesPrevious && touchesNext) {
      this.#bounds.splice(next - 1, 2)
      this.#shift(at, -2)
    } else {
      this.#bounds[touchesPrevious ? next - 1 : next] = counter
    }
    return true
  }

  /** Inserts an interval that contains a single dot. */
  #insert(at: number, where: number, counter: number): void {
    const bounds = this.#bounds
    if (this.#isOwn && bounds.length > MANY) {
      bounds.splice(where, 0, counter, counter)
    } else {
      for (let i = 0; i < where; i++) built.bounds[i] = bounds[i] as number
      built.bounds[where] = counter
      built.bounds[where + 1] = counter
      for (let i = where; i < bounds.length; i++) built.bounds[i + 2] = bounds[i] as number
      this.#bounds = built.bounds.slice(0, bounds.length + 2)
      this.#isOwn = true
    }
    this.#shift(at, 2)
  }

  #shift(from: number, by: number): void {
    const ends = this.#ends.slice()
    for (let at = from; at < ends.length; at++) ends[at] = (ends[at] as number) + by
    this.#ends = sharedEnds(ends, ends.length, this.#bounds.length)
  }

  #own(): void {
    if (this.#isOwn) return
    this.#bounds = this.#bounds.slice()
    this.#isOwn = true
  }

  /** Takes over the contents of `other`, which must not be used elsewhere. */
  #moveFrom(other: DotSet): void {
    this.#actors = other.#actors
    this.#ends = other.#ends
    this.#bounds = other.#bounds
    this.#retired = other.#retired
    this.#isOwn = true
  }

  /** Adds all of `other` in place; returns whether anything was new. */
  addAll(other: DotSet): boolean {
    if (other.isSubsetOf(this)) return false
    this.#moveFrom(this.#united(other))
    return true
  }

  /** Removes a dot in place, unless its actor is retired. Returns whether the set contained it. */
  remove(dot: Dot): boolean {
    if (!this.has(dot)) return false
    this.#moveFrom(this.subtract(DotSet.of(dot)))
    return true
  }

  clone(): DotSet {
    this.#isOwn = false
    return new DotSet(this.#actors, this.#ends, this.#bounds, this.#retired, false)
  }

  union(other: DotSet): DotSet {
    return other.isSubsetOf(this) ? this.clone() : this.#united(other)
  }

  #united(other: DotSet): DotSet {
    const mine = this.#actors
    const theirs = other.#actors
    const retired = laterOf(this.#retired, other.#retired)
    let count = 0
    let last = 0
    let i = beyond(mine, retired)
    let j = beyond(theirs, retired)
    while (i < mine.length || j < theirs.length) {
      const a = mine[i]
      const b = theirs[j]
      const isMine = b === undefined || (a !== undefined && a <= b)
      const isTheirs = a === undefined || a === b || !isMine
      const start = isMine ? this.#start(i) : 0
      const end = isMine ? (this.#ends[i++] as number) : 0
      const otherStart = isTheirs ? other.#start(j) : 0
      const otherEnd = isTheirs ? (other.#ends[j++] as number) : 0
      last = intervals.appendUnion(built.bounds, last, this.#bounds, start, end, other.#bounds, otherStart, otherEnd)
      built.actors[count] = (isMine ? a : b) as Actor
      built.ends[count++] = last
    }
    return DotSet.#built(count, last, retired)
  }

  static #built(count: number, last: number, retired: Actor): DotSet {
    const actors = sharedActors(built.actors, count)
    return new DotSet(actors, sharedEnds(built.ends, count, last), built.bounds.slice(0, last), retired, true)
  }

  /**
   * Returns this ∖ other. The individual dots of retired actors are unknown, so if this set has the higher retirement
   * bound, the result keeps the whole bound, including dots that `other` contains.
   */
  subtract(other: DotSet): DotSet {
    let count = 0
    let last = 0
    let j = 0
    for (let i = beyond(this.#actors, other.#retired); i < this.#actors.length; i++) {
      const actor = this.#actors[i] as Actor
      const place = placeFrom(other.#actors, j, actor)
      const start = this.#start(i)
      const end = this.#ends[i] as number
      let otherStart = 0
      let otherEnd = 0
      if (place >= 0) {
        otherStart = other.#start(place)
        otherEnd = other.#ends[place] as number
        j = place + 1
      }
      const before = last
      last = intervals.appendDifference(
        built.bounds,
        last,
        this.#bounds,
        start,
        end,
        other.#bounds,
        otherStart,
        otherEnd,
      )
      if (last === before) continue
      built.actors[count] = actor
      built.ends[count++] = last
    }
    return DotSet.#built(count, last, this.#retired > other.#retired ? this.#retired : NONE_RETIRED)
  }

  intersect(other: DotSet): DotSet {
    // This operand order gives an exact result, because the inner difference has no retired actors.
    if (this.#retired <= other.#retired) return this.subtract(this.subtract(other))
    return other.subtract(other.subtract(this))
  }

  isSubsetOf(other: DotSet): boolean {
    if (this.#retired > other.#retired) return false
    if (this.#bounds === other.#bounds) return true
    let j = 0
    for (let i = beyond(this.#actors, other.#retired); i < this.#actors.length; i++) {
      const place = placeFrom(other.#actors, j, this.#actors[i] as Actor)
      if (place < 0) return false
      j = place + 1
      const end = this.#ends[i] as number
      const otherStart = other.#start(place)
      const otherEnd = other.#ends[place] as number
      if (!intervals.isSubset(this.#bounds, this.#start(i), end, other.#bounds, otherStart, otherEnd)) return false
    }
    return true
  }

  /** Whether this set is a subset of `other` ∪ {dot}, without copying `other`. */
  isSubsetWith(other: DotSet, dot: Dot): boolean {
    const { counter } = dot
    if (this.#retired !== other.#retired && this.#retired > other.#retired) return false
    let j = 0
    for (let i = beyond(this.#actors, other.#retired); i < this.#actors.length; i++) {
      const actor = this.#actors[i] as Actor
      const place = placeFrom(other.#actors, j, actor)
      if (place < 0 && actor !== dot.actor) return false
      const otherStart = place < 0 ? 0 : other.#start(place)
      const otherEnd = place < 0 ? 0 : (other.#ends[place] as number)
      if (place >= 0) j = place + 1
      for (let at = this.#start(i); at < (this.#ends[i] as number); at += 2) {
        const lo = this.#bounds[at] as number
        const hi = this.#bounds[at + 1] as number
        const isCovered =
          actor === dot.actor && lo <= counter && counter <= hi
            ? intervals.covers(other.#bounds, otherStart, otherEnd, lo, counter - 1) &&
              intervals.covers(other.#bounds, otherStart, otherEnd, counter + 1, hi)
            : intervals.covers(other.#bounds, otherStart, otherEnd, lo, hi)
        if (!isCovered) return false
      }
    }
    return true
  }

  equals(other: DotSet): boolean {
    if (this.#retired !== other.#retired) return false
    return (
      this.#bounds === other.#bounds ||
      (sameActors(this.#actors, other.#actors) &&
        sameNumbers(this.#ends, other.#ends) &&
        sameNumbers(this.#bounds, other.#bounds))
    )
  }

  /** {(a, c) in this : c ≤ span[a], or a is retired}: a partition clock restricted to the actors that wrote one key. */
  clip(span: Span): DotSet {
    let count = 0
    let last = 0
    let j = 0
    for (let i = 0; i < span.actors.length; i++) {
      const actor = span.actors[i] as Actor
      const place = placeFrom(this.#actors, j, actor)
      if (place < 0) continue
      j = place + 1
      const before = last
      const start = this.#start(place)
      const end = this.#ends[place] as number
      last = intervals.appendClipped(built.bounds, last, this.#bounds, start, end, span.tops[i] as number)
      if (last === before) continue
      built.actors[count] = actor
      built.ends[count++] = last
    }
    return DotSet.#built(count, last, this.#retired)
  }

  /** Whether `dot` is the highest dot of the only actor that is not retired. */
  endsWith({ actor, counter }: Dot): boolean {
    return this.#actors.length === 1 && this.#actors[0] === actor && this.#bounds[this.#bounds.length - 1] === counter
  }

  /** The highest counter of each actor that is not retired. */
  tops(): Span {
    const tops = this.#ends.slice()
    for (let i = 0; i < tops.length; i++) tops[i] = this.#bounds[(tops[i] as number) - 1] as number
    return new Span(this.#actors, tops)
  }

  /** The actors in ascending order, excluding retired ones. */
  actors(): ActorList {
    return this.#actors
  }

  /** The intervals of one actor as a flat list; empty if the actor is not in the set. */
  of(actor: Actor): readonly number[] {
    const at = placeOf(this.#actors, actor)
    return at < 0 ? [] : this.#bounds.slice(this.#start(at), this.#ends[at])
  }

  /** Canonical: actors ascend, and an interval is (gap before, length − 1), so a gapless actor costs two varints. */
  encode(writer: ByteWriter): void {
    encodeLists(writer, this.#retired, this.#actors, this.#ends, this.#bounds)
  }

  static decode(reader: ByteReader, intervalsMax: number = Infinity, actorsMax: number = Infinity): DotSet {
    const count = decodeLists(reader, intervalsMax, actorsMax)
    return DotSet.#built(count, count === 0 ? 0 : (built.ends[count - 1] as number), built.retired)
  }

  /** Equal sets hash equally; different sets hash differently, barring collisions. */
  hashInto(hash: WordHash): void {
    hashLists(hash, this.#retired, this.#actors, this.#ends, this.#bounds)
  }

  /** For traces and messages: `≤00012:all a1b2:1-7,9`. Shows an actor's last digits, since the first are its epoch. */
  toString(): string {
    const parts: string[] = this.#retired === NONE_RETIRED ? [] : [`≤${this.#retired.slice(0, 5)}:all`]
    for (const actor of this.#actors) {
      const list = this.of(actor)
      const ranges: string[] = []
      for (let i = 0; i < list.length; i += 2)
        ranges.push(list[i] === list[i + 1] ? `${list[i]}` : `${list[i]}-${list[i + 1]}`)
      parts.push(`${actor.slice(-4)}:${ranges.join(',')}`)
    }
    return `{${parts.join(' ')}}`
  }
}

function laterOf(a: Actor, b: Actor): Actor {
  return a > b ? a : b
}

/** The index of the first actor greater than `retired`. */
function beyond(actors: ActorList, retired: Actor): number {
  if (retired === NONE_RETIRED) return 0
  const at = placeOf(actors, retired)
  return at < 0 ? ~at : at + 1
}

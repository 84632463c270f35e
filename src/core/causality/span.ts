// The highest counter of each actor that wrote a key. A span clips a partition clock to that key's context.
// Invariants: a span is immutable, its actors are sorted and distinct, and its counters are at least 1.

import type { Dot, Actor } from './dot.ts'
import { type ActorList, sameActors } from './actor-list.ts'

/** Up to this many actors, searching for each is cheaper than merging the lists. */
const FEW = 8

export class Span {
  readonly actors: ActorList
  /** The highest counter of the actor at the same index. */
  readonly tops: readonly number[]

  /** Takes ownership of both arrays. */
  constructor(actors: ActorList, tops: readonly number[]) {
    this.actors = actors
    this.tops = tops
  }

  static of(dots: readonly Dot[]): Span {
    const tops = new Map<Actor, number>()
    for (const { actor, counter } of dots) if (counter > (tops.get(actor) ?? 0)) tops.set(actor, counter)
    const actors = [...tops.keys()].sort()
    return new Span(
      actors,
      actors.map((actor) => tops.get(actor) as number),
    )
  }

  get size(): number {
    return this.actors.length
  }

  /** Returns 0 if the actor is not in the span. */
  top(actor: Actor): number {
    return this.tops[this.actors.indexOf(actor)] ?? 0
  }

  /** The per-actor maximum of both spans. */
  raised(other: Span): Span {
    const mine = this.actors
    const theirs = other.actors
    // Most writers of a key have written it before.
    if (theirs.length <= FEW && theirs.every((actor) => mine.includes(actor))) {
      const tops = this.tops.slice()
      for (let j = 0; j < theirs.length; j++) {
        const i = mine.indexOf(theirs[j] as Actor)
        tops[i] = Math.max(tops[i] as number, other.tops[j] as number)
      }
      return new Span(mine, tops)
    }
    const actors: Actor[] = []
    const tops: number[] = []
    let i = 0
    let j = 0
    while (i < mine.length || j < theirs.length) {
      const a = mine[i]
      const b = theirs[j]
      const isMine = b === undefined || (a !== undefined && a <= b)
      const isTheirs = a === undefined || (b !== undefined && b <= a)
      actors.push((isMine ? a : b) as Actor)
      const myTop = isMine ? (this.tops[i++] as number) : 0
      const theirTop = isTheirs ? (other.tops[j++] as number) : 0
      tops.push(Math.max(myTop, theirTop))
    }
    return new Span(actors, tops)
  }

  /** Drops the actors up to `retired`, since clocks cover retired actors completely. */
  beyond(retired: Actor): Span {
    if (this.actors.length === 0 || (this.actors[0] as Actor) > retired) return this
    const from = this.actors.findIndex((actor) => actor > retired)
    return from < 0 ? NOTHING : new Span(this.actors.slice(from), this.tops.slice(from))
  }

  equals(other: Span): boolean {
    if (!sameActors(this.actors, other.actors)) return false
    for (let i = 0; i < this.tops.length; i++) if (this.tops[i] !== other.tops[i]) return false
    return true
  }
}

const NOTHING = new Span([], [])

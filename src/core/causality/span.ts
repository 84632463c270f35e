// The highest counter of each life that wrote a key: what clips a partition clock to the key's own dots. Knows nothing of what lies below
// them. Invariant: immutable; lives ascend, each once; counters are at least 1.

import type { Dot, Actor } from './dot.ts'
import { type ActorList, sameActors } from './actor-list.ts'

export class Span {
  readonly actors: ActorList
  /** Of the life at the same place. */
  readonly tops: readonly number[]

  /** Both arrays belong to it from now on. */
  constructor(actors: ActorList, tops: readonly number[]) {
    this.actors = actors
    this.tops = tops
  }

  /** Of what these dots say by themselves. */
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

  /** 0: the life is not in it. */
  top(actor: Actor): number {
    return this.tops[this.actors.indexOf(actor)] ?? 0
  }

  /** For each life the higher of both. */
  raised(other: Span): Span {
    const mine = this.actors
    const theirs = other.actors
    if (sameActors(mine, theirs)) {
      const tops = this.tops.slice()
      for (let i = 0; i < tops.length; i++) {
        const top = other.tops[i] as number
        if (top > (tops[i] as number)) tops[i] = top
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
      tops.push(Math.max(isMine ? (this.tops[i++] as number) : 0, isTheirs ? (other.tops[j++] as number) : 0))
    }
    return new Span(actors, tops)
  }

  /** Without lives up to this one: of those that are closed no clock needs it. */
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

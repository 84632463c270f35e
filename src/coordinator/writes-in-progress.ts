// How many writes are under way through this node, under which lives: from before the first is sent until the last home has answered or has
// its hint. Invariant: what has begun is counted until it has ended.

import type { Dot, Actor } from '../core/causality/dot.ts'

export class WritesInProgress {
  readonly #counts = new Map<Actor, number>()
  #count = 0

  get count(): number {
    return this.#count
  }

  begin({ actor }: Dot): void {
    this.#counts.set(actor, (this.#counts.get(actor) ?? 0) + 1)
    this.#count++
  }

  end({ actor }: Dot): void {
    const left = (this.#counts.get(actor) ?? 0) - 1
    if (left > 0) this.#counts.set(actor, left)
    else this.#counts.delete(actor)
    this.#count--
  }

  /** Whether any is under this life or one before it in order. */
  isAnyUpTo(last: Actor): boolean {
    for (const actor of this.#counts.keys()) if (actor <= last) return true
    return false
  }
}

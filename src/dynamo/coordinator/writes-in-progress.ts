// Counts the writes that this node is coordinating, per actor. A write counts from before its first request is sent
// until every primary replica has answered or has a hint.

import type { Dot, Actor } from '../../core/causality/dot.ts'
import { invariant } from '../../errors.ts'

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
    invariant(left >= 0, 'a write ends only after it has begun')
    if (left > 0) this.#counts.set(actor, left)
    else this.#counts.delete(actor)
    this.#count--
  }

  /** Whether a write is in progress under `last` or an actor that sorts before it. */
  isAnyUpTo(last: Actor): boolean {
    for (const actor of this.#counts.keys()) if (actor <= last) return true
    return false
  }
}

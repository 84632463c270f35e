// Detects a request that has already arrived on this link. A correct transport never repeats one, but if it happens, a
// write that was refused must not be retried after its sender has stopped waiting.
// Invariants: memory is bounded, an id is new at most once until ids wrap around, and a new id is never reported as a
// duplicate.

import { QuorateError } from '../../errors.ts'

const HALF = 2 ** 31

export class RequestDeduplicator {
  readonly #missingMax: number
  #highest = 0
  /** The ids below the highest that have not arrived yet, in ascending order. */
  readonly #missing = new Set<number>()
  /** For ids up to this one that are not in `#missing`, it is no longer known whether they arrived. */
  #forgotten = 0

  /** `missingMax` is how many overtaken or dropped ids are remembered. */
  constructor(missingMax: number) {
    this.#missingMax = missingMax
  }

  /**
   * Ids run from 1 to 2^32 − 1 and then wrap around to 1. Throws `protocol` if so many requests overtook this one that
   * it was forgotten.
   */
  isNew(id: number): boolean {
    if (id === this.#highest + 1) {
      this.#highest = id
      return true
    }
    const isOvertaken = id <= this.#highest && this.#highest - id < HALF
    if (isOvertaken) return this.#takeMissing(id)
    const hasWrapped = id < this.#highest
    if (hasWrapped) {
      this.#missing.clear()
      this.#highest = 0
      this.#forgotten = 0
    }
    this.#skipTo(id)
    return true
  }

  /** Makes `id` the highest, and remembers as many of the ids that it has overtaken as the limit allows. */
  #skipTo(id: number): void {
    const from = Math.max(this.#highest + 1, id - this.#missingMax)
    if (from > this.#highest + 1) this.#forgotten = from - 1
    for (let passed = from; passed < id; passed++) this.#missing.add(passed)
    this.#highest = id
    for (const lowest of this.#missing) {
      if (this.#missing.size <= this.#missingMax) break
      this.#missing.delete(lowest)
      this.#forgotten = Math.max(this.#forgotten, lowest)
    }
  }

  /** Removes the id from the missing ones, and returns whether it was among them. */
  #takeMissing(id: number): boolean {
    if (this.#missing.delete(id)) return true
    if (id > this.#forgotten) return false
    throw new QuorateError('protocol', `request ${id} came after too many others`)
  }
}

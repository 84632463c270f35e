// Detects a request that has already arrived on this link. A correct transport never repeats one, but if it happens, a
// write that was refused must not be retried after its sender has stopped waiting.
// Invariants: memory is bounded, an id is new at most once until ids wrap around, and a new id is never reported as a
// duplicate.

import { QuorateError } from '../../errors.ts'

const HALF = 2 ** 31

export class RequestDeduplicator {
  readonly #openMax: number
  #highest = 0
  /** The ids below the highest that have not arrived yet, in ascending order. */
  readonly #open = new Set<number>()
  /** For ids up to this one that are not in `#open`, it is no longer known whether they arrived. */
  #forgotten = 0

  /** `openMax` is how many overtaken or lost ids are remembered. */
  constructor(openMax: number) {
    this.#openMax = openMax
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
    if (id <= this.#highest && this.#highest - id < HALF) return this.#isOpen(id)
    if (id < this.#highest) {
      this.#open.clear()
      this.#highest = 0
      this.#forgotten = 0
    }
    const from = Math.max(this.#highest + 1, id - this.#openMax)
    if (from > this.#highest + 1) this.#forgotten = from - 1
    for (let passed = from; passed < id; passed++) this.#open.add(passed)
    this.#highest = id
    for (const lowest of this.#open) {
      if (this.#open.size <= this.#openMax) break
      this.#open.delete(lowest)
      this.#forgotten = Math.max(this.#forgotten, lowest)
    }
    return true
  }

  #isOpen(id: number): boolean {
    if (this.#open.delete(id)) return true
    if (id > this.#forgotten) return false
    throw new QuorateError('protocol', `request ${id} came after too many others`)
  }
}

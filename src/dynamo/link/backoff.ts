// Bounded exponential backoff, with jitter so that nodes that failed together do not retry together.

import type { Random } from '../../support/ports/random.ts'

export class Backoff {
  readonly #random: Random
  readonly #minMs: number
  readonly #maxMs: number
  #failures = 0

  constructor(random: Random, minMs: number, maxMs: number) {
    this.#random = random
    this.#minMs = minMs
    this.#maxMs = maxMs
  }

  /** Records a failure and returns the milliseconds to wait: between half and all of the current step. */
  nextMs(): number {
    const step = Math.min(this.#maxMs, this.#minMs * 2 ** this.#failures)
    if (step < this.#maxMs) this.#failures++
    return step * (0.5 + this.#random.next() / 2)
  }

  reset(): void {
    this.#failures = 0
  }
}

// A weighted semaphore whose callers are served in order, and wait only for a limited time.

import { invariant } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'

interface Waiter {
  readonly weight: number
  readonly start: () => void
}

export class WorkPool {
  readonly #clock: Clock
  readonly #weightMax: number
  readonly #waiting = new Set<Waiter>()
  #weight = 0

  constructor(clock: Clock, weightMax: number) {
    this.#clock = clock
    this.#weightMax = weightMax
  }

  /**
   * Reserves `weight`. Resolves with null if there was no room within `waitMs`. Otherwise, dispose of the result after
   * the work.
   */
  reserve(weight: number, waitMs: number): Promise<Disposable | null> {
    invariant(weight <= this.#weightMax, 'any work fits into an empty pool')
    if (this.#waiting.size === 0 && this.#fits(weight)) return Promise.resolve(this.#take(weight))
    return new Promise((resolve) => {
      const timer = this.#clock.after(waitMs, () => {
        this.#waiting.delete(waiter)
        resolve(null)
        this.#startWaiting()
      })
      const start = (): void => {
        timer.cancel()
        resolve(this.#take(weight))
      }
      const waiter = { weight, start }
      this.#waiting.add(waiter)
    })
  }

  #fits(weight: number): boolean {
    return this.#weight + weight <= this.#weightMax
  }

  #take(weight: number): Disposable {
    this.#weight += weight
    return {
      [Symbol.dispose]: () => {
        this.#weight -= weight
        this.#startWaiting()
      },
    }
  }

  #startWaiting(): void {
    for (const waiter of this.#waiting) {
      if (!this.#fits(waiter.weight)) return
      this.#waiting.delete(waiter)
      waiter.start()
    }
  }
}

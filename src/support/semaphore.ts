// A weighted semaphore whose callers are served in the order of their calls.

import { invariant } from '../errors.ts'
import type { Clock } from './ports/clock.ts'

interface Waiter {
  readonly weight: number
  readonly start: () => void
}

export interface Reservation extends Disposable {
  /** Changes the weight at once, even beyond the semaphore's limit. Later callers then wait for longer. */
  resize(weight: number): void
}

export class Semaphore {
  readonly #weightMax: number
  readonly #waiting = new Set<Waiter>()
  #weight = 0

  constructor(weightMax: number) {
    this.#weightMax = weightMax
  }

  /** The weight of all reservations. */
  get weight(): number {
    return this.#weight
  }

  /** Resolves once there is room for `weight`. Dispose of the result after the work. */
  reserve(weight: number): Promise<Disposable> {
    return new Promise((resolve) => this.#enqueue({ weight, start: () => resolve(this.#take(weight)) }))
  }

  /** Like `reserve`, but resolves with null if there was no room within `waitMs`. */
  reserveWithin(weight: number, waitMs: number, clock: Pick<Clock, 'after'>): Promise<Reservation | null> {
    if (this.#waiting.size === 0 && this.#fits(weight)) return Promise.resolve(this.#take(weight))
    return new Promise((resolve) => {
      const timer = clock.after(waitMs, () => {
        this.#waiting.delete(waiter)
        resolve(null)
        this.#startWaiting()
      })
      const start = (): void => {
        timer.cancel()
        resolve(this.#take(weight))
      }
      const waiter = { weight, start }
      this.#enqueue(waiter)
    })
  }

  #enqueue(waiter: Waiter): void {
    invariant(waiter.weight <= this.#weightMax, 'any work fits into an empty semaphore')
    this.#waiting.add(waiter)
    this.#startWaiting()
  }

  #fits(weight: number): boolean {
    return this.#weight + weight <= this.#weightMax
  }

  #take(weight: number): Reservation {
    this.#weight += weight
    let held = weight
    const resize = (wanted: number): void => {
      this.#weight += wanted - held
      held = wanted
      this.#startWaiting()
    }
    return { resize, [Symbol.dispose]: () => resize(0) }
  }

  #startWaiting(): void {
    for (const waiter of this.#waiting) {
      if (!this.#fits(waiter.weight)) return
      this.#waiting.delete(waiter)
      waiter.start()
    }
  }
}

// Remembers the keys whose rounds have collided with another proposer's, for as long as they stay hot. An outdated
// entry is harmless, because it only decides whether a write is forwarded.

import type { Clock } from '../../support/ports/clock.ts'

/** A key is forgotten after one or two periods in which it has neither collided nor been asked for. */
const PERIOD_MS = 1000

export class Collisions {
  readonly #clock: Clock
  #current = new Set<string>()
  #previous = new Set<string>()
  #periodEndsAt = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(id: string): void {
    this.#age()
    this.#current.add(id)
  }

  /** Whether the key is remembered, in which case it stays so for another period. */
  renew(id: string): boolean {
    this.#age()
    if (this.#previous.delete(id)) this.#current.add(id)
    return this.#current.has(id)
  }

  #age(): void {
    const now = this.#clock.monotonic()
    if (now < this.#periodEndsAt) return
    this.#previous = now < this.#periodEndsAt + PERIOD_MS ? this.#current : new Set()
    this.#current = new Set()
    this.#periodEndsAt = now + PERIOD_MS
  }
}

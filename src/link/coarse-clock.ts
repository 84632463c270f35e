// A `Clock` that groups timers into ticks, for code that sets a timer on every request and nearly always cancels it.
// Time readings are those of the underlying clock.
// Invariant: a callback never runs early, and at most one tick late.

import { Deadlines } from './deadlines.ts'
import type { Clock, Timer } from '../ports/clock.ts'

export class CoarseClock implements Clock {
  readonly #clock: Clock
  readonly #deadlines: Deadlines

  constructor(clock: Clock) {
    this.#clock = clock
    this.#deadlines = new Deadlines(clock)
  }

  now(): number {
    return this.#clock.now()
  }

  monotonic(): number {
    return this.#clock.monotonic()
  }

  after(delayMs: number, callback: () => void): Timer {
    return this.#deadlines.after(Math.max(0, delayMs), callback)
  }
}

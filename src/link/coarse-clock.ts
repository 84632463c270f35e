// A `Clock` that groups timers into ticks, for code that sets a timer on every request and nearly always cancels it.
// Time readings are those of the underlying clock.
// Invariant: a callback never runs early, and at most one tick late.
//
// A tick is a plain array in which cancelling clears a slot. A Map or Set with this much turnover leaves behind old
// hash tables that point to their successors, so their entries survive the young generation, and collecting them costs
// more than the work itself.

import type { Clock, Timer } from '../ports/clock.ts'

const TICK_MS = 8

interface Tick {
  readonly number: number
  readonly timer: Timer
  readonly waiting: (Deadline | undefined)[]
  open: number
}

class Deadline implements Timer {
  readonly expire: () => void
  readonly #clock: CoarseClock
  readonly #tick: Tick
  readonly #place: number

  constructor(clock: CoarseClock, tick: Tick, expire: () => void) {
    this.expire = expire
    this.#clock = clock
    this.#tick = tick
    this.#place = tick.waiting.push(this) - 1
    tick.open++
  }

  cancel(): void {
    const { waiting } = this.#tick
    if (waiting[this.#place] === undefined) return
    waiting[this.#place] = undefined
    if (--this.#tick.open === 0) this.#clock.drop(this.#tick)
  }
}

export class CoarseClock implements Clock {
  readonly #clock: Clock
  readonly #ticks = new Map<number, Tick>()
  /** The most recently used tick. Most callers use the same delay, so it usually matches. */
  #recent: Tick | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  now(): number {
    return this.#clock.now()
  }

  monotonic(): number {
    return this.#clock.monotonic()
  }

  after(delayMs: number, expire: () => void): Timer {
    const now = this.#clock.monotonic()
    const number = Math.ceil((now + Math.max(0, delayMs)) / TICK_MS)
    if (this.#recent?.number !== number) this.#recent = this.#ticks.get(number) ?? this.#begin(number, now)
    return new Deadline(this, this.#recent, expire)
  }

  #begin(number: number, now: number): Tick {
    const timer = this.#clock.after(number * TICK_MS - now, () => this.#expire(number))
    const tick = { number, timer, waiting: [], open: 0 }
    this.#ticks.set(number, tick)
    return tick
  }

  /** Discards a tick whose deadlines have all been cancelled. */
  drop(tick: Tick): void {
    if (this.#ticks.get(tick.number) !== tick) return
    tick.timer.cancel()
    this.#forget(tick)
  }

  #expire(number: number): void {
    const tick = this.#ticks.get(number)
    if (tick === undefined) return
    this.#forget(tick)
    for (let place = 0; place < tick.waiting.length; place++) {
      const due = tick.waiting[place]
      // A callback may cancel other deadlines of the same tick.
      tick.waiting[place] = undefined
      due?.expire()
    }
  }

  #forget(tick: Tick): void {
    this.#ticks.delete(tick.number)
    if (this.#recent === tick) this.#recent = null
  }
}

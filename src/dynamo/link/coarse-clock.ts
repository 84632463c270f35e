// A `Clock` that groups timers into ticks, for code that sets a timer on every request and nearly always cancels it.
// Time readings are those of the underlying clock.
// Invariant: a callback never runs early, and at most one tick late.
//
// All ticks share one timer of the underlying clock, which cancelling leaves alone. Otherwise requests that come one at
// a time would each set and clear a timer.
//
// A tick is a plain array in which cancelling clears a slot. A Map or Set with this much turnover leaves behind old
// hash tables that point to their successors, so their entries survive the young generation, and collecting them costs
// more than the work itself.

import type { Clock, Timer } from '../../support/ports/clock.ts'

const TICK_MS = 8
/** The longest that the timer is set for, so that it does not keep a process alive for cancelled deadlines. */
const SLEEP_MS_MAX = 128

interface Tick {
  readonly dueAt: number
  readonly waiting: (Deadline | undefined)[]
  open: number
}

class Deadline implements Timer {
  readonly expire: () => void
  readonly #tick: Tick
  readonly #place: number

  constructor(tick: Tick, expire: () => void) {
    this.expire = expire
    this.#tick = tick
    this.#place = tick.waiting.push(this) - 1
    tick.open++
  }

  cancel(): void {
    const { waiting } = this.#tick
    if (waiting[this.#place] === undefined) return
    waiting[this.#place] = undefined
    this.#tick.open--
  }
}

export class CoarseClock implements Clock {
  readonly #clock: Clock
  readonly #ticks = new Map<number, Tick>()
  /** The most recently used tick. Most callers use the same delay, so it usually matches. */
  #recent: Tick | null = null
  #timer: Timer | null = null
  /** When the timer fires. No tick is due earlier. */
  #wakeAt = Infinity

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
    const dueAt = Math.ceil((now + Math.max(0, delayMs)) / TICK_MS) * TICK_MS
    if (this.#recent?.dueAt !== dueAt) this.#recent = this.#ticks.get(dueAt) ?? this.#begin(dueAt, now)
    return new Deadline(this.#recent, expire)
  }

  #begin(dueAt: number, now: number): Tick {
    const tick = { dueAt, waiting: [], open: 0 }
    this.#ticks.set(dueAt, tick)
    this.#wakeBy(dueAt, now)
    return tick
  }

  #wakeBy(dueAt: number, now: number): void {
    const wakeAt = Math.min(dueAt, now + SLEEP_MS_MAX)
    if (wakeAt >= this.#wakeAt) return
    this.#timer?.cancel()
    this.#wakeAt = wakeAt
    this.#timer = this.#clock.after(wakeAt - now, () => this.#expire())
  }

  /** Runs the ticks that are due, and discards those whose deadlines have all been cancelled. */
  #expire(): void {
    const now = Math.max(this.#wakeAt, this.#clock.monotonic())
    this.#timer = null
    this.#recent = null
    this.#wakeAt = Infinity
    const due: Tick[] = []
    let next = Infinity
    for (const tick of this.#ticks.values()) {
      if (tick.open > 0 && tick.dueAt > now) next = Math.min(next, tick.dueAt)
      else {
        this.#ticks.delete(tick.dueAt)
        due.push(tick)
      }
    }
    if (next < Infinity) this.#wakeBy(next, now)
    // A callback may cancel other deadlines, whose slots are then empty.
    for (const { waiting } of due.sort((a, b) => a.dueAt - b.dueAt)) for (const deadline of waiting) deadline?.expire()
  }
}

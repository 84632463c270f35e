// The time for Redis's TIME. Rate limiters name a sorted set's members after it, so two scripts on one key must never
// get the same microsecond. The wall clock cannot ensure that: it has whole milliseconds, and differs between the
// nodes.
//
// So a reading is an event of the hybrid logical clock, which every peer message carries. A script that sees another's
// write then gets a later time, on whichever node it runs.

import { type HybridClock, hybridFromMs, microsFromHybrid } from '../../core/causality/hybrid-clock.ts'
import type { Clock } from '../../support/ports/clock.ts'

/**
 * The least time between two readings that count as events. An event advances the hybrid clock by almost this much, so
 * more frequent events would push it ahead and expire values early. No script is that short, but a pipelined TIME can
 * be.
 */
const EVENT_MS = 0.002
/** The largest fraction of a millisecond in a reading. It leaves room for a few more events within that millisecond. */
const FRACTION_MAX = 0.99

export class MicrosecondClock {
  readonly #clock: Clock
  readonly #hybrid: HybridClock
  /** The estimated wall time at zero on the monotonic clock, which supplies the fraction of a millisecond. */
  #originMs = 0
  #lastEventAt = -Infinity

  constructor(clock: Clock, hybrid: HybridClock) {
    this.#clock = clock
    this.#hybrid = hybrid
  }

  /** In microseconds since the epoch. */
  next(): number {
    const wallMs = this.#clock.now()
    const at = this.#clock.monotonic()
    if (at - this.#lastEventAt < EVENT_MS) return microsFromHybrid(this.#hybrid.read(wallMs))
    this.#lastEventAt = at
    const preciseMs = Math.min(Math.max(this.#originMs + at, wallMs), wallMs + FRACTION_MAX)
    this.#originMs = preciseMs - at
    return microsFromHybrid(this.#hybrid.tick(wallMs, hybridFromMs(preciseMs)))
  }
}

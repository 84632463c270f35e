// A hybrid logical clock (HLC; Kulkarni et al., OPODIS 2014) in one integer. It is never behind the wall clock or any
// timestamp that it has accepted, and it increases with every event. It decides last-writer-wins order and expiry.
// Callers pass in the wall time.

/** Units of 1/1024 ms since the epoch: the fraction is the logical part. A safe integer until the year 2248. */
export type HybridTime = number

const UNITS_PER_MS = 1024

/** The default bound on clock skew within a cluster. */
const CLOCK_BOUND_MS = 500

export function hybridFromMs(ms: number): HybridTime {
  return Math.floor(ms * UNITS_PER_MS)
}

/** Milliseconds since the epoch, rounded down. */
export function msFromHybrid(time: HybridTime): number {
  return Math.floor(time / UNITS_PER_MS)
}

/** Microseconds since the epoch, rounded down. Two events of one clock never get the same value. */
export function microsFromHybrid(time: HybridTime): number {
  return msFromHybrid(time) * 1000 + Math.floor(((time % UNITS_PER_MS) * 1000) / UNITS_PER_MS)
}

/** The earliest timestamp of a write that follows `time`. It leaves a gap for `expiryTimestampOf`. */
export function timestampAfter(time: HybridTime): HybridTime {
  return time + 2
}

/**
 * The timestamp of the tombstone that records a version's expiry: it beats that version, and no write that followed it.
 */
export function expiryTimestampOf(time: HybridTime): HybridTime {
  return time + 1
}

export class HybridClock {
  readonly #stepMs: number
  #last: HybridTime = 0
  #latestWallMs = 0

  /**
   * When the wall clock goes back by more than `stepMs`, hybrid time restarts from the wall clock. Otherwise a clock
   * that was far ahead for a moment would go on expiring values early and issuing timestamps that replicas refuse.
   */
  constructor(stepMs: number = Infinity) {
    this.#stepMs = stepMs
  }

  /**
   * Returns the timestamp of a new event: later than all earlier events and than `after`, the timestamp of a client's
   * context. A result more than `boundMs` ahead of the wall clock applies to this event only, so a client cannot drag
   * the clock forward.
   */
  tick(wallMs: number, after: HybridTime = 0, boundMs: number = CLOCK_BOUND_MS): HybridTime {
    this.#followStep(wallMs)
    const own = Math.max(hybridFromMs(wallMs), timestampAfter(this.#last))
    const time = Math.max(own, timestampAfter(after))
    this.#last = time <= hybridFromMs(wallMs + boundMs) ? time : own
    return time
  }

  /** Returns the current time without recording an event. */
  read(wallMs: number): HybridTime {
    this.#followStep(wallMs)
    this.#last = Math.max(hybridFromMs(wallMs), this.#last)
    return this.#last
  }

  /**
   * Advances to a timestamp received from a peer, and returns whether it was accepted. A timestamp more than `boundMs`
   * ahead of the local wall clock is rejected, so a runaway clock cannot drag the cluster forward.
   */
  observe(time: HybridTime, wallMs: number, boundMs: number): boolean {
    if (time > hybridFromMs(wallMs + boundMs)) return false
    this.#followStep(wallMs)
    if (time > this.#last) this.#last = time
    return true
  }

  #followStep(wallMs: number): void {
    const isStepBack = wallMs < this.#latestWallMs - this.#stepMs
    if (isStepBack) this.#last = hybridFromMs(wallMs)
    if (isStepBack || wallMs > this.#latestWallMs) this.#latestWallMs = wallMs
  }
}

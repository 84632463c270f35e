// Decides which clock samples and hybrid logical clock (HLC) times from peers this node accepts.

import type { HybridClock } from '../../../core/causality/hybrid-clock.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { ClockWatch } from './clock-watch.ts'

/**
 * A peer's time is adopted up to this many clock bounds ahead: a peer that is one bound ahead may itself have adopted
 * one more.
 */
export const TIME_AHEAD_BOUNDS = 2

export interface PeerClocksDeps {
  readonly self: string
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly clockWatch: ClockWatch
  readonly clockBoundMs: number
  readonly table: () => MemberTable | null
}

export class PeerClocks {
  readonly #deps: PeerClocksDeps

  constructor(deps: PeerClocksDeps) {
    this.#deps = deps
  }

  readonly hybridNow = (): number => this.#deps.hybrid.read(this.#deps.clock.now())

  /** Ignores samples from joining nodes, whose clocks may not be synchronized yet. */
  readonly sample = (member: string, offsetMs: number, rttMs: number): void => {
    const { table, clockWatch } = this.#deps
    if (table()?.transitions.mayPropose(member) !== false) clockWatch.sample(member, offsetMs, rttMs)
  }

  /**
   * Advances the HLC to a peer's time. Ignores a peer whose clock is beyond the bound. Other nodes ignore it too, so
   * they would refuse this node's timestamps if this node adopted its time.
   */
  readonly observe = (time: number, offsetMs: number | null): void => {
    const { hybrid, clock, clockBoundMs } = this.#deps
    if (offsetMs !== null && offsetMs > clockBoundMs) return
    hybrid.observe(time, clock.now(), TIME_AHEAD_BOUNDS * clockBoundMs)
  }

  /**
   * Whether this node's clock allows it to hold data. A joining node needs a correct clock to take over data. A node
   * that holds data is exempt: it may be leaving because of its clock.
   */
  readonly mayHoldData = (): boolean => {
    const { self, table, clockWatch } = this.#deps
    return !clockWatch.isOff || table()?.transitions.mayPropose(self) === true
  }
}

// Limits how often and for how long a member holds its replies, so that a client that asks for snapshots in a loop
// cannot starve the writers. It is a token bucket whose tokens are milliseconds of holding.

import type { Clock } from '../../support/ports/clock.ts'

/** The share of the time that holds may take in the long run. */
const TIME_SHARE = 1 / 5
/** Even a short hold costs this much, which allows four a second. */
const COST_MS_MIN = 50
/** What a member saves up while it is not asked: enough for twenty short holds. */
const CREDIT_MS_MAX = 1000

export class HoldAllowance {
  readonly #clock: Clock
  /** Negative after holds that were longer than the credit that was left. */
  #creditMs = CREDIT_MS_MAX
  #updatedAt = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Pays for a short hold, and returns false if the credit does not suffice. */
  tryBegin(): boolean {
    const now = this.#clock.monotonic()
    this.#creditMs = Math.min(CREDIT_MS_MAX, this.#creditMs + (now - this.#updatedAt) * TIME_SHARE)
    this.#updatedAt = now
    if (this.#creditMs < COST_MS_MIN) return false
    this.#creditMs -= COST_MS_MIN
    return true
  }

  /** Pays for the rest of a hold that has taken longer. */
  end(heldMs: number): void {
    this.#creditMs -= Math.max(0, heldMs - COST_MS_MIN)
  }
}

// Limits how often and for how long a member holds its replies, so that clients that ask for snapshots in a loop, or
// several at once, cannot starve the writers. Holds that overlap form one stretch. The rate is limited by a token bucket
// whose tokens are milliseconds of holding.
//
// Invariants: no stretch lasts longer than `HOLD_MS_MAX`, and a long one is followed by a gap of the same length.

import { invariant } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import { HOLD_MS_MAX } from './limits.ts'

/** The share of the time that holds may take in the long run. */
const TIME_SHARE = 1 / 5
/** Even a short hold costs this much, which allows four a second. */
const COST_MS_MIN = 50
/** What a member saves up while it is not asked: enough for twenty short holds. */
const CREDIT_MS_MAX = 1000
/** A write waits for up to three replies in a row, which shorter stretches delay by less than half a second in all. */
const LONG_STRETCH_MS = HOLD_MS_MAX / 2

export class HoldAllowance {
  readonly #clock: Clock
  /** Negative after a stretch that was longer than the credit that was left. */
  #creditMs = CREDIT_MS_MAX
  #updatedAt = -Infinity
  /** The holds of the current stretch that have not ended. */
  #holds = 0
  #stretchBeganAt = 0
  #gapEndsAt = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns how long a hold that begins now may last, or null if none may begin. Each hold must be ended. */
  begin(): number | null {
    const now = this.#clock.monotonic()
    this.#creditMs = Math.min(CREDIT_MS_MAX, this.#creditMs + (now - this.#updatedAt) * TIME_SHARE)
    this.#updatedAt = now
    if (this.#creditMs < COST_MS_MIN || now < this.#gapEndsAt) return null
    this.#creditMs -= COST_MS_MIN
    if (this.#holds === 0) this.#stretchBeganAt = now
    this.#holds++
    return Math.max(0, this.#stretchBeganAt + HOLD_MS_MAX - now)
  }

  end(): void {
    invariant(this.#holds > 0, 'a hold ends once')
    this.#holds--
    if (this.#holds > 0) return
    const now = this.#clock.monotonic()
    // A pause of the process makes a stretch seem longer than it has kept anyone waiting.
    const stretchMs = Math.min(now - this.#stretchBeganAt, HOLD_MS_MAX)
    this.#creditMs -= Math.max(0, stretchMs - COST_MS_MIN)
    if (stretchMs > LONG_STRETCH_MS) this.#gapEndsAt = now + stretchMs
  }
}

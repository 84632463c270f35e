// Limits how often and for how long a member holds its replies, so that clients that ask for snapshots in a loop, or
// several at once, cannot starve the writers. Holds that overlap form one stretch. The rate is limited by a token bucket
// whose tokens are milliseconds of holding. `rounds.ts` paces itself by the same rule.
//
// Invariants: no stretch lasts longer than `HOLD_MS_MAX`, and a long one is followed by a gap of the same length.

import { invariant } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import { HOLD_MS_MAX } from './limits.ts'

/** The share of the time that holds may take in the long run. */
const TIME_SHARE = 1 / 5
/** The minimum cost of a stretch, which allows four a second. */
const COST_MS_MIN = 50
/** The capacity of the token bucket: enough for twenty short stretches. */
const CREDIT_MS_MAX = 1000
/**
 * A stretch longer than this is followed by a gap. A write waits for up to three replies in a row, so shorter stretches
 * delay it by less than half a second in all.
 */
const LONG_STRETCH_MS = HOLD_MS_MAX / 2

export class HoldAllowance {
  readonly #clock: Clock
  /** The token balance at `#stretchBeganAt`. It is negative after a stretch that cost more than was left. */
  #creditMs = CREDIT_MS_MAX
  /** The number of holds in the current stretch that have not ended. */
  #holds = 0
  #stretchBeganAt = -Infinity
  #gapEndsAt = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** How long it is until a hold may begin. One may always join the current stretch. */
  get waitMs(): number {
    if (this.#holds > 0) return 0
    const now = this.#clock.monotonic()
    return Math.max(0, (COST_MS_MIN - this.#creditAt(now)) / TIME_SHARE, this.#gapEndsAt - now)
  }

  /** Begins a hold. Call only if `waitMs` is 0. Returns how long the hold may last. Each hold must be ended. */
  begin(): number {
    const now = this.#clock.monotonic()
    if (this.#holds === 0) {
      this.#creditMs = this.#creditAt(now) - COST_MS_MIN
      this.#stretchBeganAt = now
    }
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

  /** Gives up the credit that was saved up before the current stretch. */
  forfeitCredit(): void {
    this.#creditMs = Math.min(this.#creditMs, 0)
  }

  #creditAt(now: number): number {
    return Math.min(CREDIT_MS_MAX, this.#creditMs + (now - this.#stretchBeganAt) * TIME_SHARE)
  }
}

// A token bucket that holds one second of cost, with the queue of the calls that need it. `token-rate.ts` has two.
//
// A call is charged while it runs, so any number of calls could start together on a small balance. Therefore a running
// call holds a *deposit*, an estimate of what it has yet to be charged, and others queue while the deposits cover the
// balance. A deposit is never charged, so an estimate that is too high only makes calls start one after another.

/** A deposit lapses after this time, because a slower call waits for something and does not load the node. */
const DEPOSIT_MS_MAX = 250
/** The queue is checked at least this often, so that it follows a change of the rate. */
const CHECK_MS_MAX = 250

/** The leave for one call to run. A large call must carry it as `Principal.pass`, or it is charged as a small one. */
export interface Pass {
  readonly isLarge: boolean
  /** Lowers the deposit by a cost that has been charged. */
  readonly spend: (cost: number) => void
  /** Returns the rest of the deposit. It may be called more than once. */
  readonly end: () => void
}

interface Timers {
  monotonic(): number
  after(delayMs: number, callback: () => void): void
}

interface Waiter {
  readonly estimate: number
  readonly outwaitsDebt: boolean
  readonly resolve: (pass: Pass | null) => void
}

export class Allowance {
  #perSecond: number
  readonly #isLarge: boolean
  readonly #loop: Timers
  readonly #waiting = new Set<Waiter>()
  #balance: number
  #refilledAtMs: number
  /** A whole number, so that it returns to exactly 0. */
  #deposits = 0
  #isCheckScheduled = false

  constructor(perSecond: number, isLarge: boolean, loop: Timers) {
    this.#perSecond = this.#balance = perSecond
    this.#isLarge = isLarge
    this.#loop = loop
    this.#refilledAtMs = loop.monotonic()
  }

  get perSecond(): number {
    return this.#perSecond
  }

  get debt(): number {
    return Math.max(0, -this.#refill())
  }

  /** Applies a new rate from now on. A lower one does not make a debt last longer. */
  change(perSecond: number): void {
    this.#balance = this.#refill() * Math.min(1, perSecond / this.#perSecond)
    this.#perSecond = perSecond
  }

  charge(cost: number): void {
    this.#balance = this.#refill() - cost
  }

  /** A pass if a call may start at once. With an estimate of 0, it only checks for a debt. */
  tryEnter(estimate: number, skipsQueue = false): Pass | null {
    const isNext = estimate === 0 || skipsQueue || this.#waiting.size === 0
    return isNext && this.#refill() > (estimate === 0 ? 0 : this.#deposits) ? this.deposit(estimate) : null
  }

  /** Queues a call. Resolves with null after `waitMs`, or on a debt that the call does not outwait. */
  async enter(estimate: number, waitMs: number, outwaitsDebt: boolean): Promise<Pass | null> {
    const pass = this.tryEnter(estimate)
    if (pass !== null || (this.#refill() <= 0 && !outwaitsDebt)) return pass
    return new Promise((resolve) => {
      const waiter = { estimate, outwaitsDebt, resolve }
      this.#waiting.add(waiter)
      this.#loop.after(waitMs, () => this.#waiting.delete(waiter) && resolve(null))
      this.#admit()
    })
  }

  /** A pass, whatever the balance is. */
  deposit(estimate: number): Pass {
    let amount = Math.ceil(estimate)
    this.#deposits += amount
    const spend = (cost: number): void => {
      const spent = Math.min(amount, Math.ceil(cost))
      this.#deposits -= spent
      amount -= spent
    }
    const end = (): void => {
      spend(amount)
      this.#admit()
    }
    if (amount > 0) this.#loop.after(DEPOSIT_MS_MAX, end)
    return { isLarge: this.#isLarge, spend, end }
  }

  #admit(): void {
    for (const waiter of this.#waiting) {
      const balance = this.#refill()
      if (balance <= this.#deposits && (balance > 0 || waiter.outwaitsDebt)) return this.#scheduleCheck()
      this.#waiting.delete(waiter)
      waiter.resolve(balance > 0 ? this.deposit(waiter.estimate) : null)
    }
  }

  #scheduleCheck(): void {
    if (this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    this.#loop.after(Math.min(CHECK_MS_MAX, Math.ceil((1000 * this.debt) / this.#perSecond) || 10), () => {
      this.#isCheckScheduled = false
      this.#admit()
    })
  }

  #refill(): number {
    const nowMs = this.#loop.monotonic()
    this.#balance = Math.min(this.#perSecond, this.#balance + ((nowMs - this.#refilledAtMs) * this.#perSecond) / 1000)
    this.#refilledAtMs = nowMs
    return this.#balance
  }
}

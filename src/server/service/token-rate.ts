// The rate of one token on this node, and every decision about it. A front end describes a call and asks for a `Pass`.
// Whatever has a pass runs to its end, so a batch or page is never cut short.
//
// The cost of a call (`costs.ts`) is known only when it has ended, so a call starts while the balance is positive, and
// may leave a *debt*. With one balance, a single listing would stop all of a tenant's calls. So there are two, with the
// same rate. *Small* calls pay into both, but need only their own. *Large* calls pay into the other, and need that.
//
// Small calls at the full rate would keep that one in debt for ever, so they pay only `SMALL_SHARE` of their cost there.
// In the long run, a token therefore gets at most 1.1 times its rate, and its large calls at least a tenth of the rate.

import type { EventLoop } from './admission.ts'
import { Allowance, type Pass } from './allowance.ts'

export const RATE_MAX = 1_000_000_000
export const BYTES_PER_UNIT = 4096
/** A token with a rate lists this many keys at a time, with a pause between, because other tenants wait behind each step. */
export const RATED_SLICE_KEYS = 64
export const RATED_SLICE_PAUSE_MS = 2
/** The most keys in a rated token's page that cannot be built in slices, because other tenants wait meanwhile. */
export const RATED_PAGE_KEYS_MAX = 256
/** The longest that a call should wait, to start and to be refused together, unless it can wait without a limit. */
export const HOLD_MS_MAX = 1000

const SMALL_KEYS_MAX = 100
const SMALL_BYTES_MAX = 64 * 1024
const SMALL_SHARE = 0.9
/** The time over which the pace of small calls is averaged. */
const PACE_MS = 2000
/** The estimate for a page, or a large body whose keys are not counted yet: a thousand small keys with their values. */
const PAGE_COST = 2000
const FEED_WORK_PER_SECOND_MIN = 2000
/** The time between two refusals. A body adds to it, because the node must read that to discard it. */
const REFUSAL_MS = 100
const REFUSED_BYTES_PER_MS = 4096
/** The time between two renewals beyond the rate, and the longest wait for that, which a lock must outlast. */
const RENEWAL_MS = 5
const RENEWAL_HOLD_MS_MAX = 250

/** What a front end knows about a call before it runs. */
export interface RatedCall {
  /**
   * `keys` names its keys. `page` is a page of a listing, scan or feed, or a delete by prefix. `renewal` keeps or releases
   * a lock, a lease or a snapshot.
   */
  readonly kind: 'keys' | 'page' | 'renewal'
  readonly keys?: number
  /** The size of the request. */
  readonly bytes?: number
  /** The number of Lua scripts that it runs. */
  readonly scripts?: number
  /** Whether it may wait for a change or a lease. It then needs no deposit, because it does not load the node meanwhile. */
  readonly mayIdle?: boolean
}

export function isLargeSize(keys: number, bytes: number): boolean {
  return keys > SMALL_KEYS_MAX || bytes > SMALL_BYTES_MAX
}

export function isLarge({ kind, keys = 1, bytes = 0 }: RatedCall): boolean {
  return kind === 'page' || (kind === 'keys' && isLargeSize(keys, bytes))
}

export class TokenRate {
  /** The bucket that the token used last. A refusal that names no bucket is counted there. */
  lastBucket = '*'
  readonly #loop: EventLoop
  readonly #small: Allowance
  readonly #large: Allowance
  /** The cost of a small call's last read. No small deposit is less, because a request does not show a value's size. */
  #lastRead = 0
  /**
   * The deposit for a script, whose text does not show its run time. It starts high, so that a pipeline of slow scripts
   * cannot start before the first is charged, and halves with each quicker one. It is at most half the rate.
   */
  #scriptCost: number
  /** What small calls have cost in a second, as of `atMs`. It decays exponentially. */
  readonly #pace = { perSecond: 0, atMs: 0 }
  /** When the next refusal, and the next renewal beyond the rate, is due. */
  readonly #dueAtMs = { refusal: 0, renewal: 0 }

  constructor(perSecond: number, loop: EventLoop) {
    this.#loop = loop
    this.#small = new Allowance(perSecond, false, loop)
    this.#large = new Allowance(perSecond, true, loop)
    this.#scriptCost = perSecond / 2
  }

  get perSecond(): number {
    return this.#small.perSecond
  }

  /** The most keys in a page of a feed. A page that takes the token long to pay for would load the node in bursts. */
  get feedPageKeysMax(): number {
    return Math.min(RATED_PAGE_KEYS_MAX, Math.max(RATED_SLICE_KEYS, Math.floor(this.perSecond / 4)))
  }

  /** The partitions and keys that its feed pages may examine in a second (`watch/feed-turns.ts`). */
  get feedWorkPerSecond(): number {
    return Math.max(FEED_WORK_PER_SECOND_MIN, this.perSecond)
  }

  change(perSecond: number): void {
    this.#small.change(perSecond)
    this.#large.change(perSecond)
  }

  /**
   * A pass if the call may start at once. `held` is the pass that the call got when less was known about it. It ends,
   * and the call keeps its place before those that wait.
   */
  tryEnter(call: RatedCall, held?: Pass): Pass | null {
    held?.spend(Infinity)
    const pass = this.#allowanceOf(call).tryEnter(this.#estimateOf(call), held !== undefined)
    held?.end()
    return pass
  }

  /**
   * Waits up to `waitMs` for the token's running calls, and resolves with null after that or on a debt. A renewal always
   * passes. Beyond the rate renewals are spaced out, because any conditional touch or delete may look like one.
   */
  async enter(call: RatedCall, waitMs: number): Promise<Pass | null> {
    if (call.kind !== 'renewal') return this.#allowanceOf(call).enter(this.#estimateOf(call), waitMs, false)
    if (this.#small.debt > 0)
      await this.#spaceOut('renewal', (call.keys ?? 1) * RENEWAL_MS, Math.min(RENEWAL_HOLD_MS_MAX, waitMs))
    return this.#small.deposit(0)
  }

  /** Waits, also through a debt, for as long as the call is wanted. An unwanted call must not run on its pass. */
  async waitToEnter(call: RatedCall, isWanted: () => boolean): Promise<Pass> {
    const allowance = this.#allowanceOf(call)
    let pass = call.kind === 'renewal' ? await this.enter(call, HOLD_MS_MAX) : null
    while (pass === null && isWanted()) pass = await allowance.enter(this.#estimateOf(call), HOLD_MS_MAX, true)
    return pass ?? allowance.deposit(0)
  }

  /** Delays a refusal by up to `waitMs`, because callers that ignore its advice would load the node with refusals. */
  holdRefusal({ bytes = 0 }: RatedCall, waitMs: number): Promise<void> {
    return this.#spaceOut('refusal', REFUSAL_MS + bytes / REFUSED_BYTES_PER_MS, waitMs)
  }

  /** The time until no debt stops the call, if the token's small calls keep their pace. 0 without a debt. */
  debtMsOf(call: RatedCall): number {
    const taken = isLarge(call) ? SMALL_SHARE * Math.min(this.perSecond, this.#smallPace()) : 0
    return (1000 * this.#allowanceOf(call).debt) / (this.perSecond - taken)
  }

  /**
   * Charges a part of a call's cost. A call without a pass is small. `isOutsize` says that this part alone would make a
   * call large, as a large value does. It then counts as large if a large call could have started. Otherwise it counts as
   * small, or reads of large values would never have to wait.
   */
  charge(cost: number, pass?: Pass, isOutsize = false, isRead = false): void {
    pass?.spend(cost)
    if (pass?.isLarge || (isOutsize && this.#large.debt === 0)) return this.#large.charge(cost)
    this.#small.charge(cost)
    this.#large.charge(SMALL_SHARE * cost)
    this.#pace.perSecond = this.#smallPace() + (1000 * cost) / PACE_MS
    if (isRead) this.#lastRead = cost
  }

  /** Charges the run time of a script. */
  chargeScript(cost: number, pass?: Pass): void {
    this.#scriptCost = Math.min(this.perSecond / 2, Math.max(cost, this.#scriptCost / 2))
    this.charge(cost, pass, isLargeSize(cost, 0))
  }

  #allowanceOf(call: RatedCall): Allowance {
    return isLarge(call) ? this.#large : this.#small
  }

  /** A small call's estimate is the least that it is likely to cost, so that it makes no other wait within the rate. */
  #estimateOf(call: RatedCall): number {
    const { kind, keys, bytes = 0, scripts = 0, mayIdle } = call
    if (mayIdle || kind === 'renewal') return 0
    const least = (keys ?? 1) + bytes / BYTES_PER_UNIT + scripts * this.#scriptCost
    if (!isLarge(call)) return Math.max(least, this.#lastRead)
    return keys === undefined || kind === 'page' ? Math.max(least, PAGE_COST) : least
  }

  #smallPace(): number {
    const nowMs = this.#loop.monotonic()
    this.#pace.perSecond *= Math.exp((this.#pace.atMs - nowMs) / PACE_MS)
    this.#pace.atMs = nowMs
    return this.#pace.perSecond
  }

  /** Waits until the next of this kind is due, and moves that time on by `gapMs`. */
  async #spaceOut(kind: 'refusal' | 'renewal', gapMs: number, waitMsMax: number): Promise<void> {
    const nowMs = this.#loop.monotonic()
    const backlogMs = Math.max(0, this.#dueAtMs[kind] - nowMs)
    this.#dueAtMs[kind] = nowMs + Math.min(HOLD_MS_MAX, backlogMs + gapMs)
    // The clock's fraction is a jitter. It keeps callers that have reached the limit together from returning together.
    const waitMs = Math.min(backlogMs, waitMsMax * (1 - (nowMs % 1) / 4))
    if (waitMs > 0) await new Promise<void>((resolve) => this.#loop.after(waitMs, resolve))
  }
}

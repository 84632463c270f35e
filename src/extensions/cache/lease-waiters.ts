// The reads that wait on this node for another caller's lease to end. All waiters of one key share one poll of its lease
// owner. Polling keeps no state at the owner, so it survives the owner's crash. It also detects every way in which a lease
// ends: the holder's write, any other write, a release or expiry. The pause between polls is at most an eighth of the time
// waited so far, which bounds the delay that polling adds.
//
// Invariant: a waiter does no work. It holds a timer and nothing else, and does not count as a request in flight.

import { type Clock, sleep } from '../../support/ports/clock.ts'
import { type Tenant, TenantShares } from '../../support/tenant-shares.ts'

export const WAITERS_MAX = 10_000
/** The most keys with waiters. Each costs up to ten small peer requests a second. */
export const AWAITED_KEYS_MAX = 1000

const PAUSE_MS = { min: 5, max: 100, share: 1 / 8 }

export interface LeaseWaitersDeps {
  readonly clock: Clock
  /** False once the node drains or stops. */
  readonly isReady: () => boolean
}

type Wake = () => void

export class LeaseWaiters {
  readonly #deps: LeaseWaitersDeps
  readonly #byKey = new Map<string, Set<Wake>>()
  readonly #waiterShares = new TenantShares(WAITERS_MAX)
  /** A key counts for the tenant whose read began its poll. */
  readonly #keyShares = new TenantShares(AWAITED_KEYS_MAX)
  count = 0

  constructor(deps: LeaseWaitersDeps) {
    this.#deps = deps
  }

  /**
   * Resolves when `isTaken` turns false, the node is no longer ready, the deadline passes or `signal` aborts. Returns null
   * if a limit or the tenant's share of it is reached.
   */
  wait(
    id: string,
    isTaken: () => Promise<boolean>,
    deadlineAt: number,
    signal: AbortSignal,
    tenant?: Tenant,
  ): Promise<void> | null {
    const { clock } = this.#deps
    const known = this.#byKey.get(id)
    if (this.count >= WAITERS_MAX || (!known && this.#byKey.size >= AWAITED_KEYS_MAX)) return null
    if (!this.#waiterShares.hasRoom(tenant, WAITERS_MAX - this.count)) return null
    if (!known && !this.#keyShares.hasRoom(tenant, AWAITED_KEYS_MAX - this.#byKey.size)) return null
    if (signal.aborted) return Promise.resolve()
    const waiters = known ?? new Set()
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        signal.removeEventListener('abort', wake)
        waiters.delete(wake)
        this.count--
        this.#waiterShares.release(tenant)
        resolve()
      }
      const timer = clock.after(Math.max(0, deadlineAt - clock.monotonic()), wake)
      signal.addEventListener('abort', wake)
      waiters.add(wake)
      this.count++
      this.#waiterShares.take(tenant)
      if (!known) void this.#watch(id, waiters, isTaken, tenant)
    })
  }

  async #watch(id: string, waiters: Set<Wake>, isTaken: () => Promise<boolean>, tenant: Tenant): Promise<void> {
    const { clock, isReady } = this.#deps
    const startedAt = clock.monotonic()
    this.#byKey.set(id, waiters)
    this.#keyShares.take(tenant)
    do {
      const pauseMs = (clock.monotonic() - startedAt) * PAUSE_MS.share
      await sleep(clock, Math.min(PAUSE_MS.max, Math.max(PAUSE_MS.min, pauseMs)))
    } while (waiters.size > 0 && isReady() && (await isTaken()))
    this.#byKey.delete(id)
    this.#keyShares.release(tenant)
    for (const wake of waiters) wake()
  }
}

// The rule by which tenants share a pool, such as the places of feed readers. A *tenant* is a token with a rate.
//
// A fixed share for each would either waste the pool or let a few tenants fill it. So a tenant may hold half as much as
// is still free, like a queue in a switch's shared buffer (Choudhury and Hahne, "Dynamic Queue Length Thresholds"). The
// last quarter of the pool does not count as free, so tokens without a rate have it however many tenants there are. One
// tenant thus gets a quarter of the pool, and each further one a third of what the earlier ones have left to tenants.

/** The name of a token with a rate, which is the same on every member. Undefined for any other caller. */
export type Tenant = string | undefined

/** The part of a pool that all tenants together may hold. */
const TENANTS_SHARE = 3 / 4
/** What one tenant may hold, as a part of what is still free. */
const FREE_SHARE = 1 / 2

/** Counts what the tenants hold of one pool. The pool itself enforces its size, which alone limits other callers. */
export class TenantShares {
  readonly #held = new Map<string, number>()
  /** What is left for all tenants. */
  #left: number

  constructor(size: number) {
    this.#left = size * TENANTS_SHARE
  }

  heldBy(tenant: Tenant): number {
    return tenant === undefined ? 0 : (this.#held.get(tenant) ?? 0)
  }

  /** Whether the tenant may take more. `free` is what nobody holds, if other callers use the same pool. */
  hasRoom(tenant: Tenant, free: number = Infinity): boolean {
    return tenant === undefined || this.heldBy(tenant) < FREE_SHARE * Math.min(free, this.#left)
  }

  take(tenant: Tenant, amount: number = 1): void {
    if (tenant === undefined) return
    const held = this.heldBy(tenant) + amount
    if (held > 0) this.#held.set(tenant, held)
    else this.#held.delete(tenant)
    this.#left -= amount
  }

  release(tenant: Tenant, amount: number = 1): void {
    this.take(tenant, -amount)
  }
}

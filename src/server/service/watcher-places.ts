// The places that limit the watches and feed readers of a node. A feed reader takes one of each kind.

import { type Tenant, TenantShares } from '../../support/tenant-shares.ts'
import { FEED_READERS_MAX } from './limits.ts'
import { type Rejected, rejected } from './requests.ts'

export type WatcherKind = 'watch' | 'changes'

interface Pool {
  /** What its places are for, in the plural. */
  readonly name: string
  readonly shares: TenantShares
  readonly size: number
  free: number
}

export class WatcherPlaces {
  readonly #pools: Readonly<Record<WatcherKind, readonly Pool[]>>

  constructor(watchersMax: number) {
    const all = newPool('watchers', watchersMax)
    this.#pools = { watch: [all], changes: [all, newPool('readers of change feeds', FEED_READERS_MAX)] }
  }

  /** Null if there is a place. */
  refusalOf(kind: WatcherKind, tenant: Tenant): Rejected | null {
    for (const { name, shares, size, free } of this.#pools[kind]) {
      if (free <= 0) return tooMany(`this node already serves its limit of ${size} ${name}; use another node or retry`)
      if (shares.hasRoom(tenant, free)) continue
      return tooMany(
        `the token "${tenant}" has a rate, and its ${shares.heldBy(tenant)} ${name} are its whole share of this node's ${size}; close some of them, use another node or retry`,
      )
    }
    return null
  }

  take(kind: WatcherKind, tenant: Tenant): void {
    for (const pool of this.#pools[kind]) {
      pool.free--
      pool.shares.take(tenant)
    }
  }

  release(kind: WatcherKind, tenant: Tenant): void {
    for (const pool of this.#pools[kind]) {
      pool.free++
      pool.shares.release(tenant)
    }
  }
}

function newPool(name: string, size: number): Pool {
  return { name, shares: new TenantShares(size), size, free: size }
}

function tooMany(detail: string): Rejected {
  return rejected('too-many-watchers', detail)
}

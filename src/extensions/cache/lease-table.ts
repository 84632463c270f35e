// The leases that this node has granted as the first reachable primary replica of their keys. They live in memory only:
// a forgotten lease costs one more computation, and never a wrong value (`coordinator/write/lease-write.ts`).

import type { HybridTime } from '../../core/causality/hybrid-clock.ts'
import { LEASE_MS_MAX } from '../../core/causality/lease-token.ts'
import { hash64, hexOf } from '../../core/hash64.ts'
import { idOf, type KeyName } from '../../core/ring/partition.ts'
import type { LeaseRequest } from './model/messages.ts'

/** Beyond this many leases, the one that was granted or renewed longest ago is forgotten. */
export const LEASES_MAX = 65_536

export interface LeaseTableDeps {
  readonly monotonic: () => number
  /** The timestamp of the version that this node's replica holds, or else its eviction mark. */
  readonly latestTimestamp: (name: KeyName) => HybridTime
  /** Whether the member has no link to this node, or has long been silent. */
  readonly isAway: (member: string) => boolean
}

interface Entry {
  readonly id: number
  readonly endsAt: number
  /**
   * The member through which the lease was granted or last renewed, or null for this node. The lease is void while that
   * member is away, because the grant may never have reached its holder, who then asks again.
   */
  readonly via: string | null
  /**
   * The timestamp that the holder's write will have, or null until the lease is confirmed. The lease is void once this
   * replica reaches that timestamp, because it would refuse the write.
   */
  readonly writeTimestamp: HybridTime | null
}

export class LeaseTable {
  readonly #deps: LeaseTableDeps
  /**
   * The leases by the hash of the name, so that an entry's size does not depend on the key. Least recently renewed
   * first.
   */
  readonly #entries = new Map<string, Entry>()

  constructor(deps: LeaseTableDeps) {
    this.#deps = deps
  }

  /**
   * Applies the request, and returns whether another holder has the key's lease. In that case the request has no
   * effect.
   */
  handle(request: Omit<LeaseRequest, 'type'>, via: string | null = null): boolean {
    const { action, id, leaseMs, writeTimestamp } = request
    const now = this.#deps.monotonic()
    const name = hexOf(hash64(idOf(request)))
    const entry = this.#entries.get(name)
    const isOfOther = entry !== undefined && entry.id !== id
    if (isOfOther && entry.endsAt > now && !this.#isVoid(entry, request)) return true
    if (action === 'check' || (action === 'confirm' && entry?.id !== id)) return false
    this.#entries.delete(name)
    if (leaseMs === 0) return false
    for (const [other, { endsAt }] of this.#entries) {
      if (endsAt > now && this.#entries.size < LEASES_MAX) break
      this.#entries.delete(other)
    }
    this.#entries.set(name, { id, endsAt: now + Math.min(leaseMs, LEASE_MS_MAX), via, writeTimestamp })
    return false
  }

  #isVoid({ via, writeTimestamp }: Entry, name: KeyName): boolean {
    if (via !== null && this.#deps.isAway(via)) return true
    return writeTimestamp !== null && this.#deps.latestTimestamp(name) >= writeTimestamp
  }
}

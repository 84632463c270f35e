// Caches partition placements in the catalog. A placement derives from the whole history of ring layouts, and replaying
// a hundred changes would add about a second to every start.
// Invariant: the cache only saves time. A lost entry is recomputed with the same result.

import { rememberPlacement } from '../../core/ring/placement.ts'
import type { Ring } from '../../core/ring/ring.ts'
import type { Storage } from '../storage/storage.ts'

/** Prefix of the catalog keys; the replication factor follows. */
const PLACEMENT = 'placement/'
/** Fewer changes than this are cheap to replay. */
const CHANGES_MIN = 16

export class PlacementCache {
  readonly #storage: Storage
  /** The number of layouts behind the cached placement, by replication factor. */
  readonly #layoutCounts = new Map<number, number>()

  constructor(storage: Storage) {
    this.#storage = storage
  }

  /** Loads the cached placements. Call before the first ring lookup. */
  load(partitions: number): void {
    for (const name of this.#storage.catalogNames(PLACEMENT))
      rememberPlacement(this.#storage.catalog(name) as Uint8Array, partitions)
  }

  /** Stores each placement whose cached copy is at least `CHANGES_MIN` layouts old. Throws `storage-failed`. */
  keep(ring: Ring, replicationFactors: readonly number[]): void {
    if (ring.pending) return
    for (const n of replicationFactors) {
      if (ring.layoutCount - (this.#layoutCounts.get(n) ?? 0) < CHANGES_MIN) continue
      this.#storage.setCatalog(`${PLACEMENT}${n}`, ring.placement(n))
      this.#layoutCounts.set(n, ring.layoutCount)
    }
  }
}

// Where keys lie follows from all changes that there ever were: after a hundred of them a start would take a second longer. So now and then it
// is written down. Invariant: this only saves time; whatever is lost of it is computed anew, and comes out the same.

import { rememberPlacement } from '../core/ring/placement.ts'
import type { Ring } from '../core/ring/ring.ts'
import type { Storage } from '../storage/storage.ts'

/** And a replication factor. */
const PLACEMENT = 'placement/'
/** After fewer changes it is soon computed anew. */
const CHANGES_MIN = 16

export class PlacementCache {
  readonly #storage: Storage
  /** By replication factor: the ring's version of which the placement was kept. */
  readonly #versions = new Map<number, number>()

  constructor(storage: Storage) {
    this.#storage = storage
  }

  /** Before a ring is asked. */
  load(partitions: number): void {
    for (const name of this.#storage.catalogNames(PLACEMENT))
      rememberPlacement(this.#storage.catalog(name) as Uint8Array, partitions)
  }

  /** Those that are due. Throws `storage-failed`. */
  keep(ring: Ring, replicationFactors: readonly number[]): void {
    if (ring.pending) return
    for (const n of replicationFactors) {
      if (ring.version - (this.#versions.get(n) ?? 0) < CHANGES_MIN) continue
      this.#storage.setCatalog(`${PLACEMENT}${n}`, ring.placement(n))
      this.#versions.set(n, ring.version)
    }
  }
}

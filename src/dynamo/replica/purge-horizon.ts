// The latest time up to which this replica has purged expired values. It is durable, because after a restart and a
// backward clock step the replica would otherwise mistake a purged value for a lost one, and restore it from a peer.

import { writtenExpiryOf } from '../../core/causality/expiry-marker.ts'
import type { Version } from '../../core/causality/version.ts'
import type { Storage } from '../storage/storage.ts'

const CATALOG_KEY = 'purge-horizon'
/** The horizon is rounded up to this step, so that it needs at most one WAL entry per step. */
const STEP_MS = 1000

export class PurgeHorizon {
  readonly #storage: Storage
  #ms: number

  constructor(storage: Storage) {
    this.#storage = storage
    this.#ms = Number(storage.catalogText(CATALOG_KEY)) || 0
  }

  get ms(): number {
    return this.#ms
  }

  /**
   * Raises the horizon to `toMs` if any of `versions` expires by then. Call it before they are purged, so that the WAL
   * holds no purge beyond the horizon.
   */
  advance(versions: readonly Version[], toMs: number): void {
    if (!versions.map(writtenExpiryOf).some((atMs) => atMs !== null && atMs > this.#ms && atMs <= toMs)) return
    this.#ms = Math.ceil(toMs / STEP_MS) * STEP_MS
    this.#storage.setCatalog(CATALOG_KEY, Buffer.from(String(this.#ms)))
  }
}

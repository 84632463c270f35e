// Keeps the watermarks (`disk-watermarks.ts`) in the catalog, so that an old copy is noticed after a power cut too.
//
// A watermark is stored one to two intervals after it was seen. That lag forgives a disk that has lied about its last
// syncs, and a set of snapshots that is almost of one instant. A purge cannot wait for it: a directory without the
// tombstone would bring the deleted value back.
//
// Each stored watermark lengthens this node's own log, which its peers would store in turn, for ever. So heartbeats
// leave those entries out, and an idle cluster comes to rest.
//
// Invariant: a stored watermark was durable on its member, so the directories of one instant never refuse each other.

import type { RunPosition } from '../../../support/protocol/history-messages.ts'
import { type Lsn, type Storage, tryToStore } from '../../storage/storage.ts'

/** Catalog key prefix, followed by the member's name; the value is the watermark as JSON. */
const CATALOG_PREFIX = 'disk-watermark/'

/** The last run of a member's storage that this node has seen, with the highest durable LSN that the run reported. */
export interface DiskWatermark extends RunPosition {
  readonly storage: string
}

/** By member. A watermark is replaced by a new object whenever it changes. */
type Watermarks = ReadonlyMap<string, DiskWatermark>

export type Catalog = Pick<Storage, 'catalogNames' | 'catalogText' | 'setCatalog' | 'lastLsn'>

export class StoredWatermarks {
  readonly #storage: Catalog
  readonly #stored = new Map<string, DiskWatermark>()
  /** The watermarks as they were at the last call of `storeAged`. */
  #aged: Watermarks = new Map()
  /** The latest unbroken sequence of log entries that only store watermarks. */
  #ownEntries = { after: 0, last: 0 }

  constructor(storage: Catalog) {
    this.#storage = storage
    for (const key of storage.catalogNames(CATALOG_PREFIX))
      this.#stored.set(key.slice(CATALOG_PREFIX.length), JSON.parse(storage.catalogText(key) ?? '') as DiskWatermark)
  }

  get all(): Watermarks {
    return this.#stored
  }

  /** Stores the watermarks of the previous call, and deletes those of members that are not in `latest`. */
  storeAged(latest: Watermarks): void {
    for (const member of this.#stored.keys()) if (!latest.has(member)) this.#store(member, null)
    for (const [member, watermark] of this.#aged) if (latest.has(member)) this.#store(member, watermark)
    this.#aged = latest
  }

  /** Stores the watermarks at once. They are durable no later than the next change of the storage. */
  storeNow(latest: Watermarks): void {
    for (const [member, watermark] of latest) this.#store(member, watermark)
    this.#aged = latest
  }

  /** The LSN to report in place of `lsn`, without the entries at the end that only store watermarks. */
  withoutOwnEntries(lsn: Lsn): Lsn {
    const { after, last } = this.#ownEntries
    return lsn > last ? lsn : Math.min(lsn, after)
  }

  #store(member: string, watermark: DiskWatermark | null): void {
    if (this.#stored.get(member) === watermark) return
    const { lastLsn } = this.#storage
    const after = lastLsn === this.#ownEntries.last ? this.#ownEntries.after : lastLsn
    tryToStore(() => {
      const bytes = watermark && Buffer.from(JSON.stringify(watermark))
      this.#ownEntries = { after, last: this.#storage.setCatalog(CATALOG_PREFIX + member, bytes) }
      if (watermark) this.#stored.set(member, watermark)
      else this.#stored.delete(member)
    })
  }
}

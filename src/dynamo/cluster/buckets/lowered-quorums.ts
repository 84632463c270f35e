// Remembers a bucket's earlier `w` from the moment that this node learns of a lower one until a cover has it too.
//
// Any node can lower `w`, also one that is cut off. The others would not know that a write can now be on that node alone,
// so their strict reads would miss it, and they might remove the node. Until a cover has the new settings, a write is
// therefore acknowledged with the lower `w`, but is strict only if it meets the earlier one.

import type { BucketEntry } from '../../../core/membership/bucket-entries.ts'
import type { Level } from '../../../core/membership/bucket-settings.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { reportIfBug } from '../../../errors.ts'
import { type Storage, tryToStore } from '../../storage/storage.ts'
import type { BucketCatalog } from './bucket-catalog.ts'
import type { BucketPeers } from './bucket-peers.ts'

/** Catalog key prefix, followed by the bucket's name; the value is the earlier `w` as JSON. */
const CATALOG_PREFIX = 'earlier-w/'

export class LoweredQuorums {
  readonly #storage: Storage
  readonly #catalog: BucketCatalog
  readonly #peers: BucketPeers
  readonly #earlier = new Map<string, Level>()

  constructor(storage: Storage, catalog: BucketCatalog, peers: BucketPeers) {
    this.#storage = storage
    this.#catalog = catalog
    this.#peers = peers
    for (const key of storage.catalogNames(CATALOG_PREFIX))
      this.#earlier.set(key.slice(CATALOG_PREFIX.length), JSON.parse(storage.catalogText(key) ?? '') as Level)
    catalog.onChange((bucket, before, after) => this.#noteChange(bucket, before, after))
  }

  /** The `w` that the other members may still rely on; undefined if a cover has the present one. */
  earlierW(bucket: string): Level | undefined {
    return this.#earlier.size === 0 ? undefined : this.#earlier.get(bucket)
  }

  /** Sends the table to the reachable members, and forgets each earlier `w` if they are a cover of its bucket. */
  async confirm(): Promise<void> {
    if (this.#earlier.size === 0) return
    const sent = [...this.#earlier].map(([bucket, w]) => ({ bucket, w, entry: this.#catalog.entryOf(bucket) }))
    const { others, unreachable } = this.#peers
    const silent = await this.#peers.exchangeTables(others.filter((member) => !unreachable.includes(member)))
    for (const { bucket, w, entry } of sent) {
      const isUnchanged = this.#catalog.entryOf(bucket).settings.w === entry.settings.w
      if (isUnchanged && this.#peers.isCoverWithout({ ...entry.settings, w }, [...unreachable, ...silent]))
        this.#set(bucket, undefined)
    }
  }

  #noteChange(bucket: string, before: BucketEntry | undefined, { settings, revision, generation }: BucketEntry): void {
    const known = before && before.revision > 0 ? before : this.#catalog.unconfigured(generation)
    const earlier = this.#earlier.get(bucket) ?? known.settings.w
    // Revision 1 is the creation, on which a cover has agreed.
    const isLowered = revision > 1 && effectiveQuorum(settings.w, settings.n) < effectiveQuorum(earlier, settings.n)
    this.#set(bucket, isLowered ? earlier : undefined)
    if (isLowered) this.confirm().catch(reportIfBug)
  }

  #set(bucket: string, w: Level | undefined): void {
    if (this.#earlier.get(bucket) === w) return
    if (w === undefined) this.#earlier.delete(bucket)
    else this.#earlier.set(bucket, w)
    const bytes = w === undefined ? null : Buffer.from(JSON.stringify(w))
    tryToStore(() => this.#storage.setCatalog(CATALOG_PREFIX + bucket, bytes))
  }
}

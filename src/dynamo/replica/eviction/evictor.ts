// Keeps a node's eviction buckets within their budgets: each within its `maxBytes`, and all together within the memory
// that the other buckets leave. Every write makes room for itself first. A background task reclaims expired records,
// and catches up when a budget has shrunk.
//
// Invariant: only records of buckets with `eviction` are ever removed.

import type { KeyState } from '../../../core/causality/key-state.ts'
import { valueLengthOf } from '../../../core/causality/value-ref.ts'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import type { KeyName } from '../../../core/ring/partition.ts'
import type { PartitionIndexes } from '../partition-index.ts'
import { bringsValue } from '../write-limits.ts'
import { CacheBucket, type CacheBucketDeps, KEY_OVERHEAD_BYTES } from './cache-bucket.ts'

/** The settings of the buckets with eviction, by the name under which they are stored. */
export type CacheSettingsTable = ReadonlyMap<string, BucketSettings>

export interface EvictorDeps extends CacheBucketDeps {
  readonly indexes: Pick<PartitionIndexes, 'leaveOut'>
  readonly nowMs: () => number
}

/** The share of a bucket's budget, and of the node's hint budget, that the bucket's hints may take. */
const HINT_SHARE = { ofBucket: 0.05, ofHints: 0.25 }
/** A write evicts at most twice its own size plus this, so that no single request absorbs a budget reduction. */
const CATCH_UP_BYTES = 4096

/** The typical size of a memtable item beyond its key and value. */
const RECORD_OVERHEAD_BYTES = 32

const NO_BUCKETS: CacheSettingsTable = new Map()

export class Evictor {
  readonly #deps: EvictorDeps
  readonly #buckets = new Map<string, CacheBucket>()
  #source: () => CacheSettingsTable = () => NO_BUCKETS
  #table = NO_BUCKETS
  /** Receives the uses of keys that the other replicas should count too. */
  onUse: (bucket: CacheBucket, hash: number, uses: number) => void = () => {}

  constructor(deps: EvictorDeps) {
    this.#deps = deps
    deps.storage.space.allowEviction(() => this.#buckets.values().some(({ keys }) => keys > 0))
  }

  /** Sets where the buckets' settings come from. `source` must return the same object until the settings change. */
  follow(source: () => CacheSettingsTable): void {
    this.#source = source
    this.#refresh()
  }

  /** Returns a bucket's eviction state, or undefined if the bucket does not evict. */
  of(bucket: string): CacheBucket | undefined {
    this.#refresh()
    return this.#buckets.size === 0 ? undefined : this.#buckets.get(bucket)
  }

  get buckets(): Iterable<CacheBucket> {
    this.#refresh()
    return this.#buckets.values()
  }

  #refresh(): void {
    const table = this.#source()
    if (table === this.#table) return
    this.#table = table
    for (const [name, bucket] of this.#buckets) {
      if (table.has(name)) continue
      this.#buckets.delete(name)
      bucket.marks.discard()
    }
    for (const [name, settings] of table) {
      const known = this.#buckets.get(name)
      if (known) known.settings = settings
      else this.#buckets.set(name, new CacheBucket(this.#deps, name, settings))
    }
    this.#deps.indexes.leaveOut([...table.keys()])
  }

  /** Counts a read that found a value. `hash` is the upper half of the key's hash. */
  noteUse(bucket: CacheBucket, hash: number): void {
    const uses = bucket.policy.use(hash)
    if (uses > 0) this.onUse(bucket, hash, uses)
  }

  /**
   * Whether this hint fits in the hint budget of the key's bucket. Anti-entropy delivers the writes that get no hint.
   */
  hasRoomForHint(address: KeyName, keyState: KeyState): boolean {
    const bucket = this.of(address.bucket)
    if (bucket === undefined) return true
    const { storage } = this.#deps
    const budget = bucket.settings.maxBytes ?? bucket.bytes + Math.max(0, storage.space.spareBytes)
    const bytesMax = Math.min(budget * HINT_SHARE.ofBucket, storage.hints.bytesMax * HINT_SHARE.ofHints)
    if (storage.hints.bytesOf(bucket.name) + sizeOf(address.key, keyState) <= bytesMax) return true
    // A DELETE frees the value that it replaces.
    return !bringsValue(keyState) && storage.hints.get(address).some((hint) => bringsValue(hint.keyState))
  }

  /** Makes room for a write to any bucket. `target` is that bucket, if it has eviction. */
  makeRoom(target: CacheBucket | undefined, key: string, arriving: Pick<KeyState, 'versions'>): void {
    if (this.#buckets.size === 0) return
    // While values are still moving to disk, do not evict from caches to make room for other buckets.
    if (target === undefined && this.#deps.storage.space.spillLag !== null) return
    const bytes = sizeOf(key, arriving)
    for (let left = 2 * bytes + CATCH_UP_BYTES; left > 0;) {
      const freed = this.#evictFor(target, bytes)
      if (freed === 0) return
      left -= freed
    }
  }

  /** Evicts one record if a budget requires it. Returns whether it did. */
  shrink(): boolean {
    if (this.#deps.storage.space.spillLag !== null) return false
    for (const bucket of this.buckets) if (this.#evictFor(bucket, 0) > 0) return true
    return false
  }

  /** Evicts one key if adding `bytes` would exceed the budget of `target` or of the node. Returns the bytes freed. */
  #evictFor(target: CacheBucket | undefined, bytes: number): number {
    const { storage, nowMs } = this.#deps
    const isOverBudget = target !== undefined && target.bytes + bytes > (target.settings.maxBytes ?? Infinity)
    if (!isOverBudget && storage.space.spareBytes >= bytes) return 0
    const candidates = isOverBudget ? [target] : this.#largestFirst()
    const before = storage.memtable.totalBytes
    const now = nowMs()
    const foundExpired = candidates.some((bucket) => bucket.evictExpired(now))
    if (!foundExpired) candidates[0]?.evict()
    return before - storage.memtable.totalBytes
  }

  #largestFirst(): CacheBucket[] {
    return [...this.#buckets.values()].sort((a, b) => b.recordBytes - a.recordBytes)
  }
}

/** Estimates the memory that a record with these versions would take. */
function sizeOf(key: string, { versions }: Pick<KeyState, 'versions'>): number {
  let bytes = RECORD_OVERHEAD_BYTES + KEY_OVERHEAD_BYTES + key.length
  for (const { content } of versions) bytes += valueLengthOf(content)
  return bytes
}

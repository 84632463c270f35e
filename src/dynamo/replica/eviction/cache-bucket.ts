// One eviction bucket on one replica: its size, its eviction policy and marks, and the rule for merging into it.
//
// Invariant: a record of the bucket is removed only through `drop`, which covers it with the partition's mark first.
// The exceptions are partitions that leave the node and buckets that are deleted.

import type { DotSet } from '../../../core/causality/dot-set.ts'
import { isPlaceholder } from '../../../core/causality/lease-write.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { type KeyRecord, type Merged, mergeIntoRecord } from '../../../core/causality/record.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import { partitionOfHash } from '../../../core/ring/key-hash.ts'
import { type PartitionId, partitionId } from '../../../core/ring/partition.ts'
import { invariant } from '../../../errors.ts'
import { INDEX_BYTES_PER_KEY } from '../../storage/memtable/index-page.ts'
import type { MemtableEntry } from '../../storage/memtable/memtable.ts'
import type { Storage } from '../../storage/storage.ts'
import { ExpirySweep, removableAtMs } from './expiry-sweep.ts'
import { EvictionMarks, hasReceived } from './marks.ts'
import { S3Fifo } from './s3-fifo.ts'

/** What a key takes besides its item: its index entry, and about 8 bytes in the eviction policy. */
export const KEY_OVERHEAD_BYTES: number = INDEX_BYTES_PER_KEY + 8

/**
 * Limits the search for expired records during eviction, in the work units of `ExpirySweep.step`: the credit added per
 * eviction and per record found, and the most that can accumulate.
 */
const SWEEP_CREDIT = { perEviction: 128, perFind: 1024, max: 8192 }

export interface CacheBucketDeps {
  readonly storage: Storage
  /** The number of partitions in the ring. */
  readonly partitions: () => number
}

/** The records removed since the start, by cause. */
export interface Removals {
  /** Records evicted to stay within the budget. */
  evicted: number
  /** Expired values and old tombstones. */
  expired: number
  /** Records that may have been outdated, because this replica missed writes that the others have evicted. */
  invalidated: number
}

export class CacheBucket {
  readonly name: string
  settings: BucketSettings
  readonly marks: EvictionMarks
  readonly policy: S3Fifo
  readonly removals: Removals = { evicted: 0, expired: 0, invalidated: 0 }
  /** Reads of this replica since the start that found a live value, and those that did not. */
  readonly reads: { hits: number; misses: number } = { hits: 0, misses: 0 }
  readonly #storage: Storage
  readonly #partitions: () => number
  readonly #sweep: ExpirySweep
  #sweepCredit = SWEEP_CREDIT.max

  constructor({ storage, partitions }: CacheBucketDeps, name: string, settings: BucketSettings) {
    const { memtable } = storage
    this.name = name
    this.settings = settings
    this.#storage = storage
    this.#partitions = partitions
    this.marks = new EvictionMarks(storage, name)
    this.policy = new S3Fifo({
      get: (hash) => memtable.tagOf(this.partitionOf(hash), name, hash),
      set: (hash, tag) => memtable.setTag(this.partitionOf(hash), name, hash, tag),
    })
    this.#sweep = new ExpirySweep(memtable, name, (partition, entry, record) => {
      this.drop(partition, entry, 'expired', record)
      this.policy.dropStale(this.keys)
    })
    if (this.keys === 0) return
    for (const partition of memtable.partitions()) {
      const hashes = memtable.hashesOf(partition, name)
      for (const hash of hashes) this.policy.add(hash)
      if (hashes.length > 0) this.#sweep.note(partition, 0)
    }
  }

  get keys(): number {
    return this.#storage.memtable.usageOf(this.name).keys
  }

  /** The memory that the bucket's records take. */
  get recordBytes(): number {
    const { keys, bytes } = this.#storage.memtable.usageOf(this.name)
    return bytes + keys * KEY_OVERHEAD_BYTES
  }

  /** What counts against `maxBytes`: the records and the hints. */
  get bytes(): number {
    return this.recordBytes + this.#storage.hints.bytesOf(this.name)
  }

  /** Returns a key's partition, given the upper half of its hash. */
  partitionOf(hash: number): PartitionId {
    return partitionId(partitionOfHash({ hi: hash, lo: 0 }, this.#partitions()), this.settings.n)
  }

  /**
   * Merges by timestamp alone. If the key is absent, a version that is not above the eviction mark may be older than an
   * evicted one, so it is evicted on arrival. It is kept, however, if it comes from a complete replica whose clock,
   * `peerClock`, covers everything that was evicted here.
   */
  merge(partition: PartitionId, before: KeyRecord | undefined, keyState: KeyState, peerClock?: DotSet): Merged {
    const [version] = keyState.versions
    if (version === undefined)
      return { record: before ?? null, received: [], stored: false, refused: [], changed: false }
    const merged = mergeIntoRecord(before, this.#storage.clockOf(partition), keyState, 'lww')
    const createsRecord = before === undefined && merged.stored
    if (!createsRecord || version.timestamp > this.marks.timestampOf(partition)) return merged
    if (peerClock && this.#hasReceivedAllEvicted(partition, peerClock)) return merged
    this.marks.cover(partition, version)
    return { ...merged, record: null, refused: [version.dot] }
  }

  #hasReceivedAllEvicted(partition: PartitionId, peerClock: DotSet): boolean {
    const mark = this.marks.of(partition)
    const isPeerComplete = true
    return mark !== null && hasReceived(peerClock, isPeerComplete, mark)
  }

  /** Updates the expiry sweep and the eviction policy. Call it after a new key or a new version was stored. */
  noteStored(partition: PartitionId, hash: number, record: KeyRecord, before: KeyRecord | undefined): void {
    this.#sweep.note(partition, removableAtMs(record))
    // A lease write that follows its placeholder is the key's first write, not a second use.
    if (before?.versions.some(isPlaceholder)) return
    if (before) {
      this.policy.use(hash)
    } else {
      this.policy.add(hash)
      this.policy.dropStale(this.keys)
    }
  }

  /** Takes one step towards removing the records whose stale window has ended. Returns as `ExpirySweep.step` does. */
  sweep(nowMs: number): number {
    this.#sweepCredit = SWEEP_CREDIT.max
    return this.#sweep.step(nowMs - this.settings.staleWhileRevalidateSeconds * 1000)
  }

  /** Removes an expired record, even one within its stale window, if one can be found at a bounded cost. */
  evictExpired(nowMs: number): boolean {
    const { expired } = this.removals
    this.#sweepCredit = Math.min(SWEEP_CREDIT.max, this.#sweepCredit + SWEEP_CREDIT.perEviction)
    while (this.#sweepCredit > 0 && this.removals.expired === expired) {
      const work = this.#sweep.step(nowMs)
      if (work === 0) return false
      this.#sweepCredit -= work
    }
    if (this.removals.expired === expired) return false
    this.#sweepCredit += SWEEP_CREDIT.perFind
    return true
  }

  /** Evicts the key that the policy chooses. Returns false if it found none. */
  evict(): boolean {
    const hash = this.policy.nextVictim()
    if (hash < 0) return false
    const { memtable } = this.#storage
    const partition = this.partitionOf(hash)
    // The policy treats the few keys that share a hash as one.
    let entry = memtable.peekByHash(partition, this.name, hash)
    while (entry) {
      this.drop(partition, entry, 'evicted')
      entry = memtable.peekByHash(partition, this.name, hash)
    }
    return true
  }

  drop(partition: PartitionId, entry: MemtableEntry, cause: keyof Removals, record?: KeyRecord): void {
    invariant(entry.bucket === this.name, 'a bucket evicts only its own records')
    for (const version of (record ?? decodeRecord(entry.bytes)).versions) this.marks.cover(partition, version)
    this.#storage.putRecord(partition, this.name, entry.key, null, [])
    this.removals[cause]++
  }
}

// Measures what this node holds of a bucket: its live keys and their values, which the quota limits, and its records as
// they are stored, which the ceiling limits (`core/quota.ts`).
//
// A bucket with a quota is counted exactly. Each of its partitions is scanned once, and the memtable then reports every
// change to the partition's count. An expiry changes no record, so a partition with an expired value is scanned again.
// Other buckets have no counts, so that their writes pay nothing. They are estimated, as is one whose scans are not done.

import { bucketNameOf } from '../../../core/bucket-generation.ts'
import { type Split, tryDecode } from '../../../core/bytes.ts'
import { liveOf } from '../../../core/at-most-once/attempts.ts'
import { contentBytesOf } from '../../../core/causality/expiry.ts'
import { type ConflictMode, MERGE_POLICIES } from '../../../core/causality/merge-policy.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { isReferenced, valueLengthOf } from '../../../core/causality/value-ref.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { PartitionId } from '../../../core/ring/partition.ts'
import type { BucketRegistry } from '../../../dynamo/cluster/buckets/bucket-registry.ts'
import { INDEX_BYTES_PER_KEY } from '../../../dynamo/storage/memtable/index-page.ts'
import { itemBytes } from '../../../dynamo/storage/memtable/item.ts'
import type { RecordCount } from '../../../dynamo/storage/memtable/memtable.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import { decodeRegister } from '../../../extensions/atomic/model/register.ts'
import { DeletedSize, type Retention } from './deleted-size.ts'

/** One measurement begins no further partition once it has scanned this many records. */
const SCANNED_MAX = 10_000
/** While values keep expiring, a bucket is scanned again at no more than this rate. */
const RESCANNED_PER_MS = 20
const COUNTER_BYTES = 8

interface HeldSizeDeps {
  readonly storage: Storage
  readonly buckets: BucketRegistry
}

/** The sum of some records, as of one time. */
export class LiveCount implements RecordCount {
  /** Includes the records without a live value, which `keys` does not. */
  records = 0
  keys = 0
  bytes = 0
  /** What the records with a live value take as they are stored, their values in files included. */
  storedBytes = 0
  readonly deleted: DeletedSize
  readonly changesSeconds: number
  /** No counted value expires before this. */
  expiresAtMs: number = Infinity
  readonly asOfMs: number
  readonly #mode: ConflictMode

  constructor(retention: Retention, asOfMs: number) {
    this.#mode = retention.conflict
    this.changesSeconds = retention.changesSeconds
    this.deleted = new DeletedSize(retention)
    this.asOfMs = asOfMs
  }

  add(keyBytes: number, record: Uint8Array | Split, sign: 1 | -1): void {
    this.records += sign
    const decoded = tryDecode(decodeRecord, record)
    if (!decoded) return
    let storedBytes = itemBytes(0, 0, keyBytes, record.length) + INDEX_BYTES_PER_KEY
    for (const version of decoded.versions) if (isReferenced(version)) storedBytes += valueLengthOf(version.content)
    const values = this.#valuesOf(decoded.versions)
    if (values.length === 0) return this.deleted.add(decoded, sign * storedBytes)
    this.storedBytes += sign * storedBytes
    const sizes = values.map((value) => (this.#mode === 'counter' ? COUNTER_BYTES : contentBytesOf(value)))
    // The siblings of a counter, set or map are states of one value.
    const isOneValue = MERGE_POLICIES[this.#mode].servedBy === 'data-types'
    this.keys += sign
    this.bytes += sign * (keyBytes + (isOneValue ? Math.max(...sizes) : sizes.reduce((sum, size) => sum + size)))
    for (const { expiresAtMs } of values) this.expiresAtMs = Math.min(this.expiresAtMs, expiresAtMs ?? Infinity)
  }

  #valuesOf(versions: readonly Version[]): readonly Pick<Version, 'content' | 'expiresAtMs'>[] {
    const [first] = versions
    if (this.#mode !== 'atomic' || !first?.content || isReferenced(first)) return liveOf(versions, this.asOfMs)
    const value = tryDecode(decodeRegister, first.content.bytes)?.value
    return value && (value.expiresAtMs ?? Infinity) > this.asOfMs ? [value] : []
  }
}

/** Adds up the bucket's partitions, each times its weight. Null if the bucket is not counted, or not yet. */
export function countHeld(
  { storage: { memtable }, buckets }: HeldSizeDeps,
  stored: string,
  weights: ReadonlyMap<PartitionId, number>,
  nowMs: number,
): Record<'keys' | 'bytes' | 'heldBytes' | 'deletedBytes', number> | null {
  const { settings } = buckets.stateOf(bucketNameOf(stored))
  if (settings.quotaBytes === null) return null
  const counts = memtable.countsOf(stored) as Map<PartitionId, LiveCount>
  const records = memtable.usageOf(stored).keys
  const rescansBeforeMs = nowMs - records / RESCANNED_PER_MS
  // Thousands of small buckets must not each cost a look at every partition.
  const areAllCounted = counts.values().reduce((sum, count) => sum + count.records, 0) === records
  const total = { keys: 0, bytes: 0, heldBytes: 0, deletedBytes: 0 }
  let scanned = 0
  for (const partition of (areAllCounted ? counts : weights).keys()) {
    const weight = weights.get(partition)
    if (weight === undefined || !memtable.mayHold(partition, stored)) continue
    let count = counts.get(partition)
    const isOutdated =
      !count ||
      count.changesSeconds !== settings.changesSeconds ||
      (count.expiresAtMs <= nowMs && count.asOfMs <= rescansBeforeMs)
    if (scanned < SCANNED_MAX && isOutdated) {
      count = new LiveCount(settings, nowMs)
      for (const entry of memtable.scanBucket(partition, stored, (_buffer, _at, _bytes, of) => of === stored, null)) {
        if (entry) count.add(Buffer.byteLength(entry.key), entry.bytes, 1)
        scanned++
      }
      counts.set(partition, count)
    }
    if (!count) return null
    total.keys += weight * count.keys
    total.bytes += weight * count.bytes
    const deletedBytes = count.deleted.bytesAt(nowMs)
    total.heldBytes += weight * (count.storedBytes + deletedBytes)
    total.deletedBytes += weight * deletedBytes
  }
  return total
}

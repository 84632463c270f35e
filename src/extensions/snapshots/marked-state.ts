// A member's records of some atomic buckets as they were at one moment, its mark. Nothing is copied at the mark. A record
// is saved just before its first change, and a key that had no record is noted as new (copy-on-write).
//
// Invariant: a key's state at the mark is its saved one if there is one, and otherwise its live record.

import { type Held, NO_BALLOT } from '../atomic/model/paxos.ts'
import { kept } from '../../core/bytes.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { ownedBytes, ownedText } from '../../owned.ts'
import {
  comparePositions,
  type Memtable,
  type MemtableEntry,
  type RecordTest,
  type ScanPosition,
  SKIPPED_PER_YIELD,
} from '../../dynamo/storage/memtable/memtable.ts'
import type { MarkedRecord } from './model/messages.ts'
import { heldIn } from '../atomic/acceptor.ts'

/** A key's proposal at the mark. Its ballot is `NO_BALLOT` if the key had none. */
export interface Marked extends MarkedRecord, ScanPosition {}

/** Which records of a partition to collect. The collection stops once it has reached either limit. */
export interface Selection {
  /** The bucket's stored name. */
  readonly bucket: string
  readonly prefix: string
  readonly after: ScanPosition | null
  readonly recordsMax: number
  readonly bytesMax: number
}

/** The memory that a saved record takes besides its key and its register: a map entry, two objects and a buffer. */
const SAVED_OVERHEAD_BYTES = 400

export class MarkedState {
  readonly #memtable: Memtable
  /** The saved records, by stored bucket name, partition and key. */
  readonly #saved = new Map<string, Map<PartitionId, Map<string, Marked>>>()
  #bytes = 0

  /** `buckets` are stored names. */
  constructor(memtable: Memtable, buckets: Iterable<string>) {
    this.#memtable = memtable
    for (const bucket of buckets) this.#saved.set(bucket, new Map())
  }

  /** The memory of the saved records. */
  get bytes(): number {
    return this.#bytes
  }

  /** Saves a record unless it is saved already, and returns the bytes used. Call before every change, in any bucket. */
  saveBeforeChange(partition: PartitionId, bucket: string, key: string): number {
    const partitions = this.#saved.get(bucket)
    if (partitions === undefined) return 0
    let saved = partitions.get(partition)
    if (saved === undefined) {
      saved = new Map()
      partitions.set(partition, saved)
    }
    if (saved.has(key)) return 0
    const { ballot, register } = heldIn(this.#memtable.peek(partition, bucket, key))
    key = ownedText(key)
    saved.set(key, {
      bucket: ownedText(bucket),
      key,
      hash: keyHash(bucket, key),
      ballot,
      register: register && ownedBytes(register),
    })
    const bytes = SAVED_OVERHEAD_BYTES + 2 * key.length + (register?.length ?? 0)
    this.#bytes += bytes
    return bytes
  }

  get(partition: PartitionId, bucket: string, key: string): Pick<Held, 'ballot' | 'register'> {
    return this.#savedOf(partition, bucket, key) ?? heldIn(this.#memtable.get(partition, bucket, key))
  }

  /**
   * Collects the partition's first records after a position, in order. The caller may let other work run wherever this
   * yields, with the number of records that were examined. The result may exceed the limits, and is complete up to its
   * last record. It is also complete beyond that, unless it reaches a limit.
   */
  *collect(partition: PartitionId, selection: Selection): Generator<number, Marked[]> {
    const { bucket, prefix, after, recordsMax, bytesMax } = selection
    const found = new Map<string, Marked>()
    let bytes = 0
    let end: ScanPosition | null = null
    let examined = 0
    const hasPrefix = prefixTest(prefix)
    const isWanted: RecordTest = (buffer, recordAt, _bytes, bucketOfRecord, keyAt) => {
      examined++
      return bucketOfRecord === bucket && hasPrefix(buffer, keyAt, recordAt)
    }
    for (const entry of this.#memtable.scanBucket(partition, bucket, isWanted, after)) {
      const marked = entry && (this.#savedOf(partition, bucket, entry.key) ?? markedOf(entry))
      if (marked !== null && marked.ballot !== NO_BALLOT) {
        found.set(marked.key, marked)
        bytes += marked.register?.length ?? 0
      }
      if (found.size >= recordsMax || bytes >= bytesMax) {
        end = marked
        break
      }
      if (examined < SKIPPED_PER_YIELD) continue
      yield examined
      examined = 0
    }
    yield examined

    // A key that was purged since the mark is missing from the live table. Add the saved records last, and without
    // yielding, because a key may be purged whenever the scan above yields.
    for (const saved of this.#saved.get(bucket)?.get(partition)?.values() ?? []) {
      const isSelected = saved.key.startsWith(prefix) && isBetween(saved, after, end)
      if (isSelected && saved.ballot !== NO_BALLOT) found.set(saved.key, saved)
    }
    return [...found.values()].sort(comparePositions)
  }

  #savedOf(partition: PartitionId, bucket: string, key: string): Marked | undefined {
    return this.#saved.get(bucket)?.get(partition)?.get(key)
  }
}

/**
 * Copies a record that has not changed since the mark, because the entry's bytes are valid only until the memtable
 * changes.
 */
function markedOf(entry: MemtableEntry): Marked {
  const { bucket, key, hash, lsn } = entry
  const { ballot, register } = heldIn({ bucket, key, hash, lsn, bytes: kept(entry.bytes) })
  return { bucket, key, hash, ballot, register }
}

/** Tests the UTF-8 bytes of a key, from `from` up to `to`. */
function prefixTest(prefix: string): (buffer: Buffer, from: number, to: number) => boolean {
  const bytes = Buffer.from(prefix)
  if (bytes.length === 0) return () => true
  return (buffer, from, to) => to - from >= bytes.length && bytes.compare(buffer, from, from + bytes.length) === 0
}

/** Whether `after < position <= end`. Null leaves that side open. */
function isBetween(position: ScanPosition, after: ScanPosition | null, end: ScanPosition | null): boolean {
  if (after !== null && comparePositions(position, after) <= 0) return false
  return end === null || comparePositions(position, end) <= 0
}

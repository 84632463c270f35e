// Finds the removable records of one eviction bucket: expired values and old tombstones. It keeps the earliest such
// time per partition instead of any state per key, and scans the partitions that are due, a bounded step at a time.
//
// Invariant: a partition that is not being scanned is due no later than any of its records.

import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import type { KeyRecord } from '../../../core/causality/record.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { expiryOf } from '../../../core/causality/steady-record.ts'
import { EVERY_HASH } from '../../../core/ring/key-hash.ts'
import type { PartitionId } from '../../../core/ring/partition.ts'
import { type Memtable, type MemtableEntry, SKIPPED_PER_YIELD } from '../../storage/memtable/memtable.ts'

/** A tombstone stays at least this long unless memory is needed: the longest lease, and a margin for clock skew. */
const TOMBSTONE_KEPT_MS = 65_000

/** The cost of decoding a record, as a multiple of the cost of skipping one. */
const DECODING_COST = 16

/** The time from which a record may be removed, not counting the bucket's stale window. */
export function removableAtMs({ versions: [version] }: KeyRecord): number {
  if (version === undefined) return 0
  const { content, expiresAtMs, timestamp } = version
  // Removing a record before the clock has passed its timestamp would put the eviction mark in the future.
  const writtenAtMs = msFromHybrid(timestamp)
  if (content === null) return Math.max(writtenAtMs + TOMBSTONE_KEPT_MS, expiresAtMs ?? 0)
  return Math.max(writtenAtMs, expiresAtMs ?? Infinity)
}

type Remove = (partition: PartitionId, entry: MemtableEntry, record: KeyRecord) => void

export class ExpirySweep {
  readonly #memtable: Memtable
  readonly #bucket: string
  readonly #remove: Remove
  readonly #dueAtMs = new Map<PartitionId, number>()
  /** A lower bound on the times in `#dueAtMs`, except while a pass is under way. */
  #earliestMs = Infinity
  #pass: Iterator<number> | null = null
  #removableByMs = 0

  constructor(memtable: Memtable, bucket: string, remove: Remove) {
    this.#memtable = memtable
    this.#bucket = bucket
    this.#remove = remove
  }

  /** Notes that a record of the partition is removable at `atMs`. */
  note(partition: PartitionId, atMs: number): void {
    if (atMs < (this.#dueAtMs.get(partition) ?? Infinity)) this.#dueAtMs.set(partition, atMs)
    if (atMs < this.#earliestMs) this.#earliestMs = atMs
  }

  /**
   * Looks for records that are removable by `removableByMs`, and removes at most one. Returns the work done, counted in
   * records passed over, or 0 if nothing is due.
   */
  step(removableByMs: number): number {
    this.#removableByMs = removableByMs
    if (this.#pass === null && this.#earliestMs > removableByMs) return 0
    this.#pass ??= this.#scanDue()
    const next = this.#pass.next()
    if (!next.done) return next.value
    this.#pass = null
    return 1 + this.#dueAtMs.size / DECODING_COST
  }

  *#scanDue(): Iterator<number> {
    this.#earliestMs = Infinity
    // A scan reinserts its partition, which a live iterator would visit again.
    for (const partition of Array.from(this.#dueAtMs.keys())) {
      const dueAtMs = this.#dueAtMs.get(partition) as number
      if (dueAtMs <= this.#removableByMs) yield* this.#scan(partition)
      else this.#earliestMs = Math.min(this.#earliestMs, dueAtMs)
    }
  }

  *#scan(partition: PartitionId): Generator<number> {
    this.#dueAtMs.delete(partition)
    let nextMs = Infinity
    const mayBeRemovable = (buffer: Buffer, at: number, _bytes: number, bucket: string): boolean => {
      if (bucket !== this.#bucket) return false
      const expiresAtMs = expiryOf(buffer, at)
      if (expiresAtMs > this.#removableByMs) nextMs = Math.min(nextMs, expiresAtMs)
      return expiresAtMs <= this.#removableByMs
    }
    for (const entry of this.#memtable.scanMatching(partition, EVERY_HASH, mayBeRemovable)) {
      if (entry !== null) {
        const record = decodeRecord(entry.bytes)
        const atMs = removableAtMs(record)
        if (atMs <= this.#removableByMs) this.#remove(partition, entry, record)
        else nextMs = Math.min(nextMs, atMs)
      }
      yield entry === null ? SKIPPED_PER_YIELD : DECODING_COST
    }
    this.note(partition, nextMs)
    yield DECODING_COST + (this.#memtable.count(partition) % SKIPPED_PER_YIELD)
  }
}

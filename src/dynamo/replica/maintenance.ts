// The changes that a replica makes to its records without a request: it prunes them, removes those of deleted buckets,
// and rebuilds its clocks after corruption.

import { DotSet } from '../../core/causality/dot-set.ts'
import { isEmptyRecord } from '../../core/causality/record.ts'
import { decodeRecord, splitRecord } from '../../core/causality/record-encoding.ts'
import { unstrip } from '../../core/causality/record-pruning.ts'
import type { Version } from '../../core/causality/version.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { sleep } from '../../support/ports/clock.ts'
import type { MemtableEntry } from '../storage/memtable/memtable.ts'
import type { ReplicaParts } from './parts.ts'
import { isOnlyStripped, type PruneCriteria, type Pruned, pruneRecord, stripRecord } from './pruning.ts'
import { storedBytesOf } from './write-limits.ts'

export class Maintenance {
  readonly #parts: ReplicaParts

  constructor(parts: ReplicaParts) {
    this.#parts = parts
  }

  /** Prunes one record by the rules of `pruning.ts`, and stores the result. */
  prune(entry: MemtableEntry, partition: PartitionId, criteria: PruneCriteria): Pruned {
    const { storage, formats, indexes, records, evictor, purgeHorizon, clock } = this.#parts
    const record = decodeRecord(entry.bytes)
    const partitionClock = storage.clockOf(partition)
    const isCache = evictor.of(entry.bucket) !== undefined
    const pruned = isCache
      ? stripRecord(record, partitionClock, criteria)
      : pruneRecord(formats, record, partitionClock, criteria)
    const { next } = pruned
    if (next === record) return pruned
    if (next && isOnlyStripped(record, next)) {
      storage.replaceUnlogged(partition, entry, splitRecord(next))
      return pruned
    }
    // A rewrite that frees little would take more of the disk's last space than it gives back.
    if (next && storage.space.isReserveSpent && storedBytesOf(record) < 2 * storedBytesOf(next))
      return { ...pruned, purged: 0, isWaiting: true, againAtMs: -Infinity }
    if (pruned.purged > 0) {
      criteria.beforePurge?.()
      purgeHorizon.advance(record.versions, criteria.purgeBeforeMs)
    }
    indexes.dueLeaves(partition).purgedAt = clock.monotonic()
    // Nothing waits for a purge, so its WAL entry goes with the next write.
    const isDeferred = true
    records.put({ partition, bucket: entry.bucket, key: entry.key }, entry, record, next, [], isDeferred)
    return pruned
  }

  /**
   * Replaces the record's versions with `versions`, which have the same dots and omit only data that no read returns.
   */
  dropHidden(partition: PartitionId, entry: MemtableEntry, versions: readonly Version[]): void {
    const { records } = this.#parts
    const record = decodeRecord(entry.bytes)
    records.put({ partition, bucket: entry.bucket, key: entry.key }, entry, record, { ...record, versions }, [])
  }

  /** Removes a record of a deleted bucket. The partition clock keeps its dots. */
  remove(partition: PartitionId, entry: MemtableEntry): void {
    const { records } = this.#parts
    records.put({ partition, bucket: entry.bucket, key: entry.key }, entry, decodeRecord(entry.bytes), null, [])
  }

  /**
   * Resets the partition clocks after corruption, because they may claim dots whose records were lost. Each surviving
   * record first gets back the causal history that it had left to the clock. The clock then shrinks to the dots of the
   * surviving versions, and every partition is marked as bootstrapping.
   */
  async rebuildAfterCorruption(rebuildId: string): Promise<void> {
    const { storage, indexes, bootstrap } = this.#parts
    for (const partition of storage.partitions()) {
      const before = storage.clockOf(partition).clone()
      const kept = DotSet.empty()
      for (const { bytes } of storage.memtable.scan(partition, null))
        for (const { dot } of decodeRecord(bytes).versions) kept.add(dot)
      storage.rebuild(partition, kept, ({ bytes, lsn }) => {
        const clock = storage.clockFor(partition, lsn, before)
        // A sole member may have lost its actor epoch. The clock's old retirement bound would then cover its new
        // actors.
        const record = unstrip(decodeRecord(bytes), storage.recovery.isLossAccepted ? clock.open() : clock)
        return isEmptyRecord(record) ? null : splitRecord(record)
      })
      indexes.forget(partition)
      // Yield, so that the node keeps answering liveness checks.
      await sleep(this.#parts.clock, 0)
    }
    await bootstrap.begin(rebuildId)
    await storage.quarantineDone()
  }
}

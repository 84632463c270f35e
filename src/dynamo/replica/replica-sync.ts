// What an anti-entropy sync (`repair/partition-sync.ts`) does to the local replica. It merges the peer's records, adopts
// the peer's clock, and reconciles the records that still differ although the clocks are equal.

import { DotSet } from '../../core/causality/dot-set.ts'
import { EMPTY_RECORD, type KeyRecord, type Merged, mergeIntoRecord } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { peekExpiry } from '../../core/causality/record-peeking.ts'
import type { Conflict, KeyState } from '../../core/causality/key-state.ts'
import { MERGE_POLICIES } from '../../core/causality/merge-policy.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import type { Lsn } from '../storage/storage.ts'
import type { Shortage } from '../storage/storage-space.ts'
import { mergeFitsOnDisk } from './disk-room.ts'
import { mergeFitsInMemory } from './memory-room.ts'
import type { ReplicaParts } from './parts.ts'
import { changesLiveVersions, isLostHere, isPurgedAtPeer, mayBePurgedBy } from './reconciliation.ts'
import { bringsValue, NO_VERSIONS } from './write-limits.ts'

/** How much of a full storage's room a record from a sync may use. */
export interface SyncRoom {
  /** Whether the record may use the part of the disk's reserve that is kept for removals. */
  readonly mayUseReserve?: boolean
  /** See `MemoryBudget.hasRoomForRepair`. */
  readonly tombstoneBytes?: number
}

export class ReplicaSync {
  /**
   * How often a sync has added or removed a live value. Tombstones and expired versions are not counted, because
   * healthy replicas differ in those too.
   */
  repaired = 0
  readonly #parts: ReplicaParts

  constructor(parts: ReplicaParts) {
    this.#parts = parts
  }

  #countIfRepair(before: KeyRecord | undefined, after: KeyRecord | null): void {
    const { formats, nowMs } = this.#parts
    if (changesLiveVersions(formats, before?.versions ?? NO_VERSIONS, after?.versions ?? NO_VERSIONS, nowMs()))
      this.repaired++
  }

  /** Returns a copy of the partition clock once all of its dots are durable. Only such a clock may be sent to peers. */
  async durableClock(partition: PartitionId): Promise<DotSet> {
    const { storage } = this.#parts
    const partitionClock = storage.clockOf(partition).clone()
    await storage.synced(storage.lastLsn)
    return partitionClock
  }

  /**
   * Merges one record from an anti-entropy sync. `peerClock` is the peer's partition clock from the start of the sync.
   * If the result does not fit, returns `disk` or `memory` and leaves the record unchanged.
   */
  merge(
    name: KeyName,
    keyState: KeyState,
    peerClock: DotSet | undefined,
    conflict: Conflict,
    { mayUseReserve = !bringsValue(keyState), tombstoneBytes }: SyncRoom = {},
  ): Merged | Shortage {
    const { storage, formats, records } = this.#parts
    const { space } = storage
    const cache = records.prepareFor(name, keyState, 'repair')
    const entry = records.entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const partitionClock = storage.clockOf(name.partition)
    const merged = records.merge(name, before, partitionClock, keyState, conflict, cache, peerClock)
    const isFromFullSync = peerClock !== undefined
    if (!mergeFitsOnDisk(space, formats, before, merged, mayUseReserve, isFromFullSync)) return 'disk'
    // A peer may hold any number of tombstones, and those of keys that this replica lacks free nothing here.
    const isRemoval = before !== undefined && !bringsValue(keyState)
    // A cache has made room for the record by evicting others.
    if (cache === undefined && !mergeFitsInMemory(space, formats, before, merged, isRemoval, tombstoneBytes))
      return 'memory'
    if (!merged.changed) return merged
    this.#countIfRepair(before, merged.record)
    records.commit(name, entry, before, merged, cache)
    return merged
  }

  /**
   * Stores a packed record unchanged (`repair/packed-records.ts`); `bytes` is its encoding. Returns false, and changes
   * nothing, if this replica knows the key or one of its dots, if the bucket evicts, or if the record does not fit.
   */
  storeIfNew({ partition, bucket, key }: KeyName, record: KeyRecord, bytes: Buffer): boolean {
    const { storage, indexes, evictor, records } = this.#parts
    const partitionClock = storage.clockOf(partition)
    const dots = record.versions.map(({ dot }) => dot)
    if (storage.memtable.has(partition, bucket, key) || dots.some((dot) => partitionClock.has(dot))) return false
    if (evictor.of(bucket) !== undefined || bytes.length > storage.space.diskRoomBytes) return false
    evictor.makeRoom(undefined, key, record)
    if (!storage.space.hasMemoryForRepair()) return false
    this.#countIfRepair(undefined, record)
    records.noteCopies(record.versions)
    storage.putRecord(partition, bucket, key, bytes, dots)
    const position = { bucket, key, hash: keyHash(bucket, key) }
    indexes.update(partition, position, EMPTY_RECORD, record, peekExpiry(bytes, 0))
    return true
  }

  /**
   * Reconciles one record in a Merkle leaf that differs from a complete peer's, regardless of the clocks. `keyState` is
   * empty if the peer has no record. Returns whether the local record changed, or `disk` or `memory` if the result does
   * not fit.
   *
   * A bootstrapping replica trusts the peer fully. Between complete replicas with equal clocks, one side may hold a
   * live version of which the other has no trace. That means corruption or, in `lww`, a late write (see "Not proved" in
   * the causality README), so the version is restored and never dropped. The exception is a local clock that has moved
   * ahead of the peer's: the version may have been deleted and purged since.
   */
  reconcile(
    name: KeyName,
    keyState: KeyState,
    peerClock: DotSet,
    conflict: Conflict,
    bootstrapping: boolean,
  ): boolean | Shortage {
    const { storage, formats, records, evictor, purgeHorizon, limits } = this.#parts
    if (evictor.of(name.bucket)) return false
    if (bootstrapping) return isChangedBy(this.merge(name, keyState, peerClock, conflict))
    const entry = records.entry(name)
    const record = entry && decodeRecord(entry.bytes)
    const isClockOff = this.#parts.isClockOff()
    // A value that expired and was purged before the wall clocks stepped back must not be mistaken for a lost one.
    const nowMs = Math.max(isClockOff ? 0 : this.#parts.nowMs(), this.#parts.peakTimeMs?.() ?? 0, purgeHorizon.ms)
    const skewMs = 2 * limits.clockBoundMs
    // If this node's wall clock is known to be wrong, it cannot tell which timestamps are in the future.
    const futureMs = isClockOff ? Infinity : this.#parts.nowMs() + skewMs
    if (record && keyState.versions.length === 0) {
      const mayAllBePurged = record.versions.every(mayBePurgedBy(formats, nowMs, futureMs))
      // If a live version is held, omit the peer's clock, so that only what the peer's stub explicitly superseded is
      // dropped.
      if (!mayAllBePurged) return isChangedBy(this.merge(name, keyState, undefined, conflict))
      purgeHorizon.advance(record.versions, nowMs)
      return isChangedBy(this.merge(name, keyState, peerClock, conflict))
    }

    const partitionClock = storage.clockOf(name.partition)
    // This replica may have purged an expired version slightly before the peer, so allow for clock skew.
    const mayBePurged = mayBePurgedBy(formats, nowMs + skewMs, futureMs)
    const isPurgedThere =
      MERGE_POLICIES[conflict].ordersByTimestamp && isPurgedAtPeer(record, keyState, peerClock, mayBePurged)
    const isLost = keyState.versions.some((version) =>
      isLostHere(record, partitionClock, version, conflict, mayBePurged),
    )
    if (!isLost && !isPurgedThere) {
      if (record) return isChangedBy(this.merge(name, keyState, undefined, conflict))
      return this.#learnTokenTombstones(name, keyState, conflict)
    }

    const isAheadOfPeer = !partitionClock.isSubsetOf(peerClock)
    if (isAheadOfPeer) return false
    const kept = record && isPurgedThere ? { ...record, versions: NO_VERSIONS, past: DotSet.empty() } : record
    // The clock covers the peer's versions, so the merge would refuse them as superseded if it saw the whole clock.
    const clockWithoutKey = partitionClock.subtract(keyState.seen)
    const merged = mergeIntoRecord(kept, clockWithoutKey, keyState, conflict)
    if (!mergeFitsOnDisk(storage.space, formats, record, merged)) return 'disk'
    if (!mergeFitsInMemory(storage.space, formats, record, merged, false)) return 'memory'
    this.#countIfRepair(record, merged.record)
    records.commit(name, entry, record, merged, undefined)
    return true
  }

  /**
   * Adopts the peer's token tombstones for a write that this replica has already purged, so that late attempts of it
   * are dropped here too. Does nothing if the peer has versions that this replica has not received yet.
   */
  #learnTokenTombstones(name: KeyName, keyState: KeyState, conflict: Conflict): boolean {
    const partitionClock = this.#parts.storage.clockOf(name.partition)
    const { tokenTombstones } = this.#parts.records.withoutOldTokens(keyState, partitionClock)
    if (tokenTombstones.length === 0 || !keyState.versions.every(({ dot }) => partitionClock.has(dot))) return false
    const stub = { versions: NO_VERSIONS, seen: keyState.seen, tokenTombstones }
    return isChangedBy(this.merge(name, stub, undefined, conflict)) === true
  }

  /** Ends a full sync by adopting the peer's clock. This is valid only after every differing record has been merged. */
  joinClock(partition: PartitionId, dots: DotSet): Lsn {
    const { storage } = this.#parts
    if (dots.isSubsetOf(storage.clockOf(partition))) return storage.lastLsn
    return storage.joinClock(partition, dots)
  }
}

function isChangedBy(result: Merged | Shortage): boolean | Shortage {
  return typeof result === 'string' ? result : result.changed
}

// Merges one page of a peer's records into the local replica, as part of a partition's sync (`partition-sync.ts`).
//
// A page must not hold up requests, so it is merged in time slices. It may also not fit. To stop at the first record
// that does not fit would leave a full node full, because the deletes behind that record are what frees room. So such a
// record is skipped and noted in `Skips`, and the merge goes on.
//
// Tombstones may use the disk's reserve, but they can be purged only after their partition has synced completely. If the
// reserve were spread over all partitions, none might complete. So the first partition in which a tombstone does not fit
// gets the reserve to itself for the rest of the round.
//
// This file never joins the peer's clock. The sync does that at its end, if nothing was skipped.

import { DotSet } from '../../core/causality/dot-set.ts'
import { type Conflict, decodeKeyState, type KeyState } from '../../core/causality/key-state.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { keyStateOf } from '../../core/causality/record.ts'
import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import type { SyncReply } from '../../support/protocol/repair-messages.ts'
import { bringsValue } from '../replica/write-limits.ts'
import { INDEX_BYTES_PER_KEY } from '../storage/memtable/index-page.ts'
import type { Memtable } from '../storage/memtable/memtable.ts'
import type { Shortage } from '../storage/storage-space.ts'
import { type PackedRecord, unpackRecords } from './packed-records.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { type RepairThrottle, TimeSlicer, WORK } from './throttle.ts'

/** The sync that a page belongs to. */
export interface SyncInProgress {
  readonly partition: PartitionId
  /** The peer's partition clock, or undefined if the peer is bootstrapping. */
  readonly peerClock: DotSet | undefined
  readonly throttle: RepairThrottle
  readonly skips: Skips
  /** Throws if the sync must not go on. Called after every yield. */
  readonly assertStillOwned: () => void
  /** Called for every record of the page that is not skipped, with its size. */
  readonly noteReceived: (name: KeyName, bytes: number, isPacked: boolean) => void
  /** Whether a record is one that this replica should store. */
  readonly belongs: (name: KeyName) => boolean
  readonly conflictOf: (bucket: string) => Conflict
}

/** What one round has left out for lack of room. */
export class Skips {
  /** The partitions in which a record was skipped. */
  readonly partitions: Set<PartitionId> = new Set()
  /**
   * The first partition in which a tombstone did not fit on disk. Once it is set, no other partition may use the disk
   * reserve.
   */
  reserveOwner: PartitionId | null = null
  /** The resource that the skipped records needed. It is `disk` if both were short. */
  shortage: Shortage | null = null

  add(partition: PartitionId, shortage: Shortage): void {
    this.partitions.add(partition)
    if (this.shortage !== 'disk') this.shortage = shortage
  }
}

/** `skipped`: the record did not fit. `done`: it is merged, or does not belong on this replica. */
type Outcome = 'done' | 'skipped'

interface PageInProgress extends SyncInProgress {
  /** The memory that tombstones used when the page arrived. It is 0 unless the storage was full. */
  readonly tombstoneBytes: number
}

export async function mergePage(deps: SyncServiceDeps, inProgress: SyncInProgress, page: SyncReply): Promise<void> {
  const { space, memtable } = deps.storage
  const sync = { ...inProgress, tombstoneBytes: space.isFull ? tombstoneBytesOf(memtable) : 0 }
  const { partition, throttle } = sync
  const slicer = new TimeSlicer(deps.clock)
  const nextSlice = async (): Promise<void> => {
    throttle.noteWork(slicer.sliceMs)
    await slicer.next()
    sync.assertStillOwned()
  }
  sync.assertStillOwned()

  for (const { bucket, key, keyState } of page.records) {
    if (slicer.isOver(WORK.merged)) await nextSlice()
    const name = { partition, bucket, key }
    const outcome = sync.belongs(name) ? mergeKeyState(deps, sync, name, decodeKeyState(keyState)) : 'done'
    if (outcome !== 'skipped') sync.noteReceived(name, key.length + keyState.length, false)
  }

  for (const packed of page.packed ? unpackRecords(page.packed) : []) {
    if (slicer.isOver(WORK.copied)) await nextSlice()
    const name = { partition, bucket: packed.bucket, key: packed.key }
    const outcome = sync.belongs(name) ? mergePacked(deps, sync, name, packed) : 'done'
    if (outcome !== 'skipped') sync.noteReceived(name, packed.key.length + packed.bytes.length, true)
  }

  throttle.noteWork(slicer.sliceMs)
}

/** Stores a packed record as it is if it can, and otherwise merges it like any other (`packed-records.ts`). */
function mergePacked(deps: SyncServiceDeps, sync: PageInProgress, name: KeyName, packed: PackedRecord): Outcome {
  const { replica, storage } = deps
  if (replica.sync.storeIfNew(name, packed.record, packed.bytes)) return 'done'
  // A write that arrived during the bootstrap is merged with the full context of the peer's record.
  const hasRecord = storage.memtable.has(name.partition, name.bucket, name.key)
  const contextClock = hasRecord ? sync.peerClock : undefined
  return mergeKeyState(deps, sync, name, keyStateOf(packed.record, contextClock ?? DotSet.empty()))
}

function mergeKeyState({ replica }: SyncServiceDeps, sync: PageInProgress, name: KeyName, arriving: KeyState): Outcome {
  const { partition, skips, tombstoneBytes } = sync
  const isReserveOpen = skips.reserveOwner === null || skips.reserveOwner === partition
  const mayUseReserve = isReserveOpen && !bringsValue(arriving)
  const room = { mayUseReserve, tombstoneBytes }
  const result = replica.sync.merge(name, arriving, sync.peerClock, sync.conflictOf(name.bucket), room)
  if (typeof result !== 'string') return 'done'
  if (result === 'disk' && mayUseReserve) skips.reserveOwner = partition
  skips.add(partition, result)
  return 'skipped'
}

const SAMPLE = { partitions: 16, recordsEach: 16 }

/**
 * Estimates how much memory the tombstones and expiry markers take. Records are ordered by the hashes of their keys, so
 * the first few of a partition are a fair sample of it.
 */
function tombstoneBytesOf(memtable: Memtable): number {
  const partitions = memtable.partitions()
  const step = Math.ceil(partitions.length / SAMPLE.partitions)
  let keys = 0
  let bytes = 0
  for (const partition of partitions.filter((_, at) => at % step === 0)) {
    const count = memtable.count(partition)
    const keysPerRecord = Math.max(1, count / SAMPLE.recordsEach)
    keys += count
    for (const entry of Iterator.from(memtable.scan(partition, null)).take(SAMPLE.recordsEach)) {
      if (bringsValue(decodeRecord(entry.bytes))) continue
      bytes += keysPerRecord * (INDEX_BYTES_PER_KEY + entry.key.length + entry.bytes.length)
    }
  }
  return keys === 0 ? 0 : (bytes * memtable.totalKeys) / keys
}

// Finds the keys that a consumer of the change feed lacks, as for a replica in an anti-entropy sync: by comparing each
// record with the consumer's partition clock.
//
// Invariants: a clock is copied before its records are read, and is durable before it is sent. The purge floor is read
// after them, so it covers whatever was purged before the scan reached it.

import { hidesValue } from '../../core/atomic/lock.ts'
import { decodeRegister, isLockedVersion } from '../../core/atomic/register.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { decodeDotSet, encodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { contextFromClock, decodeRecord, type KeyRecord, ownDotOf } from '../../core/causality/record.ts'
import { greatestTimestamp, type Version } from '../../core/causality/version.ts'
import { EVERY_HASH, keyHash } from '../../core/ring/key-hash.ts'
import { type PartitionId, partitionOf, replicationOf } from '../../core/ring/partition.ts'
import { sleep } from '../../support/ports/clock.ts'
import type {
  ChangedKey,
  ChangedPartition,
  ChangesReply,
  ChangesRequest,
} from '../../support/protocol/watch-messages.ts'
import { comparePositions, type MemtableEntry, type RecordTest } from '../storage/memtable.ts'
import type { Storage } from '../storage/storage.ts'
import { type ListDeps, refusalOf } from './list.ts'
import type { PurgeFloors } from './purge-floors.ts'
import type { RecentChanges } from './recent-changes.ts'
import type { Refused } from './replica.ts'

export interface ChangesDeps extends Omit<ListDeps, 'keyIndexes'> {
  readonly storage: Storage
  readonly floors: PurgeFloors
  readonly recent: RecentChanges
  readonly isLeaving: (partition: PartitionId) => boolean
}

const RECORDS_PER_TURN = 4096
/** A request starts no further partition after this share of its time budget. */
const BUDGET_SHARE = 1 / 4
const NO_DOTS: DotSet = DotSet.empty()

export async function changesHere(
  deps: ChangesDeps,
  request: ChangesRequest,
  budgetMs: number,
): Promise<ChangesReply | Refused> {
  const { storage, memtable, bootstrap, service, clusterView, floors, recent, hybrid, clock } = deps
  const { bucket, prefix, positions, limit } = request
  const startedAt = clock.monotonic()
  const { ring, self, settingsOf } = clusterView()
  const { settings } = settingsOf(bucket)
  const nowMs = msFromHybrid(hybrid.read(clock.now()))
  const changed: ChangedPartition[] = []
  const unavailable: PartitionId[] = []
  let [examined, found, records] = [0, 0, 0]
  let [isExpired, isLate] = [false, false]
  const isComplete = (partition: PartitionId): boolean =>
    replicationOf(partition) === settings.n &&
    partitionOf(partition) < ring.partitions &&
    ring.quorumsOf(partition).readers.includes(self) &&
    !bootstrap.isBootstrapping(partition) &&
    !deps.isLeaving(partition) &&
    !service.isResyncing(partition, settings)

  function candidates(partition: PartitionId, seen: DotSet | null, from: number): Iterable<MemtableEntry | null> {
    if (limit === 0 || memtable.usageOf(bucket).keys === 0) return []
    const keys = seen && recent.since(partition, bucket, seen)
    if (keys) return [...keys].flatMap((key) => memtable.peek(partition, bucket, key) ?? []).sort(comparePositions)
    const mayBeNew: RecordTest = (buffer, at, bytes, bucketOfRecord, keyAt) => {
      records++
      if (bucketOfRecord !== bucket || (prefix !== '' && !buffer.toString('utf8', keyAt, at).startsWith(prefix)))
        return false
      const dot = seen && ownDotOf(buffer.subarray(at, at + bytes))
      return !(dot && seen.has(dot))
    }
    return memtable.scanMatching(partition, { ...EVERY_HASH, from }, mayBeNew)
  }

  async function pause(): Promise<void> {
    records = 0
    await sleep(clock, 0)
    isLate = clock.monotonic() - startedAt > budgetMs * BUDGET_SHARE
  }

  const refusal = refusalOf(clusterView(), request)
  if (refusal !== null) return refusal
  for (const { partition, seen: bytes, after } of positions) {
    if (isExpired || isLate || (limit > 0 && found >= limit)) break
    examined++
    if (!isComplete(partition)) {
      unavailable.push(partition)
      continue
    }
    const seen = bytes && decodeDotSet(bytes)
    if (seen && storage.clockOf(partition).isSubsetOf(seen)) continue
    let snapshot = storage.clockOf(partition).clone()
    const start = after === '' ? null : { hash: keyHash(bucket, after), key: after, bucket }
    const keys: ChangedKey[] = []
    let isWhole = true
    for (const entry of candidates(partition, seen, start?.hash.hi ?? 0)) {
      if (entry?.key.startsWith(prefix) && (start === null || comparePositions(entry, start) > 0)) {
        const record = decodeRecord(entry.bytes)
        const dots = dotsLacking(record, storage.clockOf(partition), seen)
        if (!dots.isEmpty && !(isWhole = found++ < limit)) break
        // A lock may hide a committed write, so the consumer reads the key again on every page until the lock is gone.
        for (const { dot } of record.versions.filter(isHidden)) snapshot = snapshot.subtract(DotSet.of(dot))
        if (!dots.isEmpty)
          keys.push({
            key: entry.key,
            dots: encodeDotSet(dots),
            ...registerIn(settings.conflict === 'atomic' ? record : null, nowMs),
          })
      }
      // Only a full scan counts records and pauses. Entries from the recent-changes log would be invalid after a pause.
      if (records >= RECORDS_PER_TURN) await pause()
    }
    if (records >= RECORDS_PER_TURN) await pause()
    // After corruption the clock may stay below the floor, so a cursor need cover only the part that the clock has.
    const floor = floors.of(bucket, partition)?.floor ?? NO_DOTS
    isExpired =
      seen !== null && !floor.isSubsetOf(seen) && !floor.intersect(storage.clockOf(partition)).isSubsetOf(seen)
    changed.push({ partition, clock: encodeDotSet(snapshot), keys, isComplete: isWhole })
  }
  const reply = { type: 'changes', examined, changed, unavailable, isExpired } as const
  const leftMs = Math.max(0, budgetMs - (clock.monotonic() - startedAt))
  return refusalOf(clusterView(), request) ?? (changed.length === 0 ? reply : await service.synced(reply, leftMs))
}

/**
 * The record's dots that the consumer lacks. A write may remove a version without leaving one of its own, so the
 * record's context counts too, but only the part that the partition clock has: no cursor could ever cover the rest.
 */
function dotsLacking(record: KeyRecord, clock: DotSet, seen: DotSet | null): DotSet {
  const dots = DotSet.of(...record.versions.map(({ dot }) => dot).filter((dot) => !seen?.has(dot)))
  if (record.span === null || (!dots.isEmpty && record.tokenTombstones.length === 0)) return dots
  return dots.union(
    contextFromClock(record, clock)
      .open()
      .subtract(seen ?? NO_DOTS),
  )
}

function isHidden(version: Version): boolean {
  return version.content !== null && isLockedVersion(version) && hidesValue(decodeRegister(version.content.bytes).lock)
}

function registerIn(record: KeyRecord | null, nowMs: number): Pick<ChangedKey, 'revision' | 'isLive'> {
  const ballot = greatestTimestamp(record?.versions ?? [])
  const bytes = record?.versions.find(({ timestamp }) => timestamp === ballot)?.content?.bytes
  const { revision = 0, value = null } = bytes ? decodeRegister(bytes) : {}
  return { revision, isLive: value !== null && (value.expiresAtMs ?? Infinity) > nowMs }
}

// Anti-entropy for writes that the peer has evicted. The peer cannot send them, yet this replica is about to add their
// dots to its clock, and may hold older versions of their keys. So the peer sends all records that it still has of such
// a bucket, and then its eviction mark. This replica adopts the mark, and drops every record at or below it that the
// peer did not send.
//
// Replicas that receive their writes in time never need this: they already have the dots of whatever the others evict.

import { ByteReader, ByteWriter, MalformedBytes } from '../../core/bytes.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { timestampAfter } from '../../core/causality/hybrid-clock.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { greatestTimestamp, isLive } from '../../core/causality/version.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { EVERY_HASH } from '../../core/ring/key-hash.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { QuorateError } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { CacheBucket } from '../replica/eviction/cache-bucket.ts'
import type { Evictor } from '../replica/eviction/evictor.ts'
import { type EvictionMark, hasReceived } from '../replica/eviction/marks.ts'
import type { Replica } from '../replica/replica.ts'
import { SKIPPED_PER_YIELD } from '../storage/memtable/memtable.ts'
import type { Storage } from '../storage/storage.ts'
import { TimeSlicer, WORK } from './throttle.ts'

/** The marks of one partition, by bucket. */
export type Marks = ReadonlyMap<string, EvictionMark>

/** The eviction marks that cover a write that a replica with this clock may lack. */
export function marksMissedBy(evictor: Evictor, partition: PartitionId, clock: DotSet, isComplete: boolean): Marks {
  const missed = new Map<string, EvictionMark>()
  for (const { name, marks } of evictor.buckets) {
    const mark = marks.of(partition)
    if (mark !== null && !hasReceived(clock, isComplete, mark)) missed.set(name, mark)
  }
  return missed
}

export function encodeMarks(marks: Marks): Buffer {
  const writer = new ByteWriter(128)
  writer.varint(marks.size)
  for (const [bucket, { timestamp, dots }] of marks) {
    writer.text(bucket)
    writer.varint(timestamp)
    dots.encode(writer)
  }
  return writer.finish()
}

/** The inverse of `encodeMarks`. Throws `MalformedBytes`. */
function decodeMarks(bytes: Uint8Array): Marks {
  const reader = new ByteReader(bytes)
  const marks = new Map<string, EvictionMark>()
  for (let left = reader.count(3); left > 0; left--) {
    const bucket = reader.text()
    const timestamp = reader.varint()
    if (!Number.isSafeInteger(timestampAfter(timestamp))) throw new MalformedBytes('eviction mark too large')
    marks.set(bucket, { timestamp, dots: DotSet.decode(reader) })
  }
  reader.end()
  return marks
}

export interface EvictedWritesDeps {
  readonly clock: Clock
  readonly clusterView: () => ClusterView | null
  readonly storage: Storage
  readonly replica: Replica
}

/** The requesting side, for one full sync of one partition. */
export class EvictedWrites {
  readonly #deps: EvictedWritesDeps
  readonly #partition: PartitionId
  readonly #assertStillOwned: () => void
  /** The keys that the peer has sent, for each bucket with eviction. */
  readonly #sent = new Map<string, Set<string>>()

  constructor(deps: EvictedWritesDeps, partition: PartitionId, assertStillOwned: () => void) {
    this.#deps = deps
    this.#partition = partition
    this.#assertStillOwned = assertStillOwned
  }

  noteSent(bucket: string, key: string): void {
    if (this.#deps.replica.evictor.of(bucket) === undefined) return
    this.#sent.getOrInsertComputed(bucket, () => new Set()).add(key)
  }

  /** Applies the marks of the last page, and returns the number of values dropped. Call before joining the clocks. */
  async invalidate(encodedMarks: Uint8Array): Promise<number> {
    const { replica, storage } = this.#deps
    let dropped = 0
    for (const [name, mark] of decodeMarks(encodedMarks)) {
      this.#assertStillOwned()
      // Check again: most writes that were in flight when the sync began have arrived by now.
      const isComplete = !replica.isBootstrapping(this.#partition)
      if (hasReceived(storage.clockOf(this.#partition), isComplete, mark)) continue
      if (this.#deps.clusterView()?.settingsOf(name).isDeleted) continue
      const bucket = replica.evictor.of(name)
      if (!bucket) throw new QuorateError('refused', `the peer has evicted from a bucket that has other settings here`)
      dropped += await this.#invalidate(bucket, mark)
    }
    return dropped
  }

  async #invalidate(bucket: CacheBucket, mark: EvictionMark): Promise<number> {
    const partition = this.#partition
    const sent = this.#sent.get(bucket.name)
    const slicer = new TimeSlicer(this.#deps.clock)
    // Adopt the mark first, so that no outdated version can be stored where the scan has already passed.
    bucket.marks.adopt(partition, mark)
    const isOfBucket = (_buffer: Buffer, _at: number, _bytes: number, name: string): boolean => name === bucket.name
    let dropped = 0
    for (const entry of this.#deps.storage.memtable.scanMatching(partition, EVERY_HASH, isOfBucket)) {
      if (entry !== null && !sent?.has(entry.key)) {
        const record = decodeRecord(entry.bytes)
        const mayBeOutdated = greatestTimestamp(record.versions) <= mark.timestamp
        if (mayBeOutdated) {
          if (record.versions.some((version) => isLive(version, this.#deps.clock.now()))) dropped++
          bucket.drop(partition, entry, 'invalidated', record)
        }
      }
      if (!slicer.isOver(entry ? WORK.pruned : SKIPPED_PER_YIELD * WORK.passedOver)) continue
      await slicer.next()
      this.#assertStillOwned()
    }
    return dropped
  }
}

// Keeps tombstones for the consumers of a change feed. Each partition of such a bucket has a floor: the dots that all
// primary replicas had `changesSeconds` ago. Only what the floor covers is pruned, and a cursor that does not cover it
// has expired.
//
// A candidate becomes the floor once it is old enough, so tombstones stay for about one to two such periods. A
// bucket keeps its floors after its feed is turned off, because an old cursor may be presented when it is on again.
// A floor rises only when tombstone GC meets a record to prune, so a partition without such records costs nothing.
//
// Invariant: a floor is in the WAL before any removal that it covers, including those of anti-entropy and read repair.

import { ByteReader, ByteWriter } from '../../core/bytes.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { eventIdLagMs } from '../../core/event-id-lag.ts'
import type { SettingsInForce } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { Storage } from '../storage/storage.ts'

interface Floor {
  readonly floor: DotSet
  readonly candidate: DotSet
  /** The wall time at which the candidate was stable. */
  readonly sinceMs: number
}

/** The prefix of a floor's catalog key. The partition, a slash and the bucket's stored name follow it. */
const CATALOG_PREFIX = 'purge-floor/'
/** The catalog entry under this partition id holds no floor. It only records that the bucket has had a feed. */
const MARKER: PartitionId = 0
const NONE: Floor = { floor: DotSet.empty(), candidate: DotSet.empty(), sinceMs: 0 }
/** Extra retention, for the time that a consumer's request takes. */
const GRACE_MS = 1000

export class PurgeFloors {
  readonly #storage: Storage
  readonly #settingsOf: (bucket: string) => SettingsInForce
  readonly #buckets = new Map<string, Map<PartitionId, Floor>>()
  /** Each bucket's `changesSeconds` at the last call of `follow`. */
  readonly #seconds = new Map<string, number>()
  /** The partitions with a floor whose bucket's `changesSeconds` was lowered since their last `reschedule`. */
  readonly #shortened = new Set<PartitionId>()

  constructor(storage: Storage, settingsOf: (bucket: string) => SettingsInForce) {
    this.#storage = storage
    this.#settingsOf = settingsOf
    for (const name of storage.catalogNames(CATALOG_PREFIX)) {
      const slash = name.indexOf('/', CATALOG_PREFIX.length)
      const reader = new ByteReader(storage.catalog(name) as Uint8Array)
      const floor = { floor: DotSet.decode(reader), candidate: DotSet.decode(reader), sinceMs: reader.varint() }
      this.#floorsOf(name.slice(slash + 1)).set(Number(name.slice(CATALOG_PREFIX.length, slash)), floor)
    }
  }

  /** Starts floors for the buckets in `withFeed`, and drops those of deleted buckets. Call it when settings change. */
  follow(withFeed: Iterable<string>): void {
    for (const bucket of withFeed) if (!this.#buckets.has(bucket)) this.#store(bucket, MARKER, NONE)
    for (const [bucket, floors] of this.#buckets) {
      const { settings, isDeleted } = this.#settingsOf(bucket)
      if (settings.changesSeconds < (this.#seconds.get(bucket) ?? 0))
        for (const partition of floors.keys()) this.#shortened.add(partition)
      this.#seconds.set(bucket, settings.changesSeconds)
      if (!isDeleted) continue
      for (const partition of floors.keys()) this.#storage.setCatalog(nameOf(bucket, partition), null)
      this.#buckets.delete(bucket)
      this.#seconds.delete(bucket)
    }
  }

  /** Whether the bucket has ever had a feed. */
  has(bucket: string): boolean {
    return this.#buckets.has(bucket)
  }

  /**
   * Returns the partition's floor, or undefined if the bucket has never had a feed. `nextAtMs` is the earliest wall
   * time at which the floor may rise.
   */
  of(bucket: string, partition: PartitionId): { readonly floor: DotSet; readonly nextAtMs: number } | undefined {
    const floors = this.#buckets.get(bucket)
    if (floors === undefined) return undefined
    const { floor, candidate, sinceMs } = floors.get(partition) ?? NONE
    const { changesSeconds } = this.#settingsOf(bucket).settings
    const keptMs = changesSeconds * 1000 + eventIdLagMs(changesSeconds) + GRACE_MS
    return { floor, nextAtMs: candidate.isSubsetOf(floor) ? 0 : sinceMs + keptMs }
  }

  /**
   * Returns whether a floor of the partition may rise earlier than `of` has said: a feed was shortened, or the clock has
   * stepped back. Candidates from the future move to `nowMs`.
   */
  reschedule(partition: PartitionId, nowMs: number): boolean {
    let isEarlier = this.#shortened.delete(partition)
    for (const [bucket, floors] of this.#buckets) {
      const entry = floors.get(partition)
      if (entry === undefined || entry.sinceMs <= nowMs + GRACE_MS) continue
      this.#store(bucket, partition, { ...entry, sinceMs: Math.ceil(nowMs) })
      isEarlier = true
    }
    return isEarlier
  }

  /** Like `of`, but first raises the floor if its candidate is old enough, and makes `stable` the next candidate. */
  advance(bucket: string, partition: PartitionId, stable: DotSet, nowMs: number): ReturnType<PurgeFloors['of']> {
    const held = this.of(bucket, partition)
    if (held === undefined || held.nextAtMs > nowMs) return held
    const { floor, candidate } = this.#floorsOf(bucket).get(partition) ?? NONE
    if (candidate.isSubsetOf(floor) && stable.isSubsetOf(floor)) return held
    this.#store(bucket, partition, { floor: floor.union(candidate), candidate: stable, sinceMs: Math.ceil(nowMs) })
    return this.of(bucket, partition)
  }

  /** The partition's floors for a peer that syncs from this node, or undefined if there are none. */
  encode(partition: PartitionId): Uint8Array | undefined {
    const floors = [...this.#buckets].flatMap(([bucket, all]) => {
      const { floor } = all.get(partition) ?? NONE
      return floor.isEmpty ? [] : [{ bucket, floor }]
    })
    if (floors.length === 0) return undefined
    const writer = new ByteWriter()
    writer.list(floors, ({ bucket, floor }) => {
      writer.text(bucket)
      floor.encode(writer)
    })
    return writer.finish()
  }

  /** Adopts what a peer's `encode` returned. Throws `MalformedBytes`. */
  merge(partition: PartitionId, bytes: Uint8Array): void {
    const reader = new ByteReader(bytes)
    for (const { bucket, floor } of reader.list(2, () => ({ bucket: reader.text(), floor: DotSet.decode(reader) })))
      this.raise(bucket, partition, floor)
  }

  /** Adds dots that another replica's floor covers. */
  raise(bucket: string, partition: PartitionId, dots: DotSet): void {
    const own = this.#buckets.get(bucket)?.get(partition) ?? NONE
    if (dots.isSubsetOf(own.floor) || this.#settingsOf(bucket).isDeleted) return
    this.#store(bucket, partition, { ...own, floor: own.floor.union(dots) })
  }

  #floorsOf(bucket: string): Map<PartitionId, Floor> {
    if (!this.#buckets.has(bucket)) this.#buckets.set(bucket, new Map())
    return this.#buckets.get(bucket) as Map<PartitionId, Floor>
  }

  #store(bucket: string, partition: PartitionId, entry: Floor): void {
    const { floor } = this.#buckets.get(bucket)?.get(partition) ?? NONE
    invariant(floor.isSubsetOf(entry.floor), 'a purge floor never falls')
    const writer = new ByteWriter()
    entry.floor.encode(writer)
    entry.candidate.encode(writer)
    writer.varint(entry.sinceMs)
    this.#storage.setCatalog(nameOf(bucket, partition), writer.finish())
    this.#floorsOf(bucket).set(partition, entry)
  }
}

function nameOf(bucket: string, partition: PartitionId): string {
  return `${CATALOG_PREFIX}${partition}/${bucket}`
}

// What sets a point apart from a backup: which buckets it lists, and which of them need no listing of their keys.

import { hash } from 'node:crypto'
import type { BaseReference } from '../backup-format.ts'
import { type Bucket, type BucketEntry, isAtomicEntry, isCache, type Listing, lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { BaseReader } from '../differential/base.ts'
import type { CheckedBase } from '../dump/base-checks.ts'
import { backupLayout, differentialLayout, type KnownLines, type Layout } from '../dump/layout.ts'
import type { Position } from '../dump/position.ts'
import { backupOf, type Chain, ChainReader, chunksOf, holdsBucket, overlay } from './chain.ts'
import { readFeed } from './feed-changes.ts'
import type { Cursors, PointFile } from './points.ts'

export interface PointPlan {
  /** The names and patterns of `--bucket`. */
  readonly names: readonly string[]
  readonly baseFiles: readonly PointFile[]
  readonly base: Chain
  /** The layers that the point before has above the base. The new point's file must repeat their changes. */
  readonly between: Chain
  /** Those of the point before. */
  readonly cursors: Cursors
  /** Whether to take the atomic buckets from the base, which must have them as the point before does. */
  readonly repeatsAtomic: boolean
  /** Whether a bucket without a cursor should get one, which may cost a read of all its keys. */
  readonly startsFeeds: boolean
}

export class PointLayout implements AsyncDisposable {
  readonly layout: Layout
  readonly cursors: Map<string, string> = new Map()
  /** The buckets whose changes came from their feeds. */
  readonly followed: Set<string> = new Set()
  buckets: ReadonlyMap<string, BucketEntry> = new Map()
  /** The atomic buckets, of the base or the cluster, that the point does not read. */
  repeats: readonly string[] = []
  /** When the point reached its buckets with a feed, which come last, by `performance.now()`. */
  feedsBeganAt: number | null = null
  readonly #plan: PointPlan
  readonly #reader: BaseReader | null = null
  readonly #between: ChainReader

  constructor(plan: PointPlan) {
    this.#plan = plan
    this.#between = new ChainReader(plan.between)
    const [top] = plan.base
    let plain = backupLayout(plan.names, false)
    if (top !== undefined) {
      const reference = referenceTo(plan.baseFiles, top.header.startedAt)
      const base: CheckedBase = { ...top, backup: backupOf(plan.base), reference }
      this.#reader = new BaseReader(base)
      plain = differentialLayout(plan.names, false, base, this.#reader)
    }
    this.layout = {
      ...plain,
      list: async (connection) => this.#arrange(await plain.list(connection)),
      head: (connection, buckets, position) => plain.head(connection, buckets, this.#withRepeatedSnapshot(position)),
      knownLines: (bucket, position, connection) => this.#knownLines(bucket, position, connection),
    }
  }

  /** Buckets with a feed go last, so that the comparisons of the others read no further in the base. */
  #arrange(listing: Listing): Listing {
    const { repeatsAtomic, base } = this.#plan
    const repeated = repeatsAtomic ? (base[0]?.header.buckets.filter(isAtomicEntry) ?? []) : []
    const names = new Set(repeated.map(({ name }) => name))
    const live = listing.buckets.filter((one) => !repeatsAtomic || !(isAtomicEntry(one) || names.has(one.name)))
    const buckets = [...repeated, ...live.filter((one) => !usesFeed(one)), ...live.filter(usesFeed)]
    this.buckets = new Map(buckets.map((bucket) => [bucket.name, bucket]))
    const atomic = [...repeated, ...listing.buckets.filter(isAtomicEntry)]
    this.repeats = repeatsAtomic ? [...new Set(atomic.map(({ name }) => name))] : []
    this.cursors.clear()
    this.followed.clear()
    this.feedsBeganAt = null
    return { ...listing, buckets }
  }

  /** Repeated buckets are still those of the base's snapshot. */
  #withRepeatedSnapshot(position: Position): Position {
    const takenAt = this.#plan.repeatsAtomic ? this.#plan.base[0]?.header.snapshotAt : undefined
    return takenAt === undefined ? position : { ...position, snapshot: { type: 'reading', id: '', takenAt } }
  }

  /** A bucket that must be listed gets its cursor first, so that the next point misses no change during the listing. */
  async #knownLines(name: string, position: Position, connection: ClusterConnection): Promise<KnownLines | null> {
    const { base, between, cursors, repeatsAtomic, startsFeeds } = this.#plan
    const bucket = this.buckets.get(name) as BucketEntry
    if (isCache(bucket) || (repeatsAtomic && isAtomicEntry(bucket))) return []
    if (!usesFeed(bucket) || position.mayLackKeys === true) return null
    this.feedsBeganAt ??= performance.now()
    // A layer without the bucket hides the base's keys, and the new file would let them show again.
    const wantsLines = base.length > 0 && between.every((layer) => holdsBucket(layer, name))
    const cursor = cursors.get(name)
    let changes = cursor === undefined ? null : await readFeed(connection, name, cursor, wantsLines)
    if (changes === null && startsFeeds)
      changes = await readFeed(connection, name, startOfFeed(await lookUpBucket(connection, name)), false)
    if (changes === null) return null
    this.cursors.set(name, changes.cursor)
    if (changes.entries === null) return null
    this.followed.add(name)
    return chunksOf(overlay(changes.entries, this.#between, name))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reader?.[Symbol.asyncDispose]()
    await this.#between[Symbol.asyncDispose]()
  }
}

/** A feed can show half a transaction, so an atomic bucket is read from the snapshot. */
export function usesFeed(bucket: BucketEntry): boolean {
  return Number(bucket.settings['changesSeconds']) > 0 && !isAtomicEntry(bucket)
}

/**
 * The cursor `now` skips the changes that all the replicas of the feed's quorum have. That quorum is at least a majority
 * if a listing needs one, and the listing then finds those changes. Otherwise the feed must be read from its start.
 */
export function startOfFeed({ readLevels }: Bucket): 'now' | undefined {
  return readLevels.length === 1 ? 'now' : undefined
}

/** The checksum covers all the base's files, so that no reader accepts one of them as the whole base. */
function referenceTo(files: readonly PointFile[], startedAt: string): BaseReference {
  const sha256 = hash('sha256', files.map((file) => file.sha256).join(''))
  return { file: files[0]?.name ?? '', startedAt, sha256, isPoint: true }
}

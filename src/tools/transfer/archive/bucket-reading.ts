// Reads one bucket for a new point: from its feed if it can, and otherwise from a listing or a snapshot.

import { CommandError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { PAGE_KEYS_MAX } from '../bucket-reader.ts'
import { type Bucket, type BucketEntry, isAtomicEntry, placedBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { splitLines } from '../differential/lines.ts'
import { readBucket, type ReaderEvent } from '../dump/bucket-lines.ts'
import { readSnapshot } from '../dump/snapshot.ts'
import { unreadableAmong } from '../dump/unreadable-keys.ts'
import type { Warn } from '../environment.ts'
import type { BucketDifference, KeyCounts, News } from './bucket-difference.ts'
import { afterListing, FeedRefused, readFeed } from './feed-changes.ts'
import type { Work } from './pace.ts'
import type { Section, Spool } from './spool.ts'

/** What the readings of one point share. */
export interface ReadingJob {
  readonly connection: ClusterConnection
  /** The origin of a node that has a quorum, and so knows the latest settings. */
  readonly node: string
  readonly isDaily: boolean
  readonly difference: BucketDifference
  readonly spool: Spool
  readonly warn: Warn
}

export interface BucketSource {
  readonly entry: BucketEntry
  /** The feed's cursor in the point before. */
  readonly cursor: string | undefined
  /** Whether a bucket without a cursor should get one, which may cost a read of all its keys. */
  readonly startsFeed: boolean
  /** The id of the snapshot, for an atomic bucket. */
  readonly snapshot?: string
}

/** What a reading has met so far. It is still of use if the reading fails. */
export class Findings implements Work {
  requests = 0
  keys = 0
  bytes = 0
  /** The keys that are listed, but cannot be read. */
  readonly lost: Set<string> = new Set()
  mayLackKeys = false
  /** How long a feed has refused the command. */
  refusedMs = 0
}

export interface ReadBucket {
  readonly section: Section
  readonly counts: KeyCounts
  readonly cursor: string | undefined
  /** The bucket was listed only because the point is a daily one, or its feed had no cursor yet. */
  readonly followsFeedNext: boolean
}

interface FeedResult {
  readonly cursor?: string
  /** Absent if the bucket must be listed. */
  readonly lines?: readonly Buffer[]
}

export async function readForPoint(job: ReadingJob, source: BucketSource, findings: Findings): Promise<ReadBucket> {
  const { connection, difference, spool, isDaily } = job
  const { name, settings } = source.entry
  findings.mayLackKeys = connection.losses.affect(settings)
  const feed = usesFeed(source.entry) && !findings.mayLackKeys ? await followFeed(job, source, findings) : {}
  const news: News = feed.lines ? { type: 'changes', lines: feed.lines } : await listingOf(job, source, findings)
  const [section, counts] = await spool.add(name, difference.linesOf(name, news))
  if (feed.lines || feed.cursor === undefined) return { section, counts, cursor: feed.cursor, followsFeedNext: false }
  const cursor = await afterListing(connection, name, feed.cursor)
  return { section, counts, cursor, followsFeedNext: cursor !== undefined && (isDaily || source.cursor === undefined) }
}

/** A bucket that must be listed gets its cursor first, so that the next point misses no change during the listing. */
async function followFeed(job: ReadingJob, source: BucketSource, findings: Findings): Promise<FeedResult> {
  const { connection, node, isDaily, warn } = job
  const { entry, cursor, startsFeed } = source
  const begunAt = performance.now()
  try {
    let changes = cursor === undefined ? null : await readFeed(connection, entry.name, cursor, !isDaily)
    if (changes === null && startsFeed)
      changes = await readFeed(connection, entry.name, startOfFeed(await placedBucket(connection, entry, node)), false)
    findings.requests++
    if (changes === null) return {}
    if (changes.entries === null) return { cursor: changes.cursor }
    const lines = changes.entries.map(({ line }) => line)
    findings.keys += lines.length
    for (const { length } of lines) findings.bytes += length
    return { cursor: changes.cursor, lines }
  } catch (error) {
    if (!(error instanceof FeedRefused)) throw error
    findings.refusedMs = performance.now() - begunAt
    warn(`the feed of ${quote(entry.name)} cannot be read, so its keys are listed instead: ${error.message}`)
    return {}
  }
}

async function listingOf(job: ReadingJob, { entry, snapshot }: BucketSource, findings: Findings): Promise<News> {
  const { connection, node, warn } = job
  const range = { bucket: entry.name, prefix: '', cursor: null }
  const events =
    snapshot === undefined
      ? readBucket(connection, { ...range, levels: (await placedBucket(connection, entry, node)).readLevels })
      : readSnapshot(connection, { ...range, id: snapshot })
  return {
    type: 'listing',
    batches: linesIn(events, entry.name, findings, warn),
    async unreadableAmong(keys) {
      const unreadable = new Set(keys.filter((key) => findings.lost.has(key)))
      for (let at = 0; at < keys.length; at += PAGE_KEYS_MAX)
        for (const key of await unreadableAmong(keys.slice(at, at + PAGE_KEYS_MAX), entry.name, findings, connection))
          unreadable.add(key)
      return unreadable
    },
  }
}

async function* linesIn(
  events: AsyncIterable<ReaderEvent>,
  bucket: string,
  findings: Findings,
  warn: Warn,
): AsyncGenerator<Buffer[], void> {
  // A busy node makes its pages shorter. That is a way of waiting too, so the pages are not counted.
  findings.requests++
  for await (const event of events) {
    if (event.type === 'loss') findings.mayLackKeys = true
    else if (event.type === 'records') {
      findings.keys += event.keys
      findings.bytes += event.lines.length
      for (const [key, reason] of event.lost) {
        findings.lost.add(key)
        warn(`${quote(key)} in ${quote(bucket)} is left out: ${escapeText(reason)}`)
      }
      yield splitLines(event.lines)
    } else if (event.type !== 'page-end')
      throw new CommandError('some partitions have no complete replica within reach')
  }
}

/** A feed can show half a transaction, so an atomic bucket is read from a snapshot. */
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

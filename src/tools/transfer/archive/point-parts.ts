// Gives each listed bucket its part in a new point: what was read, or else what the point before has.

import { type BucketEntry, isAtomicEntry, isCache } from '../buckets.ts'
import type { Attempt } from './bucket-attempts.ts'
import { NO_NEWS } from './bucket-difference.ts'
import type { ReadBucket, ReadingJob } from './bucket-reading.ts'
import { type Chain, holdsBucket } from './chain.ts'
import { type Bookmarks, isIntact, type Point, type Reading, readingOf } from './points.ts'

/** The point before the new one. */
export interface Before extends Bookmarks {
  readonly point: Point | undefined
  readonly points: readonly Point[]
  /** Empty if there is no such point, or one of its files is damaged. */
  readonly chain: Chain
}

export interface Part extends Pick<ReadBucket, 'section' | 'counts' | 'cursor'> {
  /** A repeated bucket has the settings of its reading. */
  readonly entry: BucketEntry
  /** The earlier reading that the part repeats. */
  readonly repeats?: Reading
  readonly lost: number
  readonly mayLackKeys: boolean
  readonly snapshotAt?: string | undefined
}

type Job = Pick<ReadingJob, 'difference' | 'spool'>

/** A bucket is left out if it was not read, and the point before does not have its keys. */
export async function partsOf(
  entries: readonly BucketEntry[],
  attempts: ReadonlyMap<string, Attempt>,
  before: Before,
  job: Job,
): Promise<{ parts: Part[]; leftOut: string[] }> {
  const [top] = before.chain
  const parts: Part[] = []
  const leftOut: string[] = []
  for (const entry of entries) {
    const attempt = attempts.get(entry.name)
    if (attempt?.type === 'read') parts.push({ ...attempt, entry })
    else if (isCache(entry)) parts.push(await partOfCache(entry, job))
    else if (top !== undefined && holdsBucket(top, entry.name))
      parts.push(await repeatOf(top.buckets.get(entry.name) as BucketEntry, before, job))
    else leftOut.push(entry.name)
  }
  return { parts, leftOut }
}

async function partOfCache(entry: BucketEntry, { spool }: Job): Promise<Part> {
  const [section] = await spool.add(entry.name, (async function* () {})())
  const counts = { changed: 0, deleted: 0, lines: 0 }
  return { entry, section, counts, cursor: undefined, lost: 0, mayLackKeys: false }
}

async function repeatOf(entry: BucketEntry, before: Before, { difference, spool }: Job): Promise<Part> {
  const { name } = entry
  const point = before.point as Point
  const [section, counts] = await spool.add(name, difference.linesOf(name, NO_NEWS))
  return {
    entry,
    section,
    counts,
    cursor: before.cursors.get(name),
    repeats: readingOf(before.points, point, name),
    lost: 0,
    mayLackKeys: !isIntact(point, name),
    snapshotAt: isAtomicEntry(entry) ? before.chain[0]?.header.snapshotAt : undefined,
  }
}

// Adds one point to an archive, by the steps of a backup.

import { asResult, CommandError, EXIT } from '../../command/exit-status.ts'
import { MAY_LACK_KEYS } from '../backup-format.ts'
import { chooses, isPattern } from '../bucket-patterns.ts'
import { holdsKeys } from '../bucket-reader.ts'
import { type BucketEntry, isAtomicEntry, isCache, lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { NoSnapshot, noteLosses, writeBuckets } from '../dump/passes.ts'
import type { DumpRun } from '../dump/run.ts'
import { SnapshotKeeper } from '../dump/snapshot.ts'
import type { Environment } from '../environment.ts'
import { openArchiveOutput } from '../output.ts'
import { Stopwatch } from '../summary.ts'
import { BrokenChain, type Chain, ChainReader, changesBetween, holdsBucket, isRecord, openChain } from './chain.ts'
import { afterListings } from './feed-changes.ts'
import { PointLayout, usesFeed } from './point-layout.ts'
import { type Archive, type BucketChanges, type BucketSize, nameOf, type Point, type Retention } from './points.ts'
import { withRoom } from './room.ts'
import { agesAfter } from './retention.ts'
import { FULL, type Placement, placementAfter, placementOfRepeat } from './schedule.ts'

export interface PointJob {
  readonly archive: Archive
  readonly names: readonly string[]
  readonly retention: Retention
  readonly connection: ClusterConnection
  readonly env: Environment
}

export interface AddedPoint {
  readonly point: Point
  readonly bytes: number
  /** The time that the point took. A daily one omits the buckets with a feed, which are listed only once a day. */
  readonly durationMs: number
  /** The buckets whose points a feed would make cheap. */
  readonly withoutFeed: readonly string[]
  /** The names and patterns that match no bucket with keys or settings. The point covers them all the same. */
  readonly unmatched: readonly string[]
}

export async function addPoint(job: PointJob): Promise<AddedPoint> {
  const { archive, env } = job
  await using cleanUp = new AsyncDisposableStack()
  const previous = archive.points.at(-1)
  const chain = await openChain(archive, previous?.files ?? [], cleanUp).catch(asResult(BrokenChain))
  if (chain instanceof BrokenChain) env.warn(`${chain.message}; the next point is a full backup`)
  const earlier = chain instanceof BrokenChain ? [] : chain
  const placement = earlier.length === 0 ? FULL : placementAfter(archive.points, Date.now())
  const added = await writePoint(job, earlier, placement, false).catch(asResult(NoSnapshot))
  if (!(added instanceof NoSnapshot)) return added
  if (previous === undefined || earlier.length === 0) throw new CommandError(added.reason, EXIT.quorumNotMet)
  env.warn(`${added.reason}; the point repeats the atomic buckets of the one before`)
  await archive.removeUnfinished()
  return await writePoint(job, earlier, placementOfRepeat(previous), true)
}

/** `earlier` is the chain of the point before. Its last layers are the base. */
async function writePoint(
  job: PointJob,
  earlier: Chain,
  { base, level }: Placement,
  repeatsAtomic: boolean,
): Promise<AddedPoint> {
  const { archive, names, retention, connection, env } = job
  const begunAt = performance.now()
  const previous = archive.points.at(-1)
  const shared = earlier.slice(earlier.length - base.length)
  await using parts = new PointLayout({
    names,
    baseFiles: base,
    base: shared,
    between: earlier.slice(0, earlier.length - base.length),
    cursors: previous ? await archive.cursorsOf(nameOf(previous)) : new Map(),
    repeatsAtomic,
    startsFeeds: previous?.isComplete !== false,
  })
  const layout = { ...parts.layout, encode: withRoom(archive.path, (lines) => parts.layout.encode(lines)) }
  const name = archive.nextName(base.length === 0 ? 'backup' : 'diff')
  const file = archive.pathOf(name)
  const destination = { type: 'file', path: file, [Symbol.asyncDispose]: async () => {} } as const
  await using output = await openArchiveOutput(file)
  await using keeper = new SnapshotKeeper(connection)
  const policy = repeatsAtomic ? 'none' : 'required'
  const stopwatch = new Stopwatch()
  const run: DumpRun = { file, destination, layout, options: {}, policy, connection, output, keeper, stopwatch, env }
  const position = await writeBuckets(run)
  const cursors = await afterListings(connection, parts.cursors, parts.followed)
  const unmatched = await unmatchedNames(connection, names, [...parts.buckets.values()], parts.repeats)
  await connection.confirm()
  await noteLosses(run, position)
  if (repeatsAtomic && previous?.isComplete === false) position.mayLackKeys = true
  const { startedAt, isPartial, mayLackKeys, lost } = position
  if (isPartial) throw new CommandError('some partitions have no complete replica within reach', EXIT.quorumNotMet)
  if (mayLackKeys) env.warn(`the point ${MAY_LACK_KEYS}`)
  const endedAt = new Date().toISOString()
  const own = { name, sha256: await layout.end(output, position), level, isRepeat: repeatsAtomic }
  await output.close()

  await using cleanUp = new AsyncDisposableStack()
  const top = await openChain(archive, [{ ...own, name: `${name}.partial` }], cleanUp)
  const sizes = base.length === 0 ? await sizesIn(top) : []
  const buckets = [...parts.buckets.values()]
  const daily = base.length === 0 ? { sizes, undoFiles: await archive.undoFiles() } : null
  const point: Point = {
    clusterId: connection.clusterId,
    names,
    hasPatterns: names.some(isPattern),
    retention,
    startedAt,
    endedAt,
    files: [own, ...base],
    changes: await countChanges(earlier, [...top, ...shared], parts.followed),
    repeats: parts.repeats,
    isComplete: mayLackKeys !== true && lost === undefined,
    sizes,
    ...agesAfter(archive.points, startedAt, retention, daily),
  }
  // A feed would not bring the keys that an incomplete point lacks.
  await output.finish(() => archive.writeDescription(point, point.isComplete ? cursors : new Map()))
  archive.points.push(point)
  const withoutFeed = buckets.filter((one) => !usesFeed(one) && !isAtomicEntry(one) && !isCache(one))
  const durationMs = ((base.length === 0 ? parts.feedsBeganAt : null) ?? performance.now()) - begunAt
  return { point, bytes: output.bytes, durationMs, withoutFeed: withoutFeed.map((bucket) => bucket.name), unmatched }
}

/** Those of the names and patterns that match nothing in a point with these buckets and repeats. */
export async function unmatchedNames(
  connection: ClusterConnection,
  names: readonly string[],
  buckets: readonly BucketEntry[],
  repeats: readonly string[],
): Promise<string[]> {
  const listed = [...buckets.map(({ name }) => name), ...repeats]
  const isMatched = async (name: string): Promise<boolean> => {
    if (isPattern(name)) return listed.some((bucket) => chooses([name], bucket))
    if (repeats.includes(name) || buckets.some((one) => one.name === name && one.configured)) return true
    return await holdsKeys(connection, await lookUpBucket(connection, name))
  }
  const unmatched: string[] = []
  for (const name of new Set(names)) if (!(await isMatched(name))) unmatched.push(name)
  return unmatched
}

async function sizesIn(full: Chain): Promise<BucketSize[]> {
  await using reader = new ChainReader(full)
  const sizes: BucketSize[] = []
  for (const bucket of full[0]?.buckets.keys() ?? []) {
    let keys = 0
    for await (const _entry of reader.entriesOf(bucket)) keys++
    sizes.push({ bucket, keys })
  }
  return sizes
}

/**
 * Counts the keys in which two consecutive points differ. Their common layers need not be read if the later point's own
 * file has every changed key. It does if its base is the earlier point, and for a bucket whose feed it has `followed`.
 */
async function countChanges(earlier: Chain, later: Chain, followed: ReadonlySet<string>): Promise<BucketChanges[]> {
  const ownOfEarlier = earlier.filter((layer) => !later.includes(layer))
  await using cleanUp = new AsyncDisposableStack()
  const readersOf = (...chains: Chain[]): ChainReader[] => chains.map((chain) => cleanUp.use(new ChainReader(chain)))
  const whole = readersOf(earlier, later)
  const own = readersOf(ownOfEarlier, later.slice(0, 1))
  const tops = [...later.slice(0, 1), ...earlier.slice(0, 1)]
  const changes: BucketChanges[] = []
  for (const bucket of new Set(tops.flatMap(({ buckets }) => [...buckets.keys()]))) {
    const isInBoth = tops.every((layer) => holdsBucket(layer, bucket))
    const [before, after] = isInBoth && (ownOfEarlier.length === 0 || followed.has(bucket)) ? own : whole
    const counts = { bucket, changed: 0, deleted: 0 }
    for await (const lines of changesBetween(before as ChainReader, after as ChainReader, bucket)) {
      if (isRecord(lines.after)) counts.changed++
      else if (isRecord(lines.before) || (before === own[0] && lines.after !== undefined)) counts.deleted++
    }
    if (counts.changed + counts.deleted > 0) changes.push(counts)
  }
  return changes
}

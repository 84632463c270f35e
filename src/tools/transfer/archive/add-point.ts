// Adds one point to an archive: lists the buckets, tries to read those whose turn has come, repeats the others from the
// point before, and then writes the file and its description.

import { asResult, CommandError, EXIT } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { type BackupHeader, MAY_LACK_KEYS } from '../backup-format.ts'
import { chooses, isPattern } from '../bucket-patterns.ts'
import { holdsKeys } from '../bucket-reader.ts'
import { type BucketEntry, isAtomicEntry, isCache, lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { chosenBuckets, endBackup, withUnlisted } from '../dump/layout.ts'
import { isAffectedByLoss } from '../dump/passes.ts'
import type { Environment } from '../environment.ts'
import { openArchiveOutput } from '../output.ts'
import { revisionFloorOf } from '../revisions.ts'
import { type Attempt, attemptAll, type DueBucket } from './bucket-attempts.ts'
import { BucketDifference } from './bucket-difference.ts'
import { usesFeed } from './bucket-reading.ts'
import { BrokenChain, type Chain, ChainReader, holdsBucket, isRecord } from './chain.ts'
import type { CheckedFiles } from './checked-files.ts'
import { longerIntervals, type Turn, type Turns, waitingAt } from './pace.ts'
import { bytesOfPoint, referenceTo } from './point-layout.ts'
import { type Before, type Part, partsOf } from './point-parts.ts'
import { type Archive, type BucketChanges, isIntact, nameOf, type Point, type Retention } from './points.ts'
import { agesAfter } from './retention.ts'
import { withRoom } from './room.ts'
import { FULL, type Placement, placementAfter } from './schedule.ts'
import { Spool } from './spool.ts'

export interface PointJob {
  readonly archive: Archive
  readonly files: CheckedFiles
  readonly names: readonly string[]
  /** The names and patterns of the buckets that are read even if their turn has not come. */
  readonly afresh: readonly string[]
  readonly everyMs: number
  readonly retention: Retention
  readonly connection: ClusterConnection
  readonly env: Environment
}

export interface AddedPoint {
  readonly point: Point
  readonly bytes: number
  /** The buckets that are too large to be read for every point, the rarest first. */
  readonly slowed: readonly SlowedBucket[]
  /** The names and patterns that match no bucket with keys or settings. The point covers them all the same. */
  readonly unmatched: readonly string[]
}

export interface SlowedBucket {
  readonly name: string
  readonly intervalMs: number
  readonly lacksFeed: boolean
}

export async function addPoint(job: PointJob): Promise<AddedPoint> {
  const { archive, names, retention, connection, env } = job
  const { before, placement } = await openPrevious(job)
  const { base, level } = placement
  const isDaily = base.length === 0
  const name = archive.nextName(isDaily ? 'backup' : 'diff')
  await using output = await openArchiveOutput(archive.pathOf(name))
  await using spool = new Spool(archive.pathOf(`${name}.partial`))
  await using difference = new BucketDifference(before.chain, base.length)
  using progress = await env.startProgress()

  const startedAt = new Date().toISOString()
  const entries = await listBuckets(job, before.chain)
  const node = (await connection.askWithQuorum('/v1/whoami')).origin
  const list = () => chosenBuckets(connection, names, false)
  const reading = { connection, node, isDaily, difference, spool, warn: env.warn, env, progress, list }
  const attempts = await attemptAll(reading, dueAmong(entries, before, job, isDaily ? null : startedAt))
  const { parts, leftOut } = await partsOf(entries, attempts, before, reading)
  reportFailures(attempts, leftOut, before, env)
  const buckets = parts.map(({ entry }) => entry)
  const repeated = parts.flatMap(({ entry, repeats }) => (repeats ? { bucket: entry.name, ...repeats } : []))
  const repeats = [...repeated.map(({ bucket }) => bucket), ...leftOut]
  const unmatched = await unmatchedNames(connection, names, buckets, repeats)
  await connection.confirm()
  const { lost, mayLackKeys, intact } = await flawsOf(job, parts)
  if (mayLackKeys) env.warn(`the point ${MAY_LACK_KEYS}`)
  const endedAt = new Date().toISOString()

  const header: BackupHeader = {
    startedAt,
    clusterId: connection.clusterId,
    buckets,
    ...(await atomicFieldsOf(connection, parts)),
    ...(!isDaily && { base: referenceTo(base, before.chain.slice(-base.length)) }),
    ...(repeated.length > 0 && { repeats: repeated.map(({ bucket, startedAt }) => ({ bucket, startedAt })) }),
    ...(leftOut.length > 0 && { leftOut }),
  }
  const checkRoom = withRoom(archive.path, async (bytes) => bytes as Buffer)
  const sections = parts.map(({ section }) => section)
  for await (const bytes of bytesOfPoint(header, sections, spool)) await output.write(await checkRoom(bytes))
  const sha256 = await endBackup(output, { lost, mayLackKeys, snapshot: { type: 'none' } })

  const sizes = isDaily ? parts.map(({ entry, counts }) => ({ bucket: entry.name, keys: counts.lines })) : []
  const isComplete = !mayLackKeys && lost === 0
  const daily = isDaily ? { sizes, undoFiles: await archive.undoFiles() } : null
  const point: Point = {
    clusterId: connection.clusterId,
    names,
    hasPatterns: names.some(isPattern),
    retention,
    startedAt,
    endedAt,
    files: [{ name, sha256, level }, ...base],
    changes: [...changesIn(parts), ...(await removalsSince(before.chain, buckets, names))],
    repeats,
    ...(repeated.length > 0 && { readings: repeated }),
    ...(leftOut.length > 0 && { leftOut }),
    isComplete,
    ...(!isComplete && { intact: [...intact] }),
    sizes,
    ...agesAfter(archive.points, startedAt, retention, daily),
  }
  const turns = turnsAfter(entries, attempts, before.turns, point)
  await output.finish(() => archive.writeDescription(point, { cursors: cursorsOf(parts, intact), turns }))
  archive.points.push(point)
  return { point, bytes: output.bytes, slowed: slowedAmong(entries, turns, job.everyMs), unmatched }
}

/** A daily point checks all files of the point before again. If one is damaged, that point gives nothing to the new one. */
async function openPrevious({ archive, files, env }: PointJob): Promise<{ before: Before; placement: Placement }> {
  const point = archive.points.at(-1)
  const placement = placementAfter(archive.points, Date.now())
  if (placement.base.length === 0) await files.keepOnly([])
  const opened = await files.open(point?.files ?? []).catch(asResult(BrokenChain))
  if (opened instanceof BrokenChain) env.warn(`${opened.message}; the next point is a full backup`)
  const chain = opened instanceof BrokenChain ? [] : opened
  const bookmarks = point ? await archive.bookmarksOf(nameOf(point)) : { cursors: new Map(), turns: new Map() }
  const before = { ...bookmarks, point, points: archive.points, chain }
  return { before, placement: chain.length === 0 ? FULL : placement }
}

/** The atomic buckets come first, as in every backup. */
async function listBuckets({ connection, names }: PointJob, [previous]: Chain): Promise<BucketEntry[]> {
  const listing = await chosenBuckets(connection, names, false)
  if (listing.isPartial) throw new CommandError('too few members answer to list all buckets', EXIT.quorumNotMet)
  const { buckets } = await withUnlisted(connection, listing, previous?.header.buckets ?? [], names)
  return buckets.toSorted((a, b) => Number(isAtomicEntry(b)) - Number(isAtomicEntry(a)))
}

/** Without a time, every bucket is due. So is one that the point before cannot supply, unless it has just failed. */
function dueAmong(
  entries: readonly BucketEntry[],
  { point, chain: [top], cursors, turns }: Before,
  { afresh, everyMs }: PointJob,
  time: string | null,
): DueBucket[] {
  const waiting = time === null ? new Set() : waitingAt(Date.parse(time), turns, everyMs)
  const isHeld = (name: string): boolean => top !== undefined && holdsBucket(top, name)
  const hasFailed = (name: string): boolean => turns.get(name)?.failure !== undefined
  const mayWait = (name: string): boolean =>
    waiting.has(name) && !chooses(afresh, name) && (isHeld(name) || hasFailed(name))
  return entries
    .filter((entry) => !isCache(entry) && !mayWait(entry.name))
    .map((entry) => ({
      entry,
      cursor: isHeld(entry.name) ? cursors.get(entry.name) : undefined,
      startsFeed: point === undefined || point.isComplete || !isHeld(entry.name) || isIntact(point, entry.name),
      hasFailedBefore: hasFailed(entry.name),
    }))
}

/** Throws if the archive's first point would have nothing but failures. */
function reportFailures(
  attempts: ReadonlyMap<string, Attempt>,
  leftOut: readonly string[],
  { point }: Before,
  { warn }: Environment,
): void {
  const failures = [...attempts].flatMap(([name, attempt]) => (attempt.type === 'failed' ? { name, ...attempt } : []))
  const [first] = failures
  if (first !== undefined && point === undefined && failures.length === attempts.size)
    throw new CommandError(first.reason, first.status)
  for (const { name, reason } of failures) {
    const effect = leftOut.includes(name) ? 'leaves it out' : 'repeats it from the one before'
    warn(`${quote(name)} cannot be read, so the point ${effect}: ${reason}`)
  }
}

/** What the point lacks, and the buckets that lack nothing. A loss does not affect a reading from before it. */
async function flawsOf(
  { connection, names }: PointJob,
  parts: readonly Part[],
): Promise<{ lost: number; mayLackKeys: boolean; intact: Set<string> }> {
  const read = parts.filter(({ repeats }) => repeats === undefined).map(({ entry }) => entry.name)
  const isWhole = ({ entry, repeats, lost, mayLackKeys }: Part): boolean =>
    lost === 0 && !mayLackKeys && (repeats !== undefined || !connection.losses.affect(entry.settings))
  return {
    lost: parts.reduce((sum, { lost }) => sum + lost, 0),
    mayLackKeys: parts.some(({ mayLackKeys }) => mayLackKeys) || (await isAffectedByLoss(connection, names, read)),
    intact: new Set(parts.filter(isWhole).map(({ entry }) => entry.name)),
  }
}

/** The floor only rises, so it covers every revision that was read. Of several snapshots, the header names the oldest. */
async function atomicFieldsOf(
  connection: ClusterConnection,
  parts: readonly Part[],
): Promise<Pick<BackupHeader, 'revisionFloor' | 'snapshot' | 'snapshotAt'>> {
  if (!parts.some(({ entry }) => isAtomicEntry(entry))) return { snapshot: false }
  const revisionFloor = await revisionFloorOf(connection)
  const [snapshotAt] = parts.flatMap((part) => part.snapshotAt ?? []).sort()
  return { ...(revisionFloor !== null && { revisionFloor }), snapshot: true, ...(snapshotAt && { snapshotAt }) }
}

function changesIn(parts: readonly Part[]): BucketChanges[] {
  return parts
    .map(({ entry, counts: { changed, deleted } }) => ({ bucket: entry.name, changed, deleted }))
    .filter(({ changed, deleted }) => changed + deleted > 0)
}

/** The keys of the buckets that have been deleted since the point before, or have become caches. */
async function removalsSince(
  earlier: Chain,
  buckets: readonly BucketEntry[],
  names: readonly string[],
): Promise<BucketChanges[]> {
  const held = new Set(buckets.filter((entry) => !isCache(entry)).map(({ name }) => name))
  await using reader = new ChainReader(earlier)
  const removals: BucketChanges[] = []
  for (const bucket of earlier[0]?.buckets.keys() ?? []) {
    if (held.has(bucket) || !(names.length === 0 || chooses(names, bucket))) continue
    let deleted = 0
    for await (const lines of reader.linesOf(bucket)) deleted += lines.filter(isRecord).length
    if (deleted > 0) removals.push({ bucket, changed: 0, deleted })
  }
  return removals
}

/** A feed would not bring the keys that a bucket lacks, so only an intact one keeps its cursor. */
function cursorsOf(parts: readonly Part[], intact: ReadonlySet<string>): Map<string, string> {
  const cursors = new Map<string, string>()
  for (const { entry, cursor } of parts)
    if (cursor !== undefined && intact.has(entry.name)) cursors.set(entry.name, cursor)
  return cursors
}

function turnsAfter(
  entries: readonly BucketEntry[],
  attempts: ReadonlyMap<string, Attempt>,
  earlier: Turns,
  { startedAt, endedAt }: Point,
): Turns {
  const times = { startMs: Date.parse(startedAt), endMs: Date.parse(endedAt) }
  const turns = new Map<string, Turn>()
  for (const { name } of entries.filter((entry) => !isCache(entry))) {
    const attempt = attempts.get(name)
    if (attempt === undefined) turns.set(name, earlier.get(name) as Turn)
    else
      turns.set(name, {
        ...times,
        workMs: attempt.workMs,
        ...(attempt.type === 'failed' && { failure: attempt.reason }),
      })
  }
  return turns
}

function slowedAmong(entries: readonly BucketEntry[], turns: Turns, everyMs: number): SlowedBucket[] {
  const intervals = longerIntervals(turns, everyMs)
  return entries
    .filter(({ name }) => intervals.has(name) && turns.get(name)?.failure === undefined)
    .map((entry) => ({
      name: entry.name,
      intervalMs: intervals.get(entry.name) as number,
      lacksFeed: !usesFeed(entry) && !isAtomicEntry(entry),
    }))
    .sort((a, b) => b.intervalMs - a.intervalMs)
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

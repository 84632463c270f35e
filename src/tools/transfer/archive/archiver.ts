// Runs `quorate archive`: holds the directory, drops expired points, and adds new ones at a pace that spares the nodes.

import { stat } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { asResult, CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { type Environment, NO_PROGRESS } from '../environment.ts'
import { BrokenInput } from '../input/item.ts'
import { type AddedPoint, addPoint, type PointJob, type SlowedBucket, unmatchedNames } from './add-point.ts'
import { CheckedFiles } from './checked-files.ts'
import { listOf, spanOf } from './point-at.ts'
import { rowOf } from './history.ts'
import { lockUnlessRunning, type PointAnswer, POLL_MS, pointOrLock, PointRequests } from './point-requests.ts'
import { Archive, covers, nameOf, type Point, readingOf, type Retention } from './points.ts'
import { dropExpired, type RetentionFlags, retentionOf } from './retention.ts'

export interface ArchiveOptions extends RetentionFlags {
  readonly names: readonly string[]
  /** Whether the points that are past their time stay. */
  readonly keepsExpired?: boolean
}

export interface Pace {
  readonly everyMs: number
}

/** What one point must read. */
type Demand = Pick<PointJob, 'afresh' | 'everyMs'>

/** The default of `--every`. */
export const EVERY_MS: number = 60_000
const PAUSE_MS_MIN = 100

/** The archive is of another cluster, so no retry can help. */
class OtherCluster extends CommandError {}

/** Adds one point, or asks the running archive for it, and reports it. */
export async function archiveOnce(
  path: string,
  options: ArchiveOptions,
  env: Environment,
  signal: AbortSignal,
): Promise<void> {
  const lock = await pointOrLock(path, ['*'], env, signal)
  const { point, bytes, unmatched } = await (typeof lock === 'string'
    ? checkedAnswer(path, lock, options, env)
    : Archiver.addOne(path, lock, options, ['*'], env, signal))
  await env.summarize({ ...rowOf(point), bytes }, describe({ point, bytes }))
  if (!point.isComplete) throw new CommandError('the point is saved, but it may lack keys')
  if (unmatched.length > 0) throw new CommandError(`the point is saved, but ${unmatchedWarning(unmatched)}`)
  if (point.repeats.length > 0)
    throw new CommandError(`the point is saved, but ${listOf(point.repeats)} could not be read`, EXIT.quorumNotMet)
}

/** The running archive has its own `--url` and `--bucket`, so its point may not be the one that was asked for. */
async function checkedAnswer(
  path: string,
  name: string,
  { names }: ArchiveOptions,
  env: Environment,
): Promise<Pick<AddedPoint, 'point' | 'bytes' | 'unmatched'>> {
  const archive = await Archive.open(path)
  const point = pointNamed(archive, name)
  await using connection = await env.connect()
  requireSameCluster(archive, connection.clusterId)
  const others = names.filter((one) => !covers(point, one)).map(quote)
  if (others.length > 0)
    throw new CommandError(
      `the running archive has added a point, but its --bucket leaves out ${others.join(', ')}; change that, or use another directory`,
    )
  const unmatched = await unmatchedNames(connection, names, await archive.bucketsOf(point), point.repeats)
  return { point, bytes: (await stat(archive.pathOf(name))).size, unmatched }
}

/**
 * Gets a new point of the archive's buckets, from the running archive or by itself. It reads those that `afresh` matches,
 * may repeat the others, and drops no old point.
 */
export async function getPoint(
  earlier: Archive,
  afresh: readonly string[],
  env: Environment,
): Promise<{ archive: Archive; point: Point }> {
  const { path, points } = earlier
  const { names } = points.at(-1) as Point
  const lock = await pointOrLock(path, afresh, env)
  const options = { keepAllMs: undefined, keepMs: undefined, names, keepsExpired: true }
  const name = typeof lock === 'string' ? lock : nameOf((await Archiver.addOne(path, lock, options, afresh, env)).point)
  const archive = await Archive.open(path)
  return { archive, point: pointNamed(archive, name) }
}

function pointNamed(archive: Archive, name: string): Point {
  const point = archive.points.find((one) => nameOf(one) === name)
  if (point === undefined) throw new CommandError(`the new point ${archive.quoted(name)} has disappeared`)
  return point
}

function requireSameCluster({ path, points }: Archive, actual: string): void {
  const clusterId = points.at(-1)?.clusterId ?? actual
  if (clusterId === actual) return
  throw new OtherCluster(
    `${quote(path)} is the archive of the cluster ${quote(clusterId)}, but the address leads to ${quote(actual)}; check --url, or archive that cluster in another directory`,
  )
}

export class Archiver implements AsyncDisposable {
  readonly #archive: Archive
  readonly #files: CheckedFiles
  readonly #lock: AsyncDisposable
  readonly #options: ArchiveOptions
  readonly #retention: Retention
  readonly #env: Environment

  static async open(path: string, options: ArchiveOptions, env: Environment, signal?: AbortSignal): Promise<Archiver> {
    const lock = await lockUnlessRunning(path, env, signal)
    return await Archiver.#holding(path, lock, options, env)
  }

  /** Releases the lock afterwards. */
  static async addOne(
    path: string,
    lock: AsyncDisposable,
    options: ArchiveOptions,
    afresh: readonly string[],
    env: Environment,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<AddedPoint> {
    await using archiver = await Archiver.#holding(path, lock, options, env)
    return await archiver.#add({ afresh, everyMs: EVERY_MS }, env, signal)
  }

  static async #holding(
    path: string,
    lock: AsyncDisposable,
    options: ArchiveOptions,
    env: Environment,
  ): Promise<Archiver> {
    await using onFailure = new AsyncDisposableStack()
    onFailure.use(lock)
    const archive = await Archive.open(path)
    for (const flaw of archive.flaws) env.warn(flaw)
    onFailure.move()
    return new Archiver(archive, lock, options, env)
  }

  private constructor(archive: Archive, lock: AsyncDisposable, options: ArchiveOptions, env: Environment) {
    this.#archive = archive
    this.#files = new CheckedFiles(archive)
    this.#lock = lock
    this.#options = options
    this.#retention = retentionOf(options, archive.points.at(-1)?.retention)
    this.#env = env
  }

  /** When the stalest bucket of the last complete point was read. It is 0 if a bucket has never been read. */
  get lastPointMs(): number {
    const { points } = this.#archive
    const point = points.findLast(({ isComplete }) => isComplete)
    if (point === undefined || point.leftOut !== undefined) return 0
    return Date.parse((stalestOf(point, points) ?? point).startedAt)
  }

  /** Adds points until the signal. A warning is not repeated while its cause lasts. */
  async run({ everyMs }: Pace, signal: AbortSignal): Promise<void> {
    const requests = new PointRequests(this.#archive.path)
    let earlierWarnings = new Set<string>()
    while (!signal.aborted) {
      const startedAt = performance.now()
      const warnings = new Set<string>()
      const warn = (line: string): void => {
        if (!earlierWarnings.has(line)) this.#env.warn(line)
        warnings.add(line)
      }
      const env = { ...this.#env, warn, startProgress: async () => NO_PROGRESS }
      const asking = await requests.waiting()
      const afresh = await requests.bucketsOf(asking)
      const added = await this.#add({ afresh, everyMs }, env, signal).catch(asResult(CommandError))
      const elapsedMs = performance.now() - startedAt
      // A command whose request stays unanswered adds the point itself, once this one has stopped.
      if (!signal.aborted) await requests.answer(asking, answerOf(added))
      if (!(added instanceof CommandError)) {
        this.#env.note(describe(added))
        if (added.unmatched.length > 0) warn(unmatchedWarning(added.unmatched))
        if (added.slowed.length > 0) warn(paceWarning(added.slowed))
      } else if (added instanceof OtherCluster) throw added
      else if (!signal.aborted) warn(added.message)
      earlierWarnings = warnings
      await rest(Math.max(PAUSE_MS_MIN, everyMs - elapsedMs), requests, signal)
    }
  }

  async #add(demand: Demand, env: Environment, signal: AbortSignal): Promise<AddedPoint> {
    const archive = this.#archive
    const { names } = this.#options
    await using connection = await env.connect(archive.points.at(-1)?.clusterId)
    connection.hasLowPriority = true
    requireSameCluster(archive, connection.clusterId)
    await this.#cleanUp()
    const abort = (): void => connection.abort()
    signal.addEventListener('abort', abort)
    try {
      if (signal.aborted) abort()
      return await addPoint({
        ...demand,
        archive,
        files: this.#files,
        names,
        retention: this.#retention,
        connection,
        env,
      })
    } catch (error) {
      if (error instanceof BrokenInput) {
        // The next point checks the files again, and is a full backup if one is damaged.
        await this.#files.keepOnly([])
        throw new CommandError(`no point was added: ${escapeText(error.message)}`)
      }
      throw error instanceof CommandError
        ? new CommandError(`no point was added: ${error.message}`, error.status)
        : error
    } finally {
      signal.removeEventListener('abort', abort)
      await this.#files.keepOnly(archive.points.at(-1)?.files ?? [])
      await this.#cleanUp()
    }
  }

  async #cleanUp(): Promise<void> {
    await this.#archive.removeUnfinished()
    if (!this.#options.keepsExpired) await dropExpired(this.#archive, this.#retention, this.#env.note)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#files[Symbol.asyncDispose]()
    await this.#lock[Symbol.asyncDispose]()
  }
}

/** Ends early if a command asks for a point. */
async function rest(pauseMs: number, requests: PointRequests, signal: AbortSignal): Promise<void> {
  const endsAt = performance.now() + pauseMs
  do await delay(Math.min(POLL_MS, Math.max(0, endsAt - performance.now())), undefined, { signal }).catch(() => {})
  while (!signal.aborted && performance.now() < endsAt && (await requests.waiting()).length === 0)
}

function answerOf(added: AddedPoint | CommandError): PointAnswer {
  return added instanceof CommandError
    ? { message: added.message, status: added.status }
    : { point: nameOf(added.point) }
}

function unmatchedWarning(names: readonly string[]): string {
  return `no bucket with keys or settings matches ${names.map(quote).join(' or ')}; check --bucket`
}

function describe({ point, bytes }: Pick<AddedPoint, 'point' | 'bytes'>): string {
  const { changed, deleted } = rowOf(point)
  const stalest = stalestOf(point)
  const repeats = stalest
    ? `; it repeats ${counted(point.readings?.length ?? 0, 'bucket')}, and the stalest is ${quote(stalest.bucket)} from ${stalest.startedAt}`
    : ''
  return `the point of ${point.startedAt} has ${changed} changed and ${counted(deleted, 'deleted key')}: ${counted(bytes, 'byte')} in ${nameOf(point)}${repeats}`
}

/** The repeated bucket whose reading is the oldest. Only a point of 0.12.0 needs the other `points` for that. */
function stalestOf(point: Point, points: readonly Point[] = []): { bucket: string; startedAt: string } | undefined {
  const repeated = point.repeats.filter((bucket) => covers(point, bucket))
  const readings = point.readings ?? repeated.map((bucket) => ({ bucket, ...readingOf(points, point, bucket) }))
  return readings.toSorted((a, b) => Date.parse(a.startedAt) - Date.parse(b.startedAt))[0]
}

function paceWarning(slowed: readonly SlowedBucket[]): string {
  const names = slowed.map(({ name }) => name).sort()
  const withoutFeed = slowed.filter(({ lacksFeed }) => lacksFeed).map(({ name }) => name)
  // A rounded time keeps the warning the same from one point to the next.
  const longest = spanOf(1000 * 2 ** Math.ceil(Math.log2(Math.max(1, (slowed[0]?.intervalMs ?? 0) / 1000))))
  const cause = `the readings of ${listOf(names)} are delayed by up to ${longest}, so that the archive takes about a tenth of a node's time`
  if (withoutFeed.length === 0) return cause
  return `${cause}; each reading lists all keys of ${listOf(withoutFeed.sort())}, until "quorate bucket NAME changesSeconds=6h" gives them a feed`
}

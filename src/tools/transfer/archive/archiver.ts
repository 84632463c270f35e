// Runs `quorate archive`: holds the directory, drops expired points, and adds new ones at a pace that spares the nodes.

import { stat } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { asResult, CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { type Environment, NO_PROGRESS } from '../environment.ts'
import { BrokenInput } from '../input/item.ts'
import { type AddedPoint, addPoint, unmatchedNames } from './add-point.ts'
import { rowOf } from './history.ts'
import { lockUnlessRunning, type PointAnswer, POLL_MS, pointOrLock, PointRequests } from './point-requests.ts'
import { Archive, covers, nameOf, type Point, type Retention } from './points.ts'
import { dropExpired, type RetentionFlags, retentionOf } from './retention.ts'

export interface ArchiveOptions extends RetentionFlags {
  readonly names: readonly string[]
  /** Whether the points that are past their time stay. */
  readonly keepsExpired?: boolean
}

export interface Pace {
  readonly everyMs: number
  /** `--retry-for`. */
  readonly retryMs: number
}

/** A point starts no sooner after the one before than this many times that one's duration. */
const PACE = 10
const PAUSE_MS_MIN = 100
const NAMES_SHOWN_MAX = 10

/** The archive is of another cluster, so no retry can help. */
class OtherCluster extends CommandError {}

/** Adds one point, or asks the running archive for it, and reports it. */
export async function archiveOnce(
  path: string,
  options: ArchiveOptions,
  env: Environment,
  signal: AbortSignal,
): Promise<void> {
  const lock = await pointOrLock(path, env, signal)
  const { point, bytes, unmatched } = await (typeof lock === 'string'
    ? checkedAnswer(path, lock, options, env)
    : Archiver.addOne(path, lock, options, env, signal))
  await env.summarize({ ...rowOf(point), bytes }, describe({ point, bytes }))
  if (!point.isComplete) throw new CommandError('the point is saved, but it may lack keys')
  if (unmatched.length > 0) throw new CommandError(`the point is saved, but ${unmatchedWarning(unmatched)}`)
  if (point.repeats.length > 0)
    throw new CommandError('the point is saved, but its atomic buckets are not current', EXIT.quorumNotMet)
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

/** Gets a new point of the archive's buckets, from the running archive or by itself. It drops no old point. */
export async function getPoint(earlier: Archive, env: Environment): Promise<{ archive: Archive; point: Point }> {
  const { path, points } = earlier
  const { names } = points.at(-1) as Point
  const lock = await pointOrLock(path, env)
  const options = { keepAllMs: undefined, keepMs: undefined, names, keepsExpired: true }
  const name = typeof lock === 'string' ? lock : nameOf((await Archiver.addOne(path, lock, options, env)).point)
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
    env: Environment,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<AddedPoint> {
    await using archiver = await Archiver.#holding(path, lock, options, env)
    return await archiver.#add(env, signal)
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
    this.#lock = lock
    this.#options = options
    this.#retention = retentionOf(options, archive.points.at(-1)?.retention)
    this.#env = env
  }

  /** The start of the last point that is as good as a backup, or 0. */
  get lastPointMs(): number {
    const point = this.#archive.points.findLast(({ isComplete, repeats }) => isComplete && repeats.length === 0)
    return point === undefined ? 0 : Date.parse(point.startedAt)
  }

  /** Adds points until the signal. A warning is not repeated while its cause lasts. */
  async run({ everyMs, retryMs }: Pace, signal: AbortSignal): Promise<void> {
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
      const added = await this.#add(env, signal).catch(asResult(CommandError))
      const elapsedMs = performance.now() - startedAt
      // A command whose request stays unanswered adds the point itself, once this one has stopped.
      if (!signal.aborted) await requests.answer(asking, answerOf(added))
      if (!(added instanceof CommandError)) {
        this.#env.note(describe(added))
        if (added.unmatched.length > 0) warn(unmatchedWarning(added.unmatched))
        if (PACE * added.durationMs > everyMs) warn(delayWarning(added))
      } else if (added instanceof OtherCluster) throw added
      else if (!signal.aborted) warn(added.message)
      earlierWarnings = warnings
      // An attempt that has failed may have spent `retryMs` on waiting, which costs the nodes nothing.
      const busyMs = added instanceof CommandError ? elapsedMs - retryMs : added.durationMs
      const pauseMs = Math.max(PAUSE_MS_MIN, everyMs - elapsedMs, (PACE - 1) * busyMs)
      await rest(pauseMs, requests, signal)
    }
  }

  async #add(env: Environment, signal: AbortSignal): Promise<AddedPoint> {
    const archive = this.#archive
    const { names } = this.#options
    await using connection = await env.connect()
    connection.hasLowPriority = true
    requireSameCluster(archive, connection.clusterId)
    await this.#cleanUp()
    const abort = (): void => connection.abort()
    signal.addEventListener('abort', abort)
    try {
      if (signal.aborted) abort()
      return await addPoint({ archive, names, retention: this.#retention, connection, env })
    } catch (error) {
      if (error instanceof BrokenInput) throw new CommandError(`no point was added: ${escapeText(error.message)}`)
      throw error instanceof CommandError
        ? new CommandError(`no point was added: ${error.message}`, error.status)
        : error
    } finally {
      signal.removeEventListener('abort', abort)
      await this.#cleanUp()
    }
  }

  async #cleanUp(): Promise<void> {
    await this.#archive.removeUnfinished()
    if (!this.#options.keepsExpired) await dropExpired(this.#archive, this.#retention, this.#env.note)
  }

  async [Symbol.asyncDispose](): Promise<void> {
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
  return `the point of ${point.startedAt} has ${changed} changed and ${counted(deleted, 'deleted key')}: ${counted(bytes, 'byte')} in ${nameOf(point)}`
}

function delayWarning({ withoutFeed }: AddedPoint): string {
  const cause = "the next point is delayed, so that the archive takes at most a tenth of the nodes' time"
  if (withoutFeed.length === 0) return cause
  const names = withoutFeed.slice(0, NAMES_SHOWN_MAX).map(quote).join(', ')
  const more = withoutFeed.length > NAMES_SHOWN_MAX ? ` and ${withoutFeed.length - NAMES_SHOWN_MAX} more` : ''
  return `${cause}; each point reads all keys of ${names}${more}, until "quorate bucket NAME changesSeconds=6h" gives them a feed`
}

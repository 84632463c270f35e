// Runs `quorate archive`: holds the directory, drops expired points, and adds new ones at a pace that spares the nodes.

import { setTimeout as delay } from 'node:timers/promises'
import { asResult, CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { type Environment, NO_PROGRESS } from '../environment.ts'
import { BrokenInput } from '../input/item.ts'
import { type AddedPoint, addPoint } from './add-point.ts'
import { lockArchive } from './archive-lock.ts'
import { rowOf } from './history.ts'
import { Archive, nameOf, type Retention } from './points.ts'
import { expiredAmong } from './schedule.ts'

export interface ArchiveOptions {
  readonly keepAllMs: number | undefined
  readonly keepMs: number | undefined
  readonly everyMs: number
  /** `--retry-for`. */
  readonly retryMs: number
  readonly names: readonly string[]
}

/** A point starts no sooner after the one before than this many times that one's duration. */
const PACE = 10
const DAY_MS = 86_400_000
const PAUSE_MS_MIN = 100
const NAMES_SHOWN_MAX = 10

/** The archive is of another cluster, so no retry can help. */
class OtherCluster extends CommandError {}

export class Archiver implements AsyncDisposable {
  readonly #archive: Archive
  readonly #lock: AsyncDisposable
  readonly #options: ArchiveOptions
  readonly #retention: Retention
  readonly #env: Environment

  static async open(path: string, options: ArchiveOptions, env: Environment): Promise<Archiver> {
    await using onFailure = new AsyncDisposableStack()
    const lock = onFailure.use(await lockArchive(path))
    const archive = await Archive.open(path)
    for (const flaw of archive.flaws) env.warn(flaw)
    onFailure.move()
    return new Archiver(archive, lock, options, env)
  }

  private constructor(archive: Archive, lock: AsyncDisposable, options: ArchiveOptions, env: Environment) {
    this.#archive = archive
    this.#lock = lock
    this.#options = options
    // A run without these options, as by hand, must not delete what the regular one keeps.
    const earlier = archive.points.at(-1)?.retention
    this.#retention = {
      keepAllMs: options.keepAllMs ?? Math.max(2 * DAY_MS, earlier?.keepAllMs ?? 0),
      keepMs: options.keepMs ?? Math.max(14 * DAY_MS, earlier?.keepMs ?? 0),
    }
    this.#env = env
  }

  /** The start of the last point that is as good as a backup, or 0. */
  get lastPointMs(): number {
    const point = this.#archive.points.findLast(({ isComplete, repeats }) => isComplete && repeats.length === 0)
    return point === undefined ? 0 : Date.parse(point.startedAt)
  }

  async once(signal: AbortSignal): Promise<void> {
    const added = await this.#add(this.#env, signal)
    const { point, bytes } = added
    await this.#env.summarize({ ...rowOf(point), bytes }, describe(added))
    if (!point.isComplete) throw new CommandError('the point is saved, but it may lack keys')
    if (point.repeats.length > 0)
      throw new CommandError('the point is saved, but its atomic buckets are not current', EXIT.quorumNotMet)
  }

  /** Adds points until the signal. A warning is not repeated while its cause lasts. */
  async run(signal: AbortSignal): Promise<void> {
    const { everyMs, retryMs } = this.#options
    let earlierWarnings = new Set<string>()
    while (!signal.aborted) {
      const startedAt = performance.now()
      const warnings = new Set<string>()
      const warn = (line: string): void => {
        if (!earlierWarnings.has(line)) this.#env.warn(line)
        warnings.add(line)
      }
      const env = { ...this.#env, warn, startProgress: async () => NO_PROGRESS }
      const added = await this.#add(env, signal).catch(asResult(CommandError))
      const elapsedMs = performance.now() - startedAt
      if (!(added instanceof CommandError)) {
        this.#env.note(describe(added))
        if (PACE * added.durationMs > everyMs) warn(delayWarning(added))
      } else if (added instanceof OtherCluster) throw added
      else if (!signal.aborted) warn(added.message)
      earlierWarnings = warnings
      // An attempt that has failed may have spent `retryMs` on waiting, which costs the nodes nothing.
      const busyMs = added instanceof CommandError ? elapsedMs - retryMs : added.durationMs
      const pauseMs = Math.max(PAUSE_MS_MIN, everyMs - elapsedMs, (PACE - 1) * busyMs)
      await delay(pauseMs, undefined, { signal }).catch(() => {})
    }
  }

  async #add(env: Environment, signal: AbortSignal): Promise<AddedPoint> {
    const archive = this.#archive
    const { names } = this.#options
    await this.#cleanUp()
    await using connection = await env.connect()
    connection.hasLowPriority = true
    const clusterId = archive.points.at(-1)?.clusterId ?? connection.clusterId
    if (clusterId !== connection.clusterId)
      throw new OtherCluster(
        `${quote(archive.path)} is the archive of the cluster ${quote(clusterId)}, but the address leads to ${quote(connection.clusterId)}; check --url, or archive that cluster in another directory`,
      )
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
    for (const point of expiredAmong(this.#archive.points, this.#retention)) await this.#archive.remove(point)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lock[Symbol.asyncDispose]()
  }
}

function describe({ point, bytes }: AddedPoint): string {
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

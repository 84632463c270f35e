// Opens the point of an archive that `restore DIR` loads, and tells the user how old its buckets are.
//
// The last point before `--at` can be days older than that time: the archive may have stopped, and beyond `--keep-all`
// only one point of each day is left. Overwriting from it would replace good writes that the user means to keep. Without
// `--at`, the user has asked for the newest point, which after a disaster is all that there is, whatever its age.

import { CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, quote } from '../../command/text.ts'
import type { BackupFile, BackupHeader } from '../backup-format.ts'
import { chooses } from '../bucket-patterns.ts'
import { effectOfRefusal } from '../restore/contents.ts'
import type { Request } from '../restore/options.ts'
import { backupOf, BrokenChain, openChain } from './chain.ts'
import { Archive, covers, lastEndedBy, nameOf, type Point, readingOf } from './points.ts'

export interface OpenPoint {
  readonly point: Point
  /** All points of its archive. */
  readonly points: readonly Point[]
  /** The point as one full backup. */
  readonly backup: BackupFile
}

/** The most by which the state that `--overwrite` loads may precede `--at`. */
const GAP_MS_MAX = 120_000
/** The most buckets that a message names; the rest are only counted. */
const NAMED_MAX = 10
const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const

/** Opens the last point that ended by `--at`, and names it. `cleanUp` closes its files. */
export async function openPoint(request: Request, cleanUp: AsyncDisposableStack): Promise<OpenPoint> {
  const { file, options, env } = request
  const archive = await Archive.read(file, env.warn)
  const { at = Infinity, bucket = [] } = options
  const covering = archive.points.filter((one) => bucket.every((name) => covers(one, name)))
  const points = covering.length > 0 ? covering : archive.points
  const point =
    at === Infinity ? points.at(-1) : (points.findLast((one) => hasEndedAt(one, at)) ?? lastEndedBy(points, at))
  if (point === undefined)
    throw new CommandError(
      `no point of ${quote(file)} ended before ${new Date(at).toISOString()}; the first ended at ${points[0]?.endedAt}`,
      EXIT.notFound,
    )
  const before = points.slice(0, points.indexOf(point))
  const whole = before.findLast(({ isComplete, names }) => isComplete && names.length === 0)
  if (whole !== undefined && (!point.isComplete || (point.names.length > 0 && bucket.length === 0)))
    env.warn(`the point of ${point.startedAt} may lack keys; --at ${whole.endedAt} chooses the last complete one`)
  try {
    const backup = backupOf(await openChain(archive, point.files, cleanUp))
    env.note(`using the point of ${withAge(point.startedAt)}, which ended at ${point.endedAt}: ${nameOf(point)}`)
    return { point, points: archive.points, backup }
  } catch (error) {
    if (!(error instanceof BrokenChain)) throw error
    if (await archive.forgetIfDropped(point)) return await openPoint(request, cleanUp)
    const earlier = before.findLast(({ files }) => files.every(({ name }) => name !== error.file))
    const advice = earlier ? `; --at ${earlier.endedAt} chooses the last point that does not need it` : ''
    throw new CommandError(`${error.message}${effectOfRefusal(options)}${advice}`)
  }
}

/**
 * Warns of those of the chosen `buckets` that the point repeats. Throws if `--overwrite` would load a state from long
 * before `--at`, unless that is the point's own time. A state counts from the start of its reading, because it may lack
 * any later write.
 */
export function checkAges({ point, points }: OpenPoint, buckets: readonly string[], { options, env }: Request): void {
  const byStart = Map.groupBy(buckets, (bucket) => readingOf(points, point, bucket).startedAt)
  for (const [startedAt, names] of byStart)
    if (startedAt !== point.startedAt) env.warn(`the point repeats ${listOf(names)} from ${withAge(startedAt)}`)

  const { at, overwrite, verify } = options
  if (at === undefined || !overwrite || verify || hasEndedAt(point, at)) return
  const stale = [...byStart].flatMap(([startedAt, names]) => {
    const gapMs = at - Date.parse(startedAt)
    return gapMs > GAP_MS_MAX ? `${listOf(names)} as of ${startedAt}, ${spanOf(gapMs)} earlier` : []
  })
  if (stale.length > 0)
    throw new CommandError(
      `nothing was restored, because the last point before ${new Date(at).toISOString()} has ${stale.join(', and ')}; to overwrite the writes of that time too, pass --at ${point.endedAt}`,
    )
}

/** A daily file that is restored by itself has only its header to tell of its repeats. */
export function warnOfRepeats({ repeats = [] }: BackupHeader, buckets: readonly string[], env: Request['env']): void {
  const chosen = repeats.filter(({ bucket }) => buckets.includes(bucket))
  for (const [startedAt, some] of Map.groupBy(chosen, (one) => one.startedAt))
    env.warn(`the backup repeats ${listOf(some.map(({ bucket }) => bucket))} from ${withAge(startedAt)}`)
}

export function warnOfLeftOut({ leftOut = [] }: BackupHeader, { options, env }: Request): void {
  const wanted = leftOut.filter((bucket) => chooses(options.bucket ?? ['*'], bucket))
  if (wanted.length > 0) env.warn(`the point lacks ${listOf(wanted)}, which could not be read at its time`)
}

function hasEndedAt(point: Point, timeMs: number): boolean {
  return Date.parse(point.endedAt) === timeMs
}

function withAge(time: string): string {
  const ageMs = Date.now() - Date.parse(time)
  return `${time} (${ageMs < 0 ? `${spanOf(-ageMs)} ahead of this machine's clock` : `${spanOf(ageMs)} ago`})`
}

/** Takes the largest unit of which there are at least two. */
export function spanOf(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, size]) => ms >= 2 * size) ?? ['second', 1000]
  return counted(Math.round(ms / unitMs), unit)
}

export function listOf(buckets: readonly string[]): string {
  const named = buckets.slice(0, NAMED_MAX).map(quote).join(', ')
  return buckets.length > NAMED_MAX ? `${named} and ${counted(buckets.length - NAMED_MAX, 'other bucket')}` : named
}

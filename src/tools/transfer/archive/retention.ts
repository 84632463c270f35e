// Decides which files of an archive are past their time, and drops them. Ages are those of `archive-clock.ts`.

import { dateTimeMsOf } from '../../../support/date-time.ts'
import { ageMsOf, type ClockReading, DAY_MS, historySince, readingAfter } from './archive-clock.ts'
import {
  type Archive,
  type BeforeLoss,
  type BucketSize,
  isDaily,
  nameOf,
  type Point,
  type Retention,
  type UndoFile,
} from './points.ts'

type Now = Required<ClockReading>

/** `--keep-all` and `--keep`, if they were given. */
export type RetentionFlags = { readonly [Name in keyof Retention]: number | undefined }

/** What a new daily point has found. */
export interface DailyFindings {
  readonly sizes: readonly BucketSize[]
  /** The names of the files that `undo` has left in the directory. */
  readonly undoFiles: readonly string[]
}

const DEFAULTS: Retention = { keepAllMs: 2 * DAY_MS, keepMs: 14 * DAY_MS }

/**
 * A run without a flag, as by hand, must not delete what the regular one keeps. So it inherits a time from the `earlier`
 * point, but never one below the default. `--keep` also bounds a `--keep-all` that was not given.
 */
export function retentionOf(flags: RetentionFlags, earlier: Retention = DEFAULTS): Retention {
  const keepMs = flags.keepMs ?? Math.max(DEFAULTS.keepMs, earlier.keepMs)
  const keepAllMs = flags.keepAllMs ?? Math.min(keepMs, Math.max(DEFAULTS.keepAllMs, earlier.keepAllMs))
  return { keepAllMs, keepMs: Math.max(keepMs, keepAllMs) }
}

/** What a new point records so that ages can be told. `daily` is null unless it is a daily point. */
export function agesAfter(
  points: readonly Point[],
  startedAt: string,
  retention: Retention,
  daily: DailyFindings | null,
): Pick<Point, 'archivedMs' | 'clock' | 'beforeLosses' | 'undoFiles'> {
  const now = readingAfter(points, startedAt)
  const dated = [...points.slice(0, 1), ...(points.findLast(isDaily)?.undoFiles ?? [])]
  const oldestMs = dated.reduce((least, { archivedMs }) => Math.min(least, archivedMs), Infinity)
  const ages = { archivedMs: now.archivedMs, clock: historySince(oldestMs, now) }
  if (daily === null) return { ...ages, beforeLosses: [] }
  return {
    ...ages,
    beforeLosses: beforeLossesAfter(points, daily.sizes, retention, now),
    undoFiles: undoFilesAfter(points, daily.undoFiles, now),
  }
}

/** The recent losses that a new daily point with these sizes knows of. */
function beforeLossesAfter(
  points: readonly Point[],
  sizes: readonly BucketSize[],
  { keepMs }: Retention,
  now: Now,
): BeforeLoss[] {
  const daily = points.findLast(isDaily)
  if (daily === undefined) return []
  const current = daily.beforeLosses.filter(({ archivedMs }) => ageMsOf(archivedMs, now) <= 2 * keepMs)
  const keysNow = new Map(sizes.map(({ bucket, keys }) => [bucket, keys]))
  const halved = daily.sizes.filter(({ bucket, keys }) => keys > 0 && (keysNow.get(bucket) ?? 0) <= keys / 2)
  return [...current, ...halved.map((size) => ({ ...size, name: nameOf(daily), archivedMs: daily.archivedMs }))]
}

/**
 * Dates the files that no daily point has seen yet. The time in a name is from a clock that may be wrong, so a file counts
 * as no older than the point before it, nor than the last point that has looked for it.
 */
function undoFilesAfter(points: readonly Point[], names: readonly string[], now: Now): UndoFile[] {
  const looked = points.findLastIndex(({ undoFiles }) => undoFiles !== undefined)
  const known = new Map(points[looked]?.undoFiles?.map((file) => [file.name, file]))
  const since = points.slice(Math.max(0, looked))
  const date = (name: string): UndoFile => {
    const timeMs = dateTimeMsOf(/\d{8}T\d{6}Z/.exec(name)?.[0] ?? '') ?? Infinity
    const before = since.findLast(({ startedAt }) => Date.parse(startedAt) <= timeMs) ?? since[0] ?? now
    const ageMs = Math.min(Date.parse(now.startedAt) - timeMs, ageMsOf(before.archivedMs, now))
    return { name, archivedMs: now.archivedMs, ageMs: Math.max(0, ageMs) }
  }
  return names.map((name) => known.get(name) ?? date(name))
}

/** For each bucket, the point that outstays `--keep`. Of several, it is the one with the most keys. */
function keptForLosses(points: readonly Point[], now: Now, keepMs: number): Set<string> {
  const names = new Set(points.map(nameOf))
  const isDue = ({ name, archivedMs }: BeforeLoss): boolean =>
    names.has(name) && ageMsOf(archivedMs, now) > keepMs && ageMsOf(archivedMs, now) <= 2 * keepMs
  const due = points.findLast(isDaily)?.beforeLosses.filter(isDue) ?? []
  const largest = new Map(due.toSorted((a, b) => a.keys - b.keys).map(({ bucket, name }) => [bucket, name]))
  return new Set(largest.values())
}

export interface Expired {
  /** The points whose files no kept point needs. The newest come first, so that no point outlasts its base. */
  readonly points: readonly Point[]
  readonly undoFiles: readonly string[]
}

/** What is past its time at that wall time. The newest point never is. */
export function expiredAt(time: string, points: readonly Point[], { keepAllMs, keepMs }: Retention): Expired {
  const now = readingAfter(points, time)
  const beforeLosses = keptForLosses(points, now, keepMs)
  const isKept = (point: Point): boolean =>
    point === points.at(-1) ||
    beforeLosses.has(nameOf(point)) ||
    ageMsOf(point.archivedMs, now) <= (isDaily(point) ? keepMs : keepAllMs)
  const needed = new Set(points.filter(isKept).flatMap(({ files }) => files.map(({ name }) => name)))
  const undoFiles = points.findLast(isDaily)?.undoFiles ?? []
  return {
    points: points.filter((point) => !needed.has(nameOf(point))).reverse(),
    undoFiles: undoFiles.filter((one) => one.ageMs + ageMsOf(one.archivedMs, now) > keepMs).map(({ name }) => name),
  }
}

/**
 * The caller must hold the archive's lock, and have reached its cluster. The time since the last point counts, so that a
 * disk that is too full for another point is relieved.
 */
export async function dropExpired(archive: Archive, retention: Retention, note: (line: string) => void): Promise<void> {
  const expired = expiredAt(new Date().toISOString(), archive.points, retention)
  for (const point of expired.points) {
    await archive.remove(point)
    if (isDaily(point)) note(`dropped the daily point of ${point.startedAt}, which is past --keep: ${nameOf(point)}`)
  }
  if (expired.undoFiles.length === 0) return
  for (const name of new Set(await archive.undoFiles()).intersection(new Set(expired.undoFiles))) {
    await archive.removeUndoFile(name)
    if (name.endsWith('.backup')) note(`dropped what an undo had saved, which is past --keep: ${name}`)
  }
}

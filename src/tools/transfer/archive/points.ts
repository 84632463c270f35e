// The files of an archive (../README.md). Each point has a backup file and a description. The description is synced
// first, and the point exists once its backup file has its final name.

import { randomUUID } from 'node:crypto'
import { access, readdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { reasonOf, systemCode } from '../../../server/io/system-error.ts'
import { dateTimeMsOf } from '../../../support/date-time.ts'
import { CommandError, EXIT, UsageError } from '../../command/exit-status.ts'
import { unreadableFile, unwritableFile } from '../../command/file-errors.ts'
import { escapeText, quote } from '../../command/text.ts'
import { outlineOfFile } from '../backup-format.ts'
import { chooses } from '../bucket-patterns.ts'
import type { BucketEntry } from '../buckets.ts'
import type { Warn } from '../environment.ts'
import type { Turn, Turns } from './pace.ts'
import { OWNER_ADVICE, writeOwnedFile } from './owner.ts'
import type { ClockReading } from './archive-clock.ts'

export interface PointFile {
  readonly name: string
  readonly sha256: string
  /** A difference of level L stands for 16^L points. */
  readonly level: number
  /** Only in a point of 0.12.0: the file has no change of an atomic bucket, because there was no snapshot. */
  readonly isRepeat?: boolean
}

export interface Retention {
  readonly keepAllMs: number
  readonly keepMs: number
}

export interface BucketChanges {
  readonly bucket: string
  readonly changed: number
  readonly deleted: number
}

export interface BucketSize {
  readonly bucket: string
  readonly keys: number
}

/** The last daily point before `bucket` lost half of its `keys`. */
export interface BeforeLoss extends BucketSize {
  readonly name: string
  readonly archivedMs: number
}

/** A file that `undo` has left. It had the age `ageMs` at `archivedMs`. */
export interface UndoFile {
  readonly name: string
  readonly archivedMs: number
  readonly ageMs: number
}

export interface Point extends ClockReading {
  readonly clusterId: string
  /** The names and patterns of `--bucket`. Without any, the point covers all buckets. */
  readonly names: readonly string[]
  /** Absent in a point of 0.12.0, where a `*` in `names` stands for itself. */
  readonly hasPatterns?: boolean
  readonly retention: Retention
  readonly endedAt: string
  /** The point's own file, and then each file's base, down to a full backup. */
  readonly files: readonly [PointFile, ...PointFile[]]
  /** The buckets that differ from the point before. */
  readonly changes: readonly BucketChanges[]
  /** The buckets that were not read, because they failed or their turn had not come. They are as in the point before. */
  readonly repeats: readonly string[]
  /** When the repeated buckets were read. Absent in a point of 0.12.0. */
  readonly readings?: readonly (Reading & { readonly bucket: string })[]
  /** Those of `repeats` that the point before did not have. The point says nothing about their keys. */
  readonly leftOut?: readonly string[]
  /** False if keys were unreadable, or the cluster had a loss. */
  readonly isComplete: boolean
  /** The buckets of an incomplete point that lack no key. */
  readonly intact?: readonly string[]
  /** Only a daily point has these. */
  readonly sizes: readonly BucketSize[]
  /** Only a daily point has these. Those of the newest one apply. */
  readonly beforeLosses: readonly BeforeLoss[]
  /** Only a daily point has these, and none of 0.12.0. Those of the newest one apply. */
  readonly undoFiles?: readonly UndoFile[]
}

export type Reading = Pick<Point, 'startedAt' | 'endedAt'>

/** By bucket, a cursor of its feed. The point has every change before it. See also `afterListing`. */
export type Cursors = ReadonlyMap<string, string>

/** What only the next point needs of a description. */
export interface Bookmarks {
  readonly cursors: Cursors
  readonly turns: Turns
}

interface Description extends Point {
  readonly quorateArchive: number
  readonly cursors: readonly (readonly [bucket: string, cursor: string])[]
  readonly turns?: readonly (readonly [bucket: string, turn: Turn])[]
}

const FORMAT = 1
const NUMBER_DIGITS = 9
/** An empty directory starts at the number of seconds since this time. */
const NUMBERS_SINCE_MS = Date.UTC(2026, 0)
/** A clock that is far ahead still leaves numbers for three years of a point every second. */
const FIRST_NUMBER_MAX = 900_000_000
const POINT_FILE = /^\d{9}-\d{8}T\d{6}Z\.(?:backup|diff)/
const UNDO_FILE = /^(?:before-undo-\d{8}T\d{6}Z-[\da-f]{8}\.backup(?:\.partial)?|undo-\d{8}T\d{6}Z-[\da-f-]+\.intent)$/
const DESCRIPTION = '.point'
const PARTIAL = '.partial'
const NEAR_MS = 60_000

export function nameOf(point: Point): string {
  return point.files[0].name
}

/** Whether the point would have the bucket if it existed then. For a pattern, that must hold for all its buckets. */
export function covers({ names, hasPatterns, leftOut }: Point, bucket: string): boolean {
  if (leftOut?.includes(bucket)) return false
  return names.length === 0 || (hasPatterns ? chooses(names, bucket) : names.includes(bucket))
}

/** Whether the point has every key that the bucket had when it was read. */
export function isIntact({ isComplete, intact }: Point, bucket: string): boolean {
  return isComplete || intact?.includes(bucket) === true
}

/** When the state that `point` has of a bucket was read. That is before the point's own time if it repeats the bucket. */
export function readingOf(points: readonly Point[], point: Point, bucket: string): Reading {
  if (!point.repeats.includes(bucket)) return { startedAt: point.startedAt, endedAt: point.endedAt }
  const recorded = point.readings?.find((one) => one.bucket === bucket)
  if (recorded !== undefined) return { startedAt: recorded.startedAt, endedAt: recorded.endedAt }
  const reader = points
    .slice(0, points.indexOf(point))
    .findLast((one) => covers(one, bucket) && !one.repeats.includes(bucket))
  if (reader !== undefined) return { startedAt: reader.startedAt, endedAt: reader.endedAt }
  // That point's description is lost, but the name of its file has the second in which it began.
  const { name } = point.files.find(({ isRepeat }) => !isRepeat) ?? point.files[0]
  const startedAt = new Date(dateTimeMsOf(name.split(/[-.]/)[1] ?? '') ?? 0).toISOString()
  return { startedAt, endedAt: startedAt }
}

export function isDaily(point: Point): boolean {
  return point.files.length === 1
}

/**
 * The last point that ended by that time. A clock that was set back gives later points earlier times, so those count only
 * if they are about as near to it as the nearest.
 */
export function lastEndedBy(points: readonly Point[], timeMs: number): Point | undefined {
  const earlier = points.filter(({ endedAt }) => Date.parse(endedAt) <= timeMs)
  const nearestMs = earlier.reduce((latest, { endedAt }) => Math.max(latest, Date.parse(endedAt)), -Infinity)
  return earlier.findLast(({ endedAt }) => nearestMs - Date.parse(endedAt) <= NEAR_MS)
}

export class Archive {
  readonly path: string
  /** From oldest to newest, in the order in which they were added. Their times may have another order. */
  readonly points: Point[] = []
  /** A message for each file that is missing, and for each description that is damaged. */
  readonly flaws: string[] = []
  #lastNumber = 0

  static async open(path: string): Promise<Archive> {
    const archive = new Archive(path)
    const names = new Set(await archive.#list())
    // A running archive adds and drops points meanwhile, and a listing can miss both names of a file that is renamed.
    // So whatever looks like a flaw is checked again, file by file.
    for (const name of new Set([...names].map(pointNameOf))) {
      archive.#lastNumber = Number.parseInt(name)
      if (isUnfinished(name, names)) continue
      const point = await archive.#describe(name)
      if (typeof point !== 'string') archive.points.push(point)
      else if (!(await archive.#isDropped(name))) archive.flaws.push(point)
    }
    const missing = new Set<string>()
    for (const point of archive.points.toReversed())
      for (const { name } of point.files) {
        if (names.has(name) || (await archive.#has(name))) continue
        if (await archive.forgetIfDropped(point)) break
        missing.add(name)
      }
    for (const name of [...missing].sort()) archive.flaws.push(`${archive.quoted(name)} is missing`)
    return archive
  }

  /** Like `open`, but it throws if there is no point, and warns of the flaws. */
  static async read(path: string, warn: Warn): Promise<Archive> {
    const archive = await Archive.open(path)
    for (const flaw of archive.flaws) warn(flaw)
    if (archive.points.length > 0) return archive
    throw new UsageError(`cannot read ${quote(path)}: it is a directory without a point of "quorate archive"`)
  }

  private constructor(path: string) {
    this.path = path
  }

  pathOf(name: string): string {
    return join(this.path, name)
  }

  quoted(name: string): string {
    return quote(this.pathOf(name))
  }

  /**
   * The name for a new point's file. No number is used twice, even if its point is damaged. The first one comes from the
   * clock, so that the points of an emptied directory follow the earlier ones in a copy that has both.
   */
  nextName(type: 'backup' | 'diff'): string {
    const seconds = Math.floor((Date.now() - NUMBERS_SINCE_MS) / 1000)
    this.#lastNumber ||= Math.min(Math.max(0, seconds), FIRST_NUMBER_MAX)
    const number = String(++this.#lastNumber).padStart(NUMBER_DIGITS, '0')
    return `${number}-${compactTime(Date.now())}.${type}`
  }

  /** The buckets in the header of the point's own file. None if that cannot be read. */
  async bucketsOf(point: Point): Promise<readonly BucketEntry[]> {
    return (await outlineOfFile(this.pathOf(nameOf(point))))?.header.buckets ?? []
  }

  /** None if the point's description cannot be read. */
  async bookmarksOf(name: string): Promise<Bookmarks> {
    const description = await this.#read(name).catch(() => null)
    return { cursors: new Map(description?.cursors), turns: new Map(description?.turns) }
  }

  /** Must precede the rename of the point's file. */
  async writeDescription(point: Point, { cursors, turns }: Bookmarks): Promise<void> {
    const path = this.pathOf(nameOf(point) + DESCRIPTION)
    const description: Description = { quorateArchive: FORMAT, ...point, cursors: [...cursors], turns: [...turns] }
    try {
      await writeOwnedFile(this.path, nameOf(point) + DESCRIPTION, gzipSync(JSON.stringify(description)))
    } catch (error) {
      throw unwritableFile(path, error, EXIT.failed)
    }
  }

  /** The point first becomes an unfinished one, so that a crash does not leave it looking damaged. */
  async remove(point: Point): Promise<void> {
    const name = nameOf(point)
    // If the file is missing, or the disk has no room for the new name, the deletions still work.
    await rename(this.pathOf(name), this.pathOf(name + PARTIAL)).catch(() => {})
    for (const suffix of ['', DESCRIPTION, PARTIAL]) await this.#delete(name + suffix)
    this.points.splice(this.points.indexOf(point), 1)
  }

  /** For a reader that cannot open a point. If a running archive has dropped that, it leaves `points` too. */
  async forgetIfDropped(point: Point): Promise<boolean> {
    if (!(await this.#isDropped(nameOf(point)))) return false
    if (this.points.includes(point)) this.points.splice(this.points.indexOf(point), 1)
    return true
  }

  /** Looks at the files in the order in which `remove` takes them, so no step of that looks like damage. */
  async #isDropped(name: string): Promise<boolean> {
    if (await this.#has(name)) return false
    return (await this.#has(name + PARTIAL)) || !(await this.#has(name + DESCRIPTION))
  }

  async #has(name: string): Promise<boolean> {
    return await access(this.pathOf(name)).then(
      () => true,
      (error: unknown) => systemCode(error) !== 'ENOENT',
    )
  }

  /** The names of the backups and intents that `undo` has left. */
  async undoFiles(): Promise<string[]> {
    return await this.#list(UNDO_FILE)
  }

  async removeUndoFile(name: string): Promise<void> {
    await this.#delete(name)
  }

  /** Removes the files of points that were never finished. The caller must hold the archive's lock. */
  async removeUnfinished(): Promise<void> {
    const names = new Set(await this.#list())
    for (const file of [...names].filter((one) => one.includes(PARTIAL))) {
      if (isUnfinished(pointNameOf(file), names)) await this.#delete(pointNameOf(file) + DESCRIPTION)
      await this.#delete(file)
    }
  }

  async #delete(name: string): Promise<void> {
    await rm(this.pathOf(name), { force: true }).catch((error: unknown) => {
      throw unwritableFile(this.pathOf(name), error, EXIT.failed)
    })
  }

  async #list(pattern: RegExp = POINT_FILE): Promise<string[]> {
    const names = await readdir(this.path).catch((error: unknown) => Promise.reject(unreadableFile(this.path, error)))
    return names.filter((name) => pattern.test(name)).sort()
  }

  /** Returns a message instead if the description is missing or damaged. */
  async #describe(name: string): Promise<Point | string> {
    const subject = this.quoted(name + DESCRIPTION)
    const description = await this.#read(name).catch((error: unknown) => {
      const isMissing = systemCode(error) === 'ENOENT'
      const advice = systemCode(error) === 'EACCES' ? `; ${OWNER_ADVICE}` : ''
      return `${subject} ${isMissing ? 'is missing' : `cannot be read: ${escapeText(reasonOf(error))}${advice}`}`
    })
    if (typeof description === 'string') return description
    const { quorateArchive, cursors: _cursors, turns: _turns, ...point } = description
    if (quorateArchive === FORMAT) return point
    throw new CommandError(
      `${subject} has format ${Number(quorateArchive)}, and this version of quorate reads format ${FORMAT}; use a newer one`,
    )
  }

  /** The checksum of gzip shows that the text is as it was written. */
  async #read(name: string): Promise<Description> {
    return JSON.parse(gunzipSync(await readFile(this.pathOf(name + DESCRIPTION))).toString()) as Description
  }
}

/** A time for a file's name, such as 20270108T203000Z. */
function compactTime(timeMs: number): string {
  return new Date(timeMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')
}

/** The present time for a file's name, with a random part that sets it apart from other commands' files. */
export function uniqueTime(): string {
  return `${compactTime(Date.now())}-${randomUUID().slice(0, 8)}`
}

/** A copy of a running archive can have a point's file under both names. */
function isUnfinished(name: string, files: ReadonlySet<string>): boolean {
  return files.has(name + PARTIAL) && !files.has(name)
}

function pointNameOf(file: string): string {
  return POINT_FILE.exec(file)?.[0] ?? file
}

// What `quorate history` shows: an archive's points with their numbers of changes, or the states of one key.

import { asResult } from '../../command/exit-status.ts'
import { chooses } from '../bucket-patterns.ts'
import { keyOf } from '../differential/lines.ts'
import type { Warn } from '../environment.ts'
import { BrokenChain, ChainReader, holdsBucket, isRecord, openChain } from './chain.ts'
import { type Archive, covers, isDaily, nameOf, type Point, type PointFile, readingOf } from './points.ts'

/** In milliseconds. */
export interface TimeRange {
  readonly from?: number | undefined
  readonly to?: number | undefined
}

export interface PointRow extends Pick<Point, 'startedAt' | 'endedAt' | 'repeats' | 'isComplete'> {
  readonly file: string
  readonly isDaily: boolean
  /** Those of `repeats` of which the point has no keys. */
  readonly leftOut?: readonly string[]
  readonly changed: number
  readonly deleted: number
}

/** The first point in which a key had a state. */
export interface KeyState extends Pick<Point, 'startedAt' | 'endedAt'> {
  /** The key's line in an export. Null if it had no value. */
  readonly line: string | null
}

/** The file has no line for the key, so its base decides. */
const IN_BASE = Symbol('in base')
type Found = string | null | typeof IN_BASE | BrokenChain

export function pointsWithin({ points }: Archive, { from = -Infinity, to = Infinity }: TimeRange): Point[] {
  return points.filter(({ startedAt, endedAt }) => Date.parse(endedAt) >= from && Date.parse(startedAt) <= to)
}

/** Whether the name or pattern matches a bucket that had keys or settings in some point. */
export async function hasBucket(archive: Archive, name: string): Promise<boolean> {
  const withKeys = ({ changes, sizes }: Point): { bucket: string }[] => [
    ...changes,
    ...sizes.filter(({ keys }) => keys > 0),
  ]
  if (archive.points.some((point) => withKeys(point).some(({ bucket }) => chooses([name], bucket)))) return true
  if (archive.points.some(({ repeats }) => repeats.some((bucket) => chooses([name], bucket)))) return true
  for (const point of archive.points.toReversed())
    if ((await archive.bucketsOf(point)).some((bucket) => bucket.configured && chooses([name], bucket.name)))
      return true
  return false
}

/** Whether the point may have a bucket that the name or pattern matches. */
export function mayHave(point: Point, name: string): boolean {
  return covers(point, name) || point.repeats.includes(name) || point.names.some((one) => chooses([name], one))
}

/** With a name or pattern, it counts only the keys of those buckets. */
export function rowOf(point: Point, bucket?: string): PointRow {
  const { startedAt, endedAt, isComplete } = point
  const isChosen = (name: string): boolean => chooses([bucket ?? '*'], name)
  const repeats = point.repeats.filter(isChosen)
  const leftOut = point.leftOut?.filter(isChosen) ?? []
  const changes = point.changes.filter((one) => covers(point, one.bucket) && isChosen(one.bucket))
  const changed = changes.reduce((sum, one) => sum + one.changed, 0)
  const deleted = changes.reduce((sum, one) => sum + one.deleted, 0)
  return {
    startedAt,
    endedAt,
    changed,
    deleted,
    file: nameOf(point),
    isDaily: isDaily(point),
    repeats,
    ...(leftOut.length > 0 && { leftOut }),
    isComplete,
  }
}

/** Reads each file once. It leaves out the points that were dropped or need a damaged file, and warns of that file. */
export async function statesOf(
  archive: Archive,
  points: readonly Point[],
  { bucket, key }: { readonly bucket: string; readonly key: string },
  warn: Warn,
): Promise<KeyState[]> {
  const found = new Map<string, Found>()
  const lookUp = async (file: PointFile): Promise<Found> => {
    await using cleanUp = new AsyncDisposableStack()
    const chain = await openChain(archive, [file], cleanUp).catch(asResult(BrokenChain))
    if (chain instanceof BrokenChain) return chain
    if (!chain.every((layer) => holdsBucket(layer, bucket))) return null
    for await (const { line } of cleanUp.use(new ChainReader(chain)).entriesOf(bucket))
      if (keyOf(line) === key) return isRecord(line) ? line.toString() : null
    return IN_BASE
  }
  const lineIn = async ({ files }: Point): Promise<string | null | BrokenChain> => {
    for (const file of files) {
      if (!found.has(file.name)) found.set(file.name, await lookUp(file))
      const line = found.get(file.name) as Found
      if (line !== IN_BASE) return line
    }
    return null
  }
  const states: KeyState[] = []
  const reported = new Set<BrokenChain>()
  for (const point of points.filter((one) => covers(one, bucket))) {
    const line = await lineIn(point)
    if (line instanceof BrokenChain && !reported.has(line) && !(await archive.forgetIfDropped(point))) {
      reported.add(line)
      warn(line.message)
    }
    if (line instanceof BrokenChain || line === states.at(-1)?.line) continue
    states.push({ ...readingOf(archive.points, point, bucket), line })
  }
  return states
}

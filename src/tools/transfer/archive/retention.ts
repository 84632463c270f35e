// Decides how old a new point makes the others, and which of those have expired.

import { type BeforeLoss, type BucketSize, isDaily, nameOf, type Point, type Retention } from './points.ts'

/** A pause or a clock's jump counts for no more than this. */
const GAP_MS_MAX = 3_600_000

export function archivedMsAfter(previous: Point | undefined, startedAt: string): number {
  if (previous === undefined) return 0
  const gapMs = Date.parse(startedAt) - Date.parse(previous.startedAt)
  return previous.archivedMs + Math.min(Math.max(0, gapMs), GAP_MS_MAX)
}

/** The recent losses that a new daily point with these sizes knows of. */
export function beforeLossesAfter(
  points: readonly Point[],
  sizes: readonly BucketSize[],
  { keepMs }: Retention,
): BeforeLoss[] {
  const daily = points.findLast(isDaily)
  if (daily === undefined) return []
  const nowMs = (points.at(-1) as Point).archivedMs
  const current = daily.beforeLosses.filter(({ archivedMs }) => nowMs - archivedMs <= 2 * keepMs)
  const keysNow = new Map(sizes.map(({ bucket, keys }) => [bucket, keys]))
  const halved = daily.sizes.filter(({ bucket, keys }) => keys > 0 && (keysNow.get(bucket) ?? 0) <= keys / 2)
  return [...current, ...halved.map((size) => ({ ...size, name: nameOf(daily), archivedMs: daily.archivedMs }))]
}

/** For each bucket, the point that outstays `--keep`. Of several, it is the one with the most keys. */
function keptForLosses(points: readonly Point[], nowMs: number, keepMs: number): Set<string> {
  const names = new Set(points.map(nameOf))
  const isDue = ({ name, archivedMs }: BeforeLoss): boolean =>
    names.has(name) && nowMs - archivedMs > keepMs && nowMs - archivedMs <= 2 * keepMs
  const due = points.findLast(isDaily)?.beforeLosses.filter(isDue) ?? []
  const largest = new Map(due.toSorted((a, b) => a.keys - b.keys).map(({ bucket, name }) => [bucket, name]))
  return new Set(largest.values())
}

/** The points that are past their time, and whose files no other point needs. The newest come first. */
export function expiredAmong(points: readonly Point[], { keepAllMs, keepMs }: Retention): Point[] {
  const nowMs = points.at(-1)?.archivedMs ?? 0
  const beforeLosses = keptForLosses(points, nowMs, keepMs)
  const isKept = (point: Point): boolean =>
    beforeLosses.has(nameOf(point)) || nowMs - point.archivedMs <= Math.max(keepAllMs, isDaily(point) ? keepMs : 0)
  const needed = new Set(points.filter(isKept).flatMap(({ files }) => files.map(({ name }) => name)))
  return points.filter((point) => !needed.has(nameOf(point))).reverse()
}

// Decides on which file a new point builds.

import { isDaily, type Point, type PointFile } from './points.ts'

export interface Placement {
  /** The files of the point from which the new one differs. None for a full backup. */
  readonly base: readonly PointFile[]
  readonly level: number
}

export const FULL: Placement = { base: [], level: 0 }

/** A chain has at most this many differences of one level, so a day of minutes needs at most 36 files. */
const DIFFERENCES_PER_LEVEL = 15

/** Each day in UTC begins with a full backup. */
export function placementAfter(points: readonly Point[], nowMs: number): Placement {
  const previous = points.at(-1)
  const today = new Date(nowMs).toISOString().slice(0, 'YYYY-MM-DD'.length)
  if (previous === undefined || points.findLast(isDaily)?.startedAt.startsWith(today) !== true) return FULL
  return placementOn(previous.files)
}

/**
 * The files above the full backup are the digits of a counter: a point that would be the sixteenth of its level differs from the
 * point before those, and has the next level.
 */
function placementOn(files: readonly PointFile[]): Placement {
  let base = files
  for (let level = 0; ; level++) {
    const count = base.findIndex((file) => file.level > level || file === files.at(-1))
    if (count < DIFFERENCES_PER_LEVEL) return { base, level }
    base = base.slice(count)
  }
}

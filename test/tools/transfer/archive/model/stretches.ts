// The points between which `undo` and `history --keys` must find a bucket's changes: the nearest ones that have read it.

import type { Ends, Undo } from './fates.ts'
import { MINUTE_MS } from './histories.ts'
import type { Model, Point, Reading } from './model.ts'

export interface Stretch {
  readonly buckets: readonly string[]
  readonly fromMs: number
  readonly toMs: number
}

type Found = Pick<Undo, 'earlier' | 'later' | 'endsByBucket' | 'buckets'>

/** The point that a command would add at that time. */
export function pointAt(model: Model, timeMs: number, skewMs: number): Point {
  const state = model.stateAt(timeMs)
  return { startedAtMs: timeMs, endedAtMs: timeMs, skewMs, state, file: '', isDaily: false, repeats: new Map() }
}

/** Returns a reason instead if the command must refuse. It leaves out a bucket that neither of its points has. */
export function nearestPoints({ points }: Model, { buckets, fromMs, toMs }: Stretch, now: Point): Found | string {
  const endsByBucket = new Map<string, Ends>()
  for (const bucket of buckets) {
    const readers = points.filter(({ repeats }) => !repeats.has(bucket))
    const earlier = readers.findLast(({ endedAtMs }) => endedAtMs <= fromMs)
    const later = readers.find(({ startedAtMs }) => startedAtMs >= toMs) ?? now
    if (earlier === undefined) return `no point has read "${bucket}" before --from`
    if (!earlier.state.has(bucket) && !later.state.has(bucket)) continue
    if (later.startedAtMs - earlier.endedAtMs - (toMs - fromMs) > 2 * MINUTE_MS)
      return `the points that have read "${bucket}" are over two minutes further apart than --from and --to`
    endsByBucket.set(bucket, { earlier, later })
  }
  return joinedEnds(endsByBucket, now.skewMs)
}

/** The same undo for some of its buckets. */
export function narrowed(undo: Undo, buckets: readonly string[]): Undo {
  const endsByBucket = new Map([...undo.endsByBucket].filter(([bucket]) => buckets.includes(bucket)))
  return { ...undo, ...joinedEnds(endsByBucket, undo.later.skewMs) }
}

function joinedEnds(endsByBucket: ReadonlyMap<string, Ends>, skewMs: number): Found {
  const joined = (end: keyof Ends, pick: (...times: number[]) => number): Reading => {
    const readings = [...endsByBucket].map(([bucket, ends]) => ({ bucket, ...ends[end] }))
    return {
      startedAtMs: pick(...readings.map(({ startedAtMs }) => startedAtMs)),
      endedAtMs: pick(...readings.map(({ endedAtMs }) => endedAtMs)),
      skewMs,
      state: new Map(readings.flatMap(({ bucket, state }) => [...state].filter(([name]) => name === bucket))),
    }
  }
  const [earlier, later] = [joined('earlier', Math.min), joined('later', Math.max)]
  return { earlier, later, endsByBucket, buckets: [...endsByBucket.keys()] }
}

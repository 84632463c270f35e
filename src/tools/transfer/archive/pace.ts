// Decides which buckets a point reads. The others are repeated from the point before, until their turn comes.
//
// The archive should take about a tenth of a node's time. Wall time cannot measure that, because it includes the waits for
// a frozen node, and the pauses that the nodes impose on the archive while applications are active. So the work of a
// reading is estimated from what it has read. The tenth is then divided by max-min fairness: a bucket that needs less
// than an equal part is read for every point, and the others get equal parts of the rest.

/** The last attempt to read a bucket. Its times are in milliseconds since 1970. */
export interface Turn {
  readonly startMs: number
  readonly endMs: number
  /** The time that the next reading is expected to take from a node. */
  readonly workMs: number
  /** Why the bucket could not be read. */
  readonly failure?: string
}

/** By bucket. */
export type Turns = ReadonlyMap<string, Turn>

/** What a reading has asked of the nodes. */
export interface Work {
  readonly requests: number
  readonly keys: number
  readonly bytes: number
}

export const SHARE: number = 0.1
const MS_PER_REQUEST = 2
/** Summed over the replicas that list a key. One replica alone takes about 9 µs for a key with 100 bytes. */
const MS_PER_KEY = 0.012
const MS_PER_BYTE = 0.000_01

export function workMsOf({ requests, keys, bytes }: Work): number {
  return requests * MS_PER_REQUEST + keys * MS_PER_KEY + bytes * MS_PER_BYTE
}

/** The time between two readings of each bucket whose part of the share does not allow one every `everyMs`. */
export function longerIntervals(turns: Turns, everyMs: number): Map<string, number> {
  const intervals = new Map<string, number>()
  const smallestFirst = [...turns].sort(([, a], [, b]) => a.workMs - b.workMs)
  let shareLeft = SHARE
  for (const [at, [bucket, { workMs }]] of smallestFirst.entries()) {
    const part = shareLeft / (smallestFirst.length - at)
    if (workMs / everyMs > part) intervals.set(bucket, workMs / part)
    shareLeft -= Math.min(part, workMs / everyMs)
  }
  return intervals
}

/**
 * The buckets whose turn has not come. A long reading is followed by a pause in any case, in which a point has only the
 * small buckets. A clock that was set back ends the wait.
 */
export function waitingAt(nowMs: number, turns: Turns, everyMs: number): Set<string> {
  const waiting = new Set<string>()
  for (const [bucket, intervalMs] of longerIntervals(turns, everyMs)) {
    const { startMs, endMs } = turns.get(bucket) as Turn
    if (nowMs >= startMs && nowMs < Math.max(startMs + intervalMs, endMs + everyMs / 2)) waiting.add(bucket)
  }
  return waiting
}

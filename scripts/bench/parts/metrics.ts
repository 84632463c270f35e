// Statistics for the benchmarks: medians, windows and percentiles of cumulative histograms, and linear fits.

import type { LatencyHistogram } from '../../../src/telemetry/latency.ts'

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  const upper = sorted[middle] ?? Number.NaN
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2
}

/** The samples recorded between two readings of a cumulative histogram. */
export function windowOf(before: LatencyHistogram, after: LatencyHistogram): LatencyHistogram {
  if (before.bounds.length !== after.bounds.length) throw new Error('the histograms have different buckets')
  return {
    bounds: after.bounds,
    counts: after.counts.map((count, index) => count - (before.counts[index] ?? 0)),
    count: after.count - before.count,
    sum: after.sum - before.sum,
  }
}

/**
 * A percentile in seconds, as the upper bound of its bucket, so it is never underestimated. Returns Infinity beyond the
 * last bound and NaN for an empty histogram.
 */
export function percentileOf({ bounds, counts, count }: LatencyHistogram, percentile: number): number {
  if (count === 0) return Number.NaN
  const rank = Math.max(1, Math.ceil((count * percentile) / 100))
  let seen = 0
  for (const [index, inBucket] of counts.entries()) {
    seen += inBucket
    if (seen >= rank) return bounds[index] ?? Number.POSITIVE_INFINITY
  }
  return Number.POSITIVE_INFINITY
}

export interface Line {
  readonly slope: number
  readonly offset: number
  /** The largest distance of a point from the line, as a fraction of the largest y. */
  readonly deviation: number
}

/** Fits a line by least squares. */
export function lineThrough(points: readonly (readonly [number, number])[]): Line {
  const { length } = points
  const meanX = points.reduce((sum, [x]) => sum + x, 0) / length
  const meanY = points.reduce((sum, [, y]) => sum + y, 0) / length
  let [over, under] = [0, 0]
  for (const [x, y] of points) {
    over += (x - meanX) * (y - meanY)
    under += (x - meanX) ** 2
  }
  const slope = over / under
  const offset = meanY - slope * meanX
  const greatest = Math.max(...points.map(([, y]) => Math.abs(y)))
  const farthest = Math.max(...points.map(([x, y]) => Math.abs(y - (offset + slope * x))))
  return { slope, offset, deviation: farthest / greatest }
}

/** Extracts the event-loop delay histogram from a `/v1/stats` response. */
export function delaysOf(stats: unknown): LatencyHistogram {
  const { process } = (stats ?? {}) as { readonly process?: { readonly eventLoopDelaySeconds?: LatencyHistogram } }
  const delays = process?.eventLoopDelaySeconds
  if (delays === undefined) throw new Error('/v1/stats has no process.eventLoopDelaySeconds')
  return delays
}

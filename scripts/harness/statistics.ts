// Statistics for the benchmarks: medians and spreads, and windows and percentiles of cumulative histograms.

import type { LatencyHistogram } from '../../src/support/telemetry/latency.ts'

export function median(values: readonly number[]): number {
  return quantile(values, 0.5)
}

/** Half the interquartile range, as a fraction of the median. */
export function spreadOf(values: readonly number[]): number {
  return (quantile(values, 0.75) - quantile(values, 0.25)) / 2 / median(values)
}

/** Interpolates between the two nearest values. */
export function quantile(values: readonly number[], fraction: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  const at = (sorted.length - 1) * fraction
  const [below = Number.NaN, above = Number.NaN] = [sorted[Math.floor(at)], sorted[Math.ceil(at)]]
  return below === above ? below : below + (above - below) * (at % 1)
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

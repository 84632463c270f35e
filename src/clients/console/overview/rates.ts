// Turns the members' cumulative counters into summed rates and latency percentiles. Each member is compared with its
// own previous report, so one that restarts, joins or misses a poll causes no spike.

import type { Overview } from '../api/types.ts'

export const WINDOW_MS = 120_000
/** Polls that are further apart, as in a hidden tab, leave a gap in the charts. */
const GAP_MS = 6000
const COUNTERS = ['reads', 'writes', 'batches', 'redis', 'failed', 'shed'] as const

/** Counters are per second, and percentiles in milliseconds. What is not known is absent. */
export type Sample = { readonly atMs: number } & Partial<Record<(typeof COUNTERS)[number] | 'p50' | 'p99', number>>

export function extended(history: readonly Sample[], before: Overview | null, now: Overview, atMs: number): Sample[] {
  const isContinued = before !== null && atMs - (history.at(-1)?.atMs ?? 0) < GAP_MS
  const kept = history.filter((sample) => sample.atMs > atMs - WINDOW_MS - GAP_MS && sample.atMs < atMs)
  return [...kept, isContinued ? sampleOf(before, now, atMs) : { atMs }]
}

function sampleOf(before: Overview, now: Overview, atMs: number): Sample {
  const sample: Sample = { atMs }
  const latency: number[] = []
  for (const { name, vitals } of now.reports) {
    const earlier = before.reports.find((report) => report.name === name)?.vitals
    if (!vitals || !earlier || vitals.atMs <= earlier.atMs) continue
    if (COUNTERS.some((counter) => vitals.traffic[counter] < earlier.traffic[counter])) continue
    const seconds = (vitals.atMs - earlier.atMs) / 1000
    for (const counter of COUNTERS)
      sample[counter] = (sample[counter] ?? 0) + (vitals.traffic[counter] - earlier.traffic[counter]) / seconds
    for (const [index, count] of vitals.traffic.latency.entries())
      latency[index] = (latency[index] ?? 0) + Math.max(0, count - (earlier.traffic.latency[index] ?? 0))
  }
  if (!latency.some((count) => count > 0)) return sample
  const at = (share: number): number => 1000 * percentile(now.latencyBounds, latency, share)
  return { ...sample, p50: at(0.5), p99: at(0.99) }
}

/** Interpolates within a bucket, as Prometheus does. */
function percentile(bounds: readonly number[], counts: readonly number[], share: number): number {
  let rank = share * counts.reduce((total, count) => total + count, 0)
  for (const [index, count] of counts.entries()) {
    const lower = bounds[index - 1] ?? 0
    if (rank <= count && count > 0) return lower + (((bounds[index] ?? lower) - lower) * rank) / count
    rank -= count
  }
  return bounds.at(-1) ?? 0
}

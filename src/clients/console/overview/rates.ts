// Turns the members' cumulative counters into summed rates and latency percentiles. Each member is compared with its
// own previous report, so one that restarts, joins or misses a poll causes no spike.

import type { Overview } from '../api/types.ts'
import { sum } from '../ui/format.ts'

export const WINDOW_MS = 120_000
/** Polls that are further apart, as in a hidden tab, leave a gap in the charts. */
const GAP_MS = 6000
const COUNTERS = ['reads', 'writes', 'batches', 'redis', 'failed', 'shed'] as const

/** Counters are per second, and percentiles in milliseconds. What is not known is absent. */
export type Rates = Partial<Record<(typeof COUNTERS)[number] | 'p50' | 'p99', number>>

/** The traffic since the previous sample. One without rates marks the end of a time that was not watched. */
export interface Sample extends Rates {
  readonly atMs: number
  /** Whether the traffic of some member is missing, because it did not report or has restarted. */
  isPartial?: boolean
}

export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

export function extended(history: readonly Sample[], before: Overview | null, now: Overview, atMs: number): Sample[] {
  const isContinued = before !== null && atMs - (history.at(-1)?.atMs ?? 0) < GAP_MS
  const kept = history.filter((sample) => sample.atMs > atMs - WINDOW_MS - GAP_MS && sample.atMs < atMs)
  return [...kept, isContinued ? sampleOf(before, now, atMs) : { atMs }]
}

/** The history at `nowMs`. It ends in a gap if the polls have stopped, so that old rates do not pass for current ones. */
export function asOf(history: readonly Sample[], nowMs: number): readonly Sample[] {
  const last = history.at(-1)
  if (last === undefined || nowMs - last.atMs < GAP_MS) return history
  return [...history.filter(({ atMs }) => atMs > nowMs - WINDOW_MS), { atMs: nowMs }]
}

/** The times within the charts' window for which the traffic is known, oldest first. */
export function watchedSpans(history: readonly Sample[]): Span[] {
  const startMs = (history.at(-1)?.atMs ?? 0) - WINDOW_MS
  const spans: Span[] = []
  for (const [index, { atMs, reads }] of history.entries()) {
    const before = history[index - 1]
    if (before === undefined || reads === undefined || atMs <= startMs) continue
    const continued = spans.at(-1)?.toMs === before.atMs ? spans.pop() : undefined
    spans.push({ fromMs: continued?.fromMs ?? Math.max(startMs, before.atMs), toMs: atMs })
  }
  return spans
}

/** Says that the history has no `things`, and for which time that is known. Returns null if it is known for none. */
export function noneSeen(things: string, history: readonly Sample[]): string | null {
  const seconds = Math.floor(sum(watchedSpans(history).map(({ fromMs, toMs }) => toMs - fromMs)) / 1000)
  if (seconds === 0) return null
  const where = history.some(({ isPartial }) => isPartial) ? ', on the members that reported' : ''
  return `No ${things} in the ${seconds} s that this tab has watched${where}`
}

function sampleOf(before: Overview, now: Overview, atMs: number): Sample {
  const sample: Sample = { atMs }
  const latency: number[] = []
  let counted = 0
  for (const { name, vitals } of now.reports) {
    const earlier = before.reports.find((report) => report.name === name)?.vitals
    if (!vitals || !earlier || vitals.atMs <= earlier.atMs) continue
    if (COUNTERS.some((counter) => vitals.traffic[counter] < earlier.traffic[counter])) continue
    counted++
    const seconds = (vitals.atMs - earlier.atMs) / 1000
    for (const counter of COUNTERS)
      sample[counter] = (sample[counter] ?? 0) + (vitals.traffic[counter] - earlier.traffic[counter]) / seconds
    for (const [index, count] of vitals.traffic.latency.entries())
      latency[index] = (latency[index] ?? 0) + Math.max(0, count - (earlier.traffic.latency[index] ?? 0))
  }
  if (counted > 0 && counted < now.reports.length) sample.isPartial = true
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

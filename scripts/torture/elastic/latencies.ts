// Request latencies, and the limits that they must meet during a membership change. Latencies are kept in two-second
// windows, so that one window disturbed by a busy machine does not decide the result. A request belongs to the window
// in which it was scheduled.

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { median } from '../../harness/statistics.ts'

const WINDOW_MS = 2000
/** A window with fewer requests has no meaningful p99. */
const REQUESTS_MIN = 100
const SLOWDOWN_MAX = 2
const EXTRA_MS_MAX = 10
/**
 * A span has between this many and twice as many windows. In a longer span, a one-second outage would delay fewer than
 * 1 % of the requests and not show in the p99.
 */
const SPAN_WINDOWS = 10
/** The limit for a span's p99. A one-second outage raises the p99 to at least 600 ms. */
export const SPAN_P99_MS_MAX = 500
/**
 * The limit for any one request. Nodes declare a silent peer down after two seconds and then use other replicas at
 * once, so a request that takes a second longer than that indicates an outage.
 */
export const LONGEST_MS_MAX = 3000

export interface Stretch {
  /** The median of the windows' p99 values. */
  readonly p99Ms: number
  /** The p99 over all requests of the worst span. */
  readonly spanP99Ms: number
  readonly maxMs: number
}

export class Latencies {
  readonly #windows = new Map<number, RecordableHistogram>()

  note(dueAt: number, tookMs: number): void {
    const window = Math.floor(dueAt / WINDOW_MS)
    const histogram = this.#windows.getOrInsertComputed(window, () => createHistogram())
    histogram.record(Math.max(1, Math.round(tookMs * 1000)))
  }

  /**
   * Summarizes the latencies between two times. The median uses only the windows that lie wholly in the interval, if
   * there are any. The span p99 and the maximum use every overlapping window, so that no slow request is left out.
   */
  between(from: number, to: number): Stretch {
    const first = Math.ceil(from / WINDOW_MS)
    const last = Math.max(first, Math.floor(to / WINDOW_MS) - 1)
    const p99s = this.#of(first, last)
      .filter(({ count }) => count >= REQUESTS_MIN)
      .map(p99Of)
    const touched = this.#of(Math.floor(from / WINDOW_MS), Math.floor(to / WINDOW_MS))
    return {
      p99Ms: median(p99s),
      spanP99Ms: Math.max(...spansOf(touched).map(p99Of)),
      maxMs: Math.max(...touched.map(({ max }) => max / 1000)),
    }
  }

  #of(first: number, last: number): RecordableHistogram[] {
    const numbers = Array.from({ length: last - first + 1 }, (_, index) => first + index)
    return numbers.flatMap((window) => this.#windows.get(window) ?? [])
  }
}

/** Merges the windows into spans of equal length. */
function spansOf(windows: readonly RecordableHistogram[]): RecordableHistogram[] {
  const count = Math.max(1, Math.floor(windows.length / SPAN_WINDOWS))
  return Array.from({ length: count }, (_, index) => {
    const span = createHistogram()
    const [from, to] = [index, index + 1].map((part) => Math.round((part * windows.length) / count))
    for (const window of windows.slice(from, to)) span.add(window)
    return span
  })
}

function p99Of(histogram: RecordableHistogram): number {
  return histogram.percentile(99) / 1000
}

export function isUnnoticed(calmMs: number, duringMs: number): boolean {
  return duringMs <= Math.max(SLOWDOWN_MAX * calmMs, calmMs + EXTRA_MS_MAX)
}

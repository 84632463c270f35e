// How long requests took, in windows of two seconds, so that what a busy machine does to one of them does not decide. Decides what counts as
// unnoticed, and what as an outage. Invariant: a request belongs to the window in which it was due.

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { median } from '../../bench/parts/metrics.ts'

const WINDOW_MS = 2000
/** A window with fewer has no 99th percentile. */
const REQUESTS_LEAST = 100
const TIMES_MAX = 2
const MORE_MS_MAX = 10
/** So many windows, or up to twice as many, are a span: in a longer one a second without answers would be less than one request in a hundred. */
const SPAN_WINDOWS = 10
/** Of a span with a second without answers it is 600 at least. */
export const SPAN_P99_MS_MAX = 500
/** Nodes take another one for dead after two seconds of silence, and ask others at once: who waits a second longer has met an outage. */
export const LONGEST_MS_MAX = 3000

export interface Stretch {
  /** Median of the windows, and the worst of them. */
  readonly p99Ms: number
  readonly worstP99Ms: number
  /** Of all requests, in the worst span. */
  readonly spanP99Ms: number
  readonly maxMs: number
}

export class Latencies {
  readonly #windows = new Map<number, RecordableHistogram>()

  note(dueAt: number, tookMs: number): void {
    const window = Math.floor(dueAt / WINDOW_MS)
    let histogram = this.#windows.get(window)
    if (histogram === undefined) this.#windows.set(window, (histogram = createHistogram()))
    histogram.record(Math.max(1, Math.round(tookMs * 1000)))
  }

  /** Between two times. The median is of windows that lie wholly between them where there are any; nobody who waited long is left out. */
  between(from: number, to: number): Stretch {
    const first = Math.ceil(from / WINDOW_MS)
    const last = Math.max(first, Math.floor(to / WINDOW_MS) - 1)
    const p99s = this.#of(first, last)
      .filter(({ count }) => count >= REQUESTS_LEAST)
      .map(p99Of)
    const touched = this.#of(Math.floor(from / WINDOW_MS), Math.floor(to / WINDOW_MS))
    return {
      p99Ms: median(p99s),
      worstP99Ms: Math.max(...p99s),
      spanP99Ms: Math.max(...spansOf(touched).map(p99Of)),
      maxMs: Math.max(...touched.map(({ max }) => max / 1000)),
    }
  }

  #of(first: number, last: number): RecordableHistogram[] {
    const numbers = Array.from({ length: last - first + 1 }, (_, index) => first + index)
    return numbers.flatMap((window) => this.#windows.get(window) ?? [])
  }
}

/** All of them, in equal parts. */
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
  return duringMs <= Math.max(TIMES_MAX * calmMs, calmMs + MORE_MS_MAX)
}

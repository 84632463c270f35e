// Latency histograms with fixed buckets, cheap enough for every request: an observation is one scan and three
// additions.
// Invariant: `counts` has one more entry than `bounds`, for values above the highest bound.

/** In seconds, ascending. Loopback reads take a fraction of a millisecond, and timeouts up to a minute. */
const LATENCY_BOUNDS: readonly number[] = [
  0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60,
]

export interface LatencyHistogram {
  readonly bounds: readonly number[]
  /** Not cumulative. */
  readonly counts: readonly number[]
  readonly count: number
  readonly sum: number
}

export class LatencyRecorder implements LatencyHistogram {
  readonly bounds: readonly number[]
  readonly counts: number[]
  count = 0
  sum = 0

  constructor(bounds: readonly number[] = LATENCY_BOUNDS) {
    this.bounds = bounds
    this.counts = Array.from({ length: bounds.length + 1 }, () => 0)
  }

  observe(seconds: number): void {
    const { bounds } = this
    let index = 0
    while (index < bounds.length && seconds > (bounds[index] as number)) index++
    this.counts[index] = (this.counts[index] as number) + 1
    this.count++
    this.sum += seconds
  }
}

/** One route's latencies by status class. */
export class RouteLatency {
  readonly method: string
  /** The pattern, never a path: keys must not become labels. */
  readonly route: string
  readonly byClass: Map<string, LatencyRecorder> = new Map()
  readonly #classes: (LatencyRecorder | undefined)[] = []

  /** `initialClasses` (5 for 5xx) exist before their first request; the others are created by it. */
  constructor(method: string, route: string, initialClasses: readonly number[]) {
    this.method = method
    this.route = route
    for (const hundreds of initialClasses) this.#addClass(hundreds)
  }

  observe(status: number, milliseconds: number): void {
    const hundreds = Math.floor(status / 100)
    const recorder = this.#classes[hundreds] ?? this.#addClass(hundreds)
    recorder.observe(milliseconds / 1000)
  }

  #addClass(hundreds: number): LatencyRecorder {
    const recorder = new LatencyRecorder()
    this.#classes[hundreds] = recorder
    this.byClass.set(`${hundreds}xx`, recorder)
    return recorder
  }
}

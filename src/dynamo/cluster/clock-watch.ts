// Decides whether this node's wall clock can be trusted, by comparing it with the clocks of its peers. The result
// affects only readiness; no clock is ever adjusted.
// Invariant: a node does not serve while its clock differs by more than the bound from most of the recently sampled
// peers.

import type { Clock } from '../../support/ports/clock.ts'

// A sample's error is up to half its round trip, so samples that took longer than this fraction of the bound are
// discarded.
const ROUND_TRIP_PART = 0.5
const SAMPLE_LIFETIME_MS = 30_000

interface Sample {
  /** How far the peer's wall clock was ahead. */
  readonly offsetMs: number
  /** This node's monotonic and wall-clock time when the sample was taken. */
  readonly at: number
  readonly wallMs: number
}

export class ClockWatch {
  readonly #boundMs: number
  readonly #clock: Pick<Clock, 'now' | 'monotonic'>
  readonly #samples = new Map<string, Sample>()

  constructor(boundMs: number, clock: Pick<Clock, 'now' | 'monotonic'>) {
    this.#boundMs = boundMs
    this.#clock = clock
  }

  sample(member: string, offsetMs: number, rttMs: number): void {
    if (rttMs > this.#boundMs * ROUND_TRIP_PART) return
    this.#samples.set(member, { offsetMs, at: this.#clock.monotonic(), wallMs: this.#clock.now() })
  }

  /**
   * The lower median of the distances to the recently sampled peer clocks, in milliseconds. It exceeds the bound
   * exactly when `isOff` is true. The maximum would make one wrong clock look like a fault on every node.
   */
  get offsetMs(): number {
    const distances = this.#distancesMs().sort((a, b) => a - b)
    return distances[(distances.length - 1) >> 1] ?? 0
  }

  /** Checked on every request, so it counts instead of sorting. */
  get isOff(): boolean {
    const now = this.#clock.monotonic()
    const skewMs = this.#clock.now() - now
    let fresh = 0
    let away = 0
    for (const sample of this.#samples.values()) {
      if (sample.at < now - SAMPLE_LIFETIME_MS) continue
      fresh++
      if (this.#distanceMs(sample, skewMs) > this.#boundMs) away++
    }
    return away > 0 && away * 2 > fresh
  }

  /** The number of recently sampled peers whose clocks are within the bound of this node's. */
  get agreeing(): number {
    return this.#distancesMs().filter((distanceMs) => distanceMs <= this.#boundMs).length
  }

  #distancesMs(): number[] {
    const now = this.#clock.monotonic()
    const skewMs = this.#clock.now() - now
    const fresh = [...this.#samples.values()].filter(({ at }) => at >= now - SAMPLE_LIFETIME_MS)
    return fresh.map((sample) => this.#distanceMs(sample, skewMs))
  }

  /**
   * `skewMs` is the current wall time minus monotonic time. If it has changed since the sample, this node's clock has
   * stepped, and the step counts immediately.
   */
  #distanceMs(sample: Sample, skewMs: number): number {
    return Math.abs(sample.offsetMs - (skewMs - (sample.wallMs - sample.at)))
  }
}

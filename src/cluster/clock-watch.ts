// Whether this node's wall clock can be trusted: compares it with every peer's. Decides readiness only; no clock is ever set.
// Invariant: a node whose clock is more than the bound away from most of the peers it has heard of late does not serve.

import type { Clock } from '../ports/clock.ts'

// A sample's error is half its round trip; slower ones say nothing about clocks.
const ROUND_TRIP_PART = 0.5
const SAMPLE_LIFETIME_MS = 30_000

interface Sample {
  /** How far the peer's wall clock was ahead. */
  readonly offsetMs: number
  /** Own monotonic and wall time then. */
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
   * The lower median of how far the peers heard of late are away, in milliseconds: beyond the bound exactly when `isOff`. The greatest would
   * blame one wrong clock on every node.
   */
  get offsetMs(): number {
    const now = this.#clock.monotonic()
    const skewMs = this.#clock.now() - now
    const fresh = [...this.#samples.values()].filter(({ at }) => at >= now - SAMPLE_LIFETIME_MS)
    const distances = fresh.map((sample) => this.#distanceMs(sample, skewMs)).sort((a, b) => a - b)
    return distances[(distances.length - 1) >> 1] ?? 0
  }

  /** Asked for with every request. */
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

  /** `skewMs` is wall time minus monotonic time now. A change of it since the sample is a step of this node's clock, and counts at once. */
  #distanceMs(sample: Sample, skewMs: number): number {
    return Math.abs(sample.offsetMs - (skewMs - (sample.wallMs - sample.at)))
  }
}

// Compares this node's wall clock with those of its peers. No clock is ever adjusted.
//
// Dropping data needs stronger evidence than serving does. A node serves unless its peers contradict its clock
// (`isOff`), because a node that is cut off must stay available. It drops expired values only if they confirm its clock
// (`isConfirmed`).
//
// The processes of one node share a clock. So they have one vote together, and cannot confirm each other's time.

import { nodeNameOf } from '../../../core/ring/hosts.ts'
import type { Clock } from '../../../support/ports/clock.ts'

/** A sample's error is up to half its round trip. It is neglected if the round trip is within this part of the bound. */
const ROUND_TRIP_PART = 0.5
const SAMPLE_LIFETIME_MS = 30_000

interface Sample {
  /** The peer's wall time minus this node's monotonic time, which a step of this node's clock does not change. */
  readonly skewMs: number
  readonly errorMs: number
  /** In monotonic time. */
  readonly at: number
}

export class ClockWatch {
  readonly #node: string
  readonly #boundMs: number
  readonly #clock: Pick<Clock, 'now' | 'monotonic'>
  readonly #members: () => readonly string[]
  /** The sample in use for each other node. */
  readonly #samples = new Map<string, Sample>()

  /** `members` gives the members that hold data. */
  constructor(
    self: string,
    boundMs: number,
    clock: Pick<Clock, 'now' | 'monotonic'>,
    members: () => readonly string[],
  ) {
    this.#node = nodeNameOf(self)
    this.#boundMs = boundMs
    this.#clock = clock
    this.#members = members
  }

  /**
   * Records that the member's clock is `offsetMs` ahead. An imprecise sample replaces a recent precise one only if they
   * differ by more than its error.
   */
  sample(member: string, offsetMs: number, rttMs: number): void {
    const node = nodeNameOf(member)
    if (node === this.#node) return
    const at = this.#clock.monotonic()
    const skewMs = this.#clock.now() + offsetMs - at
    const errorMs = rttMs > this.#boundMs * ROUND_TRIP_PART ? rttMs / 2 : 0
    const held = this.#samples.get(node)
    const holdsBetter = held?.errorMs === 0 && errorMs > 0 && isRecent(held, at)
    if (holdsBetter && Math.abs(held.skewMs - skewMs) <= errorMs) return
    this.#samples.set(node, { skewMs, errorMs, at })
  }

  /**
   * The lower median of the distances to the recently sampled peer clocks, in milliseconds. It exceeds the bound
   * exactly when `isOff` is true. The maximum would make one wrong clock look like a fault on every node.
   */
  get offsetMs(): number {
    const distances = this.#distancesMs(this.#recent(this.#samples.values())).sort((a, b) => a - b)
    return distances[(distances.length - 1) >> 1] ?? 0
  }

  /** Whether most recently sampled clocks are beyond the bound. Checked on every request, so it allocates nothing. */
  get isOff(): boolean {
    const now = this.#clock.monotonic()
    const skewMs = this.#clock.now() - now
    let lead = 0
    for (const sample of this.#samples.values()) {
      const distanceMs = isRecent(sample, now) ? this.#distanceMs(sample, skewMs) : null
      if (distanceMs !== null) lead += distanceMs > this.#boundMs ? 1 : -1
    }
    return lead > 0
  }

  /**
   * Whether this clock has been compared with another node's, if there is one, and most do not contradict it. A node
   * that is cut off uses its last samples, so that a wrong clock stays unconfirmed.
   */
  get isConfirmed(): boolean {
    const others = this.#otherNodes()
    if (others.length === 0) return true
    const samples = this.#samplesOf(others)
    const recent = this.#recent(samples)
    const distances = this.#distancesMs(recent.length > 0 ? recent : samples)
    const away = distances.filter((distanceMs) => distanceMs > this.#boundMs).length
    return samples.length > 0 && 2 * away <= distances.length
  }

  /** Whether recent samples show that most of all nodes, this one included, are within the bound of this clock. */
  get hasMajority(): boolean {
    const others = this.#otherNodes()
    const distances = this.#distancesMs(this.#recent(this.#samplesOf(others)))
    const agreeing = distances.filter((distanceMs) => distanceMs <= this.#boundMs).length
    return 2 * (agreeing + 1) > others.length + 1
  }

  #otherNodes(): string[] {
    return [...new Set(this.#members().map(nodeNameOf))].filter((node) => node !== this.#node)
  }

  #samplesOf(nodes: readonly string[]): Sample[] {
    return nodes.flatMap((node) => this.#samples.get(node) ?? [])
  }

  #recent(samples: Iterable<Sample>): Sample[] {
    const now = this.#clock.monotonic()
    return [...samples].filter((sample) => isRecent(sample, now))
  }

  #distancesMs(samples: readonly Sample[]): number[] {
    const skewMs = this.#clock.now() - this.#clock.monotonic()
    return samples.flatMap((sample) => this.#distanceMs(sample, skewMs) ?? [])
  }

  /** How far the sampled clock is from this node's. Null if the sample is too imprecise to compare with the bound. */
  #distanceMs(sample: Sample, ownSkewMs: number): number | null {
    const distanceMs = Math.abs(sample.skewMs - ownSkewMs)
    return Math.abs(distanceMs - this.#boundMs) < sample.errorMs ? null : distanceMs
  }
}

function isRecent({ at }: Sample, now: number): boolean {
  return at >= now - SAMPLE_LIFETIME_MS
}

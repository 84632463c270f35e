// Estimates the share of the event loop's time that clients take, so that repair can use the rest.
//
// The loop's utilization alone would also count what repair causes outside its own slices, such as checkpoints and
// garbage collection, and repair would then throttle itself. The number of requests alone says nothing about how fast
// the machine is. Each gives an upper bound, so the estimate is the smaller of the two.

import type { Clock } from '../../support/ports/clock.ts'
import type { Replica } from '../replica/replica.ts'

export interface ClientLoadDeps {
  readonly clock: Clock
  readonly replica: Pick<Replica, 'served'>
}

/** An upper bound on the time that a small request costs a node, even on a slow machine. */
const REQUEST_MS_MAX = 1.5
/** The minimum duration of a sample. A shorter sample would depend on whether one request happened to fall into it. */
const SAMPLE_MS_MIN = 20
/** The estimate follows a change of the load in about this time. */
const SMOOTHING_MS = 250

export class ClientLoad {
  readonly #clock: Clock
  readonly #replica: Pick<Replica, 'served'>
  #share = 0
  /** The readings with which the current sample began. */
  #sampledAt: number
  #idleMs: number
  #served: number
  /** The time that repair has taken during the current sample. */
  #repairMs = 0

  constructor({ clock, replica }: ClientLoadDeps) {
    this.#clock = clock
    this.#replica = replica
    this.#sampledAt = clock.monotonic()
    this.#idleMs = clock.idleMs?.() ?? 0
    this.#served = replica.served
  }

  noteRepair(ms: number): void {
    this.#repairMs += ms
  }

  /** The clients' share of the event loop: 0 if no client is being served, and 1 if clients use all of it. */
  get share(): number {
    const now = this.#clock.monotonic()
    if (now - this.#sampledAt >= SAMPLE_MS_MIN) this.#sample(now)
    return this.#share
  }

  #sample(now: number): void {
    const idleMs = this.#clock.idleMs?.() ?? 0
    const { served } = this.#replica
    const elapsedMs = now - this.#sampledAt
    const busyMs = elapsedMs - (idleMs - this.#idleMs) - this.#repairMs
    const requestsMs = (served - this.#served) * REQUEST_MS_MAX
    const share = Math.max(0, Math.min(busyMs, requestsMs)) / elapsedMs
    this.#share += (share - this.#share) * Math.min(1, elapsedMs / SMOOTHING_MS)

    this.#sampledAt = now
    this.#idleMs = idleMs
    this.#served = served
    this.#repairMs = 0
  }
}

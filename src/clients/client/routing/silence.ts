// Notices within a few round trips that an address has stopped responding, as a frozen process or a host without power
// does. Calls then skip it like a slow one, and `latency-tracker.ts` keeps probing it.
//
// A late response proves nothing, because it may wait for a disk or a lock. So an address that has a request pending
// and has sent no response for a while gets a probe, which waits for neither. If that stays unanswered too, the address
// is silent until any response comes. Both waits follow the measured response times, and each false alarm doubles them
// for a while.
//
// The second wait is counted in steps of a timer, and the connections are read between any two. A pause of this process
// therefore counts as one step, however long it is.

import { clock, setTimeout } from '../time.ts'

const MARGIN_MS = 20
const STEPS = 4
const SMOOTHING = 1 / 8
/** The half-life with which a probe's measured round trip decays. */
const HALF_LIFE_MS = 2000

export class Silence {
  isSilent = false
  /** When the address last fell silent. */
  beganAt: number = -Infinity
  /** The callbacks to run when the address becomes silent. */
  readonly listeners: Set<() => void> = new Set()
  readonly #probe: () => Promise<number> | null
  #meanMs: number | null = null
  /** The longest recent round trip of a probe, as of `#probedAt`. */
  #probeMs = 0
  #probedAt = 0
  #pendingRequests = 0
  #askedAt = 0
  /** When the last response came, or a request was sent while no other was pending. */
  #quietSince = 0
  #responses = 0
  #isWatching = false

  /** `probe` returns its round trip, or null if calls have no other address to go to. */
  constructor(probe: () => Promise<number> | null) {
    this.#probe = probe
  }

  /** Records a request. `settle` must follow when it has ended. */
  expect(now: number): void {
    if (this.#pendingRequests++ === 0) this.#quietSince = now
    this.#askedAt = now
    if (!this.#isWatching && !this.isSilent) void this.#watch()
  }

  settle(): void {
    this.#pendingRequests--
  }

  /** Records a response time. It is capped, so that one long stall does not hide the next. */
  sample(responseMs: number): void {
    // A cold start says little about later responses, so a much faster one replaces the estimate.
    this.#meanMs = Math.min(this.#meanMs ?? responseMs, MARGIN_MS + 2 * responseMs)
    this.#meanMs += SMOOTHING * (Math.min(responseMs, 2 * (MARGIN_MS + this.#meanMs)) - this.#meanMs)
  }

  hear(now: number): void {
    this.#quietSince = now
    this.#responses++
    this.isSilent = false
  }

  /** How long the address may be quiet before it is probed. The probe gets twice as long. */
  #quietMs(): number {
    return MARGIN_MS + Math.max(this.#meanMs ?? 0, this.#recentProbeMs())
  }

  #recentProbeMs(): number {
    return this.#probeMs * 0.5 ** ((clock.now() - this.#probedAt) / HALF_LIFE_MS)
  }

  async #watch(): Promise<void> {
    this.#isWatching = true
    while (this.#pendingRequests > 0 && !this.isSilent) {
      const quietMs = this.#quietMs()
      // The pause between probes doubles while one long request is the only one pending.
      const leftMs = this.#quietSince + Math.max(quietMs, this.#quietSince - this.#askedAt) - clock.now()
      if (leftMs > 0) await pause(Math.min(leftMs, quietMs))
      else await this.#probeWithin(2 * quietMs)
    }
    this.#isWatching = false
  }

  async #probeWithin(limitMs: number): Promise<void> {
    const responses = this.#responses
    const probing = this.#probe()
    if (probing === null) return pause(limitMs)
    void probing.then((ms) => {
      this.#probeMs = Math.max(this.#recentProbeMs(), Math.min(ms, limitMs))
      this.#probedAt = clock.now()
    })
    for (let step = 0; step < STEPS; step++) {
      await pause(limitMs / STEPS)
      if (this.#responses > responses) return
    }
    this.begin()
  }

  /** Marks the address as silent until its next response. */
  begin(): void {
    if (this.isSilent) return
    this.isSilent = true
    this.beganAt = clock.now()
    for (const listener of this.listeners) listener()
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.ceil(ms)).unref())
}

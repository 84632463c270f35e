// Tells which requests may have waited while this process was paused: stopped, swapped out, or its machine suspended.
// Their clients may have retried them elsewhere meanwhile (`paused-writes.ts`).
//
// A request that waited in a socket buffer shows no sign of it, and seems to arrive when the pause ends. So every
// request that arrives while the backlog may still be draining counts as sent when the pause began.

import type { Clock, Timer } from '../../../support/ports/clock.ts'

const TICK_MS = 50
/** A gap between two ticks that is shorter than this is not a pause. */
export const PAUSE_MS_MIN = 200
/** A gap shorter than this is not a pause either if the process used the CPU for `BUSY_SHARE_MIN` of it. */
const BUSY_MS_MAX = 1000
const BUSY_SHARE_MIN = 0.25
/** After a pause, the backlog is assumed to drain for as long as the pause lasted, but at most this long. */
const DRAIN_MS_MAX = 2000
const PAUSES_MAX = 16

/** One pause of this process, in monotonic time. Its backlog of requests is assumed to last until `drainedAt`. */
interface Pause {
  readonly beganAt: number
  lengthMs: number
  drainedAt: number
}

export class Pauses {
  readonly #clock: Clock
  readonly #cpuMs: () => number
  /** Oldest first. */
  readonly #pauses: Pause[] = []
  #endedAt = -Infinity
  #timer: Timer | null = null
  #seenAt = Infinity
  #seenCpuMs = 0

  /** `cpuMs` is the CPU time that the process has used. */
  constructor(clock: Clock, cpuMs: () => number = () => 0) {
    this.#clock = clock
    this.#cpuMs = cpuMs
  }

  start(): void {
    this.#note(this.#clock.monotonic())
    this.#timer = this.#clock.after(TICK_MS, () => this.start())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#seenAt = Infinity
  }

  /** Whether a pause has ended after this monotonic time. */
  endedSince(time: number): boolean {
    this.#catchUp()
    return this.#endedAt > time
  }

  /** The earliest time at which a request that arrived at `arrivedAt` was sent, if a pause may have held it up. */
  heldSince(arrivedAt: number): number | null {
    this.#catchUp()
    const pause = this.#pauses.find(({ drainedAt }) => drainedAt >= arrivedAt)
    return pause === undefined ? null : Math.min(arrivedAt, pause.beganAt)
  }

  /** The total length of the pauses that may have held up a request that arrived at `arrivedAt`. */
  pausedMs(arrivedAt: number): number {
    this.#catchUp()
    return this.#pauses.reduce((sum, { drainedAt, lengthMs }) => sum + (drainedAt >= arrivedAt ? lengthMs : 0), 0)
  }

  /** Detects a pause that the timer has not seen yet, because requests may be read before the timer runs. */
  #catchUp(): void {
    const now = this.#clock.monotonic()
    if (now - this.#seenAt >= PAUSE_MS_MIN) this.#note(now)
  }

  #note(now: number): void {
    const beganAt = this.#seenAt
    const cpuMs = this.#cpuMs()
    const gapMs = now - beganAt
    const wasBusy = gapMs < BUSY_MS_MAX && cpuMs - this.#seenCpuMs >= gapMs * BUSY_SHARE_MIN
    this.#seenAt = now
    this.#seenCpuMs = cpuMs
    if (gapMs < PAUSE_MS_MIN) return
    const pauses = this.#pauses
    // No backlog drains during a gap, so postpone `drainedAt`. Add less than the gap, or a slow node would never reach
    // it.
    for (const pause of pauses) if (pause.drainedAt > beganAt) pause.drainedAt += gapMs - PAUSE_MS_MIN
    if (wasBusy) return
    this.#endedAt = now
    pauses.push({ beganAt, lengthMs: gapMs, drainedAt: now + Math.min(gapMs, DRAIN_MS_MAX) })
    if (pauses.length <= PAUSES_MAX) return
    // Join the two oldest pauses, so that none is forgotten.
    const [first, second] = pauses as [Pause, Pause]
    first.drainedAt = Math.max(first.drainedAt, second.drainedAt)
    first.lengthMs += second.lengthMs
    pauses.splice(1, 1)
  }
}

// Notices within a few round trips that a peer has fallen silent, as a frozen process or a host without power does.
// `slow-members.ts` measures only the replies that arrive, and the link stays open for seconds, because
// closing it fails requests.
//
// A late reply proves nothing, because it may wait for a disk or a lock. So if a reply is outstanding and the peer has
// sent nothing for a while, it gets a heartbeat, which waits for neither. If that stays unanswered too, the peer is
// silent until it sends anything. Both waits follow the longest recent round trip, so each false alarm doubles them.
//
// The second wait is counted in steps of a timer, and the link is read between any two. A pause of this process
// therefore counts as one step, however long it is.

import type { Clock, Timer } from '../../support/ports/clock.ts'

const MARGIN_MS = 20
const STEPS = 4
/** The half-life with which the longest recent round trip decays. */
const HALF_LIFE_MS = 2000

export interface SilenceEvents {
  /** Whether a reply from the peer is outstanding, and this side is reading from the link. */
  readonly awaitsReply: () => boolean
  readonly probe: () => void
  readonly onChange: () => void
}

export class Silence {
  isSilent = false
  readonly #clock: Clock
  readonly #events: SilenceEvents
  #roundTripMs = Infinity
  #sampledAt = 0
  /** When the peer last sent anything, or was sent a request while no reply was outstanding. */
  #quietSince = 0
  /** Whether a request was sent since the last probe. Each causes at most one probe, however long its reply takes. */
  #hasAskedSinceProbe = false
  /** The timer steps left before the peer counts as silent. Null unless a probe is unanswered. */
  #stepsLeft: number | null = null
  #timer: Timer | null = null

  constructor(clock: Clock, events: SilenceEvents) {
    this.#clock = clock
    this.#events = events
  }

  /** How long the peer may be quiet before it is probed. The probe gets twice as long. */
  get #quietMs(): number {
    return MARGIN_MS + this.#roundTripMs
  }

  /** Records a heartbeat's round trip. It is capped, so that one long stall does not hide the next. */
  sample(roundTripMs: number, now: number): void {
    const isFirst = this.#roundTripMs === Infinity
    const earlierMs = isFirst ? 0 : this.#roundTripMs * 0.5 ** ((now - this.#sampledAt) / HALF_LIFE_MS)
    this.#roundTripMs = Math.max(earlierMs, Math.min(roundTripMs, 2 * this.#quietMs))
    this.#sampledAt = now
  }

  /** Starts to watch for a reply. Call for each request or heartbeat, before `awaitsReply` includes it. */
  expect(now: number): void {
    if (!this.#events.awaitsReply()) this.#quietSince = now
    this.#hasAskedSinceProbe = true
    if (this.#timer === null && !this.isSilent && this.#roundTripMs < Infinity) this.#checkAfter(this.#quietMs)
  }

  noteActivity(now: number): void {
    this.#quietSince = now
    this.#stepsLeft = null
    if (!this.isSilent) return
    this.isSilent = false
    this.#events.onChange()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#clock.after(delayMs, () => this.#check())
  }

  #check(): void {
    this.#timer = null
    if (this.#stepsLeft !== null) return this.#awaitProbe(this.#stepsLeft)
    if (!this.#hasAskedSinceProbe || !this.#events.awaitsReply()) return
    const leftMs = this.#quietSince + this.#quietMs - this.#clock.monotonic()
    if (leftMs >= 1) return this.#checkAfter(leftMs)
    this.#hasAskedSinceProbe = false
    this.#awaitProbe(STEPS)
    this.#events.probe()
  }

  #awaitProbe(steps: number): void {
    if (steps > 0) {
      this.#stepsLeft = steps - 1
      return this.#checkAfter((2 * this.#quietMs) / STEPS)
    }
    this.isSilent = true
    this.#events.onChange()
  }
}

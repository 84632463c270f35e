// Whether the other end of one open link is still there: asks it by heartbeats, measures round trip and clock offset by its echoes, doubts
// it when an answer takes unusually long, and gives it up when nothing comes at all. A link on which nothing is asked costs nothing.
// Knows nothing of connections. Invariant: this process's own standing still is never taken for the peer's silence.

import type { Timer } from '../ports/clock.ts'
import type { HeartbeatFrame } from '../protocol/messages.ts'
import type { AdaptiveTimeout } from './adaptive-timeout.ts'
import type { LinkEnvironment } from './settings.ts'

export interface HeartbeatEvents {
  readonly send: (frame: HeartbeatFrame) => void
  /** It has not answered for longer than it ever takes; told again and again, until it does or is given up. */
  readonly suspect: () => void
  readonly silent: () => void
  /** This side does not read at present. */
  readonly paused: () => boolean
  /** Requests of ours wait for replies. */
  readonly waiting: () => boolean
}

export class Heartbeats {
  /** When anything was last heard of the peer, in monotonic time. */
  heardAt: number
  rttMs: number | null = null
  offsetMs: number | null = null
  readonly #environment: LinkEnvironment
  readonly #events: HeartbeatEvents
  #peer = ''
  /** Null before the link is open. */
  #adaptiveTimeout: AdaptiveTimeout | null = null
  /** When the first question was said since which nothing was heard; null: none is open. */
  #askedAt: number | null = null
  #timer: Timer | null = null
  /** When the timer should run. */
  #dueAt = 0

  constructor(environment: LinkEnvironment, events: HeartbeatEvents) {
    this.#environment = environment
    this.#events = events
    this.heardAt = environment.clock.monotonic()
  }

  start(peer: string, adaptiveTimeout: AdaptiveTimeout): void {
    this.#peer = peer
    this.#adaptiveTimeout = adaptiveTimeout
  }

  stop(): void {
    this.#timer?.cancel()
    this.#adaptiveTimeout = null
  }

  /** Whatever comes is a sign of life. */
  noteActivity(): void {
    this.heardAt = this.#environment.clock.monotonic()
    this.#askedAt = null
  }

  /** Asks whether it is there, and goes on asking until it says something or is given up. */
  ask(): void {
    if (this.#adaptiveTimeout === null) return
    this.#askedAt ??= this.#environment.clock.monotonic()
    this.beat(null)
    this.watch()
  }

  /** A request has left: if nothing at all is heard for a while, the peer will be asked whether it is there. */
  watch(): void {
    if (this.#timer !== null || this.#adaptiveTimeout === null) return
    const { clock, settings } = this.#environment
    const now = clock.monotonic()
    const leftMs = this.#askedAt === null ? Infinity : this.#askedAt + this.#adaptiveTimeout.maxMs - now
    const delayMs = Math.min(settings.heartbeatMs, Math.max(1, leftMs))
    this.#dueAt = now + delayMs
    this.#timer = clock.after(delayMs, () => this.#check())
  }

  /** It should have answered by now. */
  isOverdue(now: number): boolean {
    return this.#askedAt !== null && this.#adaptiveTimeout !== null && now - this.#askedAt > this.#adaptiveTimeout.maxMs
  }

  /** Says one; `echo` is what the peer's said of its sending. */
  beat(echo: number | null): void {
    const { clock, hooks } = this.#environment
    const digests = hooks.digests()
    const gossip = this.#adaptiveTimeout === null ? null : hooks.gossipFor(this.#peer, echo !== null)
    this.#events.send({
      type: 'heartbeat',
      sentAt: clock.monotonic(),
      echo,
      wall: clock.now(),
      time: hooks.hybridTime(),
      membersDigest: digests.members,
      settingsDigest: digests.settings,
      synced: hooks.synced(),
      ...(gossip !== null && { gossip }),
    })
  }

  receive(frame: HeartbeatFrame): void {
    const { hooks, clock, settings } = this.#environment
    // First, so that the answer knows it already.
    if (frame.gossip !== undefined) hooks.onGossip(this.#peer, frame.gossip)
    hooks.onHeartbeatDigests(this.#peer, frame.membersDigest, frame.settingsDigest)
    // What was heard may have ended the link.
    if (this.#adaptiveTimeout === null) return
    if (frame.echo === null) this.beat(frame.sentAt)
    else {
      const rttMs = clock.monotonic() - frame.echo
      // An echo of something never sent would be a negative or absurd round trip.
      if (rttMs >= 0 && rttMs <= settings.failureTimeoutMs * 4) {
        this.rttMs = rttMs
        this.offsetMs = frame.wall - (clock.now() - rttMs / 2)
        this.#adaptiveTimeout.answered(rttMs)
        hooks.onClockSample(this.#peer, this.offsetMs, rttMs)
      }
    }
  }

  #check(): void {
    this.#timer = null
    const { clock, settings } = this.#environment
    const now = clock.monotonic()
    // Not reading is our own choice, no silence of the peer's.
    if (this.#events.paused()) this.noteActivity()
    if (this.#askedAt === null) {
      if (!this.#events.waiting()) return
      if (now - this.heardAt >= settings.heartbeatMs) this.ask()
      else this.watch()
      return
    }
    const { usualMs, maxMs } = this.#adaptiveTimeout as AdaptiveTimeout
    // This process stood still: what the peer said meanwhile lies unread, so give it one more beat.
    if (now - this.#dueAt > settings.heartbeatMs)
      this.#askedAt = Math.max(this.#askedAt, now - maxMs + settings.heartbeatMs)
    if (now - this.#askedAt >= maxMs) return this.#events.silent()
    this.ask()
    if (now - this.#askedAt >= usualMs) this.#events.suspect()
  }
}

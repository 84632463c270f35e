// Finds the addresses that answer much later than the others, and notices when they have recovered.
//
// The time of a call proves little: its value may be large, a replica slow, or this process busy. So late calls only
// start a trial, in which the address and another one get `/healthz` at the same moments. Whatever delays both cancels
// out. No call is spent on finding out whether a slow address has recovered, and a prompt address gets no trial.

import { clearTimeout, clock, setTimeout } from '../time.ts'

/** A call is late beyond this multiple of the usual time, and a probe beyond that of the other probe, plus the margin. */
const CALL_FACTOR = 2
const PROBE_FACTOR = 4
const MARGIN_MS = 20
/** Calls that are late by this much in total start a trial, and probes that are mark the address as slow. */
const LATE_MS_MAX = 200
/** While calls are prompt, their lateness is forgiven at this fraction of the time that passes. */
const DECAY = 0.2
const SMOOTHING = 1 / 8
/** A trial ends after this many prompt probes in a row. */
const PROMPT_PROBES = 8
/** The mean pause between probes, before and after the address is marked as slow. */
const PAUSE_MS = 150
const PAUSE_MS_WHILE_SLOW = 500
/** A trial is suspended when no call has wanted the address for this long. */
const IDLE_MS = 10_000

/** The response times of one address. */
export class LatencyTracker {
  /** Whether a trial has found the address slow. */
  isSlow = false
  isProbing = false
  /** When a call last used the address, or passed it over. */
  wantedAt = 0
  #meanMs = 0
  /** The lowest mean since a trial last found nothing wrong. */
  #usualMs = 0
  #lateMs = 0
  #notedAt = 0

  /** Records a request for keys, and returns whether a trial is due. Overlapping requests count their delay once. */
  note(sentAt: number, now: number): boolean {
    const sinceMs = now - this.#notedAt
    const overMs = now - sentAt - (MARGIN_MS + CALL_FACTOR * this.#usualMs)
    this.#notedAt = this.wantedAt = now
    this.#meanMs += SMOOTHING * (now - sentAt - this.#meanMs)
    this.#usualMs = Math.min(this.#usualMs, this.#meanMs)
    this.#lateMs = Math.max(0, this.#lateMs + Math.min(sinceMs, Math.max(overMs, -DECAY * sinceMs)))
    return this.#lateMs >= LATE_MS_MAX
  }

  /** `probeBoth` returns the response times of this address and of another, or null to suspend the trial. */
  async runProbes(probeBoth: () => readonly [Promise<number>, Promise<number>] | null): Promise<void> {
    this.isProbing = true
    let prompt = 0
    let lateMs = 0
    while (prompt < PROMPT_PROBES && clock.now() - this.wantedAt < IDLE_MS) {
      // The pause is random, or the probes could fall between periodic stalls.
      const pauseMs = (this.isSlow ? PAUSE_MS_WHILE_SLOW : PAUSE_MS) * (0.5 + Math.random())
      await new Promise((resolve) => setTimeout(resolve, pauseMs).unref())
      const times = probeBoth()
      if (times === null) break
      const otherMs = await times[1]
      // The decision does not wait for the end of a long stall.
      const overdue = setTimeout(() => (this.isSlow = true), limitMs(otherMs) + LATE_MS_MAX).unref()
      const ownMs = await times[0]
      clearTimeout(overdue)
      const isLate = ownMs > limitMs(otherMs)
      prompt = isLate ? 0 : prompt + 1
      if (isLate) lateMs += ownMs - otherMs
      this.isSlow ||= lateMs >= LATE_MS_MAX
    }
    this.isProbing = false
    this.#lateMs = 0
    if (this.isSlow) this.#meanMs = this.#usualMs
    else this.#usualMs = this.#meanMs
    if (prompt === PROMPT_PROBES) this.isSlow = false
  }
}

function limitMs(referenceMs: number): number {
  return MARGIN_MS + PROBE_FACTOR * referenceMs
}

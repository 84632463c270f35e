// Lets a call that waits for a silent address (`support/silence.ts`) ask another one too. That applies to reads, and to the
// writes that `retries/write-guard.ts` describes.
//
// An overloaded node can seem silent, and hedges would then add to the load. So they are limited to a share of all calls
// (Dean and Barroso, "The Tail at Scale", 2013). A node that stays silent was not overloaded, and the limit starts anew.

import type { Endpoint } from './endpoint.ts'
import { clearTimeout, setImmediate, setTimeout } from '../time.ts'

const SHARE = 0.05
/** The most hedges in one burst. It equals the most operations that can be in flight to one node. */
const BURST_MAX = 2000
/** A silence of this length is no false alarm. */
const OUTAGE_MS = 500

export class Hedges {
  #allowance = BURST_MAX
  #isTimingSilence = false

  /**
   * Resolves with the result of an attempt at `endpoint`, or earlier with null if the call should ask elsewhere.
   * `graceMs` tells for how much longer a hedge could not be sent, or would only add to a congestion.
   */
  unlessSilent<T>(
    { silence }: Endpoint,
    attempt: Promise<T>,
    mayHedge: () => boolean,
    graceMs?: () => number,
  ): Promise<T | null> {
    if (this.#allowance < BURST_MAX) this.#allowance += SHARE
    return new Promise((resolve) => {
      let grace: NodeJS.Timeout | undefined
      const end = (result: T | Promise<T> | null): void => {
        clearTimeout(grace)
        silence.listeners.delete(onSilence)
        resolve(result)
      }
      const hedge = (): void => {
        if (this.#allowance < 1 || !mayHedge()) return
        this.#allowance--
        this.#timeSilence(silence)
        end(null)
      }
      const onSilence = (): void => {
        const waitMs = graceMs?.() ?? 0
        clearTimeout(grace)
        if (waitMs > 0) grace = setTimeout(() => setImmediate(afterGrace), Math.ceil(waitMs))
        else hedge()
      }
      // This runs once the connections have been read, because it may have been this process that paused.
      const afterGrace = (): void => {
        if (silence.isSilent && silence.listeners.has(onSilence)) onSilence()
      }
      silence.listeners.add(onSilence)
      attempt.then(end, () => end(attempt))
    })
  }

  #timeSilence(silence: Endpoint['silence']): void {
    if (this.#isTimingSilence) return
    this.#isTimingSilence = true
    const { beganAt } = silence
    const check = (): void => {
      this.#isTimingSilence = false
      if (silence.isSilent && silence.beganAt === beganAt) this.#allowance = BURST_MAX
    }
    setTimeout(check, OUTAGE_MS).unref()
  }
}

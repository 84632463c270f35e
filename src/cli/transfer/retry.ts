// Decides which failures are worth another attempt, and how long to wait before it.

import { setTimeout as delay } from 'node:timers/promises'

/** The request was deferred, or its outcome is unknown. 0 stands for no answer. */
const TRANSIENT_STATUSES = new Set([0, 408, 429, 502, 503, 504])
const DELAY_MS_MIN = 50
const DELAY_MS_MAX = 2_000

export function isTransient(status: number): boolean {
  return TRANSIENT_STATUSES.has(status)
}

/** Exponential backoff with jitter, for one piece of work. Its time limit counts from the first failure. */
export class Backoff {
  readonly #retryMs: number
  #giveUpAt: number | null = null
  #attempts = 0

  constructor(retryMs: number) {
    this.#retryMs = retryMs
  }

  /** Returns false, without waiting, if the time is up. */
  async wait(): Promise<boolean> {
    this.#giveUpAt ??= performance.now() + this.#retryMs
    const ms = Math.min(DELAY_MS_MAX, DELAY_MS_MIN * 2 ** this.#attempts++) * (0.5 + Math.random() / 2)
    if (performance.now() + ms > this.#giveUpAt) return false
    await delay(ms)
    return true
  }
}

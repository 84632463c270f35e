// Helpers for waiting on real processes by polling a condition instead of sleeping for a fixed time.

import { setTimeout as delay } from 'node:timers/promises'

/** The limit of a wait that only a hang should reach, even on a slow and busy machine. */
export const HANG_MS = 120_000
const POLL_MS = 50

/**
 * Polls until `holds` is true, or throws on timeout. `what` describes the condition for the error message; pass a
 * function to include the latest state.
 */
export async function until(
  what: string | (() => string),
  holds: () => boolean | Promise<boolean>,
  withinMs: number = HANG_MS,
  pollMs: number = POLL_MS,
): Promise<void> {
  const giveUpAt = performance.now() + withinMs
  while (!(await holds())) {
    if (performance.now() > giveUpAt) {
      throw new Error(`timed out after ${withinMs} ms waiting until ${typeof what === 'string' ? what : what()}`)
    }
    await delay(pollMs)
  }
}

/** Resolves with the promise's value, or with null after `ms` milliseconds. */
export async function within<T>(ms: number, promise: Promise<T>): Promise<T | null> {
  const abort = new AbortController()
  const tooLate = delay(ms, null, { signal: abort.signal }).catch(() => null)
  try {
    return await Promise.race([promise, tooLate])
  } finally {
    abort.abort()
  }
}

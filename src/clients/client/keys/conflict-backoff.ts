// How long a call waits after another write has come first. The wait is random, and its bound is a multiple of the time that
// the failed try took, so that it suits fast and slow clusters alike.

import type { Call } from '../routing/call.ts'
import { TimeoutError } from '../errors/errors.ts'
import { clock } from '../time.ts'

export interface Backoff {
  /**
   * The longest wait after the first conflict, as a multiple of the try's duration. It doubles with each further
   * conflict, up to `triesMax`.
   */
  readonly triesMin: number
  readonly triesMax: number
  readonly msMax: number
}

/** The backoff for a try that costs the nodes little, or whose cost a group shares. */
export const SHORT_BACKOFF: Backoff = { triesMin: 1, triesMax: 8, msMax: 200 }
/**
 * The backoff for a transaction that competes with other clients. A failed try costs about half as much as a commit,
 * and holds locks meanwhile.
 */
export const LONG_BACKOFF: Backoff = { triesMin: 8, triesMax: 16, msMax: 2000 }
/** From this age on, a call's backoff is capped at `OLD_TRIES_MAX`, so that newer calls cannot starve it. */
const OLD_MS = 3000
const OLD_TRIES_MAX = 2
/** The fraction of the timeout that is kept in reserve, because a try may take longer than the previous one. */
const RESERVE_SHARE = 1 / 10
/** The longest wait, as a fraction of the remaining time. A call thus retries more often near its deadline. */
const TIME_LEFT_SHARE = 1 / 5

/**
 * Waits before the next try. If there is no time for one, it throws now, while no write is in flight, so that the
 * outcome is known.
 */
export async function afterConflict(
  call: Call,
  described: string,
  retries: number,
  tryMs: number,
  { triesMin, triesMax, msMax }: Backoff = SHORT_BACKOFF,
): Promise<void> {
  const leftMs = call.deadline - clock.now()
  const spareMs = leftMs - tryMs - call.timeoutMs * RESERVE_SHARE
  if (spareMs > 0) {
    const isOld = call.timeoutMs - leftMs >= OLD_MS
    const tries = Math.min(triesMin * 2 ** retries, isOld ? OLD_TRIES_MAX : triesMax)
    return call.pause(Math.random() * Math.min(tries * tryMs, msMax, spareMs * TIME_LEFT_SHARE))
  }
  const what = `${described} timed out after ${call.timeoutMs} ms`
  const when = retries === 0 ? '' : ` in each of ${retries + 1} tries`
  const why = `another write came first${when}; nothing was written`
  throw new TimeoutError('contended', `${what}: ${why}`, { outcome: 'not-applied' })
}

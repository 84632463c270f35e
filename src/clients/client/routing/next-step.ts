// Decides what follows a failed attempt. `retry.ts` carries the decision out.

import type { Failure } from '../operations.ts'

/** The shortest timeout that opens a node's breaker. A shorter one says nothing about the node. */
const SILENCE_MS_MIN = 20

/** The result of an attempt that was withdrawn from a node's queue. */
export const NOT_SENT: Failure = {
  ok: false,
  code: 'not-sent',
  message: 'the request was not sent',
  outcome: 'not-applied',
  fault: 'cluster',
}

export type Step =
  /** Choose an address anew. The attempt was never sent, or the breaker now excludes its address. */
  | 'choose'
  /** Go on to an address that this round has not tried. */
  | 'elsewhere'
  /** Repeat at once at any address, because the request has been changed. */
  | 'again'
  /** Repeat after a backoff. */
  | 'later'
  | 'fail'
  | 'time-out'

export interface FailedAttempt {
  readonly failure: Failure
  readonly timeoutMs: number
  /** Whether the attempt had all the time that was left of its call. */
  readonly isLast: boolean
  readonly isOnlyAddress: boolean
}

export interface Decision {
  readonly step: Step
  readonly opensBreaker: boolean
  /** Whether the caller may choose another step. It may not if the failure only concerns the attempt's timing. */
  readonly asksCaller: boolean
}

export function decide({ failure, timeoutMs, isLast, isOnlyAddress }: FailedAttempt): Decision {
  if (failure === NOT_SENT) return { step: 'choose', opensBreaker: false, asksCaller: false }
  if (failure.code === 'timeout' && isLast)
    return { step: 'time-out', opensBreaker: timeoutMs >= SILENCE_MS_MIN && !isOnlyAddress, asksCaller: false }
  const opensBreaker = isFaultOfAddress(failure)
  if (timeOfLateArrival(failure) !== null) return { step: 'later', opensBreaker, asksCaller: false }
  if (failure.fault === 'request') return { step: 'fail', opensBreaker, asksCaller: true }
  return { step: opensBreaker ? 'choose' : 'elsewhere', opensBreaker, asksCaller: true }
}

export function isFaultOfAddress({ fault }: Failure): boolean {
  return fault === 'node' || fault === 'busy'
}

/** The node's time if it has refused the attempt as too late, and otherwise null. */
export function timeOfLateArrival({ code, problem }: Failure): number | null {
  const nowMs = problem?.['nowMs']
  return code === 'deadline-passed' && typeof nowMs === 'number' ? nowMs : null
}

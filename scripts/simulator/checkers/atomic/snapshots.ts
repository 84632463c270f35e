// Checks G26: a snapshot is a state in which a power cut of all nodes could have left its keys, at one instant between its
// request and its grant. The checker cuts the history at such an instant. What had ended by then keeps its outcome, what
// began later is left out, and what was in flight stays open: it may take effect or not, however it ended afterwards. The
// snapshot is appended as a read of all keys, and the result must be strictly serializable.
//
// Clients cannot know the instant, so the checker tries each period in which no request ends. The end of such a period has
// the most open requests, and so allows all that an earlier instant of the period does.

import type { Answer } from '../../../../src/simulator/atomic/values.ts'
import type { Interval } from './serial-order.ts'
import { type Part, type Transaction, whyNotSerializable } from './strict-serializability.ts'

/** A request of a client. `end` is infinite if its outcome is unknown. */
export interface Sent extends Interval {
  /** What it does if it takes effect. */
  readonly intent: readonly Part[]
  /** How it ended. Null if it was certainly not applied. */
  readonly result: Transaction | null
}

/** The requests on some keys that no request combines with other keys, and what a snapshot has of those keys. */
export interface Observed {
  readonly requests: readonly Sent[]
  readonly shown: ReadonlyMap<string, Answer>
}

/** Less than the distance between two stamps of the virtual clock. */
const MOMENT_MS = 1e-7

/** For a request that does what its result says. */
export function asSent(result: Transaction): Sent {
  return { start: result.start, end: result.end, intent: result.parts, result }
}

/** Returns null if one instant of `taking`, which lasts from the request to the grant, explains all the groups. */
export function whyNoInstant(groups: readonly Observed[], taking: Interval): string | null {
  let suspects = groups.filter(({ shown }) => shown.size > 0)
  const reasons = new Set<string>()
  for (const period of periodsOf(suspects, taking)) {
    const failure = firstFailure(suspects, period)
    if (failure === null) return null
    reasons.add(failure.why)
    // The group that has ruled out one period is the most likely to rule out the next.
    suspects = [failure.group, ...suspects.filter((group) => group !== failure.group)]
  }
  return [...reasons].slice(0, 3).join('; or ')
}

function periodsOf(groups: readonly Observed[], taking: Interval): Interval[] {
  const ends = groups.flatMap(({ requests }) => requests.map(({ end }) => end))
  const within = new Set(ends.filter((end) => end > taking.start && end < taking.end))
  const starts = [taking.start, ...within].sort((a, b) => a - b)
  return starts.map((start, at) => ({ start, end: starts[at + 1] ?? taking.end }))
}

function firstFailure(groups: readonly Observed[], period: Interval): { group: Observed; why: string } | null {
  for (const group of groups) {
    const history = group.requests.flatMap((request) => cut(request, period))
    const why = whyNotSerializable([...history, readOf(group, period)])
    if (why !== null) return { group, why }
  }
  return null
}

/** An open request ends with the period, because it cannot have found a value expired that expires later. */
function cut({ start, end, intent, result }: Sent, period: Interval): Transaction[] {
  if (start >= period.end) return []
  if (end > period.start) return [{ parts: intent, start, end: period.end, outcome: 'unknown' }]
  return result === null ? [] : [result]
}

/** The read starts after the last request that has ended, so it follows all of them in any order. */
function readOf({ shown }: Observed, { start, end }: Interval): Transaction {
  const parts = [...shown].map(([key, answer]): Part => ({ key, call: { op: 'get' }, answer }))
  return { parts, start: start + MOMENT_MS, end, outcome: 'observed' }
}

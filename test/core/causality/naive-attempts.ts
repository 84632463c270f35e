// The part of the reference model (`naive-model.ts`) for writes that are sent more than once. It has no token
// tombstones: each event names its write and the versions that it replaces, and the rest follows from the known events.

import { withoutDuplicateAttempts } from '../../../src/core/at-most-once/attempts.ts'
import { cancellationOf } from '../../../src/core/at-most-once/cancellation.ts'
import { earlierAttemptIn } from '../../../src/core/at-most-once/earlier-attempts.ts'
import {
  type AttemptToken,
  lastingTokenOf,
  provisionalTokenOf,
  type TokenTombstone,
  tokenTombstoneOf,
  useOf,
  type WriteToken,
} from '../../../src/core/at-most-once/tokens.ts'
import { type Dot, formatDot, sameDot } from '../../../src/core/causality/dot.ts'
import type { KeyState } from '../../../src/core/causality/key-state.ts'
import { hash64, hexOf } from '../../../src/core/hash64.ts'
import type { Step } from './schedules.ts'

interface Attempt {
  /** Names the write, as 16 hex digits. */
  readonly write: string
  readonly kind: WriteToken['kind']
  /** Whether the key must remember the attempt once it is removed. */
  readonly isRemembered: boolean
  /** The greatest timestamp that its client had seen. */
  readonly seenUpTo: number
}

export interface AttemptEvent {
  readonly dot: Dot
  readonly timestamp: number
  /** Null for a write without a token. */
  readonly attempt: Attempt | null
  /** The versions that its client was shown. */
  readonly replaces: readonly AttemptEvent[]
  readonly cancels: AttemptEvent | undefined
}

/** The attempt that the step makes after the `earlier` events of its key. */
export function attemptOf(
  step: Extract<Step, { op: 'put' | 'delete' }>,
  earlier: readonly AttemptEvent[],
  seenUpTo: number,
): Attempt | null {
  if (step.attemptOf === undefined) return null
  const { kind } = step.attemptOf
  const write = hexOf(hash64(`${step.op} ${kind} ${step.attemptOf.write}`))
  const isRetry = earlier.some(({ attempt }) => attempt?.write === write)
  const isRemembered = isRetry || kind === 'keyed'
  // A first attempt can have seen none of its retries, whatever their timestamps.
  return { write, kind, isRemembered, seenUpTo: isRemembered ? seenUpTo : 0 }
}

export function tokenOf({ write: id, kind, isRemembered, seenUpTo }: Attempt): AttemptToken {
  if (kind === 'keyed') return lastingTokenOf({ kind, id, fingerprint: '11111111' }, seenUpTo, false)
  return isRemembered ? lastingTokenOf({ kind, id }, seenUpTo, false) : provisionalTokenOf({ kind, id }, false)
}

export function cancellationsBy({ cancels, dot, timestamp }: AttemptEvent): TokenTombstone[] {
  if (!cancels?.attempt) return []
  return [tokenTombstoneOf(cancellationOf(cancels.attempt.write, cancels.timestamp), dot, timestamp, false, false)]
}

/**
 * Whether one of the known events removes this one without having seen it: it cancels this attempt, or it replaces a
 * remembered attempt of the same write that is later than all that this one has seen.
 */
export function isRemoved({ attempt, timestamp }: AttemptEvent, known: readonly AttemptEvent[]): boolean {
  if (attempt === null) return false
  const isCancelled = known.some(
    ({ cancels }) => cancels?.attempt?.write === attempt.write && cancels.timestamp === timestamp,
  )
  const replaced = known.flatMap(({ replaces }) => replaces).filter((other) => other.attempt?.write === attempt.write)
  return isCancelled || replaced.some((other) => other.attempt?.isRemembered && attempt.seenUpTo < other.timestamp)
}

/** Checks what the key state shows to a client and to a retry, and that it keeps no needless token tombstone. */
export function checkAttempts(who: string, keyState: KeyState, known: readonly AttemptEvent[]): void {
  const attemptAt = (dot: Dot): Attempt | null => known.find((event) => sameDot(event.dot, dot))?.attempt ?? null
  const writes = new Set(keyState.versions.map(({ dot }) => attemptAt(dot)?.write ?? formatDot(dot)))
  const shown = withoutDuplicateAttempts(keyState.versions).length
  if (shown !== writes.size) throw new Error(`${who} shows ${writes.size} writes as ${shown} versions`)

  for (const { kind, dot } of keyState.tokenTombstones)
    if (kind !== 'cancellation' && attemptAt(dot)?.isRemembered === false)
      throw new Error(`${who} keeps a token tombstone of the first attempt ${formatDot(dot)}`)

  for (const [write, events] of Map.groupBy(known, ({ attempt }) => attempt?.write)) {
    const { attempt, timestamp } = events[0]!
    if (attempt === null) continue
    // A retry also adopts a first attempt with a brief token, as long as that is stored.
    const isStored = keyState.versions.some(({ dot }) => attemptAt(dot)?.write === write)
    const mustFind = events.some((event) => event.attempt?.isRemembered) || (attempt.kind === 'brief' && isStored)
    const found = earlierAttemptIn(keyState, useOf(tokenOf(attempt), timestamp))
    if (found === 'mismatch' || (found !== null) !== mustFind)
      throw new Error(`${who} ${found ? 'shows a retry a wrong attempt' : 'has forgotten an attempt'} of ${write}`)
  }
}

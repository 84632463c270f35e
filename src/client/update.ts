// The loop of `update`: read, let the caller compute, and write in place of what was read. In an atomic bucket the write
// is a compare-and-set. The read's receipt says which kind of bucket it is, so cached settings cannot mislead.

import { shownKey } from './arguments.ts'
import { isLinearizable } from './atomic.ts'
import type { Call } from './call.ts'
import { isConflict, TimeoutError } from './errors.ts'
import { read, write } from './key-operations.ts'
import type { Content, Operation, Success } from './operations.ts'
import { backOff } from './retry.ts'
import type { Session } from './session.ts'
import { clock } from './time.ts'

/**
 * After a conflict, a caller waits for a random time of up to this multiple of one try's duration. The bound is low, because a
 * caller that waits much longer than the others would starve.
 */
const BACKOFF_TRIES_MAX = 8
const BACKOFF_MS_MAX = 200

export async function update(
  session: Session,
  call: Call,
  get: Operation,
  put: Operation,
  change: (found: Success) => Promise<Content>,
): Promise<Success> {
  for (let round = 0; ; round++) {
    const startedAt = clock.now()
    const found = await read(session, call, { ...get })
    const content = await change(found)
    const isAtomic = isLinearizable(found)
    try {
      return await write(session, call, { ...put, content, ...(isAtomic ? conditionOn(found) : contextOf(found)) })
    } catch (error) {
      const isFull = isConflict(error, 'too-many-siblings')
      if (!(isAtomic ? isConflict(error, 'precondition-failed') && !call.isInDoubt : isFull)) throw error
    }
    if (!isAtomic) await backOff(call, round, 0)
    else await afterConflict(call, put, round, clock.now() - startedAt)
  }
}

function conditionOn({ values, etag }: Success): Partial<Operation> {
  return values.length === 0 || etag === null ? { ifNoneMatch: '*' } : { ifMatch: etag }
}

function contextOf({ context }: Success): Partial<Operation> {
  return { context: context ?? undefined }
}

/** Gives up while no write is in flight if the time is too short for another try, so that the outcome is known. */
async function afterConflict(call: Call, { bucket, key }: Operation, round: number, tryMs: number): Promise<void> {
  const waitMs = Math.random() * Math.min(BACKOFF_MS_MAX, tryMs * Math.min(2 ** round, BACKOFF_TRIES_MAX))
  if (clock.now() + waitMs + tryMs < call.deadline) return call.pause(waitMs)
  const what = `update of ${shownKey(bucket, key)} timed out after ${call.timeoutMs} ms`
  const why = `another write came first in each of ${round + 1} tries; nothing was written`
  throw new TimeoutError('contended', `${what}: ${why}`, { outcome: 'not-applied' })
}

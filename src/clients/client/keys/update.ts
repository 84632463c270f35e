// The loop of `update`: read, let the caller compute, and write in place of what was read. In an atomic bucket the write
// is a compare-and-set. The read's receipt says which kind of bucket it is, so cached settings cannot mislead.
//
// A bucket without keys can become atomic between the read and the write, as `--new-buckets atomic` makes it. So the write
// of a new key expects the mode under which it was computed.

import { shownKey } from '../arguments.ts'
import type { Call } from '../routing/call.ts'
import { afterConflict } from './conflict-backoff.ts'
import { isConflict } from '../errors/errors.ts'
import { hasKeptExpiryPassed } from './kept-expiry.ts'
import { read, write } from './key-operations.ts'
import type { Compute, UpdateRun } from '../session/key-queues.ts'
import { isLinearizable, type Mode, type Operation, type Success } from '../operations.ts'
import { backOff } from '../routing/retry.ts'
import type { Session } from '../session/session.ts'
import { clock } from '../time.ts'

export async function update(
  session: Session,
  call: Call,
  get: Operation,
  put: Operation,
  hasMerge: boolean,
  compute: Compute,
  begun?: UpdateRun,
): Promise<void> {
  for (let retries = 0; ; retries++) {
    const startedAt = clock.now()
    const run = retries === 0 ? begun : undefined
    const found = run?.found ?? (await read(session, call, { ...get }))
    const next = await (run?.next ?? compute(call, found))
    if (next === null) continue
    let isAtomic = isLinearizable(found)
    try {
      if (!isAtomic) {
        const mode = await writeUnlessAtomic(session, call, next, found)
        if (mode === 'lww' || (mode === 'siblings' && !hasMerge))
          session.warnings.lossyUpdate(put.bucket, mode === 'lww')
        if (mode !== 'atomic') return
        isAtomic = true
        // The cached settings do not show an atomic bucket yet, so request the idempotency key explicitly.
        next.needsIdempotencyKey = true
      }
      await write(session, call, { ...next, ...conditionOn(found) })
      return
    } catch (error) {
      const isOutdated = isAtomic
        ? isConflict(error, 'precondition-failed') && !call.isInDoubt
        : isConflict(error, 'too-many-siblings')
      if (!isOutdated && !hasKeptExpiryPassed(error, [next])) throw error
    }
    if (!isAtomic) await backOff(call, retries)
    else await afterConflict(call, `update of ${shownKey(put.bucket, put.key)}`, retries, clock.now() - startedAt)
  }
}

/** Writes after a read that was not linearizable. Returns the bucket's mode; if that is `atomic`, nothing was written. */
async function writeUnlessAtomic(session: Session, call: Call, put: Operation, found: Success): Promise<Mode> {
  const operation = { ...put, context: found.context ?? undefined }
  const isNew = found.values.length === 0
  let mode: unknown = put.expectConflict ?? session.settings.modeOf(put.bucket)
  if (isNew && mode === undefined) {
    try {
      await write(session, call, { ...operation, expectConflict: 'siblings' })
      return 'siblings'
    } catch (error) {
      if (!isConflict(error, 'wrong-bucket-mode') || call.isInDoubt) throw error
      mode = error.problem?.['conflict']
    }
  }
  if (isNew && mode === 'atomic') return mode
  await write(session, call, operation)
  return mode === 'lww' ? mode : 'siblings'
}

export function conditionOn({ values, etag }: Success): Partial<Operation> {
  return values.length === 0 || etag === null ? { ifNoneMatch: '*' } : { ifMatch: etag }
}

// Sends the writes that put keys back: each by itself, or all of an atomic bucket in one transaction.

import { type Failure, NOT_SENT } from '../../../clients/client/operations.ts'
import { LEVEL_OF } from '../../../core/feature-levels.ts'
import { NARROW_KEYS_MAX } from '../../../server/service/limits.ts'
import { sizeOf } from '../../../support/export-record.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { changesOf } from '../archive/stretch-changes.ts'
import { type Bucket, quotaHeadersFor } from '../buckets.ts'
import { type Acknowledgement, isPut, isRefusedExpiry, runKeyJobs, type Send } from '../key-loop.ts'
import type { Check } from '../key-store.ts'
import { type KeyUndo, stateOf } from './key-undo.ts'
import { type BucketPlan, storedValuesOf, type UndoRun } from './plan.ts'
import { LOCKED_BYTES_MAX } from './transaction-room.ts'

const COMMITTED: Acknowledgement = { ok: true, status: 200, siblings: 1 }

/** A transaction of many deletes has written nothing, because its locks need more room than the deletes alone. */
export class NoRoomToLock extends Error {}

export function undoEach(
  { connection, featureLevel }: UndoRun,
  bucket: Bucket,
  jobs: readonly KeyUndo[],
): Promise<void> {
  // Where the later timestamp wins, a client's write that is in flight must not lose to one that has not seen it.
  const isSettledByTime = bucket.settings['conflict'] === 'lww' || bucket.dataType === 'map'
  const isBackdated = isSettledByTime && featureLevel >= LEVEL_OF.afterContext
  const headers = {
    ...headersFor(bucket),
    'quorate-sloppy': '?0',
    ...(isBackdated && { 'quorate-timestamp': 'after-context' }),
  }
  return runKeyJobs(connection, jobs, { bucket: bucket.name, levels: bucket.readLevels, headers })
}

/** Throws if a key has changed since the plan. It has then written all keys before that change, or none. */
export async function undoTogether(
  run: UndoRun,
  plan: BucketPlan,
  bucket: Bucket,
  jobs: readonly KeyUndo[],
): Promise<void> {
  const readChecks = (): Promise<Check[]> => checksOfIdleKeys(run, plan, bucket, plan.room.keysMax - jobs.length)
  let checks = await readChecks()
  let mayHaveCommitted = false
  const send: Send = async (store, writes) => {
    // After a transaction in doubt, one key that is back while another is due may be the work of another transaction.
    if (jobs.some(({ outcome }) => outcome !== null && outcome !== 'same')) throw changedMeanwhile(bucket)
    const hasUnreadKeys = writes.length < jobs.filter(({ outcome }) => outcome === null).length
    if (hasUnreadKeys) return writes.map(() => NOT_SENT)
    const deletions = writes.filter((write) => !isPut(write))
    const failure = await store.transact(writes.filter(isPut), deletions, checks)
    if (failure === null) return writes.map(() => COMMITTED)
    mayHaveCommitted ||= failure.outcome === 'unknown'
    const isWideDelete = deletions.length > NARROW_KEYS_MAX && deletions.length === writes.length
    if (failure.code === 'storage-full' && isWideDelete && !mayHaveCommitted) throw new NoRoomToLock()
    // A check also fails if its value has expired.
    if (failure.code === 'precondition-failed') checks = await readChecks()
    const isAboutExpiry = writes.some((write) => isRefusedExpiry(write, failure))
    return writes.map((write): Failure => (isAboutExpiry && !isRefusedExpiry(write, failure) ? NOT_SENT : failure))
  }
  await runKeyJobs(run.connection, jobs, { bucket: bucket.name, levels: [], headers: headersFor(bucket), send })
  if (jobs.some(({ outcome }) => outcome === 'changed' || outcome === 'back')) throw changedMeanwhile(bucket)
}

/**
 * A key that needs no write stops the transaction too if it changes, unless `--skip-changed` accepts that. Only as many
 * are checked as the transaction has room for. A write to one of the others ends as if it had followed the undo.
 */
async function checksOfIdleKeys(run: UndoRun, plan: BucketPlan, bucket: Bucket, room: number): Promise<Check[]> {
  const checks: Check[] = []
  if (run.options.skipChanged || !plan.hasIdleKeys) return checks
  let bytes = 0
  for await (const changes of changesOf(plan.target.stretch, ({ index }) => plan.idle.has(index))) {
    const fitting = changes.slice(0, room - checks.length)
    for await (const [change, stored, etag] of storedValuesOf(run.connection, bucket, fitting)) {
      const past = plan.pastOf(change)
      const state = stateOf(change, stored, past, bucket)
      if (state !== 'same' && !(state === 'back' && past.isBegun)) throw changedMeanwhile(bucket)
      bytes += sizeOf({ key: '', values: stored })
      if (bytes > LOCKED_BYTES_MAX) return checks
      checks.push({ key: change.key, etag: stored.length > 0 ? etag : undefined })
    }
    if (checks.length === room) break
  }
  return checks
}

function changedMeanwhile({ name }: Bucket): CommandError {
  return new CommandError(`a key of ${quote(name)} has changed meanwhile`, EXIT.quorumNotMet)
}

function headersFor({ settings }: Bucket): Record<string, string> {
  return { 'quorate-expect-conflict': String(settings['conflict']), ...quotaHeadersFor(settings) }
}

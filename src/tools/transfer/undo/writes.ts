// Sends the writes that put keys back: each by itself, or all of an atomic bucket in one transaction.

import { type Failure, NOT_SENT } from '../../../clients/client/operations.ts'
import { LEVEL_OF } from '../../../core/feature-levels.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { type Bucket, quotaHeadersFor } from '../buckets.ts'
import { type Acknowledgement, isPut, isRefusedExpiry, runKeyJobs, type Send } from '../key-loop.ts'
import type { KeyUndo } from './key-undo.ts'
import type { UndoRun } from './plan.ts'

const COMMITTED: Acknowledgement = { ok: true, status: 200, siblings: 1 }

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
export async function undoTogether({ connection }: UndoRun, bucket: Bucket, jobs: readonly KeyUndo[]): Promise<void> {
  const changedMeanwhile = new CommandError(`a key of ${quote(bucket.name)} has changed meanwhile`, EXIT.quorumNotMet)
  const send: Send = async (store, writes) => {
    // After a transaction in doubt, one key that is back while another is due may be the work of another transaction.
    if (jobs.some(({ outcome }) => outcome !== null && outcome !== 'same')) throw changedMeanwhile
    const hasUnreadKeys = writes.length < jobs.filter(({ outcome }) => outcome === null).length
    if (hasUnreadKeys) return writes.map(() => NOT_SENT)
    const deletions = writes.filter((write) => !isPut(write))
    const failure = await store.transact(writes.filter(isPut), deletions)
    if (failure === null) return writes.map(() => COMMITTED)
    const isAboutExpiry = writes.some((write) => isRefusedExpiry(write, failure))
    return writes.map((write): Failure => (isAboutExpiry && !isRefusedExpiry(write, failure) ? NOT_SENT : failure))
  }
  await runKeyJobs(connection, jobs, { bucket: bucket.name, levels: [], headers: headersFor(bucket), send })
  if (jobs.some(({ outcome }) => outcome === 'changed' || outcome === 'back')) throw changedMeanwhile
}

function headersFor({ settings }: Bucket): Record<string, string> {
  return { 'quorate-expect-conflict': String(settings['conflict']), ...quotaHeadersFor(settings) }
}

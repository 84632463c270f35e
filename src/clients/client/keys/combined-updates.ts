// Runs consecutive `update`s of an atomic key with one read and one compare-and-set. Their functions run in order, each
// on the value that the one before it has returned, and the last value is sent as a combined write
// (`combined-writes.ts`).
//
// A function that throws, waits, or returns what cannot be combined ends the group. Its call goes on alone, and keeps the
// outcome of that run only if the group commits, because only then has the key had the value that it saw.

import { shownKey } from '../arguments.ts'
import { atRevision, combined, optionsOf, type Part, partsOf, sendFor } from './combined-writes.ts'
import { afterConflict } from './conflict-backoff.ts'
import { isConflict } from '../errors/errors.ts'
import { read, write } from './key-operations.ts'
import type { Combiner, UpdateRun, QueuedJob } from '../session/call-queues.ts'
import { isLinearizable, type Success } from '../operations.ts'
import type { Session } from '../session/session.ts'
import { clock, nextIteration } from '../time.ts'
import { predictedSibling } from '../values/stored-forms.ts'
import { conditionOn } from './update.ts'

/** The time after a group's first function in which it may start further ones. */
const GROUP_MS_MAX = 20

interface Group {
  readonly parts: readonly Part[]
  /** The call whose function has ended the group. */
  readonly excluded?: { readonly job: QueuedJob; readonly run: UpdateRun }
}

export function updateCombiner(session: Session): Combiner {
  return async ({ bucket, key, r, sloppy }, waiting) => {
    const valueBytesMax = session.settings.modeOf(bucket) === 'atomic' ? session.combinedValueBytesMax(bucket) : null
    if (valueBytesMax === null) return
    const jobs = partsOf(waiting, () => true).map(({ job }) => job)
    if (jobs.length < 2) return
    const { call } = jobs[0] as QueuedJob
    const ended = Promise.withResolvers<void>()
    try {
      for (let retries = 0; ; retries++) {
        const startedAt = clock.now()
        const found = await read(session, call, { op: 'get', bucket, key, r, sloppy })
        // The revisions of a key without a value cannot be predicted.
        if (!isLinearizable(found) || found.values.length === 0) return
        const { parts, excluded } = await runFunctions(jobs, found, ended.promise, valueBytesMax)
        const verdict = await commit(session, parts, found)
        if (excluded !== undefined) goAlone(excluded.job, excluded.run, verdict === 'committed')
        if (verdict !== 'conflict') return
        await afterConflict(call, `update of ${shownKey(bucket, key)}`, retries, clock.now() - startedAt)
      }
    } finally {
      ended.resolve()
    }
  }
}

async function runFunctions(
  jobs: readonly QueuedJob[],
  stored: Success,
  ended: Promise<void>,
  valueBytesMax: number,
): Promise<Group> {
  const parts: Part[] = []
  const tooLate = nextIteration().then(() => null)
  const endsAt = clock.now() + GROUP_MS_MAX
  let found = stored
  let options: string | null = null
  for (const job of jobs) {
    if (job.call.stopped !== null) continue
    const compute = job.combinable?.compute
    if (compute === undefined) break
    const next = job.call.asCaller(() => compute(job.call, found, parts.length > 0 ? ended : undefined))
    const operation = await Promise.race([next.catch(() => null), tooLate])
    const excluded = { job, run: { found, next } }
    if (operation?.content === undefined || operation.content.bytes.length > valueBytesMax) return { parts, excluded }
    options ??= optionsOf(operation)
    if (optionsOf(operation) !== options) return { parts, excluded }
    parts.push({ job, operation })
    if (clock.now() >= endsAt) break
    const expiresAt = operation.expiresAtMs === undefined ? null : new Date(operation.expiresAtMs)
    // The next function may change the bytes that it is given.
    const value = Buffer.from(operation.content.bytes)
    found = { ...atRevision(found, 1), values: [{ ...predictedSibling(operation.content), value, expiresAt }] }
  }
  return { parts }
}

/**
 * Sends the group's compare-and-set. Returns null if its calls have failed, or must run again for a reason other than a
 * conflict.
 */
async function commit(
  session: Session,
  parts: readonly Part[],
  found: Success,
): Promise<'committed' | 'conflict' | null> {
  if (parts.length === 0) return 'committed'
  if (parts.some(({ job }) => job.call.stopped !== null)) return null
  const last = combined(parts, 'atomic')
  const put = { ...last, ...conditionOn(found), keepsTtl: last.isExpiryKept }
  const verdict = await sendFor(session, parts, async (call) => {
    try {
      await write(session, call, put)
      return 'committed'
    } catch (error) {
      if (isConflict(error, 'precondition-failed') && !call.isInDoubt) return 'conflict'
      throw error
    }
  })
  for (const { job } of parts) {
    if (verdict === 'committed') job.resolve(undefined)
    else if (verdict === 'conflict') job.call.carrier = null
  }
  return verdict
}

function goAlone(job: QueuedJob, run: UpdateRun, isValid: boolean): void {
  const discard = (): null => null
  // Even a discarded run is awaited, so that two runs of one function never overlap.
  job.begun = isValid ? run : { found: run.found, next: run.next.then(discard, discard) }
  job.combinable = undefined
}

// Carries out the plan of one bucket.
//
// Invariant: only the keys of the plan are written. The record of a transaction is deleted last, and only if no key that
// it may have written is left as it is.

import { lineOf } from '../../../support/export-record.ts'
import { quote } from '../../command/text.ts'
import { type Change, changesOf } from '../archive/stretch-changes.ts'
import type { Bucket } from '../buckets.ts'
import { writtenPrefixOf } from '../restore/key-filter.ts'
import { idOf, removeIntent, writeIntent } from './intents.ts'
import { KeyUndo, stateOf } from './key-undo.ts'
import { type BucketPlan, storedValuesOf, type UndoRun } from './plan.ts'
import { revive } from './targets.ts'
import { NoRoomToLock, undoEach, undoTogether } from './writes.ts'

/** Yields the lines of the values that `undoBucket` would replace or delete now. */
export async function* replacedLines({ connection }: UndoRun, plan: BucketPlan): AsyncGenerator<string, void> {
  const { bucket } = plan.target
  for await (const changes of plannedChanges(plan)) {
    let lines = ''
    for await (const [change, values] of storedValuesOf(connection, bucket, changes))
      if (values.length > 0 && stateOf(change, values, plan.pastOf(change), bucket) === 'due')
        lines += lineOf({ key: change.key, values })
    if (lines !== '') yield lines
  }
}

export async function undoBucket(run: UndoRun, plan: BucketPlan): Promise<void> {
  const { target } = plan
  const bucket = target.fate === 'to-revive' ? await revive(run.connection, target.bucket) : target.bucket
  try {
    await undoPlanned(run, plan, bucket)
  } catch (error) {
    if (!(error instanceof NoRoomToLock)) throw error
    run.warn(
      `the disks have no room for a transaction on the keys of ${quote(bucket.name)}, so they are deleted key by key; keep their writers stopped until that ends`,
    )
    plan.together = null
    await undoPlanned(run, plan, bucket)
  }
}

async function undoPlanned(run: UndoRun, plan: BucketPlan, bucket: Bucket): Promise<void> {
  const { stretch } = plan.target
  const own = plan.needsIntent ? [await writeIntent(run.archive, stretch, plan.keys, plan.together !== null)] : []
  for await (const changes of plannedChanges(plan)) {
    // A transaction has its records among its keys.
    const keys = plan.together ?? changes.filter((change) => !plan.isLaterRecord(change))
    await undoKeys(run, plan, bucket, keys)
  }
  if (plan.hasLaterRecords && plan.together === null) {
    const goes = (record: Change): boolean =>
      plan.isLaterRecord(record) && !plan.left.mayHave(writtenPrefixOf(record.key, record.after) ?? '')
    for await (const changes of plannedChanges(plan)) await undoKeys(run, plan, bucket, changes.filter(goes))
  }
  // No key is halfway now, so one that looks like that later is a client's.
  if (!bucket.isAtomic)
    for (const intent of [...plan.intents, ...own]) if (intent.keys.isSubsetOf(plan.seen)) await removeIntent(intent)
}

function plannedChanges({ target, keys, together, hasWrites }: BucketPlan): AsyncIterable<Change[]> | Change[][] {
  if (!hasWrites) return []
  return together === null ? changesOf(target.stretch, ({ index }) => keys.has(index)) : [together]
}

async function undoKeys(run: UndoRun, plan: BucketPlan, bucket: Bucket, changes: readonly Change[]): Promise<void> {
  const { report } = run
  const stretchId = idOf(plan.target.stretch)
  const jobs = changes.map((change) => new KeyUndo(change, plan.pastOf(change), bucket, stretchId))
  await (plan.together === null ? undoEach(run, bucket, jobs) : undoTogether(run, plan, bucket, jobs))
  for (const [at, { key, outcome }] of jobs.entries()) {
    const hasChanged = outcome === 'changed' || (outcome === 'back' && bucket.isAtomic)
    if (hasChanged) {
      report.noteChanged(bucket.name, key)
      plan.left.add(key)
    }
    if (outcome === 'written') report.addWrite(plan.target.stretch, changes[at] as Change)
    else report.add(hasChanged ? 'changedSince' : 'unchanged', bucket.name, key)
  }
  report.nameChanged()
}

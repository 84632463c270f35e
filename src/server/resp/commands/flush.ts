// FLUSHDB and FLUSHALL. They delete the keys page by page, as a delete by prefix does (`service/key-pages.ts`).
//
// Clearing the bucket would be cheaper, but it needs more members, expires the cursors of feeds, drops the results that
// retries depend on, ends snapshots, and aborts a WATCH of an absent key.
//
// Any replica of a cache may answer a read alone, and hold keys that the others have evicted. So the flush of a cache
// lists the keys of all reachable replicas. It does so twice, because a delete waits for only W replicas.

import { type BatchPace, DeleteBatches } from '../../service/key-pages.ts'
import { runOperations } from '../execution.ts'
import { errorOfRejected, PartlyApplied, STANDBY } from '../failures.ts'
import { GROUP_KEYS_MAX, WINDOW_OPERATIONS } from '../limits.ts'
import type { Words } from '../parser.ts'
import { asReply, OK, type Reply } from '../reply.ts'
import { SYNTAX, wordOf } from './arguments.ts'
import type { JobEnv, ScanCommand } from './command.ts'
import { DELETE } from './plans.ts'
import { EVERY_KEY, forEachPage } from './scans.ts'

/**
 * The size and duration of the batches of deletes. They are cautious, because one timeout would fail the whole flush.
 */
const PACE: BatchPace = { keysFirst: GROUP_KEYS_MAX, batchMsMax: 200 }

/** Given several buckets, a flush skips those that are not in use as databases. */
async function flush(words: Words, env: JobEnv, buckets: readonly string[]): Promise<Reply> {
  if (words.length > 2 || (words.length === 2 && !['sync', 'async'].includes(wordOf(words[1])))) throw SYNTAX
  const { shared, target, note } = env
  const { service, databases } = shared
  const isOne = buckets.length === 1
  const used = buckets.filter((bucket) => isOne || ['atomic', 'lww'].includes(databases.conflictOf(bucket) ?? ''))
  let rejection = service.checkReady()
  for (const bucket of used.length > 0 ? used : [target.bucket])
    rejection ??= service.access.authorize(target.principal, 'write', {
      operation: 'flush',
      bucket,
      client: target.caller.address,
    })
  if (rejection !== null) throw errorOfRejected(rejection)
  if (used.some((bucket) => databases.isStandby(bucket))) throw STANDBY
  let hasDeleted = false
  let deleted = 0
  note.deleted = deleted
  const batches = new DeleteBatches(shared.node, () => performance.now(), PACE)
  try {
    for (const bucket of used) {
      const there = { ...env, target: { ...target, bucket } }
      const deleteAll = async (page: readonly string[], pageEnv: JobEnv): Promise<void> => {
        for (const batch of batches.of(page)) {
          const deletes = batch.map((key) => ({ key, steps: [DELETE] }))
          // A flush has the connection to itself, so a batch may take the whole window.
          const results = await runOperations(deletes, pageEnv, undefined, WINDOW_OPERATIONS)
          const keys = results.filter(({ existed }) => existed).length
          // The line of the flush reports these keys.
          const deleter = { tokenName: target.principal.name, bucket, client: target.caller.address }
          service.access.audit.deletions.subtract(deleter, keys)
          deleted += keys
          note.deleted = deleted
          hasDeleted = true
        }
      }
      const isCache = databases.isCache(bucket)
      await forEachPage(there, EVERY_KEY, deleteAll, { salvage: isCache })
      if (isCache) await forEachPage(there, EVERY_KEY, deleteAll, { salvage: true })
    }
  } catch (error) {
    throw hasDeleted && !(error instanceof PartlyApplied) ? new PartlyApplied(asReply(error)) : error
  }
  return OK
}

function flushing(bucketsOf: (env: JobEnv) => readonly string[]): ScanCommand {
  const run: ScanCommand['run'] = (words, env) => flush(words, env, bucketsOf(env))
  return { kind: 'scan', access: 'write', arity: -1, run }
}

export const FLUSH_COMMANDS: Readonly<Record<string, ScanCommand>> = {
  flushdb: flushing(({ target }) => [target.bucket]),
  flushall: flushing(({ shared }) => [...shared.databases.buckets.values()]),
}

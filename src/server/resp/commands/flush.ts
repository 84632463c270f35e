// FLUSHDB and FLUSHALL. They delete the keys in batches, each of which shares its messages and its waits for the disk.
//
// Clearing the bucket would be cheaper, but it needs more members, expires the cursors of feeds, drops the results that
// retries depend on, ends snapshots, and aborts a WATCH of an absent key.
//
// Any replica of a cache may answer a read alone, and hold keys that the others have evicted. So the flush of a cache
// lists all reachable replicas. It does so twice, because a delete waits only for W of them.

import { runOperations } from '../execution.ts'
import { errorOfRejected, PartlyApplied } from '../failures.ts'
import { GROUP_KEYS_MAX, WINDOW_OPERATIONS } from '../limits.ts'
import type { Words } from '../parser.ts'
import { asReply, OK, type Reply } from '../reply.ts'
import { SYNTAX, wordOf } from './arguments.ts'
import type { Execution, ScanCommand } from './command.ts'
import { DELETE } from './plans.ts'
import { EVERY_KEY, forEachPage } from './scans.ts'

const BATCH_MS_MAX = 200

/**
 * A flush has the connection to itself, so a batch may grow to the whole window. But its deletes share one timeout,
 * which would fail the flush, so a batch shrinks while the cluster is slow.
 */
function nextBatchKeys(keys: number, elapsedMs: number): number {
  return elapsedMs > BATCH_MS_MAX ? Math.max(keys / 2, GROUP_KEYS_MAX) : Math.min(keys * 2, WINDOW_OPERATIONS)
}

/** Given several buckets, a flush skips those that are not in use as databases. */
async function flush(words: Words, execution: Execution, buckets: readonly string[]): Promise<Reply> {
  if (words.length > 2 || (words.length === 2 && !['sync', 'async'].includes(wordOf(words[1])))) throw SYNTAX
  const { shared, target } = execution
  const { service, databases } = shared
  const isOne = buckets.length === 1
  const used = buckets.filter((bucket) => isOne || ['atomic', 'lww'].includes(databases.conflictOf(bucket) ?? ''))
  let rejection = service.checkReady()
  for (const bucket of used.length > 0 ? used : [target.bucket])
    rejection ??= service.access.authorize(target.principal, 'write', { operation: 'flush', bucket })
  if (rejection !== null) throw errorOfRejected(rejection)
  let hasDeleted = false
  let batchKeys = GROUP_KEYS_MAX
  try {
    for (const bucket of used) {
      const there = { ...execution, target: { ...target, bucket } }
      const deleteAll = async (page: readonly string[]): Promise<void> => {
        const deletes = page.map((key) => ({ key, steps: [DELETE] }))
        while (deletes.length > 0) {
          const startedAt = performance.now()
          await runOperations(deletes.splice(0, batchKeys), there, undefined, batchKeys)
          hasDeleted = true
          batchKeys = nextBatchKeys(batchKeys, performance.now() - startedAt)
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

export const FLUSH_COMMANDS: Readonly<Record<string, ScanCommand>> = {
  flushdb: {
    kind: 'scan',
    access: 'write',
    arity: -1,
    run: (words, execution) => flush(words, execution, [execution.target.bucket]),
  },
  flushall: {
    kind: 'scan',
    access: 'write',
    arity: -1,
    run: (words, execution) => flush(words, execution, [...execution.shared.databases.buckets.values()]),
  },
}

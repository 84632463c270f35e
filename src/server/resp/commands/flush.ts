// FLUSHDB and FLUSHALL.

import { runOperations } from '../execution.ts'
import { errorOfRejected, PartlyApplied } from '../failures.ts'
import type { Words } from '../parser.ts'
import { asReply, OK, type Reply } from '../reply.ts'
import { SYNTAX, wordOf } from './arguments.ts'
import type { Execution, ScanCommand } from './command.ts'
import { DELETE } from './plans.ts'
import { EVERY_KEY, forEachPage } from './scans.ts'

/** Deletes the keys one by one. Given several buckets, it skips those that are not in use as databases. */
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
  try {
    for (const bucket of used) {
      const there = { ...execution, target: { ...target, bucket } }
      await forEachPage(there, EVERY_KEY, async (page) => {
        await runOperations(
          page.map((key) => ({ key, steps: [DELETE] })),
          there,
        )
        hasDeleted ||= page.length > 0
      })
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

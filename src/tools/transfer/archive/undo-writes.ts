// Puts keys back to their earlier values. Each write carries the ETag of the read that found the key still at its later
// value, so it replaces nothing that was not seen, even if it arrives late. After any failure, the key is read again.

import { randomUUID } from 'node:crypto'
import type { Failure } from '../../../clients/client/operations.ts'
import type { Value } from '../../../support/export-record.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import type { Attempt } from '../attempt.ts'
import { headersOf, readResults } from '../bucket-reader.ts'
import { type Bucket, quotaHeadersFor } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { type Deletion, type Found, KeyStore, type Put } from '../key-store.ts'
import { areOldestOf, hasSameExpiry, planWrite, wantedValues } from '../write-plan.ts'

/** A key's values in the earlier and the later point. */
export interface Change {
  readonly key: string
  readonly before: readonly Value[]
  readonly after: readonly Value[]
}

/** `done`: the key has its earlier values. `changed`: it has neither those nor the later ones. */
export type Step = 'done' | 'changed' | Put | Deletion

/** Whether two lists have the same values, apart from those that have expired by now. */
export function areSame(a: readonly Value[], b: readonly Value[]): boolean {
  return planWrite(wantedValues(a, true), wantedValues(b, true), 'keep', hasSameExpiry).type === 'unchanged'
}

/** Reads the keys, and yields what each needs next. */
export async function* stepsOf(
  connection: ClusterConnection,
  bucket: Bucket,
  changes: readonly Change[],
): AsyncGenerator<readonly [Change, Step], void> {
  const byKey = new Map(changes.map((change) => [change.key, change]))
  const from = { bucket: bucket.name, levels: bucket.readLevels }
  for await (const group of readResults(connection, [...byKey.keys()], from)) {
    for (const [key, read] of group) {
      if (!read.ok)
        throw new CommandError(`cannot read ${quote(key)} in ${quote(bucket.name)}: ${escapeText(read.message)}`)
      const change = byKey.get(key) as Change
      yield [change, stepOf(change, read, bucket)]
    }
  }
}

function stepOf({ key, before, after }: Change, { values, context, etag }: Found, bucket: Bucket): Step {
  if (areSame(before, values)) return 'done'
  const wanted = wantedValues(before, true)
  const put = { key, ttl: undefined, onlyIfAbsent: false }
  // Siblings come back one at a time, and only the first replaces anything.
  const next = values.length > 0 && areOldestOf(wanted, values, hasSameExpiry) ? wanted[values.length] : undefined
  if (next !== undefined) return { ...put, value: next, idempotencyKey: randomUUID() }
  if (!areSame(after, values)) return 'changed'
  if (wanted[0] === undefined) return { key, etag }
  if (values.length === 0) return { ...put, value: wanted[0], onlyIfAbsent: true }
  return { ...put, value: wanted[0], ifMatch: etag, context: bucket.isAtomic ? undefined : (context ?? undefined) }
}

/**
 * Undoes at most 1000 changes, and returns the keys that have changed again. In a transaction, it then writes none of the
 * others either.
 */
export async function undoChanges(
  connection: ClusterConnection,
  bucket: Bucket,
  changes: readonly Change[],
  isTransaction: boolean,
): Promise<string[]> {
  const changedAgain: string[] = []
  let open = changes
  const round = async (attempt: Attempt): Promise<Failure[]> => {
    const steps = await Array.fromAsync(stepsOf(connection, bucket, open))
    for (const [{ key }, step] of steps) if (step === 'changed') changedAgain.push(key)
    const writes = steps.flatMap(([, step]) => (typeof step === 'string' ? [] : step))
    const puts = writes.filter((write) => 'value' in write)
    const deletions = writes.filter((write) => !('value' in write))
    const isOver = writes.length === 0 || (isTransaction && changedAgain.length > 0)
    const headers = {
      'quorate-expect-conflict': String(bucket.settings['conflict']),
      ...quotaHeadersFor(bucket.settings),
    }
    const store = new KeyStore(attempt, bucket.name, {
      headers: isTransaction ? headers : { ...headers, ...headersOf(bucket.readLevels, attempt.index) },
      relaxesLimits: !isTransaction && open.some(({ before }) => before.length > 1),
    })
    const failures = new Map<string, Failure>()
    if (!isOver && isTransaction) {
      const failure = await store.transact(puts, deletions)
      if (failure !== null) for (const { key } of writes) failures.set(key, failure)
    } else if (!isOver) {
      const results = [...(await store.write(puts)), ...(await store.delete(deletions))]
      for (const [at, { key }] of [...puts, ...deletions].entries())
        if (results[at]?.ok === false) failures.set(key, results[at])
    }
    const written = new Set(isOver ? [] : writes.map(({ key }) => key))
    open = open.filter(({ key, before }) => failures.has(key) || (written.has(key) && before.length > 1))
    return [...failures].map(([key, failure]) => retriable(failure, key, bucket))
  }
  while (open.length > 0) {
    const last = await connection.retry(round)
    if (last !== null)
      throw new CommandError(`cannot write to ${quote(bucket.name)}: ${escapeText(last.message)}`, EXIT.quorumNotMet)
  }
  return changedAgain
}

/** Throws if a new read cannot help. */
function retriable(failure: Failure, key: string, { name }: Bucket): Failure {
  if (failure.code === 'precondition-failed') return { ...failure, fault: 'cluster' }
  if (failure.fault !== 'request') return failure
  throw new CommandError(`cannot write ${quote(key)} in ${quote(name)}: ${escapeText(failure.message)}`)
}

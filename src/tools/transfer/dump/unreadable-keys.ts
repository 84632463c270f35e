// Tells deleted keys from unreadable ones, among the keys of a base that a listing lacks. A listing also omits the keys
// of a partition that is out of reach, and those that damage has taken. Only a read of the key shows the difference.

import { CommandError } from '../../command/exit-status.ts'
import { headersOf, readResults } from '../bucket-reader.ts'
import { lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { concernsKey, KeyStore, readInGroups } from '../key-store.ts'
import type { Position } from './position.ts'

/**
 * Returns those of at most 1000 keys that are unreadable rather than deleted. It asks the cluster only if the backup is
 * partial or may lack keys.
 */
export async function unreadableAmong(
  keys: readonly string[],
  bucket: string,
  {
    isPartial = false,
    isSalvaged = false,
    mayLackKeys = false,
  }: Pick<Position, 'isPartial' | 'isSalvaged' | 'mayLackKeys'>,
  connection: ClusterConnection,
): Promise<ReadonlySet<string>> {
  const unreadable = new Set<string>()
  if (keys.length === 0 || !(isPartial || mayLackKeys)) return unreadable
  if (!isSalvaged) {
    const { readLevels } = await lookUpBucket(connection, bucket)
    for await (const results of readResults(connection, keys, { bucket, levels: readLevels }))
      for (const [key, result] of results) if (!result.ok) unreadable.add(key)
    return unreadable
  }
  // A salvage does not wait for replicas, so only a failure of the node that was asked is retried.
  const failure = await connection.retry(async (attempt) => {
    unreadable.clear()
    const store = new KeyStore(attempt, bucket, { headers: headersOf([1], 0) })
    for await (const results of readInGroups(keys, store))
      for (const [key, result] of results) {
        if (result.ok && result.values.length === 0) continue
        if (!result.ok && (result.fault === 'node' || result.fault === 'busy')) return [result]
        if (isPartial || (!result.ok && concernsKey(result))) unreadable.add(key)
      }
    return []
  })
  if (failure !== null) throw new CommandError(failure.message)
  return unreadable
}

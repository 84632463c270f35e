// Finds out what a first write makes of a bucket in a cluster that runs with `--new-buckets`.

import { bucketPath } from '../../clients/client/transport/http.ts'
import { jsonObject } from '../command/json-object.ts'
import { holdsKeys } from './bucket-reader.ts'
import { type Bucket, bucketOf, lookUpBucket } from './buckets.ts'
import type { Connection } from './connection.ts'

/** The cluster's `--new-buckets`. Null if that is `siblings`, or if the bucket has settings or keys. */
export async function policyFor(connection: Connection, bucket: Bucket): Promise<string | null> {
  if (!bucket.hasSiblings) return null
  const policy = (await connection.askWithQuorum(bucketPath(bucket.name))).headers.get('quorate-new-buckets')
  return policy === undefined || (await holdsKeys(connection, bucket)) ? null : policy
}

/** Like `lookUpBucket`, but with the mode that the bucket has once it is written. */
export async function lookUpTarget(connection: Connection, name: string, node?: string): Promise<Bucket> {
  const bucket = await lookUpBucket(connection, name, node)
  const conflict = await policyFor(connection, bucket)
  if (conflict === null || conflict === 'refuse') return bucket
  return bucketOf(name, jsonObject({ ...bucket.settings, conflict }), bucket.replicas)
}

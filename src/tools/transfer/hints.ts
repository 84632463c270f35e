// Finds out whether writes of a bucket wait as hints, which listings and feeds can miss.

import { bucketPath } from '../../clients/client/transport/http.ts'
import { jsonBody } from '../command/answers.ts'
import { flagAt, jsonObject, numberAt } from '../command/json-object.ts'
import type { Bucket } from './buckets.ts'
import type { Connection } from './connection.ts'

/**
 * Whether the bucket has undelivered hints. The node first waits briefly for their delivery, so call this before
 * reading the bucket.
 */
export async function hasPendingHints(connection: Connection, { name, isAtomic }: Bucket): Promise<boolean> {
  if (isAtomic) return false
  const answer = await connection.ask({ method: 'GET', path: `${bucketPath(name)}/hints` })
  if (answer.status === 200) return flagAt(jsonObject(jsonBody(answer)), 'hintsPending')
  // A node before release 0.8.0 lacks that route, and counts only the hints of all buckets together.
  const totals = await connection.askEach('/v1/hints')
  return totals.some((total) => (numberAt(jsonObject(jsonBody(total)), 'hints') ?? 0) > 0)
}

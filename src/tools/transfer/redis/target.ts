// Finds the bucket that a Redis database is imported into, and creates it as the first write of a Redis client would.

import { LEVEL_OF } from '../../../core/feature-levels.ts'
import { bucketPath } from '../../../clients/client/transport/http.ts'
import { expectJson } from '../../command/answers.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { flagAt, numberAt, objectsAt, textAt } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import { bucketsOf } from '../../../server/resp/databases.ts'
import { holdsKeys } from '../bucket-reader.ts'
import { type Bucket, configuredBuckets, lookUpBucket } from '../buckets.ts'
import type { Connection } from '../connection.ts'
import type { Warn } from '../environment.ts'

export interface Target {
  readonly bucket: Bucket
  /** The settings with which the bucket must first be created, if any. */
  readonly creation: object | null
  /** Undefined if the node is too old to tell. */
  readonly valueBytesMax: number | undefined
  readonly hasSets: boolean
}

export async function targetOf(
  connection: Connection,
  database: number,
  named: string | undefined,
  warn: Warn,
): Promise<Target> {
  const answer = await connection.ask({ method: 'GET', path: '/v1/redis' })
  const redis = answer.status === 404 ? null : expectJson(answer, 'databases')
  const buckets = redis
    ? new Map(objectsAt(redis, 'databases').map((one) => [numberAt(one, 'number'), textAt(one, 'bucket')]))
    : bucketsOf([])
  const name = named ?? buckets.get(database)
  if (typeof name !== 'string')
    throw new UsageError(
      `the cluster has no database ${database} that the token may use; give another token, or give --bucket and map it with --resp-databases`,
    )
  const bucket = await lookUpBucket(connection, name)
  const isUsable = bucket.isAtomic || bucket.settings['conflict'] === 'lww'
  if (!isUsable && ((await configuredBuckets(connection)).has(name) || (await holdsKeys(connection, bucket))))
    throw new CommandError(
      `the bucket ${quote(name)} has conflict=${String(bucket.settings['conflict'])}, but a Redis database needs atomic or lww; delete it, or name another with --bucket`,
    )
  if (redis === null && (named === undefined || !isUsable))
    warn(
      `the node is too old to report --resp-databases and --resp-cache, so their defaults are assumed; if you use them, create the database's bucket first and name it with --bucket`,
    )
  if (redis !== null && ![...buckets.values()].includes(name))
    warn(`the bucket ${quote(name)} is not a Redis database; map a number to it with --resp-databases`)
  const creation = redis && flagAt(redis, 'cache') ? { preset: 'cache' } : { conflict: 'atomic' }
  const valueBytesMax = (redis && numberAt(redis, 'valueBytesMax')) ?? undefined
  const levels = objectsAt(await connection.confirm(), 'members').map((member) => numberAt(member, 'featureLevel'))
  return {
    bucket,
    creation: isUsable ? null : creation,
    valueBytesMax: valueBytesMax && Math.min(valueBytesMax, Number(bucket.settings['maxBytes'] ?? Infinity)),
    // Level 0 means that a member's level is not known.
    hasSets: levels.every((level) => !level || level >= LEVEL_OF.sets),
  }
}

export async function create(connection: Connection, { bucket, creation }: Target): Promise<Bucket> {
  if (creation === null) return bucket
  const answer = await connection.ask({ method: 'PUT', path: bucketPath(bucket.name), json: creation })
  if (answer.status === 403)
    throw new CommandError(
      `the token may not create the bucket ${quote(bucket.name)}; use an admin token, or first write a key to its database through the Redis port`,
    )
  expectJson(answer, 'n')
  return lookUpBucket(connection, bucket.name, answer.origin)
}

// Warns when a cluster has, or will have, fewer members than a bucket's n. Such a bucket keeps one replica per member,
// and its quorums shrink with them. The lookups here are advisory: if one fails, the command that changed something
// still succeeds.

import { listAt, numberAt, textAt, textsAt, jsonObject, objectsAt, type JsonObject } from '../../command/json-object.ts'
import { counted, quote } from '../../command/text.ts'
import { DEFAULT_BUCKET } from '../../../core/membership/bucket-settings.ts'
import { warn, type CommandIo } from '../terminal/command-io.ts'
import type { NodeClient } from '../connection/node-client.ts'

const BUCKETS_NAMED_MAX = 10

/** `plan` is a node's answer to a membership change, or to the plan of one. */
export async function warnAfterChange(node: NodeClient, io: CommandIo, plan: JsonObject): Promise<void> {
  // With fewer members than n, every member holds every partition, so this count is exact whenever it matters.
  const members = objectsAt(plan, 'members').filter((member) => (numberAt(member, 'after') ?? 0) > 0).length
  const factors = listAt(plan, 'replicationFactors').filter((n) => typeof n === 'number')
  const largest = Math.max(DEFAULT_BUCKET.n, ...factors)
  if (members >= largest) return

  const listing = await node.lookUp('/v1/buckets', 'buckets')
  const configured = objectsAt(listing ?? jsonObject(null), 'buckets').flatMap((bucket) => {
    const n = numberAt(settingsOf(bucket), 'n') ?? 0
    return n > members ? [`bucket ${quote(textAt(bucket, 'name') ?? '?')} (n=${n})`] : []
  })
  const affected = configured.slice(0, BUCKETS_NAMED_MAX)
  if (configured.length > BUCKETS_NAMED_MAX)
    affected.push(counted(configured.length - BUCKETS_NAMED_MAX, 'more bucket'))
  if (listing === null && largest > DEFAULT_BUCKET.n) affected.push(`buckets with n=${largest}`)
  if (DEFAULT_BUCKET.n > members) affected.push(`buckets with the default settings (n=${DEFAULT_BUCKET.n})`)
  warn(io, `this change leaves ${shortage(members, affected.join(', '))}`)
}

export async function warnAboutBucket(node: NodeClient, io: CommandIo, bucket: string, n: number): Promise<void> {
  const cluster = await node.lookUp('/v1/cluster', 'members')
  if (cluster === null) return
  const leaving = textsAt(jsonObject(cluster.get('change')), 'leaving')
  const members = objectsAt(cluster, 'members').filter((one) => !leaving.includes(textAt(one, 'name') ?? '')).length
  if (members < n) warn(io, `the cluster has ${shortage(members, `bucket ${quote(bucket)} (n=${n})`)}`)
}

/** The settings of an entry in the bucket listing. */
export function settingsOf(bucket: JsonObject): JsonObject {
  return jsonObject(bucket.get('settings'))
}

function shortage(members: number, buckets: string): string {
  return `${counted(members, 'member')}, fewer than the n of ${buckets}: each key has only ${counted(members, 'replica')} until more nodes join`
}

// Warns when a cluster has, or will have, fewer members than a bucket's n. Such a bucket keeps one replica per member,
// and its quorums shrink with them. The lookups here are advisory: if one fails, the command that changed something
// still succeeds.

import { BODY } from '../../command/bodies.ts'
import type { MemberPlan } from '../../../support/schemas/status.ts'
import { counted, quote } from '../../command/text.ts'
import { DEFAULT_BUCKET } from '../../../core/membership/bucket-settings.ts'
import { warn, type CommandIo } from '../terminal/command-io.ts'
import type { NodeClient } from '../connection/node-client.ts'

const BUCKETS_NAMED_MAX = 10

/** `plan` is a node's answer to a membership change, or to the plan of one. */
export async function warnAfterChange(node: NodeClient, io: CommandIo, plan: MemberPlan): Promise<void> {
  // With fewer members than n, every member holds every partition, so this count is exact whenever it matters.
  const members = plan.members.filter((member) => member.after > 0).length
  const largest = Math.max(DEFAULT_BUCKET.n, ...plan.replicationFactors)
  if (members >= largest) return

  const listing = await node.lookUp('/v1/buckets', BODY.buckets)
  const configured = (listing?.buckets ?? [])
    .filter(({ settings }) => settings.n > members)
    .map(({ name, settings }) => `bucket ${quote(name)} (n=${settings.n})`)
  const affected = configured.slice(0, BUCKETS_NAMED_MAX)
  if (configured.length > BUCKETS_NAMED_MAX)
    affected.push(counted(configured.length - BUCKETS_NAMED_MAX, 'more bucket'))
  if (listing === null && largest > DEFAULT_BUCKET.n) affected.push(`buckets with n=${largest}`)
  if (DEFAULT_BUCKET.n > members) affected.push(`buckets with the default settings (n=${DEFAULT_BUCKET.n})`)
  warn(io, `this change leaves ${shortage(members, affected.join(', '))}`)
}

export async function warnAboutBucket(node: NodeClient, io: CommandIo, bucket: string, n: number): Promise<void> {
  const cluster = await node.lookUp('/v1/cluster', BODY.cluster)
  if (cluster === null) return
  const members = cluster.members.filter(({ name }) => !cluster.change?.leaving.includes(name)).length
  if (members < n) warn(io, `the cluster has ${shortage(members, `bucket ${quote(bucket)} (n=${n})`)}`)
}

function shortage(members: number, buckets: string): string {
  return `${counted(members, 'member')}, fewer than the n of ${buckets}: each key has only ${counted(members, 'replica')} until more nodes join`
}

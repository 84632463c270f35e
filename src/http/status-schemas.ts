// TypeBox schemas of the status responses. They are used only in the OpenAPI document, not for validation or
// serialization. The compiler checks that each has every field of its type in node/api.ts. Clients must tolerate
// additional fields.
//
// Some public names differ from the terms in the code: `homes` are primary replicas, `filling` is bootstrapping,
// `gathering` and `switching` are the streaming and cutover steps, `comparisons` are anti-entropy syncs, and
// `collected` counts purged tombstones.

import { type Static, type TSchema, Type } from 'typebox'
import type { ProcessMetrics } from '../telemetry/process-metrics.ts'
import type {
  ClusterStatus,
  HintStatus,
  KeyPlacement,
  MemberPlan,
  RepairOutcome,
  RepairStatus,
  RingStatus,
  TransfersStatus,
} from '../node/api.ts'

const count = Type.Integer({ minimum: 0 })
const ms = (description: string) => Type.Number({ minimum: 0, description })
const orNull = <Schema extends TSchema>(schema: Schema, description: string) =>
  Type.Union([schema, Type.Null()], { description })

const changeJson = {
  change: orNull(
    Type.Object({
      step: Type.Union([Type.Literal('gathering'), Type.Literal('switching')]),
      joining: Type.Array(Type.String()),
      leaving: Type.Array(Type.String()),
      waitingFor: Type.Array(Type.String(), { description: 'The members that have not yet acknowledged this step.' }),
    }),
    'The membership change in progress, or null. Its step is `gathering` (streaming data) or `switching` (cutover).',
  ),
  replacements: Type.Array(Type.Object({ member: Type.String(), with: Type.String() }), {
    description: 'Pending replacements. Each member departs once its replacement has joined.',
  }),
}

const clusterJson = Type.Object({
  id: Type.String(),
  name: Type.String(),
  partitions: count,
  featureLevel: Type.Integer({ minimum: 0, description: 'The lowest feature level of all members.' }),
  members: Type.Array(
    Type.Object({
      name: Type.String(),
      storage: Type.String({ description: 'The UUID of the member’s data directory.' }),
      peerAddress: Type.String({ description: 'host:port' }),
      clientAddress: Type.String({ description: 'host:port' }),
      clientUrl: Type.String({
        description:
          '`clientAddress` after `http://` or `https://`. A member that this node has had no contact with is assumed to use the same scheme as this node.',
      }),
      linkEncrypted: orNull(
        Type.Boolean(),
        'Whether this node’s link to the member is encrypted. Null for this node, and if there is no link.',
      ),
      zone: orNull(Type.String(), 'Null if the member has no zone, or this node does not know it.'),
      weight: Type.Number(),
      status: Type.Union([
        Type.Literal('alive'),
        Type.Literal('unreachable'),
        Type.Literal('filling'),
        Type.Literal('joining'),
        Type.Literal('leaving'),
        Type.Literal('self'),
      ]),
      reachableFrom: Type.Union(
        [Type.Literal('here'), Type.Literal('others'), Type.Literal('nowhere'), Type.Literal('unknown')],
        {
          description:
            'Which nodes can connect to the member: this node (`here`), only other members by their own reports (`others`), none (`nowhere`), or not determined yet (`unknown`).',
        },
      ),
      lastHeartbeatMs: orNull(
        Type.Number(),
        'Milliseconds since the last message from the member, or null if there was none. An idle large cluster probes its members in turn, each every few seconds.',
      ),
      ownedPartitions: count,
      version: orNull(Type.String(), 'The member’s software version, or null if this node has had no contact with it.'),
      featureLevel: Type.Integer({
        minimum: 0,
        description:
          'The feature level that the member last advertised; 0 if it advertises none or this node has had no contact with it.',
      }),
    }),
  ),
  ...changeJson,
})

const progressJson = Type.Object({
  open: Type.Integer({ description: 'Incoming partitions that are not complete yet.' }),
  done: Type.Integer({ description: 'Partitions completed since the last membership change began.' }),
  keys: Type.Integer({ description: 'Keys received with those partitions.' }),
  bytes: count,
  leaving: Type.Integer({ description: 'Partitions that are being removed from the node.' }),
})

const transfersJson = Type.Object({
  ...changeJson,
  nodes: Type.Array(
    Type.Object({
      node: Type.String(),
      progress: orNull(progressJson, 'Null if the node did not respond.'),
    }),
  ),
})

const memberPlanJson = Type.Object({
  replicationFactors: Type.Array(Type.Integer(), {
    description: 'The replication factors that buckets use. All counts are summed over them.',
  }),
  homesMoved: Type.Integer({ description: 'Partition replicas that move to another member.' }),
  homes: Type.Integer({ minimum: 0, description: 'Partition replicas in total.' }),
  quorumsAtRisk: Type.Integer({
    description:
      'Partitions that are missing a majority of their primary replicas, or enough of them that an acknowledged write may exist only on the missing ones.',
  }),
  away: Type.Array(Type.String(), {
    description: 'The members that those partitions are missing: unreachable, or about to be removed.',
  }),
  needsForce: Type.Boolean({
    description: 'Whether the change is refused with `quorum-at-risk` unless `force` is set.',
  }),
  members: Type.Array(Type.Object({ name: Type.String(), before: count, after: count })),
})

const ringJson = Type.Object({
  partitions: count,
  n: Type.Integer({ description: 'The replication factor of the preference lists.' }),
  members: Type.Array(
    Type.Object({
      name: Type.String(),
      primary: Type.Integer({ description: 'Partitions whose preference list starts with this member.' }),
      owned: Type.Integer({ description: 'Partitions for which this member is a primary replica.' }),
    }),
  ),
  preferenceLists: Type.Array(Type.Array(count), {
    description: 'Each partition’s primary replicas in order, as indexes into `members`.',
  }),
})

const placementJson = Type.Object({
  hash: Type.String({ description: '16 hexadecimal digits.' }),
  partition: count,
  ring: Type.Integer({ description: 'The ring version, as in receipts.' }),
  preferenceList: Type.Array(Type.String(), { description: 'The primary replicas, in order.' }),
  fallbacks: Type.Array(Type.String()),
  replicas: Type.Array(
    Type.Object({
      node: Type.String(),
      state: Type.Union([Type.Literal('reachable'), Type.Literal('unreachable'), Type.Literal('filling')]),
    }),
  ),
})

const hintsJson = Type.Object({
  hints: count,
  bytes: count,
  bytesMax: Type.Integer({
    description: 'The limit on hint storage. At the limit this node stops acting as a fallback.',
  }),
  targets: Type.Array(
    Type.Object({
      node: Type.String(),
      hints: count,
      bytes: count,
      oldestMs: ms('The age of the oldest hint.'),
      reachable: Type.Boolean(),
    }),
  ),
})

const repairFields = {
  running: Type.Boolean(),
  rounds: count,
  filling: Type.Integer({ description: 'Partitions that this node is still bootstrapping.' }),
  resyncingWith: Type.Array(Type.String(), {
    description: 'After an unclean shutdown, the members that this node has not synced with yet.',
  }),
  comparisons: Type.Integer({ minimum: 0, description: 'Anti-entropy syncs.' }),
  keysRepaired: count,
  bytesSent: count,
  bytesReceived: count,
  readRepairs: count,
  collected: Type.Integer({ minimum: 0, description: 'Purged tombstones and expired versions.' }),
  oldestComparisonMs: orNull(
    Type.Number(),
    'Time since the last round with the least recently synced member, or null if there is no other member.',
  ),
  roundFailures: Type.Integer({ description: 'Rounds with one peer that ended with an error.' }),
  peers: Type.Array(
    Type.Object({
      node: Type.String(),
      lastRoundMs: orNull(Type.Number(), 'Null if no round has succeeded yet.'),
      differing: count,
      error: orNull(Type.String(), 'Why the last round failed, or null if it succeeded.'),
    }),
  ),
  lastError: orNull(Type.String(), 'The most recent round error, with the peer’s name.'),
}
const repairJson = Type.Object(repairFields)
const repairDoneJson = Type.Object({
  ...repairFields,
  failed: Type.Array(Type.String(), { description: 'The failures of the requested round, each as `node: reason`.' }),
})

void ((shown: Static<typeof clusterJson>): ClusterStatus => shown)
void ((shown: Static<typeof memberPlanJson>): MemberPlan => shown)
void ((shown: Static<typeof transfersJson>): TransfersStatus => shown)
void ((shown: Static<typeof ringJson>): RingStatus => shown)
void ((shown: Static<typeof placementJson>): KeyPlacement => shown)
void ((shown: Static<typeof hintsJson>): HintStatus => shown)
void ((shown: Static<typeof repairJson>): RepairStatus => shown)
void ((shown: Static<typeof repairDoneJson>): RepairOutcome => shown)

export const ClusterJson: TSchema = clusterJson
export const MemberPlanJson: TSchema = memberPlanJson
export const ProgressJson: TSchema = progressJson
export const TransfersJson: TSchema = transfersJson
export const RingJson: TSchema = ringJson
export const PlacementJson: TSchema = placementJson
export const HintsJson: TSchema = hintsJson
export const RepairJson: TSchema = repairJson
export const RepairDoneJson: TSchema = repairDoneJson

const bytes = (description: string) => Type.Integer({ minimum: 0, description })
const processJson = Type.Object(
  {
    rssBytes: bytes('Resident set size.'),
    heapUsedBytes: bytes('Used V8 heap.'),
    heapTotalBytes: bytes('Total V8 heap, including free space.'),
    externalBytes: bytes('Memory outside the V8 heap, including array buffers.'),
    arrayBuffersBytes: bytes('Memory in array buffers.'),
    eventLoopDelaySeconds: Type.Object(
      {
        bounds: Type.Array(Type.Number(), { description: 'Upper bounds, ascending.' }),
        counts: Type.Array(count, {
          description: 'The count in each bucket (not cumulative). The last bucket is above all bounds.',
        }),
        count,
        sum: Type.Number(),
      },
      {
        description:
          'A histogram of how late a 10 ms timer fired, since the process started. Subtract two readings to get the histogram of the interval between them.',
      },
    ),
  },
  { description: 'The process that the node runs in.' },
)
void ((shown: Static<typeof processJson>): ProcessMetrics => shown)

export const StatsJson: TSchema = Type.Object(
  { process: processJson },
  {
    additionalProperties: Type.Unknown(),
    description: 'Gauges and counters by area (storage, links, repair, …). Their names may change between releases.',
  },
)

export const HealthJson: TSchema = Type.Object({
  status: Type.Literal('alive'),
  node: Type.String(),
  version: Type.String(),
  recovered: Type.Boolean({
    description: 'Whether the node has finished reading its data directory and accepts peer connections.',
  }),
  clusterFingerprint: Type.Union([Type.String(), Type.Null()], {
    description:
      'The first 16 hex digits of the SHA-256 of the cluster’s `id`, or null before the node is in a cluster. A client compares it before it sends its token to an advertised address.',
  }),
})

export const ReadyJson: TSchema = Type.Object({ status: Type.Literal('ready'), node: Type.String() })

// The schemas of the status responses. They make up the OpenAPI document, and the node, its metrics, the console and the
// commands take their types from them. They are not used for validation or serialization. Clients must tolerate
// additional fields. A field that the last release does not send is `optional`, because the commands also ask its nodes.
//
// Some public names differ from the terms in the code: `homes` are primary replicas, `filling` is bootstrapping,
// `gathering` and `switching` are the streaming and cutover steps, `comparisons` are anti-entropy syncs, and
// `collected` counts purged tombstones.

import { Type } from 'typebox'
import {
  text,
  flag,
  number,
  integer,
  count,
  texts,
  listOf,
  rows,
  orNull,
  oneOf,
  optional,
  type Shape,
} from './parts.ts'

const changeJson = {
  change: orNull(
    Type.Object({
      step: oneOf(['gathering', 'switching']),
      joining: texts(),
      leaving: texts(),
      waitingFor: texts('The members that have not yet acknowledged this step.'),
    }),
    'The membership change in progress, or null. Its step is `gathering` (streaming data) or `switching` (cutover).',
  ),
  replacements: rows(
    { member: text(), with: text() },
    'Pending replacements. Each member departs once its replacement has joined.',
  ),
}

const LossJson = Type.Object({
  member: text('The member whose data was lost.'),
  cause: optional(
    text(
      '`damage`, `lost-disk` or `removal`. Only after damage do absent keys get `value-lost`. Damage is reported for all buckets but caches, and guards all backups, exports and mirrors. The other causes are reported for durable buckets that are not caches, and guard the copies of the whole cluster or of such a bucket with an affected `n`. A cluster of caches reports them for the default `n`, because it may have had unconfigured buckets.',
    ),
  ),
  foundAt: text('When the loss was found, in ISO 8601.'),
  partitions: count('The partitions that had no intact replica; 0 after `start --accept-loss`.'),
  replicationFactors: listOf(integer(), 'The `n` of the buckets to which those partitions belong.'),
  buckets: optional(
    texts(
      'The configured buckets that may lack keys, as far as the token may see them. Buckets without settings are affected too if the default `n` is.',
    ),
  ),
})

export const AcceptedLossesJson = Type.Object({ accepted: listOf(LossJson, 'Empty if there was no loss to accept.') })

export const ClusterJson = Type.Object({
  id: text(),
  name: text(),
  partitions: count(),
  featureLevel: count('The lowest feature level of all members.'),
  members: rows({
    name: text(),
    host: text('The machine that the member runs on, named after its first member.'),
    storage: text('The UUID of the member’s data directory.'),
    peerAddress: text('host:port'),
    clientAddress: text('host:port'),
    clientUrl: text(
      '`clientAddress` after `http://` or `https://`. A member that this node has had no contact with is assumed to use the same scheme as this node.',
    ),
    linkEncrypted: orNull(
      flag(),
      'Whether this node’s link to the member is encrypted. Null for this node, and if there is no link.',
    ),
    zone: orNull(text(), 'Null if the member has no zone, or this node does not know it.'),
    weight: number(),
    status: oneOf(['alive', 'unreachable', 'filling', 'joining', 'leaving', 'self']),
    reachableFrom: oneOf(
      ['here', 'others', 'nowhere', 'unknown'],
      'Which nodes can connect to the member: this node (`here`), only other members by their own reports (`others`), none (`nowhere`), or not determined yet (`unknown`).',
    ),
    slow: flag(
      'Whether the member is reachable, but answers much later than the others. Requests avoid it where they can.',
    ),
    lastHeartbeatMs: orNull(
      number(),
      'Milliseconds since the last message from the member, or null if there was none. An idle large cluster probes its members in turn, each every few seconds.',
    ),
    ownedPartitions: count(),
    version: orNull(text(), 'The member’s software version, or null if this node has had no contact with it.'),
    featureLevel: count(
      'The feature level that the member last advertised. If this node does not know it, the lowest that this release works with.',
    ),
  }),
  findings: rows(
    {
      code: text('The kind of finding, such as `no-quorum`. Codes are stable, and later releases add more.'),
      severity: oneOf(['critical', 'warning', 'info']),
      message: text('What is wrong. Its wording may change.'),
      advice: text('What to do.'),
      members: texts('The members that it is about, if any.'),
    },
    'The cluster’s health as this node judges it, worst first. A finding names only buckets that the token may see.',
  ),
  warnings: texts(
    'The message and advice of some findings: keys without a quorum, and risks that an operator should remove.',
  ),
  losses: optional(listOf(LossJson, 'Present while keys may be lost, until the operator accepts that.')),
  removals: rows(
    {
      host: text('Named after the first of `members`.'),
      members: texts('The host’s unreachable members.'),
      state: oneOf(['waiting', 'blocked', 'removing']),
      remainingMs: count('The time until the removal is due. It also runs down while there is an obstacle.'),
      obstacle: orNull(text(), 'What blocks the removal and what to do, or null. Its wording may change.'),
    },
    'The unreachable hosts that `--remove-after` applies to. Empty without that setting.',
  ),
  ...changeJson,
})

const paceJson = Type.Object({
  keysPerSecond: count('Keys received in a second, over about the last ten seconds.'),
  bytesPerSecond: count(),
  secondsLeft: orNull(
    count(),
    'The time that the open partitions need at this pace. Null while nothing arrives, and once all have arrived.',
  ),
})

const ProgressJson = Type.Object({
  open: integer(
    'Incoming partitions that have not arrived yet. At least 1 until the node has synced with every replica.',
  ),
  done: integer('Partitions that have arrived since the last membership change began.'),
  keys: integer('Keys received with those partitions.'),
  bytes: count(),
  leaving: integer('Partitions that are being removed from the node.'),
  pace: Type.Optional(paceJson),
})

export const TransfersJson = Type.Object({
  ...changeJson,
  removed: texts('The last 100 former members that were removed instead of handing over their data.'),
  nodes: rows({
    node: text(),
    progress: orNull(ProgressJson, 'Null if the node did not respond.'),
  }),
  warnings: texts('What members cannot finish for lack of space or of another member, and what to do.'),
})

export const MemberPlanJson = Type.Object({
  replicationFactors: listOf(
    integer(),
    'The replication factors that buckets use. The counts of replicas are summed over them.',
  ),
  homesMoved: integer('Partition replicas that move to another member.'),
  homes: count('Partition replicas in total.'),
  quorumsAtRisk: integer(
    'Partitions that are missing a majority of their primary replicas, or enough of them that an acknowledged write may exist only on the missing ones.',
  ),
  away: texts(
    'The members that those partitions are missing: unreachable, rebuilding, resyncing, or about to be removed.',
  ),
  unsynced: texts(
    'For a removal, the members that are not known to have synced with the others since the removed one was last heard from. Unless it is empty, a disk that is lost during the removal can take the last copy of a write.',
  ),
  setsOff: rows(
    { member: text(), with: text(), change: oneOf(['leave', 'remove']) },
    'The pending replacements that the change carries out as well. Any change sets off the `remove` of a member that has been dead since its replacement was requested, even if the new node has not joined. All figures include them.',
  ),
  lacksRoom: rows(
    { member: text(), resource: oneOf(['disk', 'memory']), bytes: count('An estimate of what it lacks.') },
    'The members that would exceed a budget, as far as they have answered. Unless it is empty, a leave or a change of weight or zone is refused with `no-room`, or needs `force`.',
  ),
  warnings: optional(
    texts('Present if members lack room for the change, or if it was accepted but waits for an unreachable member.'),
  ),
  needsForce: flag(
    'Whether the change is refused with `quorum-at-risk`. A removal can be forced; any other change needs the removals in `setsOff` to be cancelled or forced first.',
  ),
  members: rows({ name: text(), before: count(), after: count() }),
})

export const RingJson = Type.Object({
  ring: integer('The ring version, as in receipts.'),
  partitions: count(),
  n: integer('The replication factor of the preference lists.'),
  members: rows({
    name: text(),
    primary: integer('Partitions whose preference list starts with this member.'),
    owned: integer('Partitions for which this member is a primary replica.'),
  }),
  preferenceLists: listOf(listOf(count()), 'Each partition’s primary replicas in order, as indexes into `members`.'),
})

export const PlacementJson = Type.Object({
  hash: text('16 hexadecimal digits.'),
  partition: count(),
  ring: integer('The ring version, as in receipts.'),
  preferenceList: texts('The primary replicas, in order.'),
  fallbacks: texts(),
  lowestW: optional(
    count('Only after `w` was raised, until all members have synced: the earlier W that still counts.'),
  ),
  replicas: rows({
    node: text(),
    state: oneOf(['reachable', 'unreachable', 'filling']),
  }),
})

export const HintsJson = Type.Object({
  hints: count(),
  bytes: count(),
  bytesMax: integer('The limit on hint storage. At the limit this node stops acting as a fallback.'),
  targets: rows({
    node: text(),
    hints: count(),
    bytes: count(),
    oldestMs: Type.Number({ minimum: 0, description: 'The age of the oldest hint.' }),
    reachable: flag(),
  }),
})

const repairFields = {
  running: flag(),
  rounds: count(),
  filling: integer('Partitions that this node is still bootstrapping.'),
  resyncingWith: texts('After an unclean shutdown, the members that this node has not synced with yet.'),
  comparisons: count('Anti-entropy syncs.'),
  keysRepaired: count(),
  bytesSent: count(),
  bytesReceived: count(),
  readRepairs: count(),
  collected: count('Purged tombstones and expired versions.'),
  oldestComparisonMs: orNull(
    number(),
    'Time since the last round with the least recently synced member, or null if there is no other member.',
  ),
  roundFailures: integer('Rounds with one peer that ended with an error.'),
  peers: rows({
    node: text(),
    lastRoundMs: orNull(number(), 'Null if no round has succeeded yet.'),
    differing: count(),
    error: orNull(text(), 'Why the last round failed, or null if it succeeded.'),
  }),
  lastError: orNull(text(), 'The most recent round error, with the peer’s name.'),
}
export const RepairJson = Type.Object(repairFields)
export const RepairDoneJson = Type.Object({
  ...repairFields,
  failed: texts('The failures of the requested round, each as `node: reason`.'),
})

const processJson = Type.Object(
  {
    rssBytes: count('Resident set size.'),
    heapUsedBytes: count('Used V8 heap.'),
    heapTotalBytes: count('Total V8 heap, including free space.'),
    externalBytes: count('Memory outside the V8 heap, including array buffers.'),
    arrayBuffersBytes: count('Memory in array buffers.'),
    eventLoopDelaySeconds: Type.Object(
      {
        bounds: listOf(number(), 'Upper bounds, ascending.'),
        counts: listOf(count(), 'The count in each bucket (not cumulative). The last bucket is above all bounds.'),
        count: count(),
        sum: number(),
      },
      {
        description:
          'A histogram of how late a 10 ms timer fired, since the process started. Subtract two readings to get the histogram of the interval between them.',
      },
    ),
  },
  { description: 'The process that the node runs in.' },
)

export const StatsJson = Type.Object(
  { node: text('The node that answered.'), process: processJson },
  {
    additionalProperties: Type.Unknown(),
    description: 'Gauges and counters by area (storage, links, repair, …). Their names may change between releases.',
  },
)

/** The fields of `/v1/stats` that Quorate itself reads. They may change, so the API does not describe them. */
export interface NodeStats {
  readonly [area: string]: unknown
  readonly storage: {
    readonly bytes: number
    readonly memory: Counts<'bytesMax' | 'residentBytes' | 'dataBytes'>
    readonly values: ValueStats
  }
  readonly buckets: readonly { readonly name: string; readonly evicted?: number }[]
}
export type ValueStats = Counts<'onDisk' | 'liveBytes' | 'deadBytes' | 'unreadable' | 'damagedFiles'> &
  Counts<'scrubbedBytes' | 'repaired' | 'scrubsRequested' | 'scrubsFinished'>
type Counts<Name extends string> = Readonly<Record<Name, number>>

export const HealthJson = Type.Object({
  status: Type.Literal('alive'),
  node: text(),
  version: text(),
  recovered: flag('Whether the node has finished reading its data directory and accepts peer connections.'),
  clusterFingerprint: orNull(
    text(),
    'The first 16 hex digits of the SHA-256 of the cluster’s `id`, or null before the node is in a cluster. A client compares it before it sends its token to an advertised address.',
  ),
})

export const ReadyJson = Type.Object({ status: Type.Literal('ready'), node: text() })

const usage = (used: string, limit: string) => Type.Object({ usedBytes: number(used), bytesMax: number(limit) })

const vitalsJson = Type.Object({
  atMs: count('The member’s monotonic clock. Divide the growth of a counter by the growth of this to get a rate.'),
  notReady: orNull(text(), 'Why the member is not ready for clients, or null if it is.'),
  notReadyCode: optional(
    oneOf(
      ['starting', 'stopping', 'leaving', 'clock-off', 'other'],
      'With `notReady`: the kind of reason, for programs.',
    ),
  ),
  full: orNull(text(), 'The limits that make it refuse writes, separated by commas, or null.'),
  keys: count('The keys of which it stores a replica, tombstones included.'),
  memory: usage('Resident memory.', 'The memory budget.'),
  evictableBytes: count(
    'The part of the used memory that is given up when it is needed: by eviction, or by moving values to disk.',
  ),
  disk: orNull(
    usage('The size of the data directory.', 'The size that its budget and file system allow, or 0 if unknown.'),
    'Null if the member keeps nothing on disk.',
  ),
  unreachable: texts('The members to which it has no working link.'),
  hints: rows({
    node: text(),
    hints: count('How many it holds for that node.'),
    bytes: count('Their size.'),
    oldestMs: count('The age of the oldest.'),
  }),
  repair: Type.Object({
    running: flag(),
    keysRepaired: count('Keys repaired by anti-entropy.'),
    readRepairs: count('Keys repaired by reads.'),
    oldestSyncMs: orNull(number(), 'Time since the round with the least recently synced member.'),
    error: orNull(text(), 'Why the last round with a reachable member failed, or null.'),
  }),
  traffic: Type.Object(
    {
      reads: count('HTTP reads and listings.'),
      writes: count('Other HTTP requests on a key.'),
      batches: count('Batches. Each counts once.'),
      redis: count('Redis commands.'),
      failed: count('Requests and batch operations with a 5xx status, and Redis replies of TRYAGAIN, UNKNOWN or OOM.'),
      shed: count('HTTP requests and batch operations that were refused with 429.'),
      latency: listOf(
        integer(),
        'The requests in each bucket of `latencyBounds` (not cumulative), then those above all bounds. Listings are left out.',
      ),
    },
    { description: 'The client requests that the member has served since it started.' },
  ),
})

const refusedCommandJson = Type.Object({
  command: text('Its name in lower case, such as `lpush` or `client|tracking`, or `other`.'),
  count: count('How often the member has refused it since it started.'),
  reason: text('The latest error, without the arguments that it quoted.'),
})

const levelJson = Type.Union([integer(), oneOf(['one', 'quorum', 'all'])])

export const OverviewJson = Type.Object({
  node: text('The node that answered.'),
  dev: flag('Whether that node serves the routes under /v1/dev.'),
  latencyBounds: listOf(number(), 'Upper bounds in seconds, ascending.'),
  cluster: ClusterJson,
  buckets: rows(
    { name: text(), settings: Type.Object({ n: integer(), r: levelJson, w: levelJson, conflict: text() }) },
    'All configured buckets, with the settings that decide their quorums.',
  ),
  reports: rows({
    name: text(),
    vitals: orNull(vitalsJson, 'Null if the member did not answer.'),
    progress: orNull(ProgressJson, 'As in /v1/transfers. Null if the member did not answer.'),
    complete: Type.Optional(flag('False while it rebuilds or resyncs its data, or if it did not answer.')),
    refused: Type.Optional(listOf(refusedCommandJson, 'The 50 Redis commands that it refused last.')),
  }),
  events: rows(
    {
      atMs: count('When the node noticed the event, in milliseconds since the Unix epoch.'),
      kind: oneOf(['started', 'down', 'up', 'membership', 'bucket', 'repair', 'alert', 'cleared']),
      member: orNull(text(), 'The member that the event is about, or null.'),
      text: text('For people; its wording may change. A `cleared` event repeats the text of its `alert`.'),
    },
    'The latest 200 events that the answering node has seen since it started, oldest first.',
  ),
})

export const HotKeysJson = Type.Object({
  keys: rows(
    {
      bucket: text(),
      key: text(),
      readsPerSecond: number(),
      writesPerSecond: number('All requests that may change the key.'),
    },
    'Hottest first, by reads plus writes. Only keys of buckets that the token may read.',
  ),
  unreported: texts('Members whose requests are not counted, because they did not answer.'),
})

export const BucketSizeJson = Type.Object({
  keys: orNull(integer(), 'The keys that have a value. Null if no member could report.'),
  bytes: orNull(integer(), 'One copy of the keys and values, as `quotaBytes` counts them.'),
  heldBytes: Type.Optional(
    integer('With a quota: what one copy takes as it is stored, deleted and expired keys included.'),
  ),
  deletedBytes: Type.Optional(integer('With a quota: the part of `heldBytes` that deleted and expired keys take.')),
  ceilingBytes: Type.Optional(integer('With a quota: the `heldBytes` from which no key may grow.')),
  unreported: texts('Members that are left out: they did not answer or are still receiving data.'),
})

export const WhoamiJson = Type.Object({
  name: orNull(text(), 'The token’s name. Null if authentication is off.'),
  scopes: texts('The token’s scopes. `["admin"]` if authentication is off.'),
  authentication: flag('Whether this node requires tokens.'),
})

export const RedisJson = Type.Object({
  databases: rows({ number: integer(), bucket: text() }, 'The bucket of each database that the token may read.'),
  cache: flag('Whether the first write to a database creates a cache instead of an atomic bucket.'),
  valueBytesMax: count('The largest value that this node takes.'),
})

const MemberLinksJson = Type.Object({
  name: text(),
  cut: texts('The members whose links it has been told to cut. It forgets them when it restarts.'),
  delayMs: number(),
  dropRate: number(),
  unreachable: texts('The members to which it has no working link. A cut appears here after the failure timeout.'),
  hints: rows({ node: text(), hints: integer() }, 'How many hints it holds for each other member.'),
})
export const LinksJson = Type.Object({
  members: listOf(MemberLinksJson),
  unreached: texts('The members that did not answer, because they are down or not in dev mode.'),
})

export const DevRepairJson = Type.Object({
  handoff: flag('False while hinted handoff is paused on the answering node.'),
  antiEntropy: flag('False while anti-entropy is paused on the answering node.'),
  syncing: optional(flag('Whether a round of anti-entropy is in progress on the answering node.')),
  members: rows({ name: text(), handoff: flag(), antiEntropy: flag() }),
  unreached: texts('The members that did not answer, because they are down or not in dev mode.'),
})

export const ReplicaCopyJson = Type.Object({
  node: text('The node that answered.'),
  versions: texts('The versions of the key on this node, including tombstones.'),
  dots: optional(texts('The same versions as dots in words, as in Quorate-Dot.')),
  partition: count('The partition of the key.'),
  keys: count('The keys in this node’s Merkle tree of the partition, of all buckets with the same `n`.'),
  clock: text('A digest of the partition clock, which records the writes that this node has received.'),
  root: text('The root of the Merkle tree, which covers the versions that this node holds.'),
  walk: optional(
    Type.Object(
      {
        peer: text('The replica with the other tree.'),
        differing: listOf(listOf(count()), 'The branches (of 16) that differed, and then the leaves (of 256).'),
        digests: count('The digests that were compared.'),
        records: count('The records that were fetched.'),
        repaired: count('The records that changed on this node.'),
      },
      {
        description: 'The latest walk that repaired the partition, since the node started or was told to lose a copy.',
      },
    ),
  ),
})

export type BucketSize = Shape<typeof BucketSizeJson>
export type LossStatus = Shape<typeof LossJson>
export type AcceptedLosses = Shape<typeof AcceptedLossesJson>
export type ClusterStatus = Shape<typeof ClusterJson>
export type MemberStatus = ClusterStatus['members'][number]
export type Removal = ClusterStatus['removals'][number]
export type MemberPlan = Shape<typeof MemberPlanJson>
export type RefusedCommand = Shape<typeof refusedCommandJson>
export type RedisSettings = Shape<typeof RedisJson>
export type Pace = Shape<typeof paceJson>
export type Progress = Shape<typeof ProgressJson>
export type TransfersStatus = Shape<typeof TransfersJson>
export type RingStatus = Shape<typeof RingJson>
export type KeyPlacement = Shape<typeof PlacementJson>
export type HintStatus = Shape<typeof HintsJson>
export type RepairStatus = Shape<typeof RepairJson>
export type RepairOutcome = Shape<typeof RepairDoneJson>
export type ProcessMetrics = Shape<typeof processJson>
export type Vitals = Shape<typeof vitalsJson>
export type NotReadyCode = NonNullable<Vitals['notReadyCode']>
export type Overview = Shape<typeof OverviewJson>
export type MemberReport = Overview['reports'][number]
export type ClusterEvent = Overview['events'][number]
export type HotKeyReport = Shape<typeof HotKeysJson>
export type Health = Shape<typeof HealthJson>
export type Readiness = Shape<typeof ReadyJson>
export type Identity = Shape<typeof WhoamiJson>
export type DevRepairStatus = Shape<typeof DevRepairJson>
export type ReplicaCopy = Shape<typeof ReplicaCopyJson>
export type Links = Shape<typeof LinksJson>

// The interface that a running node offers to its HTTP server and to tests.
//
// The status, plan and placement types are sent as JSON unchanged, so their field names and string values are public.
// In them, `home` means primary replica, `filling` bootstrapping, `comparison` an anti-entropy round with one peer, and
// `collected` purged.

import type { Sealer } from '../core/causality/context-token.ts'
import type { Change } from '../core/membership/changes.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import type { BucketState } from '../cluster/bucket-catalog.ts'
import type { BucketDeletion } from '../cluster/bucket-deletion.ts'
import type { ReachableFrom } from '../cluster/reachability.ts'
import type { Coordinator } from '../coordinator/calls.ts'
import type { UpgradeRequired } from '../coordinator/operations.ts'
import type { KeyRate } from '../protocol/messages.ts'
import type { Vitals } from '../protocol/vitals-messages.ts'

export interface MemberStatus {
  readonly name: string
  readonly storage: string
  readonly peerAddress: string
  readonly clientAddress: string
  /** `clientAddress` with its scheme. A member that has never connected is assumed to use this node's. */
  readonly clientUrl: string
  /** Whether this node's link to the member is encrypted. Null if there is no link. */
  readonly linkEncrypted: boolean | null
  readonly zone: string | null
  readonly weight: number
  readonly status: 'alive' | 'unreachable' | 'filling' | 'joining' | 'leaving' | 'self'
  /**
   * Who can reach the member: this node (`here`), only other members (`others`) or none (`nowhere`). `unknown` while
   * probing.
   */
  readonly reachableFrom: ReachableFrom
  /**
   * The time since its last message: 0 for this node, null if there was none. Idle members are probed in turn, so this
   * can be long.
   */
  readonly lastHeartbeatMs: number | null
  /** The number of partitions for which it is a primary replica, at the default N. */
  readonly ownedPartitions: number
  /** The software version that it last reported, or null if it has never connected. */
  readonly version: string | null
  /** The feature level that it last advertised; 0 if it advertises none or has never connected. */
  readonly featureLevel: number
}

export interface ClusterStatus {
  readonly id: string
  readonly name: string
  readonly partitions: number
  /** The lowest feature level of all members. */
  readonly featureLevel: number
  readonly members: readonly MemberStatus[]
  /** The membership change in progress, or null. */
  readonly change: MemberChange | null
  /** Members that will leave as soon as their named replacement joins. */
  readonly replacements: readonly { readonly member: string; readonly with: string }[]
}

export interface MemberChange {
  /**
   * `gathering`: data is streaming to the new primaries. `switching`: cutover, in which all members switch to the new
   * ring layout.
   */
  readonly step: 'gathering' | 'switching'
  readonly joining: readonly string[]
  readonly leaving: readonly string[]
  /** The members that have not acknowledged this step yet. */
  readonly waitingFor: readonly string[]
}

/**
 * The predicted effect of a membership change. `homes` counts partition replicas, and `homesMoved` those that would
 * move.
 */
export interface MemberPlan {
  /** The replication factors in use. Each has its own partitions, and all counts are summed over them. */
  readonly replicationFactors: readonly number[]
  readonly homesMoved: number
  readonly homes: number
  /**
   * Partitions with so many primaries unreachable or removed that an acknowledged write may be lost, or no majority is
   * left.
   */
  readonly quorumsAtRisk: number
  /** The unreachable or removed primaries of those partitions. */
  readonly away: readonly string[]
  /** The change is refused unless the operator forces it, confirming that the members are permanently dead. */
  readonly needsForce: boolean
  /** The number of partition replicas on each member, before and after the change. */
  readonly members: readonly { readonly name: string; readonly before: number; readonly after: number }[]
}

/** A node's progress in receiving and dropping partitions. */
export interface Progress {
  /** The partitions still bootstrapping, and those completed since the last membership change began. */
  readonly open: number
  readonly done: number
  /** The keys and bytes received. */
  readonly keys: number
  readonly bytes: number
  /** The partitions that remain to be dropped because they have moved to other members. */
  readonly leaving: number
}

export interface TransfersStatus extends Pick<ClusterStatus, 'change' | 'replacements'> {
  /** `progress` is null if the node did not answer. */
  readonly nodes: readonly { readonly node: string; readonly progress: Progress | null }[]
}

export type MembersOutcome =
  | { readonly type: 'ok'; readonly plan: MemberPlan }
  | { readonly type: 'unknown-member'; readonly name: string }
  /** The change has an invalid member name or zone. */
  | { readonly type: 'bad-change'; readonly name: string }
  /**
   * `stays` names a member that could not be removed even by force. If it is null, `partitions` would lose too many
   * primaries.
   */
  | { readonly type: 'quorum-at-risk'; readonly partitions: number; readonly stays: string | null }
  | { readonly type: 'not-serving'; readonly detail: string }

export interface KeyPlacement {
  /** 16 hex digits. */
  readonly hash: string
  readonly partition: number
  /** The ring version, as in receipts. */
  readonly ring: number
  readonly preferenceList: readonly string[]
  readonly fallbacks: readonly string[]
  readonly replicas: readonly { readonly node: string; readonly state: 'reachable' | 'unreachable' | 'filling' }[]
}

export interface RingStatus {
  readonly partitions: number
  readonly n: number
  readonly members: readonly { readonly name: string; readonly primary: number; readonly owned: number }[]
  /** The preference list of each partition, as indexes into `members`. */
  readonly preferenceLists: readonly (readonly number[])[]
}

export interface HintStatus {
  readonly hints: number
  readonly bytes: number
  readonly bytesMax: number
  readonly targets: readonly {
    readonly node: string
    readonly hints: number
    readonly bytes: number
    /** The age of the oldest hint. */
    readonly oldestMs: number
    readonly reachable: boolean
  }[]
}

export interface HotKeyReport {
  /** Hottest first. */
  readonly keys: readonly KeyRate[]
  /** The members whose requests are missing from the rates: they did not answer, or have feature level 0. */
  readonly unreported: readonly string[]
}

export interface MemberReport {
  readonly name: string
  /** Null if the member did not answer, or has feature level 0. */
  readonly vitals: Vitals | null
  /** Null if the member did not answer. */
  readonly progress: Progress | null
}

export interface Overview {
  readonly cluster: ClusterStatus
  readonly reports: readonly MemberReport[]
}

export interface RepairStatus {
  readonly running: boolean
  readonly rounds: number
  /** The number of local partitions that are still bootstrapping. */
  readonly filling: number
  /** After an unclean shutdown, the members that this node has not synced with yet. */
  readonly resyncingWith: readonly string[]
  readonly comparisons: number
  readonly keysRepaired: number
  /** The size of all anti-entropy requests and replies, whichever node started the sync. */
  readonly bytesSent: number
  readonly bytesReceived: number
  readonly readRepairs: number
  readonly collected: number
  /**
   * The longest time since a successful round with any one member. For a member without one, the time since this node
   * began to serve. Null if there is no other member.
   */
  readonly oldestComparisonMs: number | null
  /** The number of rounds with a peer that ended in an error. */
  readonly roundFailures: number
  readonly peers: readonly {
    readonly node: string
    /** The time since the last successful round, or null if there was none. */
    readonly lastRoundMs: number | null
    readonly differing: number
    /** Why the last round failed, or null if it succeeded. */
    readonly error: string | null
  }[]
  /** The most recent of those errors, prefixed with the peer's name. */
  readonly lastError: string | null
}

export interface RepairOutcome extends RepairStatus {
  /** The failures in the requested round, each as `node: reason`. */
  readonly failed: readonly string[]
}

export type { BucketState }

export interface ListedBucket extends BucketState {
  readonly name: string
}

export type AllBuckets =
  /** `more` is true if unconfigured buckets were left out because there are too many. */
  | { readonly type: 'ok'; readonly buckets: readonly ListedBucket[]; readonly more: boolean }
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }
  | { readonly type: 'not-serving'; readonly detail: string }
  | UpgradeRequired

export type DeleteBucketOutcome = BucketDeletion | { readonly type: 'not-serving'; readonly detail: string }

export type BucketOutcome =
  | { readonly type: 'ok'; readonly settings: BucketSettings }
  | { readonly type: 'precondition-failed'; readonly current: BucketState }
  | { readonly type: 'bucket-fixed'; readonly property: string }
  /** The changes contradict those of a concurrent request. */
  | { readonly type: 'contradictory'; readonly detail: string }
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }
  | { readonly type: 'not-serving'; readonly detail: string }
  | UpgradeRequired

export type RevisionFloorOutcome =
  | { readonly type: 'ok'; readonly floor: number }
  | Extract<BucketOutcome, { readonly type: 'members-unreachable' | 'not-serving' | 'upgrade-required' }>

export interface DevLinks {
  readonly cut: readonly (readonly [string, string])[]
  readonly delayMs: number
  readonly dropRate: number
}

export type Readiness =
  | { readonly ready: true }
  /** `finishes` is true if the node is shutting down but still serves requests that had begun to arrive. */
  | { readonly ready: false; readonly reason: string; readonly finishes?: boolean }

export interface NodeApi {
  readonly name: string
  readonly version: string
  readonly coordinator: Coordinator
  /** Runs `flush` after the I/O of this turn of the event loop, and before the links send. */
  endOfTurn(flush: () => void): void
  /** A power of two that no value on this node exceeds, and at least 64 KiB. */
  readonly largestValueBytes: number
  /** Known once the cluster is formed (`ready`). */
  readonly clusterId: string | null
  readonly sealer: Sealer
  /** Whether the storage has been recovered from disk, so that peers can connect. */
  readonly isRecovered: boolean
  /**
   * The node is ready once it has joined, unless it is draining or its clock or disk is faulty. Otherwise gives a
   * readable reason.
   */
  readiness(): Readiness
  listBuckets(): readonly ListedBucket[]
  /** Like `listBuckets`, but also asks each member for the unconfigured buckets that it holds keys of. */
  listAllBuckets(): Promise<AllBuckets>
  getBucket(bucket: string): BucketState
  /** Predicts the effect of membership changes, and starts them if `isMade`. */
  changeMembers(changes: readonly Change[], isMade: boolean): Promise<MembersOutcome>
  /** Changes a bucket's settings, provided that the current state satisfies `precondition`. */
  putBucket(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition?: (current: BucketState) => boolean,
  ): Promise<BucketOutcome>
  /** Deletes a bucket's keys and settings on all members, provided that its state satisfies `precondition`. */
  deleteBucket(bucket: string, precondition?: (current: BucketState) => boolean): Promise<DeleteBucketOutcome>
  /** Like `deleteBucket`, but keeps the settings. */
  clearBucket(bucket: string, precondition?: (current: BucketState) => boolean): Promise<DeleteBucketOutcome>
  /**
   * A number at or above every revision that the reachable members know. With `raiseTo`, all keys that are created later get
   * higher revisions than that, which needs every member.
   */
  revisionFloor(raiseTo?: number): Promise<RevisionFloorOutcome>
  /** The cluster status from this node's own knowledge. */
  cluster(): ClusterStatus
  /** Like `cluster`, but also asks each member whether it is bootstrapping. */
  pollCluster(): Promise<ClusterStatus>
  ring(n?: number): RingStatus
  /** A key's placement from this node's own knowledge. */
  place(bucket: string, key: string): KeyPlacement
  /** Like `place`, but also asks each replica whether the key's partition is bootstrapping. */
  pollPlacement(bucket: string, key: string): Promise<KeyPlacement>
  /** Asks every member for its progress in the current membership change. */
  transfers(): Promise<TransfersStatus>
  hints(): HintStatus
  /** Asks every member for the keys that were requested most through it. */
  hotKeys(): Promise<HotKeyReport>
  /** Asks every reachable member for its vital signs. */
  overview(): Promise<Overview>
  repairStatus(): RepairStatus
  /** Runs an anti-entropy round with every reachable peer now, and resolves with the status afterwards. */
  repairNow(): Promise<RepairOutcome>
  /** The other known members, and whether each is reachable. */
  peers(): readonly { readonly name: string; readonly reachable: boolean }[]
  /** Gauges and counters for /v1/stats, as plain JSON grouped by area. */
  stats(): Record<string, unknown>
  /** Injects network faults. Null unless the node runs in dev mode. */
  readonly devLinks: ((links: DevLinks) => void) | null
  /** This node's clock, for HTTP dates and TTLs. */
  nowMs(): number
}

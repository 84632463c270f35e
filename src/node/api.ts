// What a running node offers to its own HTTP server (and to tests): the one surface above node/. Types only.
// The status, plan and placement types are sent as JSON as they stand, so their field names and string values are public.

import type { Sealer } from '../core/causality/context-token.ts'
import type { Change } from '../core/membership/changes.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import type { ReachableFrom } from '../cluster/reachability.ts'
import type { Coordinator } from '../coordinator/operations.ts'

export interface MemberStatus {
  readonly name: string
  readonly storage: string
  readonly peerAddress: string
  readonly clientAddress: string
  readonly zone: string | null
  readonly weight: number
  readonly status: 'alive' | 'unreachable' | 'filling' | 'joining' | 'leaving' | 'self'
  /** `here`: by this node. `others`: only by others, as far as they say. `nowhere`: by nobody. `unknown`: it is being found out. */
  readonly reachableFrom: ReachableFrom
  /** Milliseconds since it was last heard; 0 for this node; null: never. Where all is quiet members are asked in turn. */
  readonly lastHeartbeatMs: number | null
  /** (partition, N=default) pairs that it is a home of. */
  readonly ownedPartitions: number
  /** Of the software there, as it last said; null: never heard. */
  readonly version: string | null
  /** The feature level that it last advertised; 0 if it advertises none or was never heard. */
  readonly featureLevel: number
}

export interface ClusterStatus {
  readonly id: string
  readonly name: string
  readonly partitions: number
  /** The lowest feature level of all members. */
  readonly featureLevel: number
  readonly members: readonly MemberStatus[]
  /** What is under way; null: nothing. */
  readonly change: MemberChange | null
  /** Members that go as soon as a newcomer is here who takes their place. */
  readonly replacements: readonly { readonly member: string; readonly with: string }[]
}

export interface MemberChange {
  /** `gathering`: the new homes are getting what they lack. `switching`: they have it, and everybody is being told. */
  readonly step: 'gathering' | 'switching'
  readonly joining: readonly string[]
  readonly leaving: readonly string[]
  /** Members whose word is still missing for this step. */
  readonly waitingFor: readonly string[]
}

/** What a change would come to. A home is one copy of one partition; each replication factor has partitions of its own. */
export interface MemberPlan {
  /** That some bucket uses: all figures are of these together. */
  readonly replicationFactors: readonly number[]
  readonly homesMoved: number
  readonly homes: number
  /** Partitions of which so many homes are away, or would be gone, that nobody else may hold what was acknowledged, or no majority is left. */
  readonly quorumsAtRisk: number
  /** Whom these lack. */
  readonly away: readonly string[]
  /** It is refused unless whoever asks says that the members are dead for good. */
  readonly needsForce: boolean
  /** Homes of each. */
  readonly members: readonly { readonly name: string; readonly before: number; readonly after: number }[]
}

/** How far a node is with what is to be with it, and what is no more. */
export interface Progress {
  /** Partitions that are not complete yet, and those that have become so since the members last began to change. */
  readonly open: number
  readonly done: number
  /** What came with them. */
  readonly keys: number
  readonly bytes: number
  /** Partitions that are being removed, since their place is elsewhere. */
  readonly leaving: number
}

export interface TransfersStatus extends Pick<ClusterStatus, 'change' | 'replacements'> {
  /** Null: it did not say. */
  readonly nodes: readonly { readonly node: string; readonly progress: Progress | null }[]
}

export type MembersOutcome =
  | { readonly type: 'ok'; readonly plan: MemberPlan }
  | { readonly type: 'unknown-member'; readonly name: string }
  /** No name of a member, or no zone. */
  | { readonly type: 'bad-change'; readonly name: string }
  /** `stays`: who would not go for all that; null: so many partitions would lack too many of their homes. */
  | { readonly type: 'quorum-at-risk'; readonly partitions: number; readonly stays: string | null }
  | { readonly type: 'not-serving'; readonly detail: string }

export interface KeyPlacement {
  /** 16 hex digits. */
  readonly hash: string
  readonly partition: number
  /** Version of the ring that places it so, as in receipts. */
  readonly ring: number
  readonly preferenceList: readonly string[]
  readonly fallbacks: readonly string[]
  readonly replicas: readonly { readonly node: string; readonly state: 'reachable' | 'unreachable' | 'filling' }[]
}

export interface RingStatus {
  readonly partitions: number
  readonly n: number
  readonly members: readonly { readonly name: string; readonly primary: number; readonly owned: number }[]
  /** For each partition its preference list, as indexes into `members`. */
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
    /** Age of the oldest. */
    readonly oldestMs: number
    readonly reachable: boolean
  }[]
}

export interface RepairStatus {
  readonly running: boolean
  readonly rounds: number
  /** Partitions of this node's storage that are not complete yet. */
  readonly filling: number
  readonly comparisons: number
  readonly keysRepaired: number
  /** All bytes of anti-entropy frames, both directions. */
  readonly bytesSent: number
  readonly bytesReceived: number
  readonly readRepairs: number
  readonly collected: number
  /**
   * Age of the last round with the member that was compared longest ago, in ms; one that never was counts from when this node began to
   * serve. Null: there is no other member.
   */
  readonly oldestComparisonMs: number | null
  /** Rounds with one peer that ended with an error. */
  readonly roundFailures: number
  readonly peers: readonly {
    readonly node: string
    /** Null: no round went through yet. */
    readonly lastRoundMs: number | null
    readonly differing: number
    /** Why the last round failed; null: it went through. */
    readonly error: string | null
  }[]
  /** The newest of those errors, with the peer's name. */
  readonly lastError: string | null
}

export interface RepairOutcome extends RepairStatus {
  /** What failed in the round that was asked for: `node: why`. */
  readonly failed: readonly string[]
}

export interface BucketState {
  readonly settings: BucketSettings
  /** False: the settings are the cluster's defaults. */
  readonly configured: boolean
}

export type BucketOutcome =
  | { readonly type: 'ok'; readonly settings: BucketSettings }
  | { readonly type: 'precondition-failed'; readonly current: BucketState }
  | { readonly type: 'bucket-fixed'; readonly property: string }
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }
  | { readonly type: 'not-serving'; readonly detail: string }

export interface DevLinks {
  readonly cut: readonly (readonly [string, string])[]
  readonly delayMs: number
  readonly dropRate: number
}

export type Readiness =
  | { readonly ready: true }
  /** `finishes`: it is about to end, and takes what its clients had begun before. */
  | { readonly ready: false; readonly reason: string; readonly finishes?: boolean }

export interface NodeApi {
  readonly name: string
  readonly version: string
  readonly coordinator: Coordinator
  /** Known once the cluster is formed (`ready`). */
  readonly clusterId: string | null
  readonly sealer: Sealer
  /** It has read what its disk holds, so that others can reach it. */
  readonly isRecovered: boolean
  /** Serving: it has joined, is not draining, its clock and disk are fine. Otherwise why not, in words. */
  readiness(): Readiness
  listBuckets(): readonly { readonly name: string; readonly settings: BucketSettings; readonly configured: boolean }[]
  getBucket(bucket: string): BucketState
  /** What these changes of members would come to; with `isMade` they are also begun. */
  changeMembers(changes: readonly Change[], isMade: boolean): Promise<MembersOutcome>
  /** The change is made only on top of a state that satisfies `precondition`. */
  putBucket(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition?: (current: BucketState) => boolean,
  ): Promise<BucketOutcome>
  /** As this node knows it, without asking anybody. */
  cluster(): ClusterStatus
  /** And who lacks what it is to hold, by each one's own word. */
  pollCluster(): Promise<ClusterStatus>
  ring(n?: number): RingStatus
  /** As this node knows it, without asking anybody. */
  place(bucket: string, key: string): KeyPlacement
  /** And which replica counts in no read, by each one's own word. */
  pollPlacement(bucket: string, key: string): Promise<KeyPlacement>
  /** What moves between the members, by each one's own word. */
  transfers(): Promise<TransfersStatus>
  hints(): HintStatus
  repairStatus(): RepairStatus
  /** Starts a round with every reachable peer now; resolves with the status after it. */
  repairNow(): Promise<RepairOutcome>
  /** The other members, as far as they are known, and whether each is heard now. */
  peers(): readonly { readonly name: string; readonly reachable: boolean }[]
  /** Free-form gauges and counters by area, for /v1/stats; plain JSON. */
  stats(): Record<string, unknown>
  /** Only in dev. */
  readonly devLinks: ((links: DevLinks) => void) | null
  /** This node's clock, for HTTP dates and TTLs. */
  nowMs(): number
}

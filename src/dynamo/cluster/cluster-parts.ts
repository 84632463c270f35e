// The components of this module that call each other through link hooks, request handlers and membership changes.

import type { FailureDetector } from '../../core/membership/failure-detector.ts'
import type { PeerLinks } from '../link/links.ts'
import type { BucketRegistry } from './buckets/bucket-registry.ts'
import type { DiskHistory } from './disks/disk-history.ts'
import type { DiskWatermarks } from './disks/disk-watermarks.ts'
import type { FeatureLevels } from './feature-levels.ts'
import type { Gossip } from './gossip/gossip.ts'
import type { Intents } from './intents.ts'
import type { LostCluster } from './members/lost-cluster.ts'
import type { Membership } from './members/membership.ts'
import type { OlderPeers } from './members/older-peers.ts'
import type { PeerClocks } from './clocks/peer-clocks.ts'
import type { MissedRollovers } from './buckets/missed-rollovers.ts'
import type { Placements } from './placements.ts'
import type { PushPullSync } from './gossip/push-pull-sync.ts'
import type { RaisedQuorums } from './buckets/raised-quorums.ts'
import type { Reachability } from './gossip/reachability.ts'
import type { RefusedJoin } from './members/refused-join.ts'
import type { RemovedMembers } from './removed-members.ts'
import type { ReturningMembers } from './members/returning-members.ts'
import type { DiskVerdictGossip } from './disks/disk-verdict-gossip.ts'

export interface ClusterParts {
  readonly links: PeerLinks
  readonly peerClocks: PeerClocks
  readonly detector: FailureDetector
  readonly reachability: Reachability
  readonly diskHistory: DiskHistory
  readonly diskWatermarks: DiskWatermarks
  readonly diskVerdictGossip: DiskVerdictGossip
  readonly featureLevels: FeatureLevels
  readonly lostCluster: LostCluster
  readonly refusedJoin: RefusedJoin
  readonly olderPeers: OlderPeers
  readonly membership: Membership
  readonly intents: Intents
  readonly placements: Placements
  readonly buckets: BucketRegistry
  readonly pushPull: PushPullSync
  readonly missedRollovers: MissedRollovers
  readonly gossip: Gossip
  readonly removedMembers: RemovedMembers
  readonly raisedQuorums: RaisedQuorums
  readonly returns: ReturningMembers
}

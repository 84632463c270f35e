// The types of all peer requests and replies, and of the frames that carry them. Binary fields hold formats defined in
// `core` (key states, dot sets, clocks) and are opaque here. The wire layout is in `message-table.ts`.
// Invariant: the meaning of a message never changes; a new meaning needs a new type and a new protocol version.

import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import type { Pace } from '../schemas/status.ts'
import type {
  AcceptReply,
  AcceptRequest,
  AttemptReply,
  AttemptRequest,
  CommandReply,
  CommandRequest,
  FloorReply,
  FloorRequest,
  PrepareReply,
  PrepareRequest,
} from './atomic-messages.ts'
import type {
  AtomicBatchReply,
  AtomicBatchRequest,
  ReadBatchReply,
  ReadBatchRequest,
  WriteBatchReply,
  WriteBatchRequest,
  BatchType,
} from './batch-messages.ts'
import type { RepairSwitchesReply, RepairSwitchesRequest } from './dev-messages.ts'
import type { RunPosition, VerdictsReply, VerdictsRequest } from './history-messages.ts'
import type { IncrementReply, IncrementRequest, SurveyReply, SurveyRequest } from './increment-messages.ts'
import type { ReadReply, ReadRequest, WriteReply, WriteRequest } from './key-messages.ts'
import type { ListReply, ListRequest, ScanReply, ScanRequest } from './listing-messages.ts'
import type {
  AbsenceReply,
  AbsenceRequest,
  CancelReply,
  CancelRequest,
  LowerQuorumsReply,
  LowerQuorumsRequest,
  RemovalNotesReply,
  RemovalNotesRequest,
  RemovalsReply,
  RemovalsRequest,
} from './removal-messages.ts'
import type { SnapshotReply, SnapshotRequest } from './snapshot-messages.ts'
import type { VitalsReply, VitalsRequest } from './vitals-messages.ts'
import type {
  ChangesReply,
  ChangesRequest,
  ClocksReply,
  ClocksRequest,
  CursorReply,
  CursorRequest,
  NudgeReply,
  NudgeRequest,
  WatchReply,
  WatchRequest,
} from './watch-messages.ts'

/** Both sides of a link use the lower of their two protocol versions. */
export const PROTOCOL_VERSION = 9
/** The first protocol version that understands `ReadReply.predatesMove`. */
export const PREDATES_MOVE_SINCE = 9

/** The bit in a length prefix that marks one part of a large frame. */
export const PART = 0x8000_0000
/** The wire size of a length (see link/framing.ts) and of the CRC-32 before each body. */
export const LENGTH_BYTES = 8
export const CHECK_BYTES = 4

/** Why a replica refused a request. A refused request has had no effect. */
export type RefusalReason =
  | 'stale-members' // the member tables differ and must be synced
  | 'stale-settings' // the bucket's settings differ and must be synced
  | 'not-home' // the receiver is not a primary replica of the partition and was not asked to hold a hint
  | 'too-many-siblings'
  | 'idempotency-mismatch' // the idempotency token was already used with a different body
  | 'clock-ahead' // the timestamp is further ahead than the clock bound allows
  | 'hints-full'
  | 'storage-full'
  | 'not-serving' // starting, draining, or stopped by a failed disk
  | 'too-late' // the write comes from a retired actor, whose writes are final
  | 'not-live' // the write is a touch, and the receiver holds neither its value nor a later one live
  | 'lease-lost' // a lease write, and the receiver holds or has evicted a version that is at least as late

// ── requests ─────────────────────────────────────────────────────────────────────────────────────────────────────────

/** Push/pull sync of the member table, as encoded by cluster/tables.ts. */
export interface MembersRequest {
  readonly type: 'members'
  readonly table: Uint8Array
}

/** Push/pull sync of the bucket settings, or a step in finalizing a bucket (cluster/bucket-messages.ts). */
export interface SettingsRequest {
  readonly type: 'settings'
  readonly settings: Uint8Array
}

/**
 * Anti-entropy, step 1: the digests of (clock, Merkle root) for all shared partitions. The reply lists those that
 * differ.
 */
export interface CompareRequest {
  readonly type: 'compare'
  /** A digest over all entries. If it equals the receiver's, the entries need not be sent. */
  readonly digest: string
  /** The packed entries, or null in the first request, which sends only the digest. */
  readonly entries: Uint8Array | null
  /** Equal digests prove convergence only between nodes that agree on the ring layout and the actor epoch. */
  readonly syncDigest: string
}

/**
 * Anti-entropy, step 2: fetches the records of a partition that the requester's clock lacks. Pages until `next` is
 * null.
 */
export interface SyncRequest {
  readonly type: 'exchange'
  readonly partition: PartitionId
  /** The requester's durable partition clock. Only records with a dot outside it are sent. */
  readonly clock: Uint8Array
  /** Whether the requester is bootstrapping. Only the clock of a complete replica counts as its reported clock. */
  readonly bootstrapping: boolean
  /** Echoed in the reply. It ties every page to one snapshot and to the requester's current storage. */
  readonly syncId: string
  /** The opaque position at which to continue; null for the first page. */
  readonly cursor: Uint8Array | null
  readonly bytesMax: number
  /**
   * If set, the records of these Merkle leaves are sent regardless of the clock, to repair corruption that the tree
   * revealed.
   */
  readonly leaves: readonly number[] | null
  readonly syncDigest: string
}

/** Anti-entropy, step 3: digests of the children of these tree nodes. */
export interface TreeRequest {
  readonly type: 'tree'
  readonly partition: PartitionId
  readonly level: number
  readonly nodes: readonly number[]
}

/**
 * Asks for permission to deliver hints. The receiver sets the pace by replying with the number of bytes that it will
 * accept.
 */
export interface HandoffRequest {
  readonly type: 'handoff'
  readonly pendingBytes: number
}

/** Asks for the receiver's streaming and rebuild progress, for display to operators. */
export interface ProgressRequest {
  readonly type: 'progress'
}

/**
 * Asks for the partition placements. They derive from the whole history of ring layouts, which a joining node would
 * take long to replay.
 */
export interface PlacementsRequest {
  readonly type: 'placements'
}

/**
 * Checks whether a member is alive. The member itself answers directly; any other receiver probes it on the sender's
 * behalf.
 */
export interface ProbeRequest {
  readonly type: 'probe'
  readonly member: string
}

/** Asks for the feature level that a storage last advertised to the receiver. Feature level 3. */
export interface LevelRequest {
  readonly type: 'level'
  readonly storage: string
}

/** Announces what one of the sender's requests is about to change (cluster/intents.ts). Feature level 3. */
export interface IntentRequest {
  readonly type: 'intent'
  readonly id: number
  /** Empty to withdraw the announcement. */
  readonly subjects: readonly string[]
}

/** Asks for the unconfigured buckets that the receiver holds records or hints of. Feature level 1. */
export interface BucketsRequest {
  readonly type: 'buckets'
}

/** Tells another primary replica how often keys of a bucket with eviction were read here (repair/use-sharing.ts). */
export interface UsesRequest {
  readonly type: 'uses'
  readonly bucket: string
  /** Five bytes per key: the upper half of its hash, little-endian, and its count of uses. */
  readonly uses: Uint8Array
}

/**
 * Reads or changes the receiver's cache of Lua scripts. `bytes` is the source for `add`, and its SHA-1 for `find`.
 * Feature level 2.
 */
export interface ScriptRequest {
  readonly type: 'script'
  readonly action: 'add' | 'find' | 'flush'
  readonly bytes: Uint8Array
}

export interface ScriptReply {
  readonly type: 'script'
  readonly source: Uint8Array | null
}

/** Asks for the keys that were requested most through the receiver. Feature level 1. */
export interface RatesRequest {
  readonly type: 'rates'
}

/** Asks how much the receiver holds of a bucket, by its plain name. Feature level 3. */
export interface SizeRequest {
  readonly type: 'size'
  readonly bucket: string
}

/** Takes, renews, releases or checks a key's lease at its lease owner (cache/lease-table.ts). Feature level 1. */
export interface LeaseRequest extends KeyName {
  readonly type: 'lease'
  /**
   * `hold` takes, renews or releases the lease, unless another holder has it. `confirm` is a `hold` that a release may have
   * overtaken, so it never takes the lease. `check` changes nothing.
   */
  readonly action: 'hold' | 'confirm' | 'check'
  /** Identifies the holder. */
  readonly id: number
  /** How long to hold the lease from now; 0 releases it. */
  readonly leaseMs: number
  /**
   * The timestamp that the holder's write will have, or null if it is not known yet. A version or eviction mark that
   * reaches it ends the lease.
   */
  readonly writeTimestamp: number | null
}

export type Request =
  | WriteRequest
  | ReadRequest
  | WriteBatchRequest
  | ReadBatchRequest
  | AtomicBatchRequest
  | ListRequest
  | ScanRequest
  | MembersRequest
  | SettingsRequest
  | CompareRequest
  | SyncRequest
  | TreeRequest
  | HandoffRequest
  | ProgressRequest
  | PlacementsRequest
  | IntentRequest
  | LevelRequest
  | ProbeRequest
  | UsesRequest
  | StallsRequest
  | SentinelRequest
  | AbsenceRequest
  | RemovalsRequest
  | CancelRequest
  | RemovalNotesRequest
  | LowerQuorumsRequest
  | VerdictsRequest
  | RepairSwitchesRequest
  | RatesRequest
  | SizeRequest
  | ScriptRequest
  | VitalsRequest
  | LeaseRequest
  | BucketsRequest
  | PrepareRequest
  | AcceptRequest
  | CommandRequest
  | FloorRequest
  | AttemptRequest
  | IncrementRequest
  | SurveyRequest
  | WatchRequest
  | CursorRequest
  | NudgeRequest
  | ChangesRequest
  | ClocksRequest
  | SnapshotRequest

// ── replies ──────────────────────────────────────────────────────────────────────────────────────────────────────────

export type MembersReply = MembersRequest

export type SettingsReply = SettingsRequest

export interface CompareReply {
  readonly type: 'compare'
  readonly equal: boolean
  /** When entries were sent: the partitions that differ, packed with the receiver's digests. */
  readonly differing: Uint8Array | null
  /** From feature level 1 on: the highest ballot that the receiver knows, if any. A bootstrapping sender promises it. */
  readonly ballot?: number
}

export interface SyncReply {
  readonly type: 'exchange'
  readonly syncId: string
  /** Encoded key states with their buckets and keys, in order. Each is merged as a whole. */
  readonly records: readonly { readonly bucket: string; readonly key: string; readonly keyState: Uint8Array }[]
  readonly next: Uint8Array | null
  /**
   * On the first page only: the sender's durable partition clock and its Merkle root, both taken before any record was
   * read.
   */
  readonly clock: Uint8Array | null
  readonly root: string | null
  readonly bootstrapping: boolean
  /**
   * On the last page only, and only from feature level 1 on: the sender's eviction marks that stand for writes that the
   * requester lacks (repair/evicted-writes.ts).
   */
  readonly evicted?: Uint8Array
  /** From feature level 2 on: the sender's purge floors after it read the records (replica/purge-floors.ts). */
  readonly floors?: Uint8Array
  /** From feature level 4 on, for a bootstrapping requester: further records (repair/packed-records.ts). */
  readonly packed?: Uint8Array
  /** From feature level 4 on: how much of the sender's time its clients take. */
  readonly load?: { readonly percent: number }
}

export interface TreeReply {
  readonly type: 'tree'
  readonly digests: readonly string[]
}

export interface HandoffReply {
  readonly type: 'handoff'
  readonly bytesGranted: number
}

export interface ProgressReply {
  readonly type: 'progress'
  /** Partitions that this node is to hold and has not completely received. */
  readonly open: number
  /** Partitions completed since the latest membership change began, or since this storage joined. */
  readonly done: number
  /** The keys and bytes received for them. */
  readonly keys: number
  readonly bytes: number
  /** Partitions that have moved elsewhere and are being removed from this node. */
  readonly leaving: number
  /** From feature level 4 on, while partitions are open. */
  readonly pace?: Pace
}

export interface PlacementsReply {
  readonly type: 'placements'
  /** One for each replication factor in use; see `placementBytes` in core/ring. */
  readonly placements: readonly Uint8Array[]
}

export interface ProbeReply {
  readonly type: 'probe'
  /** The storage identity that answered under that name; null if none did. */
  readonly storage: string | null
  /** Whether the replying node is still rebuilding the data of the storage that it replaced. */
  readonly bootstrapping: boolean
  /** Whether the replying node is resyncing. It tells only members of feature level 3. */
  readonly resyncing: boolean
}

export interface LevelReply {
  readonly type: 'level'
  readonly level: number | null
}

export interface IntentReply {
  readonly type: 'intent'
  /** The subjects of all other announcements that the receiver holds. */
  readonly others: readonly string[]
}

export interface KeyRate {
  readonly bucket: string
  readonly key: string
  readonly readsPerSecond: number
  readonly writesPerSecond: number
}

export interface RatesReply {
  readonly type: 'rates'
  /** Hottest first. Buckets have their plain names, without a generation. */
  readonly keys: readonly KeyRate[]
}

export interface SizeReply {
  readonly type: 'size'
  /** An estimate of the keys that have a value. */
  readonly keys: number
  readonly bytes: number
  /** The number of partitions that these are spread over. */
  readonly partitions: number
}

export interface BucketsReply {
  readonly type: 'buckets'
  /** Stored names, in order. A node that has too many sends only the first (node/status/bucket-listing.ts). */
  readonly names: readonly string[]
  /** Whether the replying node is still rebuilding the data of the storage that it replaced. */
  readonly bootstrapping: boolean
}

export interface LeaseReply {
  readonly type: 'lease'
  /** Whether another holder has the lease. */
  readonly isTaken: boolean
}

/** Asks what a member cannot finish for lack of space or of another member. Feature level 3. */
export interface StallsRequest {
  readonly type: 'stalls'
}

export interface StallsReply {
  readonly type: 'stalls'
  readonly warnings: readonly string[]
}

/** Announces where the sender serves Redis clients. Feature level 3. */
export interface SentinelRequest {
  readonly type: 'sentinel'
  readonly host: string
  readonly respPort: number
  readonly sentinelPort: number
  /** Whether the sender is ready and has a quorum. */
  readonly isMaster: boolean
  /** Whether a client has asked the sender for the master. */
  readonly wasAsked: boolean
}

export interface SentinelReply {
  readonly type: 'sentinel'
}

export interface UsesReply {
  readonly type: 'uses'
}

export interface Refusal {
  readonly type: 'refused'
  readonly reason: RefusalReason
  /** For stale-members and stale-settings: the receiver's table or settings, so that the sender can catch up. */
  readonly correction: Uint8Array | null
}

export type Reply =
  | WriteReply
  | ReadReply
  | WriteBatchReply
  | ReadBatchReply
  | AtomicBatchReply
  | ListReply
  | ScanReply
  | MembersReply
  | SettingsReply
  | CompareReply
  | SyncReply
  | TreeReply
  | HandoffReply
  | ProgressReply
  | PlacementsReply
  | IntentReply
  | LevelReply
  | ProbeReply
  | UsesReply
  | StallsReply
  | SentinelReply
  | AbsenceReply
  | RemovalsReply
  | CancelReply
  | RemovalNotesReply
  | LowerQuorumsReply
  | VerdictsReply
  | RepairSwitchesReply
  | RatesReply
  | SizeReply
  | ScriptReply
  | VitalsReply
  | LeaseReply
  | BucketsReply
  | PrepareReply
  | AcceptReply
  | CommandReply
  | FloorReply
  | AttemptReply
  | IncrementReply
  | SurveyReply
  | WatchReply
  | CursorReply
  | NudgeReply
  | ChangesReply
  | ClocksReply
  | SnapshotReply
  | Refusal

/** Requests and replies by their type. A request is answered by the reply of its own type, or by a `Refusal`. */
export type RequestOf = { readonly [Message in Request as Message['type']]: Message }
export type ReplyOf = { readonly [Message in Reply as Message['type']]: Message }

// ── frames ───────────────────────────────────────────────────────────────────────────────────────────────────────────

/** The first frame in both directions. No other frame is handled before it has been accepted. */
export interface HelloFrame {
  readonly type: 'hello'
  readonly version: number
  readonly name: string
  /** The member this connection was opened for, or null when only an address is known yet. */
  readonly to: string | null
  readonly storage: string
  /** Peer and client addresses that others may use, `host:port`. */
  readonly peerAddress: string
  readonly clientAddress: string
  /** Null until the sender belongs to a cluster. */
  readonly clusterId: string | null
  readonly clusterName: string
  readonly nonce: Uint8Array
  /** The encoded member table or formation view (cluster/tables.ts). */
  readonly table: Uint8Array
  /** The sender's software version, for operators. Null or absent if it reports none. */
  readonly software?: string | null
  /** The last LSN that the sender recovered from its WAL at startup. Null or absent if it reports none. */
  readonly recovered?: number | null
  /** The sender's feature level (cluster/feature-levels.ts). Absent: 0. */
  readonly featureLevel?: number
  /** Whether the sender encrypts its links to every peer that can. Absent: false. */
  readonly encryptsLinks?: boolean
  /** Whether the sender serves HTTPS at `clientAddress`. Absent: false. */
  readonly clientTls?: boolean
  /** The earlier runs of the sender's data directory (cluster/disk-history.ts). Absent below feature level 4. */
  readonly endedRuns?: readonly RunPosition[]
}

/** The second frame in both directions: an HMAC-SHA256 over both hellos, or empty if no secret is set. */
export interface ProofFrame {
  readonly type: 'proof'
  readonly proof: Uint8Array
}

export interface RequestFrame {
  readonly type: 'request'
  readonly id: number
  /** How long the sender will wait, in milliseconds from its sending. */
  readonly budgetMs: number
  /** The sender's HLC time (core/causality/hybrid-clock.ts). */
  readonly time: number
  /** A W3C `traceparent`, from feature level 2 with its `tracestate`; or null. */
  readonly trace: string | null
  readonly request: Request
}

export interface ReplyFrame {
  readonly type: 'reply'
  readonly id: number
  readonly time: number
  readonly reply: Reply
}

/** A liveness probe or, with `echo`, the reply to one. The pair also measures the round trip and the clock offset. */
export interface HeartbeatFrame {
  readonly type: 'heartbeat'
  /** The sender's monotonic milliseconds at sending. */
  readonly sentAt: number
  /** The `sentAt` of the heartbeat that this answers, or null. */
  readonly echo: number | null
  /** The sender's wall clock. */
  readonly wall: number
  readonly time: number
  readonly membersDigest: string
  readonly settingsDigest: string
  /** The last durable LSN of the sender's WAL. */
  readonly synced: number
  /** Rumors and a member table delta (cluster/gossip-bytes.ts). Absent if there is nothing new. */
  readonly gossip?: Uint8Array
  /** Bits that say which end of the link is slow (link/slow-members.ts). Absent if neither is. Needs feature level 3. */
  readonly slowness?: number
}

/** The reason why the connection is about to close; sent once, best effort. */
export interface GoodbyeFrame {
  readonly type: 'goodbye'
  readonly reason:
    | 'closing'
    | 'protocol'
    | 'wrong-cluster'
    | 'bad-secret'
    | 'unknown-member'
    | 'name-taken' // another process or storage is still alive under this name
    | 'replaced' // the member has been replaced by another storage
    | 'outdated' // the storage is an older copy: it has reported a later LSN before
    | 'wrong-peer' // another member answers at this address
    | 'duplicate' // another link between the same two nodes won the tie-break
  readonly detail: string
}

export type Frame = HelloFrame | ProofFrame | RequestFrame | ReplyFrame | HeartbeatFrame | GoodbyeFrame

/** The number of requests or replies that a message counts as in limits and metrics. */
export function weightOf(message: Request | Reply): number {
  const { type } = message
  if (type !== 'read-batch' && type !== 'write-batch' && type !== 'atomic-batch') return 1
  return Math.max(
    1,
    ('keys' in message ? message.keys : 'requests' in message ? message.requests : message.results).length,
  )
}

/** The type under which a message appears in metrics and spans. For a batch, that is the type of its contents. */
export function carriedTypeOf(message: Request | Reply): Exclude<Reply['type'], BatchType> {
  if (message.type === 'read-batch') return 'keys' in message && message.extension?.ofVotes ? 'prepare' : 'read'
  if (message.type === 'write-batch') return 'write'
  if (message.type !== 'atomic-batch') return message.type
  return ('requests' in message ? message.requests[0] : message.results.find(Boolean))?.type ?? 'prepare'
}

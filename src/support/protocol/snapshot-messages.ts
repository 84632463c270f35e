// The messages that take, read and end a snapshot (snapshots/README.md). Feature level 4, and 5 for
// `snapshot-take`. The others name the snapshot by its nonce.

import type { Ballot } from '../../core/atomic/paxos.ts'
import { NONCE_BYTES, type SnapshotId } from '../../core/atomic/snapshot.ts'
import { bucket, key, KEY_BYTES_MAX, label, NAME_BYTES_MAX, reject } from './fields.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  type Field,
  HASH,
  INTEGER,
  type Layouts,
  listOf,
  nullable,
  oneOf,
  textOf,
  tuple,
} from './layout.ts'
import type { ListPosition } from './listing-messages.ts'

/** Why a member does not hold. These travel as their position in the list, so it is append-only. */
const HOLD_REFUSALS = ['membership-change', 'rebuilding', 'too-many', 'too-frequent'] as const
export type HoldRefusal = (typeof HOLD_REFUSALS)[number]

/** Why no snapshot was taken. Append-only too. */
const OBSTACLES = [
  'membership-change',
  'rebuilding',
  'too-many',
  'too-frequent',
  'upgrade-required',
  'members-unreachable',
  'too-slow',
  'bucket-change',
] as const
export type SnapshotObstacle = (typeof OBSTACLES)[number]

/** Why a member no longer has its part. It is `unknown` after a restart, or long after the end. Append-only too. */
const END_CAUSES = ['unknown', 'released', 'unused', 'budget', 'memory', 'members', 'generation'] as const
export type EndCause = (typeof END_CAUSES)[number]

/** Asks the receiver to make one try at a snapshot, in its next round that has room. */
export interface TakeRequest {
  readonly type: 'snapshot-take'
  readonly membersDigest: string
  /** The names without a generation. */
  readonly buckets: readonly string[]
  /** How long the try may wait for its round. */
  readonly waitMs: number
}

export interface TakeReply {
  readonly type: 'snapshot-take'
  readonly id: SnapshotId | null
  /** Null if there is an id. */
  readonly obstacle: SnapshotObstacle | null
  /** The members that are in the way. */
  readonly members: readonly string[]
}

export interface HeldBucket {
  /** The stored name. */
  readonly bucket: string
  readonly settingsVersion: number
}

export interface HoldRequest {
  readonly type: 'snapshot-hold'
  readonly nonce: string
  readonly membersDigest: string
  readonly buckets: readonly HeldBucket[]
}

export interface HoldReply {
  readonly type: 'snapshot-hold'
  /** Null if the member holds. */
  readonly refusal: HoldRefusal | null
  /** A random number that names this mark. A duplicate of the request that comes after the hold makes another mark. */
  readonly mark: number
}

export interface ResumeRequest {
  readonly type: 'snapshot-resume'
  readonly nonce: string
  readonly mark: number
}

export interface ResumeReply {
  readonly type: 'snapshot-resume'
  /** Whether the member had held without a break since that mark. It then keeps its part. */
  readonly wasHolding: boolean
}

/** Drops the member's part, and ends its hold if it still has one. */
export interface ReleaseRequest {
  readonly type: 'snapshot-release'
  readonly nonce: string
}

export interface ReleaseReply {
  readonly type: 'snapshot-release'
}

export interface CoverageRequest {
  readonly type: 'snapshot-coverage'
  readonly nonce: string
}

export interface CoverageReply {
  readonly type: 'snapshot-coverage'
  /** The names of the snapshot's buckets. Empty if the member has no part. */
  readonly buckets: readonly string[]
}

/** The proposal that a holder had for a key at its mark. */
export interface MarkedRecord {
  readonly key: string
  readonly ballot: Ballot
  /** Null for a tombstone. */
  readonly register: Uint8Array | null
}

/** Asks for records in (hash, key) order, from those partitions of which the holder is a primary replica. */
export interface SnapshotScanRequest {
  readonly type: 'snapshot-scan'
  readonly nonce: string
  /** The name without a generation. */
  readonly bucket: string
  readonly prefix: string
  readonly after: ListPosition
  /** The scan ends with this partition. */
  readonly lastPartition: number
  readonly limit: number
}

export interface SnapshotGetRequest {
  readonly type: 'snapshot-get'
  readonly nonce: string
  readonly bucket: string
  readonly key: string
}

export interface MarkedRecords {
  /** Null while the holder has its part. */
  readonly ended: EndCause | null
  /** False if the snapshot does not have the bucket. */
  readonly isCovered: boolean
  readonly records: readonly MarkedRecord[]
  /** The position up to which `records` are complete. Null if they are all that was asked for. */
  readonly end: ListPosition | null
}

export interface SnapshotScanReply extends MarkedRecords {
  readonly type: 'snapshot-scan'
}

export interface SnapshotGetReply extends MarkedRecords {
  readonly type: 'snapshot-get'
}

export type SnapshotRequest =
  | TakeRequest
  | HoldRequest
  | ResumeRequest
  | ReleaseRequest
  | CoverageRequest
  | SnapshotScanRequest
  | SnapshotGetRequest

export type SnapshotReply =
  | TakeReply
  | HoldReply
  | ResumeReply
  | ReleaseReply
  | CoverageReply
  | SnapshotScanReply
  | SnapshotGetReply

const LABEL: Field<string> = { parse: label }
const BUCKET: Field<string> = { parse: bucket }
const KEY: Field<string> = { parse: key }
const NONCE_TEXT = new RegExp(`^[0-9a-f]{${2 * NONCE_BYTES}}$`)
/** The receiver packs this nonce into an id, so a label is not strict enough. */
const NONCE: Field<string> = {
  parse: (fields, at) => {
    const nonce = label(fields, at)
    return NONCE_TEXT.test(nonce) ? nonce : reject(at, 'a nonce')
  },
}
const KEY_OR_EMPTY = textOf(KEY_BYTES_MAX)
const POSITION = tuple<ListPosition>({ hash: HASH, key: KEY_OR_EMPTY })
const RECORDS = {
  ended: nullable(oneOf(END_CAUSES)),
  isCovered: BOOLEAN,
  records: listOf(tuple<MarkedRecord>({ key: KEY, ballot: AMOUNT, register: nullable(BINARY) })),
  end: nullable(POSITION),
}

export const SNAPSHOT_TAKE: Layouts<TakeRequest, TakeReply> = {
  request: { membersDigest: LABEL, buckets: listOf(BUCKET), waitMs: INTEGER },
  reply: {
    id: nullable(
      tuple<SnapshotId>({ nonce: NONCE, takenAtMs: AMOUNT, membersDigest: LABEL, holders: listOf(INTEGER) }),
    ),
    obstacle: nullable(oneOf(OBSTACLES)),
    members: listOf(textOf(NAME_BYTES_MAX)),
  },
}

export const SNAPSHOT_HOLD: Layouts<HoldRequest, HoldReply> = {
  request: {
    nonce: LABEL,
    membersDigest: LABEL,
    buckets: listOf(tuple<HeldBucket>({ bucket: BUCKET, settingsVersion: AMOUNT })),
  },
  reply: { refusal: nullable(oneOf(HOLD_REFUSALS)), mark: AMOUNT },
}

export const SNAPSHOT_RESUME: Layouts<ResumeRequest, ResumeReply> = {
  request: { nonce: LABEL, mark: AMOUNT },
  reply: { wasHolding: BOOLEAN },
}

export const SNAPSHOT_RELEASE: Layouts<ReleaseRequest, ReleaseReply> = { request: { nonce: LABEL }, reply: {} }

export const SNAPSHOT_COVERAGE: Layouts<CoverageRequest, CoverageReply> = {
  request: { nonce: LABEL },
  reply: { buckets: listOf(BUCKET) },
}

export const SNAPSHOT_SCAN: Layouts<SnapshotScanRequest, SnapshotScanReply> = {
  request: {
    nonce: LABEL,
    bucket: BUCKET,
    prefix: KEY_OR_EMPTY,
    after: POSITION,
    lastPartition: INTEGER,
    limit: INTEGER,
  },
  reply: RECORDS,
}

export const SNAPSHOT_GET: Layouts<SnapshotGetRequest, SnapshotGetReply> = {
  request: { nonce: LABEL, bucket: BUCKET, key: KEY },
  reply: RECORDS,
}

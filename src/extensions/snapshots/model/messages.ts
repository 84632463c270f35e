// The messages that take, read and end a snapshot (snapshots/README.md). All but `snapshot-take` name the snapshot by
// its nonce.

import { NONCE_BYTES, type SnapshotId } from './snapshot.ts'
import { label, NAME_BYTES_MAX, reject } from '../../../support/protocol/fields.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  BUCKET,
  type Field,
  INTEGER,
  KEY,
  KEY_OR_EMPTY,
  LABEL,
  listOf,
  type Message,
  NAME,
  nullable,
  type ObjectOf,
  oneOf,
  optional,
  textOf,
  tuple,
  tupleFor,
  type ValueOf,
} from '../../../support/protocol/layout.ts'
import { LIST_POSITION } from '../../../support/protocol/listing-messages.ts'
import type { MessageTable } from '../../../support/protocol/message-table.ts'

/** Why a member does not hold. These travel as their position in the list, so it is append-only. */
const HOLD_REFUSALS = ['membership-change', 'rebuilding', 'too-many', 'too-frequent', 'token-share'] as const
export type HoldRefusal = (typeof HOLD_REFUSALS)[number]

/** Why no snapshot was taken. Append-only too. No node sends `unused`, which only keeps the later positions. */
const OBSTACLES = [
  'membership-change',
  'rebuilding',
  'too-many',
  'too-frequent',
  'unused',
  'members-unreachable',
  'too-slow',
  'bucket-change',
  'token-share',
] as const
export type SnapshotObstacle = (typeof OBSTACLES)[number]

/** Why a member no longer has its part. It is `unknown` after a restart, or long after the end. Append-only too. */
const END_CAUSES = ['unknown', 'released', 'unused', 'budget', 'memory', 'members', 'generation'] as const
export type EndCause = (typeof END_CAUSES)[number]

const NONCE_TEXT = new RegExp(`^[0-9a-f]{${2 * NONCE_BYTES}}$`)
/** The receiver packs this nonce into an id, so a label is not strict enough. */
const NONCE: Field<string> = {
  shape: { kind: 'hex', bits: 8 * NONCE_BYTES },
  parse: (fields, at) => {
    const nonce = label(fields, at)
    return NONCE_TEXT.test(nonce) ? nonce : reject(at, 'a nonce')
  },
}

const SNAPSHOT_ID = tupleFor<SnapshotId>({
  nonce: NONCE,
  takenAtMs: AMOUNT,
  membersDigest: LABEL,
  holders: listOf(INTEGER),
})

/** Asks the receiver to make one try at a snapshot, in its next round that has room. */
const SNAPSHOT_TAKE = {
  request: {
    membersDigest: LABEL,
    /** The names without a generation. */
    buckets: listOf(BUCKET),
    /** How long the try may wait for its round. */
    waitMs: INTEGER,
    /** The token with a rate that asks. */
    tenant: optional(LABEL),
  },
  reply: {
    id: nullable(SNAPSHOT_ID),
    /** Null if there is an id. */
    obstacle: nullable(oneOf(OBSTACLES)),
    /** The members that are in the way. */
    members: listOf(textOf(NAME_BYTES_MAX)),
  },
}
export type TakeRequest = Message<'snapshot-take', typeof SNAPSHOT_TAKE.request>
export type TakeReply = Message<'snapshot-take', typeof SNAPSHOT_TAKE.reply>

const HELD_BUCKET = tuple({
  /** The stored name. */
  bucket: BUCKET,
  settingsVersion: AMOUNT,
})

const SNAPSHOT_HOLD = {
  request: { nonce: LABEL, membersDigest: LABEL, buckets: listOf(HELD_BUCKET), tenant: optional(LABEL) },
  reply: {
    /** Null if the member holds. */
    refusal: nullable(oneOf(HOLD_REFUSALS)),
    /**
     * A random number that names this mark. A duplicate of the request that comes after the hold makes another mark.
     */
    mark: AMOUNT,
  },
}
export type HoldRequest = Message<'snapshot-hold', typeof SNAPSHOT_HOLD.request>
export type HoldReply = Message<'snapshot-hold', typeof SNAPSHOT_HOLD.reply>

const SNAPSHOT_RESUME = {
  request: { nonce: LABEL, mark: AMOUNT },
  reply: {
    /** Whether the member had held without a break since that mark. It then keeps its part. */
    wasHolding: BOOLEAN,
  },
}
export type ResumeRequest = Message<'snapshot-resume', typeof SNAPSHOT_RESUME.request>
export type ResumeReply = Message<'snapshot-resume', typeof SNAPSHOT_RESUME.reply>

/** Drops the member's part, and ends its hold if it still has one. */
const SNAPSHOT_RELEASE = {
  request: { nonce: LABEL },
  reply: {},
}

const SNAPSHOT_COVERAGE = {
  request: { nonce: LABEL },
  reply: {
    /** The names of the snapshot's buckets. Empty if the member has no part. */
    buckets: listOf(BUCKET),
  },
}

/** The proposal that a holder had for a key at its mark. */
const MARKED_RECORD = tuple({
  key: KEY,
  ballot: AMOUNT,
  /** Null for a tombstone, and empty if another holder sends it (`precededBy`). */
  register: nullable(BINARY),
})
export type MarkedRecord = ValueOf<typeof MARKED_RECORD>

const MARKED_RECORDS = {
  /** Null while the holder has its part. */
  ended: nullable(oneOf(END_CAUSES)),
  /** False if the snapshot does not have the bucket. */
  hasBucket: BOOLEAN,
  records: listOf(MARKED_RECORD),
  /** The position up to which `records` are complete. Null if they are all that was asked for. */
  end: nullable(LIST_POSITION),
}
export type MarkedRecords = ObjectOf<typeof MARKED_RECORDS>

/** Asks for records in (hash, key) order, from those partitions of which the holder is a primary replica. */
const SNAPSHOT_SCAN = {
  request: {
    nonce: LABEL,
    /** The name without a generation. */
    bucket: BUCKET,
    prefix: KEY_OR_EMPTY,
    after: LIST_POSITION,
    /** The scan ends with this partition. */
    lastPartition: INTEGER,
    limit: INTEGER,
    /** Of a partition that one of these holders has too, the reply has ballots but no registers. */
    precededBy: optional(listOf(NAME)),
  },
  reply: MARKED_RECORDS,
}
export type SnapshotScanRequest = Message<'snapshot-scan', typeof SNAPSHOT_SCAN.request>

const SNAPSHOT_GET = {
  request: { nonce: LABEL, bucket: BUCKET, key: KEY },
  reply: MARKED_RECORDS,
}
export type SnapshotGetRequest = Message<'snapshot-get', typeof SNAPSHOT_GET.request>

export const SNAPSHOT_MESSAGES = {
  'snapshot-hold': { code: 91, ...SNAPSHOT_HOLD },
  'snapshot-resume': { code: 92, ...SNAPSHOT_RESUME },
  'snapshot-release': { code: 93, ...SNAPSHOT_RELEASE },
  'snapshot-coverage': { code: 94, ...SNAPSHOT_COVERAGE },
  'snapshot-scan': { code: 95, ...SNAPSHOT_SCAN },
  'snapshot-get': { code: 96, ...SNAPSHOT_GET },
  'snapshot-take': { code: 97, ...SNAPSHOT_TAKE },
} satisfies MessageTable

declare module '../../../support/protocol/message-table.ts' {
  interface MessageTables {
    readonly snapshots: typeof SNAPSHOT_MESSAGES
  }
}

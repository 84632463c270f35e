// The messages of watches and the change feed. They need feature level 2, `cursor` needs level 3, and `clocks` 5.

import type { PartitionId } from '../../core/ring/partition.ts'
import { integer, KEY_BYTES_MAX, LABEL_BYTES_MAX, STORED_NAME_BYTES_MAX } from './fields.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  type Field,
  INTEGER,
  type Layouts,
  listOf,
  nullable,
  optional,
  textOf,
  tuple,
} from './layout.ts'

/** What is watched. The bucket has its plain name, without a generation, and the empty key stands for all keys. */
export interface Subject {
  readonly bucket: string
  readonly key: string
  /** Whether `key` stands for all keys that begin with it. Needs feature level 5. */
  readonly isPrefix?: boolean | undefined
}

/** Asks the receiver to send a `nudge` whenever one of the subjects changes, for the next `leaseMs`. */
export interface WatchRequest {
  readonly type: 'watch'
  readonly subjects: readonly Subject[]
  readonly leaseMs: number
}

export interface WatchReply {
  readonly type: 'watch'
  /** For each subject: whether the receiver had no lease for it, so that the sender may have missed a change. */
  readonly areNew: readonly boolean[]
}

export interface NudgeRequest {
  readonly type: 'nudge'
  readonly subjects: readonly Subject[]
}

export interface NudgeReply {
  readonly type: 'nudge'
}

/** Where a consumer is in one partition. */
export interface FeedPosition {
  readonly partition: PartitionId
  /**
   * The encoded dots whose changes the consumer has received, or null if it has not finished its first pass over the
   * partition.
   */
  readonly seen: Uint8Array | null
  /** The current pass continues after this key in (hash, key) order. Empty at the start of a pass. */
  readonly after: string
}

/** Asks for up to `limit` keys that have changed, partition by partition. With a limit of 0, it asks only for the clocks. */
export interface ChangesRequest {
  readonly type: 'changes'
  readonly bucket: string
  readonly prefix: string
  readonly positions: readonly FeedPosition[]
  readonly limit: number
  readonly membersDigest: string
  readonly settingsVersion: number
}

export interface ChangedKey {
  readonly key: string
  /** The encoded dots that a read of the key must include. */
  readonly dots: Uint8Array
  /** In an atomic bucket: the revision that the replica holds, and whether it has a value. Otherwise 0 and false. */
  readonly revision: number
  readonly isLive: boolean
}

export interface ChangedPartition {
  readonly partition: PartitionId
  /** The replica's durable clock, taken before any record was read. */
  readonly clock: Uint8Array
  /** In (hash, key) order. */
  readonly keys: readonly ChangedKey[]
  readonly isComplete: boolean
}

export interface ChangesReply {
  readonly type: 'changes'
  /** How many of the request's positions the reply covers. A covered partition that is in neither list has no changes. */
  readonly examined: number
  readonly changed: readonly ChangedPartition[]
  /** The partitions of which the receiver is not a complete replica. */
  readonly unavailable: readonly PartitionId[]
  /** The replica may have purged a change that the consumer lacks. */
  readonly isExpired: boolean
}

/** Asks which of the bucket's partition clocks have changed since an earlier reply. */
export interface ClocksRequest {
  readonly type: 'clocks'
  readonly bucket: string
  /** The `series` and `sequence` of that reply. If the receiver has another series by now, it sends all its clocks. */
  readonly series: string
  readonly since: number
  readonly membersDigest: string
  readonly settingsVersion: number
}

export interface ReportedClock {
  readonly partition: PartitionId
  /** Null if the receiver is no longer a complete replica. A partition that it has never served is left out. */
  readonly clock: Uint8Array | null
}

export interface ClocksReply {
  readonly type: 'clocks'
  readonly series: string
  readonly sequence: number
  readonly changed: readonly ReportedClock[]
}

/** A cursor that event ids name. */
export interface StoredCursor {
  readonly bytes: Uint8Array
  readonly savedAtMs: number
  /** The wall time at which it is dropped. */
  readonly untilMs: number
  /** Whether many streams may rely on it. */
  readonly isShared: boolean
}

/** Asks about a stored cursor, after storing `save` under that name. */
export interface CursorRequest {
  readonly type: 'cursor'
  readonly name: string
  readonly save: StoredCursor | null
  readonly wantsBytes: boolean
}

export interface CursorReply {
  readonly type: 'cursor'
  /** 0 if the receiver does not hold the cursor. */
  readonly untilMs: number
  readonly bytes: Uint8Array | null
}

const [BUCKET, KEY] = [textOf(STORED_NAME_BYTES_MAX, 1), textOf(KEY_BYTES_MAX)]
const TIME: Field<number> = { parse: (fields, at) => integer(fields, at, Number.MAX_SAFE_INTEGER) }
const SUBJECTS = listOf(tuple<Subject>({ bucket: BUCKET, key: KEY, isPrefix: optional(BOOLEAN) }))
const CHANGED_KEY = tuple<ChangedKey>({
  key: textOf(KEY_BYTES_MAX, 1),
  dots: BINARY,
  revision: AMOUNT,
  isLive: BOOLEAN,
})

export const WATCH: Layouts<WatchRequest, WatchReply> = {
  request: { subjects: SUBJECTS, leaseMs: INTEGER },
  reply: { areNew: listOf(BOOLEAN) },
}

export const NUDGE: Layouts<NudgeRequest, NudgeReply> = { request: { subjects: SUBJECTS }, reply: {} }

export const CHANGES: Layouts<ChangesRequest, ChangesReply> = {
  request: {
    bucket: BUCKET,
    prefix: KEY,
    positions: listOf(tuple<FeedPosition>({ partition: INTEGER, seen: nullable(BINARY), after: KEY })),
    limit: INTEGER,
    membersDigest: textOf(LABEL_BYTES_MAX),
    settingsVersion: AMOUNT,
  },
  reply: {
    examined: INTEGER,
    changed: listOf(
      tuple<ChangedPartition>({ partition: INTEGER, clock: BINARY, keys: listOf(CHANGED_KEY), isComplete: BOOLEAN }),
    ),
    unavailable: listOf(INTEGER),
    isExpired: BOOLEAN,
  },
}

export const CLOCKS: Layouts<ClocksRequest, ClocksReply> = {
  request: {
    bucket: BUCKET,
    series: textOf(LABEL_BYTES_MAX),
    since: AMOUNT,
    membersDigest: textOf(LABEL_BYTES_MAX),
    settingsVersion: AMOUNT,
  },
  reply: {
    series: textOf(LABEL_BYTES_MAX),
    sequence: AMOUNT,
    changed: listOf(tuple<ReportedClock>({ partition: INTEGER, clock: nullable(BINARY) })),
  },
}

export const CURSOR: Layouts<CursorRequest, CursorReply> = {
  request: {
    name: textOf(LABEL_BYTES_MAX),
    save: nullable(tuple<StoredCursor>({ bytes: BINARY, savedAtMs: TIME, untilMs: TIME, isShared: BOOLEAN })),
    wantsBytes: BOOLEAN,
  },
  reply: { untilMs: TIME, bytes: nullable(BINARY) },
}

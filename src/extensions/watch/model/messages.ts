// The messages of watches and the change feed.

import { STORED_NAME_BYTES_MAX } from '../../../support/protocol/fields.ts'
import { ENDED_RUNS } from '../../../support/protocol/history-messages.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  BUCKET,
  INTEGER,
  KEY,
  KEY_OR_EMPTY,
  LABEL,
  listOf,
  type Message,
  nullable,
  optional,
  SAFE_INTEGER,
  textOf,
  tuple,
  type ValueOf,
} from '../../../support/protocol/layout.ts'
import type { MessageTable } from '../../../support/protocol/message-table.ts'

/** What is watched. The bucket has its plain name, without a generation, and the empty key stands for all keys. */
const SUBJECT = tuple({
  bucket: textOf(STORED_NAME_BYTES_MAX, 1),
  key: KEY_OR_EMPTY,
  /** Whether `key` stands for all keys that begin with it. */
  isPrefix: optional(BOOLEAN),
})
export type Subject = ValueOf<typeof SUBJECT>

/** Asks the receiver to send a `nudge` whenever one of the subjects changes, for the next `leaseMs`. */
const WATCH = {
  request: { subjects: listOf(SUBJECT), leaseMs: INTEGER },
  reply: {
    /** For each subject: whether the receiver had no lease for it, so that the sender may have missed a change. */
    areNew: listOf(BOOLEAN),
  },
}
export type WatchRequest = Message<'watch', typeof WATCH.request>
export type WatchReply = Message<'watch', typeof WATCH.reply>

const NUDGE = {
  request: { subjects: listOf(SUBJECT) },
  reply: {},
}

/** Where a consumer is in one partition. */
const FEED_POSITION = tuple({
  partition: INTEGER,
  /**
   * The encoded dots whose changes the consumer has received, or null if it has not finished its first pass over the
   * partition.
   */
  seen: nullable(BINARY),
  /** The current pass continues after this key in (hash, key) order. Empty at the start of a pass. */
  after: KEY_OR_EMPTY,
})

const CHANGED_KEY = tuple({
  key: KEY,
  /** The encoded dots that a read of the key must include. */
  dots: BINARY,
  /** In an atomic bucket: the revision that the replica holds, and whether it has a value. Otherwise 0 and false. */
  revision: AMOUNT,
  isLive: BOOLEAN,
})
export type ChangedKey = ValueOf<typeof CHANGED_KEY>

const CHANGED_PARTITION = tuple({
  partition: INTEGER,
  /** The replica's durable clock, taken before any record was read. */
  clock: BINARY,
  /** In (hash, key) order. */
  keys: listOf(CHANGED_KEY),
  isComplete: BOOLEAN,
})
export type ChangedPartition = ValueOf<typeof CHANGED_PARTITION>

/**
 * Asks for up to `limit` keys that have changed, partition by partition. With a limit of 0, it asks only for the
 * clocks.
 */
const CHANGES = {
  request: {
    bucket: BUCKET,
    prefix: KEY_OR_EMPTY,
    positions: listOf(FEED_POSITION),
    limit: INTEGER,
    membersDigest: LABEL,
    settingsVersion: AMOUNT,
  },
  reply: {
    /**
     * How many of the request's positions the reply covers. A covered partition that is in neither list has no changes.
     */
    examined: INTEGER,
    changed: listOf(CHANGED_PARTITION),
    /** The partitions of which the receiver is not a complete replica. */
    unavailable: listOf(INTEGER),
    /** The replica may have purged a change that the consumer lacks. */
    isExpired: BOOLEAN,
  },
}
export type ChangesRequest = Message<'changes', typeof CHANGES.request>
export type ChangesReply = Message<'changes', typeof CHANGES.reply>

const REPORTED_CLOCK = tuple({
  partition: INTEGER,
  /** Null if the receiver is no longer a complete replica. A partition that it has never served is left out. */
  clock: nullable(BINARY),
})
export type ReportedClock = ValueOf<typeof REPORTED_CLOCK>

/** Asks which of the bucket's partition clocks have changed since an earlier reply. */
const CLOCKS = {
  request: {
    bucket: BUCKET,
    /**
     * The `series` and `sequence` of that reply. If the receiver has another series by now, it sends all its clocks.
     */
    series: LABEL,
    since: AMOUNT,
    membersDigest: LABEL,
    settingsVersion: AMOUNT,
    /** Always true, and never read. Release 0.12.0 refuses a request without it. */
    wantsRuns: BOOLEAN,
  },
  reply: {
    series: LABEL,
    sequence: AMOUNT,
    changed: listOf(REPORTED_CLOCK),
    /** The runs of the receiver's directory, oldest first. Only the first reply of a series has those that have ended. */
    runs: ENDED_RUNS,
  },
}
export type ClocksRequest = Message<'clocks', typeof CLOCKS.request>
export type ClocksReply = Message<'clocks', typeof CLOCKS.reply>

/** A cursor that event ids name. */
const STORED_CURSOR = tuple({
  bytes: BINARY,
  savedAtMs: SAFE_INTEGER,
  /** The wall time at which it is dropped. */
  untilMs: SAFE_INTEGER,
  /** Whether many streams may rely on it. */
  isShared: BOOLEAN,
})
export type StoredCursor = ValueOf<typeof STORED_CURSOR>

/** Asks about a stored cursor, after storing `save` under that name. */
const CURSOR = {
  request: { name: LABEL, save: nullable(STORED_CURSOR), wantsBytes: BOOLEAN },
  reply: {
    /** 0 if the receiver does not hold the cursor. */
    untilMs: SAFE_INTEGER,
    bytes: nullable(BINARY),
  },
}
export type CursorRequest = Message<'cursor', typeof CURSOR.request>
export type CursorReply = Message<'cursor', typeof CURSOR.reply>

export const WATCH_MESSAGES = {
  watch: { code: 81, ...WATCH },
  nudge: { code: 82, ...NUDGE },
  changes: { code: 83, ...CHANGES },
  cursor: { code: 84, ...CURSOR },
  clocks: { code: 88, ...CLOCKS },
} satisfies MessageTable

declare module '../../../support/protocol/message-table.ts' {
  interface MessageTables {
    readonly watch: typeof WATCH_MESSAGES
  }
}

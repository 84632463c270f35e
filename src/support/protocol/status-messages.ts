// The messages with which a node collects reports for operators from the other members.

import { SEVERITIES } from '../../core/findings.ts'
import {
  AMOUNT,
  BOOLEAN,
  BUCKET,
  HASH,
  INTEGER,
  KEY,
  LABEL,
  listOf,
  type Message,
  NAME,
  nullable,
  type ObjectOf,
  oneOf,
  optional,
  optionalKeepingZero,
  tuple,
  type ValueOf,
} from './layout.ts'
import { REASON } from './vitals-messages.ts'

/** Asks for the unconfigured buckets that the receiver holds records or hints of. */
export const BUCKETS = {
  request: {},
  reply: {
    /** Stored names, in order. A node that has too many sends only the first (node/status/bucket-listing.ts). */
    names: listOf(BUCKET),
    /** Whether the replying node is still rebuilding the data of the storage that it replaced. */
    bootstrapping: BOOLEAN,
  },
}
export type BucketsReply = Message<'buckets', typeof BUCKETS.reply>

/**
 * Asks how much the receiver holds of a bucket, by its plain name. Only release 0.12.0 sends it, to a member whose level
 * it does not know.
 */
export const SIZE = {
  request: { bucket: BUCKET },
  reply: {
    /** An estimate of the keys that have a value. */
    keys: AMOUNT,
    bytes: AMOUNT,
    /** The number of partitions that these are spread over. */
    partitions: INTEGER,
  },
}
export type SizeReply = Message<'size', typeof SIZE.reply>

const BUCKET_SHARE = tuple({
  bucket: BUCKET,
  keys: AMOUNT,
  bytes: AMOUNT,
  /** These two are sent only `withHeld`, and only of a bucket that is counted. */
  heldBytes: optionalKeepingZero(AMOUNT),
  deletedBytes: optionalKeepingZero(AMOUNT),
})
export type BucketShare = ValueOf<typeof BUCKET_SHARE>

/** Asks for the receiver's share of a bucket by its stored name, or of all with a quota (node/status/bucket-size.ts). */
export const SHARES = {
  request: { bucket: nullable(BUCKET), skipped: listOf(NAME), withHeld: optional(BOOLEAN) },
  reply: { shares: nullable(listOf(BUCKET_SHARE)) },
}
export type SharesRequest = ObjectOf<typeof SHARES.request>

/** Asks whether the receiver holds hints of a bucket, by its stored name (node/status/bucket-hints.ts). */
export const HINT_TARGETS = {
  request: { bucket: BUCKET },
  reply: { targets: listOf(NAME) },
}

const KEY_RATE = tuple({ bucket: BUCKET, key: KEY, readsPerSecond: AMOUNT, writesPerSecond: AMOUNT })
export type KeyRate = ValueOf<typeof KEY_RATE>

/** Asks for the keys that were requested most through the receiver. */
export const RATES = {
  request: {},
  reply: {
    /** Hottest first. Buckets have their plain names, without a generation. */
    keys: listOf(KEY_RATE),
  },
}

/** Asks for the callers that have put the most load on the receiver (telemetry/callers.ts). */
export const CALLERS = {
  request: {},
  reply: {
    /** Heaviest first, with their load per second. */
    callers: listOf(
      tuple({
        tokenName: nullable(NAME),
        address: nullable(NAME),
        bucket: BUCKET,
        operations: AMOUNT,
        bytes: AMOUNT,
        cost: AMOUNT,
        refused: optional(AMOUNT),
      }),
    ),
  },
}

/** A `MemberFinding`. Its code is a text, so that a later release can add codes. */
const FINDING = tuple({
  code: NAME,
  severity: oneOf(SEVERITIES),
  message: REASON,
  advice: REASON,
  members: listOf(NAME),
  named: optional(tuple({ bucket: BUCKET, message: REASON })),
})

/** Asks for the findings that only the receiver can make, such as what it cannot finish for lack of space. */
export const STALLS = {
  request: {},
  reply: {
    /** Always empty. */
    warnings: listOf(REASON),
    findings: optional(listOf(FINDING)),
  },
}

/** Asks which tokens the receiver accepts (node/status/token-comparison.ts). */
export const TOKENS = {
  request: {},
  reply: {
    /** One digest of all tokens, with their names and scopes. Null if the node has no auth file. */
    digest: nullable(LABEL),
    /** Whether the auth file cannot be loaded, so that the tokens are those of an earlier version of it. */
    isStale: BOOLEAN,
  },
}
export type TokenState = ObjectOf<typeof TOKENS.reply>

const NAMES = listOf(tuple({ actor: HASH, member: NAME, number: INTEGER }))

/**
 * Tells the receiver the names of some of the sender's actors, and asks for others (cluster/members/actor-names.ts).
 */
export const ACTOR_NAMES = {
  request: { announced: NAMES, wanted: listOf(HASH) },
  /** Those of the wanted names that the receiver knows. */
  reply: { names: NAMES },
}

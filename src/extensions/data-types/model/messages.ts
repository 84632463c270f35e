// The messages of counters.

import type { Level } from '../../../core/membership/bucket-settings.ts'
import { CLIENT_TEXT } from '../../atomic/model/command-fields.ts'
import { integer, LABEL_BYTES_MAX, reject, text } from '../../../support/protocol/fields.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  BUCKET,
  constant,
  type Field,
  INTEGER,
  KEY,
  LABEL,
  listOf,
  type Message,
  nullable,
  oneOf,
  optional,
  SAFE_INTEGER,
  tuple,
  union,
} from '../../../support/protocol/layout.ts'
import type { MessageTable } from '../../../support/protocol/message-table.ts'

/** The names of the coordinator's outcomes. They are sent by index, so only append. */
export const VERDICTS = [
  'incremented',
  'quorum-not-met',
  'storage-full',
  'precondition-failed',
  'idempotency-mismatch',
  'integer-overflow',
  'too-many-siblings',
  'clock-ahead',
  'retry-too-old',
] as const

const GUARANTEES = ['strict', 'sloppy', 'eventual', 'linearizable'] as const

const BIG_INTEGER: Field<bigint> = {
  shape: { kind: 'bigint', bits: 128 },
  parse: (fields, at) => {
    const digits = text(fields, at, LABEL_BYTES_MAX)
    return /^(?:0|-?[1-9]\d*)$/.test(digits) ? BigInt(digits) : reject(at, 'an integer')
  },
  pack: (value) => text([String(value)], 0, LABEL_BYTES_MAX),
}

const LEVEL_NAMES = ['one', 'quorum', 'all'] as const
const LEVEL: Field<Level> = {
  shape: union(constant(...LEVEL_NAMES), INTEGER.shape),
  parse: (fields, at) => LEVEL_NAMES.find((name) => name === fields[at]) ?? integer(fields, at),
}

const COUNTS = tuple({
  required: INTEGER,
  replied: INTEGER,
  hinted: INTEGER,
  durable: INTEGER,
  guarantee: oneOf(GUARANTEES),
})

const ANSWER = { node: LABEL, answer: LABEL }
const EXPLAINED_ANSWER = {
  ...ANSWER,
  role: oneOf(['home', 'fallback']),
  versions: listOf(LABEL),
  elapsedMs: nullable(AMOUNT),
}

/**
 * Forwards an increment to one of the counter's primary replicas. Every member supports it once a counter bucket
 * exists. An option that the client left out is null.
 */
const INCREMENT = {
  request: {
    bucket: BUCKET,
    key: KEY,
    membersDigest: LABEL,
    settingsVersion: SAFE_INTEGER,
    by: BIG_INTEGER,
    idempotencyKey: nullable(CLIENT_TEXT),
    retryAgeMs: nullable(AMOUNT),
    r: nullable(LEVEL),
    w: nullable(LEVEL),
    sloppy: nullable(BOOLEAN),
    explain: BOOLEAN,
    /** Whether `ttlMs` applies instead of the bucket's default. */
    hasTtl: BOOLEAN,
    ttlMs: nullable(AMOUNT),
    expiresAtMs: nullable(AMOUNT),
    condition: nullable(oneOf(['match', 'none'])),
    /** The ETags of a `match` precondition; null stands for `*`. */
    etags: nullable(listOf(CLIENT_TEXT)),
    /** How long a process pause may have delayed the increment. */
    heldMs: optional(AMOUNT),
    /** The sum may exceed 64 bits. */
    relaxesLimits: optional(BOOLEAN),
  },
  reply: {
    verdict: oneOf(VERDICTS),
    /** After a failure: whether a replica may hold the increment. */
    mayApply: BOOLEAN,
    /** Concurrent increments can take it beyond 64 bits. */
    value: BIG_INTEGER,
    etag: nullable(LABEL),
    expiresAtMs: nullable(AMOUNT),
    counts: COUNTS,
    replicas: listOf(tuple(ANSWER)),
    explain: nullable(listOf(tuple(EXPLAINED_ANSWER))),
  },
}
export type IncrementRequest = Message<'increment', typeof INCREMENT.request>
export type IncrementReply = Message<'increment', typeof INCREMENT.reply>

/** Asks a member what it holds of a counter; see `data-types/surveys.ts`. `ringVersion` counts only layouts. */
const SURVEY = {
  request: { bucket: BUCKET, key: KEY, membersDigest: LABEL, ringVersion: INTEGER },
  reply: {
    /** The encoded counter in the member's own record. Null if the member may know of an attempt that this lacks. */
    state: nullable(BINARY),
  },
}
export type SurveyRequest = Message<'counter-survey', typeof SURVEY.request>
export type SurveyReply = Message<'counter-survey', typeof SURVEY.reply>

export const DATA_TYPE_MESSAGES = {
  increment: { code: 90, ...INCREMENT },
  'counter-survey': { code: 99, ...SURVEY },
} satisfies MessageTable

declare module '../../../support/protocol/message-table.ts' {
  interface MessageTables {
    readonly dataTypes: typeof DATA_TYPE_MESSAGES
  }
}

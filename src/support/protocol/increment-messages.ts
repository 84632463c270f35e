// The messages of counters, and their wire layouts. A node forwards an increment to one of the counter's primary replicas,
// which needs feature level 1, as every member has once a counter bucket exists. A survey needs feature level 5.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { integer, KEY_BYTES_MAX, LABEL_BYTES_MAX, reject, STORED_NAME_BYTES_MAX, text } from './fields.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  type Field,
  INTEGER,
  type Layout,
  type Layouts,
  listOf,
  nullable,
  oneOf,
  optional,
  textOf,
  tuple,
} from './layout.ts'

/** An option that the client left out is null. */
export interface IncrementRequest {
  readonly type: 'increment'
  readonly bucket: string
  readonly key: string
  readonly membersDigest: string
  readonly settingsVersion: number
  readonly by: bigint
  readonly idempotencyKey: string | null
  readonly retryAgeMs: number | null
  readonly r: Level | null
  readonly w: Level | null
  readonly sloppy: boolean | null
  readonly explain: boolean
  /** Whether `ttlMs` applies instead of the bucket's default. */
  readonly hasTtl: boolean
  readonly ttlMs: number | null
  readonly expiresAtMs: number | null
  readonly condition: 'match' | 'none' | null
  /** The ETags of a `match` precondition; null stands for `*`. */
  readonly etags: readonly string[] | null
  /** How long a process pause may have delayed the increment. Feature level 2. */
  readonly heldMs?: number
  /** The sum may exceed 64 bits. Feature level 3. */
  readonly relaxesLimits?: boolean
}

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

interface Answer {
  readonly node: string
  readonly answer: string
}

interface Explained extends Answer {
  readonly role: 'home' | 'fallback'
  readonly versions: readonly string[]
  readonly elapsedMs: number | null
}

export interface IncrementReply {
  readonly type: 'increment'
  readonly verdict: (typeof VERDICTS)[number]
  /** After a failure: whether a replica may hold the increment. */
  readonly mayApply: boolean
  /** Concurrent increments can take it beyond 64 bits. */
  readonly value: bigint
  readonly etag: string | null
  readonly expiresAtMs: number | null
  readonly counts: {
    readonly required: number
    readonly replied: number
    readonly hinted: number
    readonly durable: number
    readonly guarantee: (typeof GUARANTEES)[number]
  }
  readonly replicas: readonly Answer[]
  readonly explain: readonly Explained[] | null
}

/** Asks a member what it holds of a counter; see `data-types/surveys.ts`. */
export interface SurveyRequest {
  readonly type: 'counter-survey'
  readonly bucket: string
  readonly key: string
  readonly membersDigest: string
  readonly ringVersion: number
}

export interface SurveyReply {
  readonly type: 'counter-survey'
  /** The encoded counter in the member's own record. Null if the member may know of an attempt that this lacks. */
  readonly state: Uint8Array | null
}

const LABEL = textOf(LABEL_BYTES_MAX)
/** The service has stricter limits. */
const CLIENT_TEXT = textOf(2 ** 24)

const BIG_INTEGER: Field<bigint> = {
  parse: (fields, at) => {
    const digits = text(fields, at, LABEL_BYTES_MAX)
    return /^(?:0|-?[1-9]\d*)$/.test(digits) ? BigInt(digits) : reject(at, 'an integer')
  },
  pack: (value) => text([String(value)], 0, LABEL_BYTES_MAX),
}

const LEVEL: Field<Level> = {
  parse: (fields, at) => (['one', 'quorum', 'all'] as const).find((name) => name === fields[at]) ?? integer(fields, at),
}

export const SURVEY: Layouts<SurveyRequest, SurveyReply> = {
  request: {
    bucket: textOf(STORED_NAME_BYTES_MAX, 1),
    key: textOf(KEY_BYTES_MAX, 1),
    membersDigest: LABEL,
    ringVersion: INTEGER,
  },
  reply: { state: nullable(BINARY) },
}

export const INCREMENT: { readonly request: Layout<IncrementRequest>; readonly reply: Layout<IncrementReply> } = {
  request: {
    bucket: textOf(STORED_NAME_BYTES_MAX, 1),
    key: textOf(KEY_BYTES_MAX, 1),
    membersDigest: LABEL,
    settingsVersion: { parse: (fields, at) => integer(fields, at, Number.MAX_SAFE_INTEGER) },
    by: BIG_INTEGER,
    idempotencyKey: nullable(CLIENT_TEXT),
    retryAgeMs: nullable(AMOUNT),
    r: nullable(LEVEL),
    w: nullable(LEVEL),
    sloppy: nullable(BOOLEAN),
    explain: BOOLEAN,
    hasTtl: BOOLEAN,
    ttlMs: nullable(AMOUNT),
    expiresAtMs: nullable(AMOUNT),
    condition: nullable(oneOf(['match', 'none'])),
    etags: nullable(listOf(CLIENT_TEXT)),
    heldMs: optional(AMOUNT),
    relaxesLimits: optional(BOOLEAN),
  },
  reply: {
    verdict: oneOf(VERDICTS),
    mayApply: BOOLEAN,
    value: BIG_INTEGER,
    etag: nullable(LABEL),
    expiresAtMs: nullable(AMOUNT),
    counts: tuple<IncrementReply['counts']>({
      required: INTEGER,
      replied: INTEGER,
      hinted: INTEGER,
      durable: INTEGER,
      guarantee: oneOf(GUARANTEES),
    }),
    replicas: listOf(tuple<Answer>({ node: LABEL, answer: LABEL })),
    explain: nullable(
      listOf(
        tuple<Explained>({
          node: LABEL,
          answer: LABEL,
          role: oneOf(['home', 'fallback']),
          versions: listOf(LABEL),
          elapsedMs: nullable(AMOUNT),
        }),
      ),
    ),
  },
}

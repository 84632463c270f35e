// The wire layouts of the messages in `atomic-messages.ts`, for `message-table.ts`.

import { BALLOT_MAX } from '../core/atomic/paxos.ts'
import { CONDITIONS, OPS, parseInt64, STATUSES, type Step, type StepResult } from '../core/atomic/steps.ts'
import type { Content, IdempotencyToken } from '../core/causality/version.ts'
import type {
  AcceptReply,
  AcceptRequest,
  CommandReply,
  CommandRequest,
  FloorReply,
  FloorRequest,
  PrepareReply,
  PrepareRequest,
} from './atomic-messages.ts'
import {
  arrayOf,
  exactly,
  integer,
  KEY_BYTES_MAX,
  LABEL_BYTES_MAX,
  reject,
  STORED_NAME_BYTES_MAX,
  text,
} from './fields.ts'
import {
  BINARY,
  BOOLEAN,
  type Field,
  HASH,
  INTEGER,
  type Layouts,
  listOf,
  nullable,
  oneOf,
  optional,
  textOf,
  tuple,
  OPTIONAL_FLAG,
} from './layout.ts'

/** A ballot, a revision, a counter or a time. The limit leaves room to increment it within the safe integers. */
const WHOLE: Field<number> = { parse: (fields, at) => integer(fields, at, BALLOT_MAX) }
export const OPTIONAL_BALLOT: Field<number | undefined> = optional(WHOLE)
const LABEL = textOf(LABEL_BYTES_MAX)
/** The service has stricter limits. */
const TEXT_BYTES_MAX = 2 ** 24

const INT64: Field<bigint> = {
  parse: (fields, at) => parseInt64(text(fields, at, LABEL_BYTES_MAX)) ?? reject(at, 'a 64-bit integer'),
  pack: String,
}

const PAIR: Field<readonly [string, string]> = {
  parse: (fields, at) => {
    const pair = arrayOf(fields, at)
    exactly(pair, 2)
    return [text(pair, 0, TEXT_BYTES_MAX), text(pair, 1, TEXT_BYTES_MAX)]
  },
}

const CONTENT = tuple<Content>({ contentType: textOf(TEXT_BYTES_MAX), meta: listOf(PAIR), bytes: BINARY })

const ADDRESS = {
  bucket: textOf(STORED_NAME_BYTES_MAX, 1),
  key: textOf(KEY_BYTES_MAX, 1),
  partition: INTEGER,
  membersDigest: LABEL,
  settingsVersion: { parse: (fields, at) => integer(fields, at, Number.MAX_SAFE_INTEGER) } satisfies Field<number>,
}

export const PREPARE: Layouts<PrepareRequest, PrepareReply> = {
  request: { ...ADDRESS, purpose: oneOf(['read', 'propose', 'sweep']), ballot: WHOLE, known: WHOLE },
  reply: { isGranted: BOOLEAN, highest: WHOLE, ballot: WHOLE, isVote: BOOLEAN, register: nullable(BINARY) },
}

export const ACCEPT: Layouts<AcceptRequest, AcceptReply> = {
  request: {
    ...ADDRESS,
    ballot: WHOLE,
    after: nullable(WHOLE),
    actor: HASH,
    counter: WHOLE,
    addsData: BOOLEAN,
    register: nullable(BINARY),
  },
  reply: { isGranted: BOOLEAN, highest: WHOLE, durable: BOOLEAN },
}

export const FLOOR: Layouts<FloorRequest, FloorReply> = {
  request: { bucket: nullable(ADDRESS.bucket), floor: nullable(WHOLE) },
  reply: { highest: WHOLE, isKnown: BOOLEAN, isRebuilding: OPTIONAL_FLAG },
}

/** A duration or a point in time, small enough that the sum of two is a safe integer. */
const MS: Field<number> = { parse: (fields, at) => integer(fields, at, 2 ** 51) }

const STEP = tuple<Step>({
  op: oneOf(OPS),
  condition: oneOf(CONDITIONS),
  versions: listOf(WHOLE),
  content: nullable(CONTENT),
  ttlMs: nullable(MS),
  expiresAtMs: nullable(MS),
  by: nullable(INT64),
  needsString: optional({ parse: (fields, at) => fields[at] === true || reject(at, 'true') }),
})

const STEP_RESULT = tuple<StepResult>({
  status: oneOf(STATUSES),
  existed: BOOLEAN,
  revision: WHOLE,
  version: WHOLE,
  writtenAtMs: WHOLE,
  expiresAtMs: nullable(WHOLE),
  content: nullable(CONTENT),
  sum: nullable(INT64),
})

export const COMMAND: Layouts<CommandRequest, CommandReply> = {
  request: {
    ...ADDRESS,
    steps: listOf(STEP),
    token: nullable(tuple<IdempotencyToken>({ id: HASH, fingerprint: LABEL })),
    ageMs: MS,
  },
  reply: {
    verdict: oneOf(['done', 'mismatch', 'too-old', 'no-quorum', 'storage-full']),
    mayApply: BOOLEAN,
    results: listOf(STEP_RESULT),
    answers: listOf(tuple<CommandReply['answers'][number]>({ node: LABEL, answer: LABEL })),
    granted: INTEGER,
    durable: INTEGER,
  },
}

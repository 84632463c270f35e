// The OpenAPI entry of POST /v1/batch.

import type { FastifySchema } from 'fastify'
import { type TSchema, Type } from 'typebox'
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX, BATCH_VALUE_BYTES_MAX } from '../batch/limits.ts'
import { OPERATIONS } from '../batch/operations.ts'
import { COMMON_PROBLEMS, problemDocs } from '../docs.ts'
import { HEADERS } from '../header-schemas.ts'
import { BatchQuery, SiblingJson, VERSION_FIELDS } from '../schemas.ts'

const text = (description: string): TSchema => Type.Optional(Type.String({ description }))
const count = (description: string): TSchema => Type.Optional(Type.Integer({ description }))
const flag = (description: string): TSchema => Type.Optional(Type.Boolean({ description }))
const numberOrText = (description: string): TSchema =>
  Type.Optional(Type.Union([Type.Number(), Type.String()], { description }))
const bytes = Type.Optional(Type.String({ format: 'binary', description: 'MessagePack only: the value.' }))

const OperationJson = Type.Object(
  {
    op: Type.Unsafe<string>({ type: 'string', enum: OPERATIONS.map(({ name }) => name) }),
    bucket: Type.String({ description: 'Not percent-encoded.' }),
    key: Type.String({ description: 'Not percent-encoded.' }),
    text: text('The value, stored as UTF-8. A put has exactly one of `text`, `base64` and `bytes`.'),
    base64: text('The value in base64.'),
    bytes,
    contentType: text('Default: `application/octet-stream`.'),
    contentEncoding: text('As Content-Encoding: how the value is already encoded.'),
    meta: Type.Optional(Type.Record(Type.String(), Type.String(), { description: 'As Quorate-Meta-*.' })),
    context: text('As Quorate-Context.'),
    ttl: numberOrText('As Quorate-TTL. A number is seconds.'),
    expiresAt: numberOrText('Instead of `ttl`: a future time, in RFC 3339 format or in milliseconds since 1970.'),
    r: numberOrText('As Quorate-R.'),
    w: numberOrText('As Quorate-W.'),
    sloppy: flag('As Quorate-Sloppy.'),
    timeout: numberOrText('As Quorate-Timeout, counted from the start of this operation.'),
    idempotencyKey: text('As Idempotency-Key, without quotes.'),
    retryAge: numberOrText('As Quorate-Retry-Age.'),
    by: numberOrText('Of an increment: a signed 64-bit integer, as a string beyond 2^53. Default: 1.'),
    add: Type.Optional(Type.Array(Type.String(), { description: 'Of an update: the elements to add to a set.' })),
    set: Type.Optional(
      Type.Record(Type.String(), Type.Unknown(), { description: 'Of an update: the fields to set in a map.' }),
    ),
    remove: Type.Optional(
      Type.Array(Type.String(), { description: 'Of an update: the elements or fields to remove.' }),
    ),
    ifMatch: text('As If-Match.'),
    ifNoneMatch: text('As If-None-Match.'),
    lease: numberOrText('As Quorate-Lease, but the get does not wait for another holder. A number is seconds.'),
    leaseToken: text('As Quorate-Lease-Token.'),
    expectConflict: text('As Quorate-Expect-Conflict.'),
    resolve: text('As Quorate-Resolve.'),
    explain: flag('Adds `explain` to the result.'),
  },
  { additionalProperties: false },
)

const ResultJson = Type.Object({
  status: Type.Integer({ description: 'The status that the single request would have.' }),
  receipt: text('As Quorate-Receipt. Absent if the operation was refused before any replica was asked.'),
  explain: text('As Quorate-Explain.'),
  context: text('As Quorate-Context.'),
  etag: text('As ETag, with its quotes.'),
  revision: count('As Quorate-Revision.'),
  value: Type.Optional(
    Type.Unknown({
      description:
        'Of an increment: the sum, as a string beyond 2^53. Of an update: the set or map, if it has at most 2 KiB.',
    }),
  ),
  created: flag('Of an update: whether the key had no value before.'),
  siblingCount: count('As Quorate-Siblings.'),
  ...Type.Partial(Type.Object(VERSION_FIELDS)).properties,
  bytes,
  siblings: Type.Optional(Type.Array(SiblingJson, { description: 'With status 300: all siblings and their values.' })),
  leaseToken: text('As Quorate-Lease-Token.'),
  stale: flag('As Quorate-Stale.'),
  negative: flag('As Quorate-Negative.'),
  superseded: count('Of a delete: how many live versions it superseded; 0 if the key had no value.'),
  code: text('From status 400 on: the code of the problem, whose other fields are included too.'),
  detail: text('From status 400 on: what went wrong.'),
  outcome: text('Of a failed write: `not-applied`, or `unknown` if it may surface later.'),
  retryAfter: count('As Retry-After.'),
})

const inBothFormats = (schema: TSchema): Record<string, { readonly schema: TSchema }> => ({
  'application/json': { schema },
  'application/msgpack': { schema },
})

export const BATCH_SCHEMA: FastifySchema = {
  tags: ['keys'],
  summary: 'Runs many operations on keys',
  operationId: 'batch',
  description: `At most ${BATCH_OPERATIONS_MAX} operations and ${BATCH_BYTES_MAX} bytes. Operations on one key run in order, others concurrently; nothing is atomic across them. The request’s headers and query parameters are the defaults of its operations. The response has the format that Accept prefers, or else that of the request. Its values take at most ${BATCH_VALUE_BYTES_MAX} bytes; a read that does not fit has the code \`result-too-large\`, which only appears in results.`,
  querystring: BatchQuery,
  headers: Type.Object({
    'quorate-r': HEADERS['quorate-r'],
    'quorate-w': HEADERS['quorate-w'],
    'quorate-sloppy': HEADERS['quorate-sloppy'],
    'quorate-timeout': HEADERS['quorate-timeout'],
    'quorate-deadline': HEADERS['quorate-deadline'],
    'quorate-ttl': HEADERS['quorate-ttl'],
    'quorate-resolve': HEADERS['quorate-resolve'],
    'quorate-context': HEADERS['quorate-context'],
    'quorate-expect-conflict': HEADERS['quorate-expect-conflict'],
    'idempotency-key': HEADERS['idempotency-key'],
    'quorate-retry-age': HEADERS['quorate-retry-age'],
    'if-match': HEADERS['if-match'],
    'if-none-match': HEADERS['if-none-match'],
    traceparent: HEADERS.traceparent,
    tracestate: HEADERS.tracestate,
  }),
  body: {
    content: inBothFormats(
      Type.Object(
        { ops: Type.Array(OperationJson, { maxItems: BATCH_OPERATIONS_MAX }) },
        { additionalProperties: false },
      ),
    ),
  },
  response: {
    200: {
      description: 'One result for each operation, in order, each with its own status.',
      content: inBothFormats(Type.Object({ results: Type.Array(ResultJson) })),
    },
    ...problemDocs(
      ...COMMON_PROBLEMS.filter((code) => code !== 'value-too-large'),
      'bad-query',
      'bad-body',
      'bad-quorum',
      'batch-too-large',
      'result-too-large',
      'unsupported-media-type',
      'unsupported-encoding',
      'unknown-property',
    ),
  },
}

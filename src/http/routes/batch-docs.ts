// The OpenAPI entry of POST /v1/batch.

import type { FastifySchema } from 'fastify'
import { type TSchema, Type } from 'typebox'
import { optional, text, flag, integer, listOf, only } from '../../schemas/parts.ts'
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX, BATCH_VALUE_BYTES_MAX } from '../batch/limits.ts'
import { OPERATIONS } from '../batch/operations.ts'
import { COMMON_PROBLEMS, problemDocs } from '../docs.ts'
import { requestSchemas } from '../options.ts'
import { OPERATION_FIELDS, SiblingJson, VERSION_FIELDS } from '../schemas.ts'

const OperationJson = only({
  op: Type.Unsafe<string>({ type: 'string', enum: OPERATIONS.map(({ name }) => name) }),
  ...OPERATION_FIELDS,
})

const ResultJson = Type.Object({
  status: integer('The status that the single request would have.'),
  receipt: optional(text('As Quorate-Receipt. Absent if the operation was refused before any replica was asked.')),
  explain: optional(text('As Quorate-Explain.')),
  context: optional(text('As Quorate-Context.')),
  etag: optional(text('As ETag, with its quotes.')),
  revision: optional(integer('As Quorate-Revision.')),
  value: optional(
    Type.Unknown({
      description:
        'Of an increment: the sum, as a string beyond 2^53. Of an update: the set or map, if it has at most 2 KiB.',
    }),
  ),
  created: optional(flag('Of an update: whether the key had no value before.')),
  siblingCount: optional(integer('As Quorate-Siblings.')),
  ...Type.Partial(Type.Object(VERSION_FIELDS)).properties,
  bytes: OPERATION_FIELDS.bytes,
  siblings: optional(listOf(SiblingJson, 'With status 300: all siblings and their values.')),
  leaseToken: optional(text('As Quorate-Lease-Token.')),
  stale: optional(flag('As Quorate-Stale.')),
  negative: optional(flag('As Quorate-Negative.')),
  superseded: optional(integer('Of a delete: how many live versions it superseded; 0 if the key had no value.')),
  code: optional(text('From status 400 on: the code of the problem, whose other fields are included too.')),
  detail: optional(text('From status 400 on: what went wrong.')),
  outcome: optional(text('Of a failed write: `not-applied`, or `unknown` if it may surface later.')),
  retryAfter: optional(integer('As Retry-After.')),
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
  ...requestSchemas('batch'),
  body: {
    content: inBothFormats(only({ ops: Type.Array(OperationJson, { maxItems: BATCH_OPERATIONS_MAX }) })),
  },
  response: {
    200: {
      description: 'One result for each operation, in order, each with its own status.',
      content: inBothFormats(Type.Object({ results: listOf(ResultJson) })),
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

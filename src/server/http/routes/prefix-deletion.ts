// DELETE /v1/kv/{bucket}?prefix=: deletes or counts one page of the keys with a prefix.

import type { FastifyInstance, preValidationHookHandler } from 'fastify'
import { Type } from 'typebox'
import { count, flag, optional, orNull, type Shape, text } from '../../../support/schemas/parts.ts'
import { LIST_LIMIT_MAX } from '../../service/limits.ts'
import { deletePrefixPage, type PrefixDeletionDeps, type PrefixFailure } from '../../service/prefix-deletion.ts'
import { noteForAudit } from '../audit.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { type Sent, withFixedQuorum } from '../errors/missed-quorums.ts'
import {
  type NamedBucket,
  namedBucket,
  problemOfFailure,
  problemOfListing,
  refusalOfRejected,
  STANDBY,
} from '../errors/failures.ts'
import { callerOf } from '../connections/incoming-request.ts'
import { jsonRoutes } from './json-routes.ts'
import { OPTIONS, schemasOf } from '../options.ts'
import { flagParameter } from '../parameters.ts'
import { type Problem, Refusal } from '../errors/problems.ts'
import { readFlag, readLevel, readOption, readTrace } from '../requests/request-headers.ts'
import { BucketPath, countUpTo, pageCursor } from '../openapi/schemas.ts'

const PrefixQuery = Type.Object({
  prefix: Type.String({ minLength: 1, description: 'The keys that begin with this text. It has no wildcards.' }),
  dryRun: flagParameter('`true` only counts the keys.'),
  cursor: pageCursor('The bucket, `prefix` and `dryRun` must be the same.'),
  limit: countUpTo(LIST_LIMIT_MAX, 'The maximum number of keys in a page.', LIST_LIMIT_MAX),
  ...schemasOf('delete-prefix', 'parameter'),
})

export const DeletedJson = Type.Object({
  deleted: count('The keys that this page has deleted, or with `dryRun` would delete.'),
  cursor: orNull(text('Null at the end. Until then a page may be short, even empty.')),
  hintsPending: optional(flag('True on the last page if writes were waiting as hints, so keys may come back.')),
})

/**
 * Headers that restrict the delete of one key. They are refused here, because ignoring them would delete what the
 * sender meant to keep.
 */
const KEY_HEADERS = ['if-match', 'if-none-match', 'if-unmodified-since', 'quorate-context', 'quorate-lease-token']

const NO_PREFIX =
  'the prefix is missing or empty, so nothing was deleted; give it as ?prefix=. One key is deleted at /v1/kv/{bucket}/{key}, and all keys with POST /v1/buckets/{bucket}/clear'

export function prefixDeletionRoute(app: FastifyInstance, deps: PrefixDeletionDeps): void {
  const route = jsonRoutes(app, 'keys')
  route<{ Params: { readonly bucket: string }; Querystring: Shape<typeof PrefixQuery> }>('DELETE', '/v1/kv/:bucket', {
    permission: 'write',
    summary: 'Deletes the keys with a prefix',
    operationId: 'deletePrefix',
    description:
      'Repeat the request with each `cursor` until that is null. Every strict write from before the first page is then gone. It is not atomic: each key gets an ordinary delete. Fallbacks never count, and `r` and `w` can only raise the quorums that this takes. An error has the `cursor` from which to go on. The client’s transaction records are skipped, unless the prefix begins with `~quorate/`. In a Redis database, a binary key is matched by its bytes. Unknown query parameters are refused, except for those that clients and proxies add by themselves.',
    ifNarrowed:
      'it deletes all keys that begin with ?prefix=, and ?dryRun=true only counts them. If the prefix has a character such as &, percent-encode it, as curl -G --data-urlencode does',
    params: BucketPath,
    querystring: PrefixQuery,
    headers: Type.Object(schemasOf('delete-prefix', 'header')),
    preValidation: checkSelection,
    answer: jsonDoc('One page is deleted.', DeletedJson),
    problems: [
      'method-not-allowed',
      'bad-key',
      'bad-quorum',
      'bad-cursor',
      'no-such-bucket',
      'context-too-large',
      'wrong-bucket-mode',
      'standby',
      'key-too-long',
      'value-lost',
      'quorum-not-met',
      'clock-ahead',
      'deadline-passed',
      'members-unreachable',
      'storage-full',
    ],
    handler: async (request) => {
      const { principal, raw, headers, query } = request
      const { bucket } = request.params
      const { prefix, limit, cursor = '' } = query
      const r = readLevel(OPTIONS.r, headers, query)
      const w = readLevel(OPTIONS.w, headers, query)
      const isDryRun = readFlag('dryRun', query.dryRun, 'bad-query')
      const result = await deletePrefixPage(deps, {
        principal,
        caller: callerOf(raw),
        bucket,
        prefix,
        limit,
        cursor,
        isDryRun,
        r,
        w,
        timeoutMs: readOption(OPTIONS.timeoutMs, headers, query),
        deadlineMs: readOption(OPTIONS.deadlineMs, headers),
        expectConflict: readOption(OPTIONS.expectConflict, headers),
        trace: readTrace(headers),
      })
      const deleted = new Map([[bucket, result.type === 'deleted' ? result.deleted : 0]])
      if (!isDryRun) noteForAudit(request, { kind: 'deletion', deleted })
      if (result.type === 'deleted')
        return { deleted: result.deleted, cursor: result.cursor, ...(result.hintsPending && { hintsPending: true }) }
      const problem = problemOf(result, namedBucket(deps.node, bucket), { raisesQuorums: (r ?? w) !== undefined })
      const key = result.type === 'not-deleted' ? result.key : undefined
      const fields = { ...problem.fields, key, deleted: 0, ...(result.type !== 'bad-cursor' && { cursor }) }
      throw new Refusal(problem.code, problem.detail, { fields, headers: problem.headers ?? {} })
    },
  })
}

const checkSelection: preValidationHookHandler = ({ query, headers }, _reply, done) => {
  const prefix: unknown = Reflect.get(query as object, 'prefix')
  // Without the parameter, the URL names the whole listing, which can only be read.
  if (prefix === undefined)
    return done(new Refusal('method-not-allowed', NO_PREFIX, { headers: { allow: 'GET, HEAD' } }))
  if (prefix === '') return done(new Refusal('bad-query', NO_PREFIX, { fields: { parameter: 'prefix' } }))
  const header = KEY_HEADERS.find((name) => headers[name] !== undefined && headers[name] !== 'latest')
  if (header === undefined) return done()
  const detail = `the header ${header} applies only to one key, so nothing was deleted; leave it out, or delete each key on its own`
  done(new Refusal('bad-header', detail, { fields: { header } }))
}

function problemOf(failure: PrefixFailure, bucket: NamedBucket, sent: Sent): Problem {
  switch (failure.type) {
    case 'rejected':
      return refusalOfRejected(failure)
    case 'bad-cursor':
      return {
        code: 'bad-cursor',
        detail:
          'the cursor is altered, or does not come from a delete with the same bucket, prefix and dryRun; send it unchanged with those, or start again without a cursor',
      }
    case 'standby':
      return STANDBY
    case 'keys-lost':
      return {
        code: 'value-lost',
        detail:
          'some keys of the bucket may be in damaged files, from which they could return after the delete; recover those or restore the buckets that "quorate cluster" names, run quorate repair --accept-loss, and delete again',
        fields: { outcome: 'not-applied' },
      }
    case 'not-deleted': {
      const { cause } = failure
      if (cause.type === 'rejected') return refusalOfRejected(cause)
      if (cause.type !== 'not-strict') return problemOfFailure(withFixedQuorum(cause), sent)
      const detail = 'too few up-to-date replicas have confirmed the delete of a key; repeat the request'
      return { code: 'quorum-not-met', detail, fields: { operation: 'write', outcome: 'unknown' } }
    }
    default:
      return problemOfListing(failure, bucket, sent)
  }
}

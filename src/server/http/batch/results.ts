// Formats the outcome of one operation of a batch. A result has the same information as the response to a single
// request, under the field names that lists of siblings and problem bodies use. `receipt`, `etag` and `explain` have
// the text of their headers.

import type { IncomingHttpHeaders } from 'node:http'
import type { Failure } from '../../../dynamo/coordinator/operations.ts'
import { formatDot } from '../../../core/causality/dot.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KvService } from '../../service/kv-service.ts'
import type {
  DeleteResult,
  FoundResult,
  GetResult,
  IncrementResult,
  KeyRequest,
  LeaseReadResult,
  LeaseResult,
  PutResult,
  Rejected,
  UpdateResult,
  TouchResult,
} from '../../service/requests.ts'
import { jsonInteger } from '../../../extensions/data-types/model/counter.ts'
import { judgeConditions } from '../requests/conditions.ts'
import { whyMalformed, whyPreconditionFailed } from '../errors/preconditions.ts'
import type { Decoder } from '../requests/decoder.ts'
import { needsConfiguring, problemOfFailure, problemOfMiss, refusalOfRejected } from '../errors/failures.ts'
import { type Problem, PROBLEMS } from '../errors/problems.ts'
import { readableClock } from '../responses/readable-clock.ts'
import { explainOf, formatReceipt, type Receipted } from '../responses/receipt.ts'
import {
  describeSiblings,
  describeVersion,
  type ListedSibling,
  newestOf,
  onlyLive,
  withDots,
} from '../responses/version-reply.ts'
import type { ResponseSpace } from './response-space.ts'
import { UPDATED_VALUE_BYTES_MAX } from './limits.ts'

export interface Result {
  status: number
  context?: string
  version?: string
  siblings?: readonly ListedSibling[]
  [field: string]: unknown
}

/** State shared by the results of one response. */
export interface ResultScope {
  readonly node: NodeApi
  readonly service: KvService
  readonly space: ResponseSpace
}

/** State shared by the operations of one batch. */
export interface BatchScope extends ResultScope {
  readonly decoder: Decoder
}

/** The request of an operation, with its preconditions as headers. */
export interface Asked {
  readonly request: KeyRequest
  readonly conditions: IncomingHttpHeaders
}

export const RESULT_TOO_LARGE: Problem = {
  code: 'result-too-large',
  detail: 'the response has no room for this result; fetch the key alone, with GET /v1/kv/{bucket}/{key}',
}

export function problemResult({ code, detail, fields, headers }: Problem): Result {
  const result: Result = { status: PROBLEMS[code].status, code, detail, ...fields }
  if (headers?.['etag'] !== undefined) result['etag'] = headers['etag']
  if (headers?.['retry-after'] !== undefined) result['retryAfter'] = Number(headers['retry-after'])
  return result
}

function failureResult(scope: ResultScope, asked: Asked, outcome: Failure | Rejected): Result {
  if (outcome.type === 'rejected') return problemResult(refusalOfRejected(outcome))
  const problem = problemOfFailure(outcome, { headers: asked.conditions, isOperation: true })
  return withReceipt(problemResult(problem), scope, asked, outcome)
}

export function withReceipt(result: Result, { node }: ResultScope, { request }: Asked, outcome: Receipted): Result {
  result['receipt'] = formatReceipt(outcome.receipt)
  if (outcome.revision !== undefined) result['revision'] = outcome.revision
  if (outcome.explain !== undefined) result['explain'] = explainOf(node, request, outcome)
  return result
}

/** Adds the clock and the dots to the result of an operation with `explain`. */
export async function withClock(result: Result, { node }: ResultScope, request: KeyRequest): Promise<Result> {
  const { context, version, siblings } = result
  const versions = (siblings ?? [result]).flatMap((one) => one.version ?? [])
  const readable = await readableClock(node, request, context, versions)
  if (readable === undefined) return result
  result['clock'] = readable.clock
  if (version !== undefined) result['dot'] = readable.dots.get(version)
  if (siblings !== undefined) result.siblings = withDots(siblings, readable.dots)
  return result
}

export function getResult(
  scope: ResultScope,
  asked: Asked,
  resolves: boolean,
  outcome: GetResult,
  lease?: LeaseResult,
): Result {
  if (outcome.type === 'found') return withReceipt(foundResult(scope, asked, resolves, outcome), scope, asked, outcome)
  if (outcome.type !== 'not-found') return failureResult(scope, asked, outcome)
  const result = problemResult(problemOfMiss(lease, needsConfiguring(scope.service.newBuckets, asked.request.bucket)))
  if (outcome.context !== null) result['context'] = outcome.context
  return withReceipt(result, scope, asked, outcome)
}

export function leaseReadResult(scope: ResultScope, asked: Asked, outcome: LeaseReadResult): Result {
  if (!('lease' in outcome)) return failureResult(scope, asked, outcome)
  const { lease } = outcome
  const result = getResult(scope, asked, false, outcome, lease)
  if (lease.token !== undefined) result['leaseToken'] = lease.token
  if (lease.isStale) result['stale'] = true
  if (lease.isNegative) result['negative'] = true
  return result
}

function foundResult({ space }: ResultScope, asked: Asked, resolves: boolean, found: FoundResult): Result {
  const { request, conditions } = asked
  const { context, aliases } = found
  const etag = `"${found.etag}"`
  const versions = onlyLive(found.versions)
  const siblingCount = versions.length
  if (siblingCount > 1 && !resolves) {
    const bytes = versions.reduce((sum, { content }) => sum + content.bytes.length, 0)
    if (!space.mayFit(bytes)) return problemResult(RESULT_TOO_LARGE)
    const siblings = describeSiblings(request.bucket, request.key, versions, Infinity, space.format.valueField)
    return { status: 300, context, etag, siblingCount, siblings }
  }
  switch (judgeConditions(conditions, { etag: found.etag, aliases, isUnchangedSince: () => false })) {
    case 'send': {
      const version = newestOf(versions)
      const { bytes } = version.content
      if (!space.mayFit(bytes.length)) return problemResult(RESULT_TOO_LARGE)
      const result: Result = { status: 200, context, etag, siblingCount }
      return Object.assign(describeVersion(version, result), space.format.valueField(bytes))
    }
    case 'not-modified':
      return { status: 304, context, etag, siblingCount }
    case 'not-modified-since':
      return { status: 304, etag, siblingCount }
    case 'precondition-failed': {
      const detail = whyPreconditionFailed(conditions, 'key', found.etag, false)
      return problemResult({ code: 'precondition-failed', detail, headers: { etag } })
    }
    case 'malformed':
      return problemResult({ code: 'bad-header', detail: whyMalformed(conditions) })
  }
}

export function putResult(scope: ResultScope, asked: Asked, outcome: PutResult): Result {
  if (outcome.type !== 'stored') return failureResult(scope, asked, outcome)
  const { created, context, version, siblings, etag } = outcome
  const result: Result = { status: created ? 201 : 204, version: formatDot(version), siblingCount: siblings }
  addWritten(result, context, siblings === 1 ? etag : null, null)
  return withReceipt(result, scope, asked, outcome)
}

export function deleteResult(scope: ResultScope, asked: Asked, outcome: DeleteResult): Result {
  if (outcome.type !== 'deleted') return failureResult(scope, asked, outcome)
  const result: Result = { status: 204, superseded: outcome.receipt.superseded ?? 0 }
  if (outcome.context !== null) result['context'] = outcome.context
  if (outcome.version !== null) result['version'] = formatDot(outcome.version)
  return withReceipt(result, scope, asked, outcome)
}

export function touchResult(scope: ResultScope, asked: Asked, outcome: TouchResult): Result {
  if (outcome.type !== 'touched') return getResult(scope, asked, false, outcome)
  const result: Result = { status: 204 }
  addWritten(result, outcome.context, outcome.etag, outcome.expiresAtMs)
  return withReceipt(result, scope, asked, outcome)
}

export function incrementResult(scope: ResultScope, asked: Asked, outcome: IncrementResult): Result {
  if (outcome.type !== 'incremented') return failureResult(scope, asked, outcome)
  const result: Result = { status: 200, value: jsonInteger(outcome.value) }
  addWritten(result, null, outcome.etag, outcome.expiresAtMs)
  return withReceipt(result, scope, asked, outcome)
}

/** The update is already applied, so a value that does not fit is left out instead of failing the result. */
export function updateResult(scope: ResultScope, asked: Asked, outcome: UpdateResult): Result {
  if (outcome.type !== 'updated') return failureResult(scope, asked, outcome)
  const { body, created, context, etag, expiresAtMs } = outcome
  const result: Result = { status: 200, created }
  if (body.length <= UPDATED_VALUE_BYTES_MAX)
    Object.assign(result, scope.space.format.parseStored(Buffer.from(body).toString()))
  addWritten(result, context, etag, expiresAtMs)
  return withReceipt(result, scope, asked, outcome)
}

function addWritten(result: Result, context: string | null, etag: string | null, expiresAtMs: number | null): void {
  if (context !== null) result['context'] = context
  if (etag !== null) result['etag'] = `"${etag}"`
  if (expiresAtMs !== null) result['expires'] = new Date(expiresAtMs).toISOString()
}

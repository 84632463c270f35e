// Formats the outcome of an operation on a key as an HTTP response. Every response carries the coordinator's receipt.

import type { FastifyReply } from 'fastify'
import type { Failure, Incremented, RenewOutcome } from '../../../dynamo/coordinator/operations.ts'
import { type Dot, formatDot } from '../../../core/causality/dot.ts'
import type { Version } from '../../../core/causality/version.ts'
import { jsonInteger } from '../../../extensions/data-types/model/counter.ts'
import type { NodeApi } from '../../node/node.ts'
import type {
  DeletedResult,
  FoundResult,
  WatchedState,
  LeaseResult,
  NotFoundResult,
  StoredResult,
  TouchedResult,
  UpdatedResult,
  WatchResult,
} from '../../service/requests.ts'
import type { NewBuckets } from '../../service/new-buckets.ts'
import { isEmbeddedByAllowedPage, varyingBy } from '../requests/allowed-origins.ts'
import { selectRange } from '../requests/byte-range.ts'
import { formatHttpDate, isUnchangedSince, judgeConditions } from '../requests/conditions.ts'
import { whyMalformed, whyPreconditionFailed } from '../errors/preconditions.ts'
import { withFixedQuorum } from '../errors/missed-quorums.ts'
import type { BodyBudget } from '../requests/body-budget.ts'
import { SMALL_BODY_BYTES } from '../limits.ts'
import { needsConfiguring, NO_ROOM, problemOfFailure, problemOfMiss } from '../errors/failures.ts'
import { type HttpKeyRequest, keyPath } from '../requests/key-target.ts'
import { multipartSiblings, prefersMultipart } from './multipart-siblings.ts'
import { OPTIONS } from '../options.ts'
import { type Problem, PROBLEM_TYPE, problemBody, PROBLEMS } from '../errors/problems.ts'
import { type ReadableClock, readableClock } from './readable-clock.ts'
import { explainOf, formatReceipt, type Receipted } from './receipt.ts'
import { prefersRepresentation, readOption } from '../requests/request-headers.ts'
import {
  addSandbox,
  addVersionHeaders,
  addVersionId,
  asBuffer,
  type HeaderList,
  isCode,
  lastModifiedMs,
  type LiveVersion,
  newestOf,
  onlyLive,
  siblingListing,
} from './version-reply.ts'
import { quoted } from '../errors/wording.ts'

export interface KeyResponse {
  readonly status: number
  /** All headers except Content-Length, which `sendKeyResponse` adds. */
  readonly headers: HeaderList
  readonly body: Buffer | null
}

/** The fields in which the outcomes of key operations have their context and their versions. */
export interface KeyOutcome {
  readonly type: string
  readonly context?: string | null
  readonly version?: Dot | null
  readonly versions?: readonly Version[]
  readonly representation?: readonly Version[]
}

export function clockOfOutcome(
  node: NodeApi,
  { params }: HttpKeyRequest,
  outcome: KeyOutcome,
): Promise<ReadableClock | undefined> {
  const dots = (outcome.versions ?? outcome.representation ?? []).map(({ dot }) => dot)
  if (outcome.version) dots.push(outcome.version)
  return readableClock(node, params, outcome.context, dots.map(formatDot))
}

export function getResponse(
  node: NodeApi,
  request: HttpKeyRequest,
  outcome: (FoundResult | NotFoundResult | Failure) & { readonly lease?: LeaseResult },
  readable?: ReadableClock,
  newBuckets: NewBuckets | null = null,
): KeyResponse {
  const headers = commonHeaders(node, request, outcome)
  const { lease } = outcome
  if (lease?.token !== undefined) headers.push('quorate-lease-token', lease.token)
  if (lease?.isStale) headers.push('quorate-stale', '?1')
  if (lease?.isNegative) headers.push('quorate-negative', '?1')
  switch (outcome.type) {
    case 'found':
      return foundResponse(node, request, outcome, headers, readable)
    case 'not-found':
      addContext(headers, outcome.context, readable)
      return problemResponse(headers, problemOfMiss(lease, needsConfiguring(newBuckets, request.params.bucket)))
    case 'context-too-large':
      return problemResponse(headers, { code: outcome.type, detail: 'the key’s causal context does not fit in 4 KiB' })
    default:
      return problemResponse(headers, problemOfFailure(outcome, request))
  }
}

/** The answer of a long poll is that of a GET. */
export function watchResponse(
  node: NodeApi,
  request: HttpKeyRequest,
  result: WatchResult,
  newBuckets: NewBuckets | null,
): KeyResponse {
  if (result.type !== 'found') return getResponse(node, request, withFixedQuorum(result), undefined, newBuckets)
  const { context, receipt } = result
  return getResponse(node, request, context === null ? { type: 'context-too-large', receipt } : { ...result, context })
}

/** The answer of a long poll whose wait is over. */
export function unchangedResponse(node: NodeApi, request: HttpKeyRequest, state: WatchedState): KeyResponse {
  const headers = commonHeaders(node, request, state)
  if (state.type === 'found') headers.push('etag', `"${state.etag}"`)
  return { status: 304, headers, body: null }
}

function foundResponse(
  node: NodeApi,
  request: HttpKeyRequest,
  found: FoundResult,
  headers: HeaderList,
  readable?: ReadableClock,
): KeyResponse {
  const { sibling } = request.query
  const { context, etag, aliases } = found
  const versions = onlyLive(found.versions)
  const modifiedMs = lastModifiedMs(versions, node.nowMs())
  if (
    sibling === undefined &&
    versions.length !== 1 &&
    readOption(OPTIONS.resolve, request.headers, request.query) === undefined
  ) {
    addStateHeaders(headers, context, versions.length, etag, modifiedMs, readable)
    return siblingsResponse(300, node, request, headers, context, versions, readable)
  }
  const version =
    sibling === undefined
      ? newestOf(versions)
      : versions.find(({ dot }) => formatDot(dot) === (aliases?.get(sibling) ?? sibling))
  if (version === undefined) {
    const detail = `the key has no live sibling ${quoted(sibling)}; read it without ?sibling= to see the current ones`
    return problemResponse(headers, { code: 'not-found', detail })
  }
  // Preconditions apply only if the response would be a 200 (RFC 9110, section 13.2.1).
  const validators = {
    etag,
    aliases,
    isUnchangedSince: (dateMs: number) =>
      isUnchangedSince(dateMs, node.getBucket(request.params.bucket).settings.conflict, modifiedMs, node.nowMs()),
  }
  switch (judgeConditions(request.headers, validators)) {
    case 'send': {
      const { length } = version.content.bytes
      // Range is defined for GET only (RFC 9110, section 14.2).
      const isPartial = request.raw.headers.range !== undefined && request.method === 'GET'
      const range = isPartial ? selectRange(request.headers, length, validators) : null
      headers.push('accept-ranges', 'bytes')
      if (range === 'unsatisfiable') {
        headers.push('content-range', `bytes */${length}`)
        const detail = `the value has ${length} ${length === 1 ? 'byte' : 'bytes'}, so it has no part ${quoted(request.headers.range)}`
        return problemResponse(headers, { code: 'range-not-satisfiable', detail })
      }
      addStateHeaders(headers, context, versions.length, etag, modifiedMs, readable)
      if (isCode(version) && !isEmbeddedByAllowedPage(request.raw))
        headers.push('cross-origin-resource-policy', 'same-origin')
      if (range === null) return versionResponse(headers, version, readable)
      addVersionHeaders(headers, version, readable?.dots)
      headers.push('content-range', `bytes ${range.first}-${range.last}/${length}`)
      return { status: 206, headers, body: asBuffer(version.content.bytes).subarray(range.first, range.last + 1) }
    }
    case 'not-modified':
      addStateHeaders(headers, context, versions.length, etag, modifiedMs, readable)
      return { status: 304, headers, body: null }
    case 'not-modified-since':
      // Omit the context: a client that sent no entity tag may hold an earlier version from the same second, and could
      // then overwrite the current version without having seen it.
      addStateHeaders(headers, null, versions.length, etag, modifiedMs)
      return { status: 304, headers, body: null }
    case 'precondition-failed':
      headers.push('etag', `"${etag}"`)
      return problemResponse(headers, {
        code: 'precondition-failed',
        detail: whyPreconditionFailed(request.headers, 'key', etag, false),
      })
    case 'malformed':
      return problemResponse(headers, { code: 'bad-header', detail: whyMalformed(request.headers) })
  }
}

export function putResponse(
  node: NodeApi,
  request: HttpKeyRequest,
  outcome: StoredResult | Failure,
  readable?: ReadableClock,
): KeyResponse {
  const headers = commonHeaders(node, request, outcome)
  if (outcome.type !== 'stored') return problemResponse(headers, problemOfFailure(outcome, request))
  const { context, representation, siblings, etag } = outcome
  addContext(headers, context, readable)
  const shown =
    representation !== undefined && prefersRepresentation(request.headers) ? onlyLive(representation) : NO_VERSIONS
  // If the body is a single version, `versionResponse` sets Quorate-Version.
  if (shown.length !== 1) addVersionId(headers, outcome.version, readable?.dots)
  headers.push('quorate-siblings', String(siblings))
  if (etag !== null && siblings === 1) headers.push('etag', `"${etag}"`)
  const first = shown[0]
  if (first === undefined) return { status: outcome.created ? 201 : 204, headers, body: null }
  headers.push('preference-applied', 'return=representation')
  headers.push('last-modified', formatHttpDate(lastModifiedMs(shown, node.nowMs())))
  addSandbox(headers)
  return shown.length === 1
    ? versionResponse(headers, first, readable)
    : siblingsResponse(200, node, request, headers, context, shown, readable)
}

const NO_VERSIONS: readonly LiveVersion[] = []

export function deleteResponse(
  node: NodeApi,
  request: HttpKeyRequest,
  outcome: DeletedResult | Failure,
  readable?: ReadableClock,
): KeyResponse {
  const headers = commonHeaders(node, request, outcome)
  if (outcome.type !== 'deleted') return problemResponse(headers, problemOfFailure(outcome, request))
  addContext(headers, outcome.context, readable)
  if (outcome.version !== null) addVersionId(headers, outcome.version, readable?.dots)
  return { status: 204, headers, body: null }
}

export function touchResponse(
  node: NodeApi,
  request: HttpKeyRequest,
  outcome: TouchedResult | NotFoundResult | Failure,
  readable?: ReadableClock,
): KeyResponse {
  if (outcome.type !== 'touched') return getResponse(node, request, outcome, readable)
  const headers = commonHeaders(node, request, outcome)
  addWritten(headers, outcome.context, outcome.etag, outcome.expiresAtMs, readable)
  return { status: 204, headers, body: null }
}

export function incrementResponse(node: NodeApi, request: HttpKeyRequest, outcome: Incremented | Failure): KeyResponse {
  const headers = commonHeaders(node, request, outcome)
  if (outcome.type !== 'incremented') return problemResponse(headers, problemOfFailure(outcome, request))
  addWritten(headers, null, outcome.etag, outcome.expiresAtMs)
  headers.push('content-type', 'application/json')
  return { status: 200, headers, body: Buffer.from(`${JSON.stringify({ value: jsonInteger(outcome.value) })}\n`) }
}

export function renewResponse(node: NodeApi, request: HttpKeyRequest, outcome: RenewOutcome): KeyResponse {
  const headers = commonHeaders(node, request, outcome)
  if (outcome.type !== 'renewed') return problemResponse(headers, problemOfFailure(outcome, request))
  return { status: 204, headers, body: null }
}

export function updateResponse(node: NodeApi, request: HttpKeyRequest, outcome: UpdatedResult | Failure): KeyResponse {
  const headers = commonHeaders(node, request, outcome)
  if (outcome.type !== 'updated') return problemResponse(headers, problemOfFailure(outcome, request))
  addWritten(headers, outcome.context, outcome.etag, outcome.expiresAtMs)
  headers.push('content-type', 'application/json', 'x-content-type-options', 'nosniff')
  return { status: 200, headers, body: asBuffer(outcome.body) }
}

function addContext(headers: HeaderList, context: string | null, readable: ReadableClock | undefined): void {
  if (context === null) return
  headers.push('quorate-context', context)
  if (readable !== undefined) headers.push('quorate-clock', readable.clock)
}

function addWritten(
  headers: HeaderList,
  context: string | null,
  etag: string | null,
  expiresAtMs: number | null,
  readable?: ReadableClock,
): void {
  addContext(headers, context, readable)
  if (etag !== null) headers.push('etag', `"${etag}"`)
  if (expiresAtMs !== null) headers.push('quorate-expires', new Date(expiresAtMs).toISOString())
}

function commonHeaders(node: NodeApi, { params }: HttpKeyRequest, outcome: Receipted): HeaderList {
  const headers = ['cache-control', 'no-store', 'quorate-receipt', formatReceipt(outcome.receipt)]
  if (outcome.revision !== undefined) headers.push('quorate-revision', String(outcome.revision))
  const explain = explainOf(node, params, outcome)
  // An empty list is sent as no header (RFC 9651, section 3.1).
  if (explain) headers.push('quorate-explain', explain)
  return headers
}

/** Adds the headers that describe the key's live versions as a whole. */
function addStateHeaders(
  headers: HeaderList,
  context: string | null,
  siblings: number,
  etag: string,
  modifiedMs: number,
  readable?: ReadableClock,
): void {
  addContext(headers, context, readable)
  headers.push('quorate-siblings', String(siblings), 'etag', `"${etag}"`, 'last-modified', formatHttpDate(modifiedMs))
  addSandbox(headers)
}

function versionResponse(headers: HeaderList, version: LiveVersion, readable?: ReadableClock): KeyResponse {
  addVersionHeaders(headers, version, readable?.dots)
  return { status: 200, headers, body: asBuffer(version.content.bytes) }
}

function siblingsResponse(
  status: number,
  node: NodeApi,
  request: HttpKeyRequest,
  headers: HeaderList,
  context: string | null,
  versions: readonly LiveVersion[],
  readable?: ReadableClock,
): KeyResponse {
  const { params, raw } = request
  headers.push('vary', varyingBy(request, 'Accept'))
  if (prefersMultipart(raw.headers.accept)) {
    const { contentType, body } = multipartSiblings(
      keyPath(params.bucket, params.key),
      versions,
      node.nowMs(),
      readable?.dots,
    )
    headers.push('content-type', contentType)
    return { status, headers, body }
  }
  headers.push('content-type', 'application/json')
  return { status, headers, body: siblingListing(params.bucket, params.key, context, versions, readable?.dots) }
}

function problemResponse(headers: HeaderList, problem: Problem): KeyResponse {
  if (problem.headers !== undefined) headers.push(...Object.entries(problem.headers).flat())
  headers.push('content-type', PROBLEM_TYPE)
  return { status: PROBLEMS[problem.code].status, headers, body: problemBody(problem) }
}

/**
 * Formats and sends the answer to a read, and returns its status. Throws `NO_ROOM` if the budget cannot hold it. A
 * single value is sent as it was read, but a list of siblings is a copy, so it is built only if the budget has room.
 */
export function sendRead(
  reply: FastifyReply,
  budget: BodyBudget,
  outcome: KeyOutcome,
  format: () => KeyResponse,
): number {
  if (!hasRoomForSiblings(budget, outcome.versions)) throw NO_ROOM
  const response = format()
  const { body } = response
  if (body === null || body.length <= SMALL_BODY_BYTES) sendKeyResponse(reply, response)
  else if (!budget.send(reply.raw, body, () => sendKeyResponse(reply, response))) throw NO_ROOM
  return response.status
}

/**
 * Like `sendRead`, for a PUT that has asked for the stored values. The write has happened, so if the budget has no room
 * for the values, the response reports success without them.
 */
export function sendRepresentation(
  reply: FastifyReply,
  budget: BodyBudget,
  outcome: KeyOutcome,
  format: (outcome: KeyOutcome) => KeyResponse,
): number {
  const { representation, ...written } = outcome
  try {
    return sendRead(reply, budget, { type: 'found', versions: representation ?? NO_VERSIONS }, () => format(outcome))
  } catch (error) {
    if (error !== NO_ROOM) throw error
    return sendRead(reply, budget, written, () => format(written))
  }
}

function hasRoomForSiblings(budget: BodyBudget, versions: readonly Version[] | undefined): boolean {
  if (versions === undefined || versions.length < 2) return true
  const bytes = versions.reduce((sum, { content }) => sum + (content?.bytes.length ?? 0), 0)
  return bytes <= SMALL_BODY_BYTES || budget.fits(bytes)
}

/**
 * Bodies up to this size are sent as Latin-1 strings. Node sends a string in one write with the headers, which for
 * small bodies is cheaper than a vectored write.
 */
const STRING_BODY_BYTES_MAX = 4096

/**
 * Writes to Node's response directly: `reply.send` would copy the headers into an object first, and cannot send a
 * Latin-1 string.
 */
export function sendKeyResponse(reply: FastifyReply, { status, headers, body }: KeyResponse): void {
  if (status !== 204 && status !== 304) headers.push('content-length', String(body?.length ?? 0))
  const response = reply.raw.writeHead(status, headers)
  reply.hijack()
  reply.request.responseBytes = body?.length ?? 0
  if (body === null) response.end()
  else if (body.length > STRING_BODY_BYTES_MAX) response.end(body)
  else response.end(body.toString('latin1'), 'latin1')
}

// GET, HEAD, PUT and DELETE of /v1/kv/{bucket}/{key}, and the actions below it: each parses the request, calls
// `KvService` and sends the formatted outcome.

import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from 'fastify'
import { noteForAudit } from '../audit.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KvService } from '../../service/kv-service.ts'
import type {
  DeleteRequest,
  GetResult,
  IncrementRequest,
  KeyRequest,
  LeaseReadRequest,
  PutRequest,
  Rejected,
  RenewRequest,
  TouchRequest,
} from '../../service/requests.ts'
import type { BodyBudget } from '../requests/body-budget.ts'
import { EMPTY_BODY, readBody } from '../requests/body.ts'
import type { Decoder } from '../requests/decoder.ts'
import { refusalOfRejected, throwIfRejected } from '../errors/failures.ts'
import { arrivedBeforeDrain, callerOf, whileConnected } from '../connections/incoming-request.ts'
import { readIncrement } from '../requests/increment.ts'
import {
  clockOfOutcome,
  deleteResponse,
  getResponse,
  incrementResponse,
  type KeyOutcome,
  type KeyResponse,
  putResponse,
  renewResponse,
  sendKeyResponse,
  sendRead,
  sendRepresentation,
  touchResponse,
  updateResponse,
} from '../responses/key-responses.ts'
import {
  type HttpKeyRequest,
  INCREMENT_ROUTE,
  KEY_ROUTE,
  type KeyRoute,
  LEASE_ROUTE,
  TOUCH_ROUTE,
  UPDATE_ROUTE,
} from '../requests/key-target.ts'
import { deleteQueryCheck, requireEmptyBody } from '../guards/narrowing.ts'
import { OPTIONS } from '../options.ts'
import { OVER_QUOTA_COUNTS_AS, Refusal } from '../errors/problems.ts'
import { bucketInPath, refuseOtherN } from '../guards/replication-factor.ts'
import type { ReadableClock } from '../responses/readable-clock.ts'
import {
  ageRetry,
  prefersRepresentation,
  readCommonOptions,
  readExpiry,
  readMeta,
  readOption,
  readPrecondition,
} from '../requests/request-headers.ts'
import { runUpdate, type UnparsedUpdate } from '../requests/update.ts'
import {
  DELETE_SCHEMA,
  GET_SCHEMA,
  HEAD_SCHEMA,
  INCREMENT_SCHEMA,
  PUT_SCHEMA,
  RELEASE_SCHEMA,
  RENEW_SCHEMA,
  TOUCH_SCHEMA,
  UPDATE_SCHEMA,
} from './key-docs.ts'

declare module 'fastify' {
  interface FastifyRequest {
    /**
     * The Content-Type of a value, which may be any text. Fastify refuses types that it cannot parse, so it sees
     * `OPAQUE_TYPE` instead.
     */
    valueContentType: string
    /** Reserves bytes of the body budget for a value. */
    reserveBody: ((bytes: number) => boolean) | null
  }
}

export interface KeyRouteDeps {
  readonly node: NodeApi
  readonly service: KvService
  readonly bodies: BodyBudget
  readonly responses: BodyBudget
  readonly decoder: Decoder
  readonly valueBytesMax: number
  /** Called in place of the `onSend` hooks, which do not run for these responses. */
  readonly onSent: (request: FastifyRequest, status: number, counted?: number) => void
  /** Answers a request that admission control has refused. */
  readonly shed: (request: FastifyRequest, reply: FastifyReply) => void
}

/**
 * The Content-Type that fastify sees for every body on these routes. No route has a schema for it, so the body is not
 * validated. It is a registered type because fastify caches the parser of such a type, but not a catch-all parser.
 */
const OPAQUE_TYPE = 'application/x-opaque'

const checkDeleteQuery = deleteQueryCheck(DELETE_SCHEMA)

export function keyRoutes(app: FastifyInstance, deps: KeyRouteDeps): void {
  const { node, service, bodies, responses, decoder, valueBytesMax, onSent, shed } = deps
  app.decorateRequest('valueContentType', '')
  app.decorateRequest('reserveBody', null)
  app.removeAllContentTypeParsers()
  app.addContentTypeParser(OPAQUE_TYPE, (request, _payload, done) => {
    readBody(request.raw, valueBytesMax, request.reserveBody, done)
  })
  const prepareForValue: onRequestHookHandler = (request, reply, done) => {
    const { headers } = request.raw
    request.valueContentType = headers['content-type'] ?? ''
    headers['content-type'] = OPAQUE_TYPE
    request.reserveBody = bodies.openFor(reply.raw)
    done()
  }

  const send = (
    { method }: HttpKeyRequest,
    reply: FastifyReply,
    outcome: KeyOutcome,
    format: (outcome: KeyOutcome) => KeyResponse,
  ): number => {
    if (method === 'GET') return sendRead(reply, responses, outcome, () => format(outcome))
    if (outcome.representation !== undefined) return sendRepresentation(reply, responses, outcome, format)
    const response = format(outcome)
    sendKeyResponse(reply, response)
    return response.status
  }

  const handler =
    <Parsed extends Pick<KeyRequest, 'explain'>, Outcome extends KeyOutcome>(
      parse: (request: HttpKeyRequest, reply: FastifyReply) => Parsed,
      call: (parsed: Parsed) => Promise<Outcome | Rejected>,
      format: (node: NodeApi, request: HttpKeyRequest, outcome: Outcome, readable?: ReadableClock) => KeyResponse,
    ) =>
    (request: HttpKeyRequest, reply: FastifyReply): void => {
      let parsed: Parsed
      try {
        refuseOtherN(node, request, bucketInPath)
        parsed = parse(request, reply)
      } catch (error) {
        // A bad name, or a node that is not ready, is reported before a bad header.
        throwIfRejected(service.validate(request.params.bucket, request.params.key, arrivedBeforeDrain(request.raw)))
        throw error
      }
      const fail = (error: unknown): void => void reply.send(error instanceof Error ? error : new Error(String(error)))
      const respond = (outcome: Outcome | Rejected, readable?: ReadableClock): void => {
        try {
          if (isRejected(outcome))
            return outcome.reason === 'overloaded' ? shed(request, reply) : fail(refusalOfRejected(outcome))
          const status = send(request, reply, outcome, (shown) => format(node, request, shown as Outcome, readable))
          onSent(request, status, outcome.type === 'bucket-full' ? OVER_QUOTA_COUNTS_AS : status)
        } catch (error) {
          fail(error)
        }
      }
      // An async handler would cost a suspended function and an extra promise in fastify for every request.
      if (parsed.explain !== true) return void call(parsed).then(respond, fail)
      call(parsed)
        .then(async (outcome) => respond(outcome, await clockOfOutcome(node, request, outcome)))
        .catch(fail)
    }
  const get = handler(
    parseGet,
    (parsed): Promise<GetResult> => ('leaseMs' in parsed ? service.leaseRead(parsed) : service.call('get', parsed)),
    (_node, request, outcome, readable) => getResponse(node, request, outcome, readable, service.newBuckets),
  )
  const put = handler(parsePut, (parsed) => service.call('put', parsed), putResponse)
  // Buckets that are not atomic ignore the Idempotency-Key of a DELETE, even a malformed one, unless the Node client made it.
  const isAtomic = ({ params, raw }: HttpKeyRequest): boolean =>
    service.checkReady(arrivedBeforeDrain(raw)) === null && node.getBucket(params.bucket).settings.conflict === 'atomic'
  const parseDelete = (request: HttpKeyRequest): DeleteRequest => {
    const { headers } = request.raw
    // The bucket may become atomic before the delete starts, so a delete that may be hedged always keeps its options.
    const mayBeHedged = 'quorate-hedge-generation' in headers || 'quorate-fence' in headers
    const key = headers['idempotency-key']?.toString()
    const isRetriable = mayBeHedged || (key !== undefined && (key.startsWith('"~quorate.') || isAtomic(request)))
    const parsed = isRetriable ? parseRetriable(request) : parseWrite(request)
    checkDeleteQuery(request)
    requireEmptyBody(request.body)
    return parsed
  }
  const remove = handler(parseDelete, (parsed) => service.call('delete', parsed), deleteResponse)
  app.get<KeyRoute>(KEY_ROUTE, { schema: GET_SCHEMA, config: { permission: 'read' }, exposeHeadRoute: false }, get)
  app.head<KeyRoute>(
    KEY_ROUTE,
    { schema: HEAD_SCHEMA, config: { permission: 'read', swagger: { exposeHeadRoute: true } } },
    get,
  )
  const touch = handler(parseTouch, (parsed) => service.call('touch', parsed), touchResponse)
  const increment = handler(parseIncrement, (parsed) => service.call('increment', parsed), incrementResponse)
  const update = handler(parseUpdate, (parsed) => runUpdate(service, decoder, parsed), updateResponse)
  const renew = handler(
    (request) => parseRenewal(request, readOption(OPTIONS.leaseMs, request.raw.headers)),
    (parsed) => service.call('renewLease', parsed),
    renewResponse,
  )
  const release = handler(
    (request) => parseRenewal(request, 0),
    (parsed) => service.call('renewLease', parsed),
    renewResponse,
  )
  const writing = { config: { permission: 'write' }, onRequest: prepareForValue } as const
  app.put<KeyRoute>(KEY_ROUTE, { ...writing, schema: PUT_SCHEMA }, put)
  app.delete<KeyRoute>(KEY_ROUTE, { ...writing, schema: DELETE_SCHEMA }, remove)
  app.post<KeyRoute>(TOUCH_ROUTE, { ...writing, schema: TOUCH_SCHEMA }, touch)
  app.post<KeyRoute>(INCREMENT_ROUTE, { ...writing, schema: INCREMENT_SCHEMA }, increment)
  app.post<KeyRoute>(UPDATE_ROUTE, { ...writing, schema: UPDATE_SCHEMA }, update)
  app.post<KeyRoute>(LEASE_ROUTE, { ...writing, schema: RENEW_SCHEMA }, renew)
  app.delete<KeyRoute>(LEASE_ROUTE, { ...writing, schema: RELEASE_SCHEMA }, release)
}

function isRejected(outcome: { readonly type: string }): outcome is Rejected {
  return outcome.type === 'rejected'
}

/** A write adds its fields to the object of `parseKeyRequest` instead of copying it. */
type ParsedRequest = { -readonly [K in keyof PutRequest]?: PutRequest[K] } & KeyRequest

function parseKeyRequest(request: HttpKeyRequest): ParsedRequest {
  return readCommonOptions(request, request.params.bucket, request.params.key)
}

function parseGet(request: HttpKeyRequest, reply: FastifyReply): KeyRequest | LeaseReadRequest {
  // The option only shapes the response, but a malformed one is refused whatever the key holds.
  readOption(OPTIONS.resolve, request.raw.headers, request.query)
  const parsed = parseKeyRequest(request)
  const leaseMs = readOption(OPTIONS.leaseMs, request.raw.headers)
  if (leaseMs === undefined) return parsed
  const beginWaiting = (): AbortSignal => {
    noteForAudit(request, { waitsOnPurpose: true })
    return whileConnected(request.raw, reply.raw)
  }
  return { ...parsed, leaseMs, beginWaiting }
}

function parseRenewal(request: HttpKeyRequest, leaseMs: number | undefined): RenewRequest {
  const leaseToken = readOption(OPTIONS.leaseToken, request.raw.headers)
  if (leaseToken === undefined) throw new Refusal('bad-header', 'send the Quorate-Lease-Token from the lease read')
  if (leaseMs === undefined)
    throw new Refusal('bad-header', 'a renewal needs Quorate-Lease: the new duration of the lease')
  return { ...parseKeyRequest(request), leaseToken, leaseMs }
}

function parseWrite(request: HttpKeyRequest): DeleteRequest {
  const parsed = parseKeyRequest(request)
  if (request.query.sibling !== undefined) {
    const detail =
      'sibling applies to reads only. A write supersedes what its Quorate-Context covers: send the context from the PUT of one sibling to replace only that one, or the context from a GET to replace all'
    throw new Refusal('bad-query', detail)
  }
  parsed.precondition = readPrecondition(request.raw.headers)
  parsed.leaseToken = readOption(OPTIONS.leaseToken, request.raw.headers)
  return parsed
}

function parseRetriable(request: HttpKeyRequest): ParsedRequest {
  const parsed: ParsedRequest = parseWrite(request)
  parsed.idempotencyKey = readOption(OPTIONS.idempotencyKey, request.raw.headers)
  parsed.retryAgeMs = readOption(OPTIONS.retryAgeMs, request.raw.headers)
  parsed.hedgeGeneration = readOption(OPTIONS.hedgeGeneration, request.raw.headers)
  parsed.fence = readOption(OPTIONS.fence, request.raw.headers)
  ageRetry(parsed, callerOf(request.raw)?.pausedMs ?? 0)
  return parsed
}

function parseExpiring(request: HttpKeyRequest): ParsedRequest {
  const parsed = parseRetriable(request)
  const { ttlMs, expiresAtMs, keepsTtl } = readExpiry(request)
  parsed.ttlMs = ttlMs
  parsed.expiresAtMs = expiresAtMs
  parsed.keepsTtl = keepsTtl
  return parsed
}

function parseIncrement(request: HttpKeyRequest): IncrementRequest {
  const parsed = parseExpiring(request)
  const body = Buffer.isBuffer(request.body) ? request.body : EMPTY_BODY
  return Object.assign(parsed, { by: readIncrement(body, request.query.by) })
}

function parseUpdate(request: HttpKeyRequest): UnparsedUpdate {
  const parsed = parseExpiring(request)
  return Object.assign(parsed, { body: Buffer.isBuffer(request.body) ? request.body : EMPTY_BODY })
}

function parseTouch(request: HttpKeyRequest): TouchRequest {
  const parsed = parseExpiring(request)
  if (parsed.ttlMs === undefined && parsed.expiresAtMs === undefined && !parsed.keepsTtl) {
    const detail = 'a touch needs Quorate-TTL or ?ttl= (a duration, or `none` to remove the expiry), or Quorate-Expires'
    throw new Refusal('bad-header', detail)
  }
  if (Buffer.isBuffer(request.body) && request.body.length > 0)
    throw new Refusal('bad-body', 'a touch takes no body; to change the value, PUT it with Quorate-TTL')
  return parsed
}

function parsePut(request: HttpKeyRequest): PutRequest {
  const { headers } = request.raw
  const content = {
    contentType: request.valueContentType || 'application/octet-stream',
    meta: readMeta(headers),
    bytes: Buffer.isBuffer(request.body) ? request.body : EMPTY_BODY,
  }
  const parsed = parseExpiring(request)
  parsed.contentEncoding = headers['content-encoding']
  parsed.returnRepresentation = prefersRepresentation(headers)
  return Object.assign(parsed, { content })
}

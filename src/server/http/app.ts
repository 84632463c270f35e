// Builds the fastify application: its options, hooks and routes, and the mapping of errors to problem responses. Every
// error body is a problem, and 500 `internal` always means a bug.

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { ANONYMOUS } from '../service/access-control.ts'
import { OVERLOADED } from '../service/admission.ts'
import { traceOf } from '../../support/telemetry/trace-context.ts'
import type { RouteLatency } from '../../support/telemetry/latency.ts'
import type { TrafficKind } from '../../support/telemetry/traffic.ts'
import { PREFLIGHT_ROUTE } from './requests/allowed-origins.ts'
import { auditResponse, decorateForAudit } from './audit.ts'
import { documentPermission, refusalOfAccess } from './guards/authorization.ts'
import { checkParameters, IGNORED_PARAMETERS, refusalOfHeaders } from './guards/other-words.ts'
import { endUnread, keepsAlive } from './connections/connections.ts'
import { isTemporary, sendRetry, wantsEvents } from './responses/event-stream.ts'
import { problemOfError, refusalOfRejected } from './errors/failures.ts'
import { trustIn } from './connections/forwarded-for.ts'
import { callerOf, IncomingRequest, refusalOnArrival } from './connections/incoming-request.ts'
import { renameIdempotencyKey } from './requests/idempotency-alias.ts'
import { isKeyTarget, namesOfTarget, normalTarget, pathOf, WATCH_ROUTE } from './requests/key-target.ts'
import { answerHalfClosed } from './connections/node-internals.ts'
import { openApiDocument } from './openapi/openapi.ts'
import { NAMED_SCHEMAS } from './routes/schema-names.ts'
import { overloadResponder } from './guards/overload.ts'
import { passRate } from './guards/rate.ts'
import { isBrowserAtRoot, redirect } from './pages/routes.ts'
import { emptyReceipt, problemOfFastifyError, refusalReceipt } from './responses/refused-requests.ts'
import { OVER_QUOTA_COUNTS_AS, type Problem, PROBLEMS, Refusal, sendProblem } from './errors/problems.ts'
import { answerConnect, answerParserError } from './connections/raw-errors.ts'
import { SlicedResponse } from './connections/sliced-response.ts'
import { refusalOfCluster } from './guards/request-head.ts'
import { BATCH_ROUTE } from './routes/batch.ts'
import { CHANGES_PATH, CHANGES_ROUTE } from './routes/changes.ts'
import { TRANSACTION_ROUTE, TRANSACTIONS_PATH } from './routes/transactions.ts'
import { problemOfUnmatched } from './routes/unmatched.ts'
import { validatingFastify } from './requests/validation.ts'
import { type AppParts, buildParts, type HttpAppOptions } from './app-parts.ts'
import { registerRoutes, type RouteHooks } from './app-routes.ts'

declare module 'fastify' {
  interface FastifyRequest {
    /** `performance.now()` when the request was routed, or 0 if an earlier hook answered it. */
    routedAtMs: number
  }
}

/** The application without the connection handling of `createHttpServer`, for fastify's `inject`. */
export async function buildHttpApp(options: HttpAppOptions): Promise<FastifyInstance> {
  return (await assembleHttpApp(options)).app
}

export async function assembleHttpApp(options: HttpAppOptions): Promise<{ app: FastifyInstance; parts: AppParts }> {
  const parts = buildParts(options)
  const { node, service, origins, watch } = parts
  const errors = errorResponders(parts)
  const app = createFastify(parts, errors, options.trustProxy)
  configureServer(app, parts)

  app.setErrorHandler(errors.answerError)
  app.decorateRequest('routedAtMs', 0)
  app.decorateRequest('principal')
  app.decorateReply('problemCode', null)
  decorateForAudit(app)
  app.addHook('onRoute', documentPermission)
  const document = openApiDocument(app, node.version, NAMED_SCHEMAS)
  const record = measureResponses(app, parts)
  app.setNotFoundHandler(errors.answerUnmatched)
  app.addHook('onClose', async () => watch.stop())
  app.addHook('preClose', async () => service.watchers.drain())
  const shed = loadShedder(parts, errors, record)
  await origins?.register(app)
  admitRequests(app, parts, errors, shed)

  await registerRoutes(app, options, parts, { document, problemOf: errors.problemOf, record, shed })
  await app.ready()
  return { app, parts }
}

interface ErrorResponders {
  readonly problemOf: RouteHooks['problemOf']
  readonly answerError: (error: unknown, request: FastifyRequest, reply: FastifyReply) => FastifyReply
  readonly answerUnmatched: (request: FastifyRequest, reply: FastifyReply) => FastifyReply
}

function errorResponders({ node, logger, access, allow, countOverloaded }: AppParts): ErrorResponders {
  const problemOf = (error: unknown, request: FastifyRequest): Problem => {
    const problem =
      error instanceof Refusal ? error : (problemOfFastifyError(error) ?? problemOfError(error) ?? INTERNAL)
    if (problem.code === 'internal')
      logger?.error(
        { err: error, trace: traceOf(request.headers['traceparent']) },
        'request failed with an internal error (a bug)',
      )
    return problem
  }
  const answerError = (error: unknown, request: FastifyRequest, reply: FastifyReply): FastifyReply => {
    const problem = problemOf(error, request)
    if (problem.code === 'overloaded') countOverloaded()
    // Fastify closes the connection after a body error, but the reset could destroy the response, so the body is
    // drained instead. The header is replaced, not removed: after a removal Node would not close the connection of a
    // client that has half-closed it.
    if (reply.hasHeader('connection') && !reply.raw.hasHeader('connection'))
      reply.header('connection', keepsAlive(request.raw) ? 'keep-alive' : 'close')
    return answerProblem(request, reply, problem)
  }
  const answerProblem = (request: FastifyRequest, reply: FastifyReply, problem: Problem): FastifyReply => {
    if (isTemporary(problem) && resumesStream(request)) return sendRetry(reply, problem)
    // Ignored-Parameters may already name the parameter that is now refused, which would be misleading.
    if (problem.code === 'bad-query') reply.raw.removeHeader(IGNORED_PARAMETERS)
    const { url } = request
    if (isKeyTarget(url)) {
      const names = namesOfTarget(url)
      // A receipt reveals the bucket's N, so it needs read access. `principal` is unset before the `onRequest` hook.
      const mayKnow = access.allows(request.principal ?? ANONYMOUS, 'read', names?.bucket)
      reply.header('quorate-receipt', refusalReceipt(node, mayKnow ? names : null, problem.code))
    }
    return sendProblem(reply, problem)
  }
  const answerUnmatched = (request: FastifyRequest, reply: FastifyReply): FastifyReply => {
    const { method, url } = request
    return answerProblem(request, reply, problemOfUnmatched(method, url, allow.methodsOf(pathOf(url))))
  }
  return { problemOf, answerError, answerUnmatched }
}

function createFastify(parts: AppParts, errors: ErrorResponders, proxies: readonly string[] = []): FastifyInstance {
  const { node, limits, origins, countUnmatched } = parts
  return validatingFastify({
    // A child logger per request costs more than a read. The few log lines add the trace themselves.
    logger: false,
    genReqId: () => '',
    trustProxy: proxies.length > 0 && trustIn(proxies),
    requestTimeout: limits.requestTimeoutMs,
    keepAliveTimeout: limits.keepAliveMs,
    forceCloseConnections: 'idle',
    // A draining node answers with its own `not-ready` problem.
    return503OnClosing: false,
    exposeHeadRoutes: true,
    routerOptions: { maxParamLength: limits.headerBytesMax },
    rewriteUrl: (request) => normalTarget(request.url ?? '/'),
    frameworkErrors: (error, request, reply) => {
      origins?.share(request, reply)
      errors.answerError(refusalOnArrival(request.raw) ?? error, request, reply)
    },
    clientErrorHandler: (error, socket) => {
      // A request whose target could not be parsed may have been for a key.
      const receiptOf = (url: string | null): string | null =>
        url === null || isKeyTarget(normalTarget(url)) ? emptyReceipt(node) : null
      const status = answerParserError(error, socket, limits, receiptOf)
      if (status !== null) countUnmatched(status)
    },
    http: {
      IncomingMessage: IncomingRequest,
      ServerResponse: SlicedResponse,
      maxHeaderSize: limits.headerBytesMax,
      headersTimeout: limits.headersTimeoutMs,
      connectionsCheckingInterval: Math.min(1000, limits.headersTimeoutMs),
      // `refusalOfHead` checks for Host instead, so that the error has a problem body.
      requireHostHeader: false,
      // Two Host lines are joined into an invalid host instead of one being dropped.
      joinDuplicateHeaders: true,
      // Skips the stream events of requests without a body, which saves a tenth of a GET.
      optimizeEmptyRequests: true,
    },
  })
}

function configureServer(app: FastifyInstance, { limits, admission, countUnmatched }: AppParts): void {
  // Headers are limited by size. Node would silently drop those beyond a count.
  app.server.maxHeadersCount = 0
  answerHalfClosed(app.server)
  // Node's default handler would also cut off slow routes, and a repair round has no time limit.
  app.server.setTimeout(limits.unreadMs, endUnread)
  app.server.on('connect', (_request: IncomingMessage, socket: Socket) => {
    if (answerConnect(socket)) countUnmatched(PROBLEMS['method-not-allowed'].status)
  })
  app.server.on('connection', () => admission.shortenIteration())
}

/** Enters each later route in the metrics and in the table for `Allow`, and counts and audits its responses. */
function measureResponses(app: FastifyInstance, parts: AppParts): RouteHooks['record'] {
  const { access, allow, metrics, traffic, countWatchResponse, countUnmatched } = parts
  /** By route, then by method. */
  const latencies = new Map<string, Map<string, Pick<RouteLatency, 'observe'>>>()
  app.addHook('onRoute', ({ url, method }) => {
    if (url !== PREFLIGHT_ROUTE) allow.add(url, method)
    const byMethod = latencies.get(url) ?? new Map<string, Pick<RouteLatency, 'observe'>>()
    for (const one of [method].flat()) {
      const latency = metrics.route(one, url)
      if (url === WATCH_ROUTE || url === CHANGES_ROUTE) {
        // Waits are not latency, and watches ending at shutdown are not an outage, so only a 500 counts for alerts.
        const observe = (status: number): void => {
          countWatchResponse(url === WATCH_ROUTE ? 'watch' : 'changes', status)
          if (status === 500) latency.observe(status, 0)
        }
        byMethod.set(one, { observe })
        continue
      }
      const kind = trafficKindOf(one, url)
      // Listings scan partitions and would dominate the latency of requests on keys, so their latency is left out.
      if (kind !== null) traffic.include(kind, latency, url !== '/v1/kv/:bucket')
      byMethod.set(one, latency)
    }
    latencies.set(url, byMethod)
  })
  const record = (
    request: FastifyRequest,
    route: string | undefined,
    status: number,
    counted: number = status,
  ): void => {
    const ms = request.routedAtMs === 0 ? 0 : performance.now() - request.routedAtMs
    if (route === undefined) countUnmatched(status)
    else latencies.get(route)?.get(request.method)?.observe(counted, ms)
    auditResponse(access.audit, request, status, ms)
  }
  app.addHook('onSend', function countResponse(request, reply, payload, done) {
    if (typeof payload === 'string' || Buffer.isBuffer(payload)) request.responseBytes = Buffer.byteLength(payload)
    // A request that the listening server refused is not counted in its route's metrics.
    const route = refusalOnArrival(request.raw) === null ? request.routeOptions.url : undefined
    record(
      request,
      route,
      reply.statusCode,
      reply.problemCode === 'bucket-full' ? OVER_QUOTA_COUNTS_AS : reply.statusCode,
    )
    done()
  })
  return record
}

function loadShedder(
  { node, countOverloaded }: AppParts,
  { answerError }: ErrorResponders,
  record: RouteHooks['record'],
): RouteHooks['shed'] {
  const sendOverloaded = overloadResponder(node)
  return (request, reply) => {
    if (resumesStream(request)) {
      answerError(refusalOfRejected(OVERLOADED), request, reply)
      return
    }
    sendOverloaded(reply, isKeyTarget(request.url))
    countOverloaded()
    record(request, request.routeOptions.url ?? '', PROBLEMS.overloaded.status)
  }
}

function admitRequests(
  app: FastifyInstance,
  { node, service, access, admission, refusalOf }: AppParts,
  { answerUnmatched }: ErrorResponders,
  shed: RouteHooks['shed'],
): void {
  app.addHook('onRequest', function admitRequest(request, reply, done) {
    request.routedAtMs = performance.now()
    // Only a node with trusted proxies has `ips`.
    const { ips } = request
    if (ips !== undefined) callerOf(request.raw)?.nameClient(ips)
    if (isBrowserAtRoot(request.raw) && refusalOf(request.raw) === null) {
      redirect(reply, 'console')
      return
    }
    const refusal =
      refusalOnArrival(request.raw) ??
      refusalOfAccess(access, request) ??
      refusalOf(request.raw) ??
      refusalOfCluster(node, request.raw)
    if (refusal !== null) return done(refusal)
    const caller = callerOf(request.raw)
    const isOnKeys = isForService(request)
    if (isOnKeys) {
      if (caller !== undefined) caller.isForService = true
      if (admission.refusesAll(caller?.isOverdue)) return shed(request, reply)
      renameIdempotencyKey(request.raw.headers)
    }
    const hasQuery = request.url.includes('?') && !request.is404
    const misworded =
      (isOnKeys ? refusalOfHeaders(request) : null) ?? (hasQuery ? checkParameters(request, reply) : null)
    if (misworded !== null) return done(misworded)
    const goOn = (): void => {
      if (caller?.awaitsContinue) reply.raw.writeContinue()
      if (request.is404) answerUnmatched(request, reply)
      else done()
    }
    const rate = isOnKeys ? access.rateOf(request.principal) : undefined
    if (rate === undefined) goOn()
    else passRate({ node, service }, rate, request, reply).then(goOn, done)
  })
}

const INTERNAL: Problem = { code: 'internal', detail: 'see this node’s log' }

/**
 * Whether the request is for keys, a listing, a feed, a transaction or a batch. Only these routes are subject to
 * admission control, so health checks, metrics and administration always work.
 */
function isForService(request: FastifyRequest): boolean {
  const { url } = request
  const isInBucket = url.startsWith('/v1/kv/') || url.startsWith(CHANGES_PATH) || url.startsWith(TRANSACTIONS_PATH)
  return (isInBucket || pathOf(url) === BATCH_ROUTE) && !request.is404
}

function resumesStream(request: FastifyRequest): boolean {
  if (!request.headers['last-event-id'] || !wantsEvents(request)) return false
  const { url } = request.routeOptions
  return url === WATCH_ROUTE || url === CHANGES_ROUTE
}

function trafficKindOf(method: string, route: string): TrafficKind | null {
  if (route === BATCH_ROUTE || route === TRANSACTION_ROUTE) return 'batches'
  if (!route.startsWith('/v1/kv/')) return null
  return method === 'GET' || method === 'HEAD' ? 'reads' : 'writes'
}

// Builds the fastify application: its options, hooks and routes, and the mapping of errors to problem responses. Every
// error body is a problem, and 500 `internal` always means a bug.

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { FastifyBaseLogger, FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { NodeApi } from '../node/api.ts'
import type { RedisSettings } from '../../support/schemas/status.ts'
import { AccessControl, ANONYMOUS } from '../service/access-control.ts'
import { Admission, OVERLOADED } from '../service/admission.ts'
import { KvService } from '../service/kv-service.ts'
import { type NewBucketPolicy, NewBuckets } from '../service/new-buckets.ts'
import { createMetrics } from '../../support/telemetry/metrics.ts'
import { traceOf } from '../../support/telemetry/trace-context.ts'
import type { RouteLatency } from '../../support/telemetry/latency.ts'
import { type TrafficKind, TrafficMeter } from '../../support/telemetry/traffic.ts'
import { AllowTable } from './allow-table.ts'
import { AllowedOrigins, PREFLIGHT_ROUTE } from './allowed-origins.ts'
import { documentPermission, refusalAfterBody, refusalOfAccess } from './authorization.ts'
import { OPERATIONS } from './batch/operations.ts'
import { LowPriorityBatches } from './batch/low-priority.ts'
import { BatchScheduler } from './batch/scheduler.ts'
import { BodyBudget } from './body-budget.ts'
import { refuseBodyFieldsInQuery } from './body-fields.ts'
import { BrowserGuard } from './browser-guard.ts'
import { endUnread, keepsAlive } from './connections.ts'
import { Decoder } from './decoder.ts'
import { watchEventLoop } from './event-loop-watch.ts'
import { EventStreams, isTemporary, sendRetry, wantsEvents } from './event-stream.ts'
import { problemOfError, refusalOfRejected } from './failures.ts'
import { callerOf, IncomingRequest, refusalOnArrival } from './incoming-request.ts'
import { takeJsonBody } from './json-body.ts'
import { isKeyTarget, KEY_ROUTE, namesOfTarget, normalTarget, pathOf, WATCH_ROUTE } from './key-target.ts'
import {
  CHANGES_BODY_BYTES_MAX,
  SNAPSHOT_BODY_BYTES_MAX,
  HTTP_LIMITS,
  type HttpLimits,
  WATCHERS_SHARE,
} from './limits.ts'
import { MemberPorts } from './member-ports.ts'
import { answerHalfClosed } from './node-internals.ts'
import { openApiDocument } from './openapi.ts'
import { NODE_EVENT_LOOP, overloadResponder } from './overload.ts'
import { type BuiltFiles, builtFiles } from './pages/built-files.ts'
import { isBrowserAtRoot, pageRoutes, redirect } from './pages/routes.ts'
import { emptyReceipt, problemOfFastifyError, refusalReceipt } from './refused-requests.ts'
import { type Problem, PROBLEMS, Refusal, sendProblem } from './problems.ts'
import { answerConnect, answerParserError } from './raw-errors.ts'
import { refusalOfCluster, refusalOfHead } from './request-head.ts'
import { BATCH_ROUTE, batchRoute } from './routes/batch.ts'
import { bucketRoutes } from './routes/buckets.ts'
import { CHANGES_PATH, CHANGES_ROUTE, changesRoutes } from './routes/changes.ts'
import { revisionFloorRoutes } from './routes/revision-floor.ts'
import { clusterRoutes } from './routes/cluster.ts'
import { devLinksRoutes } from './routes/dev-links.ts'
import { devRelayRoute } from './routes/dev-relay.ts'
import { devRepairRoutes } from './routes/dev-repair.ts'
import { devReplicaRoutes } from './routes/dev-replica.ts'
import { memberRoutes } from './routes/members.ts'
import { keyRoutes } from './routes/keys.ts'
import { listingRoute } from './routes/listing.ts'
import { prefixDeletionRoute } from './routes/prefix-deletion.ts'
import { processRoutes } from './routes/process.ts'
import { snapshotRoutes } from './routes/snapshots.ts'
import { TRANSACTION_ROUTE, transactionRoute, TRANSACTIONS_PATH } from './routes/transactions.ts'
import { watchRoute } from './routes/watch.ts'
import type { ServerCertificate } from './tls-termination.ts'
import { problemOfUnmatched } from './unmatched.ts'
import { validatingFastify } from './validation.ts'

export interface HttpAppOptions {
  readonly node: NodeApi
  /** Null turns logging off. */
  readonly logger: FastifyBaseLogger | null
  readonly limits?: Partial<HttpLimits>
  /** See `BrowserGuard`. Null or absent: Host is not checked. */
  readonly allowedHosts?: readonly string[] | null
  /** The other origins whose pages may use the API. */
  readonly allowedOrigins?: readonly string[]
  /** Absent: authentication is off. */
  readonly access?: AccessControl | undefined
  /** What a first write makes of a bucket. Absent: `siblings`. */
  readonly newBuckets?: NewBucketPolicy
  /** The certificate that this node presents to clients, if any. */
  readonly ownCertificate?: () => ServerCertificate | null
  /** Front ends on one event loop share admission control. If absent, this front end creates its own. */
  readonly admission?: Admission | undefined
  /** The node's meter, to which this front end adds its requests. */
  readonly traffic?: TrafficMeter | undefined
  readonly redis?: Omit<RedisSettings, 'valueBytesMax'> | undefined
  /** Where the console's files are. Absent: in this installation's `dist`. */
  readonly pages?: BuiltFiles
}

declare module 'fastify' {
  interface FastifyRequest {
    /** `performance.now()` when the request was routed, or 0 if an earlier hook answered it. */
    routedAtMs: number
  }
}

export interface HttpApp {
  readonly app: FastifyInstance
  readonly bodies: BodyBudget
  /** Why a request will be refused before its body is read, or null. */
  readonly refusalOf: (request: IncomingMessage) => Refusal | null
  /** Ends all long polls and streams, and refuses new ones. */
  readonly endWatchers: () => void
}

/** The application without the connection handling of `createHttpServer`, for fastify's `inject`. */
export async function buildHttpApp(options: HttpAppOptions): Promise<FastifyInstance> {
  return (await assembleHttpApp(options)).app
}

export async function assembleHttpApp(options: HttpAppOptions): Promise<HttpApp> {
  const { node, logger, access = new AccessControl(null), traffic = new TrafficMeter() } = options
  const limits: HttpLimits = { ...HTTP_LIMITS, ...options.limits }
  const admission = options.admission ?? new Admission(NODE_EVENT_LOOP)
  const { watchersMax = Math.floor(limits.connectionsMax * WATCHERS_SHARE) } = limits
  const { newBuckets: policy = 'siblings' } = options
  const newBuckets = policy === 'siblings' ? null : new NewBuckets(node, policy)
  const service = new KvService(node, { ...limits, watchersMax }, access, admission, newBuckets)
  const watch = watchEventLoop()
  const metrics = createMetrics(
    node,
    watch.metrics,
    () => admission.stats(),
    options.ownCertificate,
    traffic.redis,
    watch.intervals,
  )
  const allow = new AllowTable()
  const unmatched = metrics.route('*', 'none')
  const decoder = new Decoder(limits.decodedBytesMax)
  const bodies = new BodyBudget(limits.bodyBytesMax, limits.smallBodyBytesMax)
  // Each kind of body has its own budget, so that uploads and long polls cannot lock out administration.
  const takeJson = (scope: FastifyInstance, bytesMax: number): void =>
    takeJsonBody(scope, bytesMax, new BodyBudget(limits.jsonBytesMax, limits.smallBodyBytesMax), decoder)
  const responses = new BodyBudget(limits.responseBytesMax, limits.smallBodyBytesMax)
  const streams = new EventStreams(limits, responses)
  const countWatchResponse = metrics.watchers(() => ({
    open: service.watchers.counts,
    max: watchersMax,
    streams: streams.open,
    dropped: streams.dropped,
  }))
  const scheduler = new BatchScheduler(limits.valueBytesMax)
  const lowPriority = new LowPriorityBatches(NODE_EVENT_LOOP, () => admission.usualOperations)
  const origins = options.allowedOrigins?.length ? new AllowedOrigins(options.allowedOrigins) : null
  const guard = new BrowserGuard(options.allowedHosts ?? null, origins)
  const refusalOf = (request: IncomingMessage): Refusal | null =>
    refusalOnArrival(request) ?? refusalOfHead(request) ?? guard.refusalOf(request)

  const countOverloaded = (): void => {
    metrics.countOverloaded()
    traffic.countShed()
  }
  const problemOf = (error: unknown, request: FastifyRequest): Problem => {
    const problem =
      error instanceof Refusal ? error : (problemOfFastifyError(error) ?? problemOfError(error) ?? INTERNAL)
    if (problem.code === 'internal')
      logger?.error(
        { err: error, reqId: idOf(request), trace: traceOf(request.headers['traceparent']) },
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
    const { url } = request
    if (isKeyTarget(url)) {
      const names = namesOfTarget(url)
      // A receipt reveals the bucket's N, so it needs read access. `principal` is unset before the `onRequest` hook.
      const mayKnow = access.allows(request.principal ?? ANONYMOUS, 'read', names?.bucket)
      reply.header('quorate-receipt', refusalReceipt(node, mayKnow ? names : null, problem.code))
    }
    return sendProblem(reply, problem)
  }
  const countUnmatched = (status: number): void => unmatched.observe(status, 0)

  const app = validatingFastify({
    // A child logger per request costs more than a read. The few log lines add the request id and trace themselves.
    logger: false,
    genReqId: () => '',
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
      answerError(refusalOnArrival(request.raw) ?? error, request, reply)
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
  // Headers are limited by size. Node would silently drop those beyond a count.
  app.server.maxHeadersCount = 0
  answerHalfClosed(app.server)
  // Node's default handler would also cut off slow routes, and a repair round has no time limit.
  app.server.setTimeout(limits.unreadMs, endUnread)
  app.server.on('connect', (_request: IncomingMessage, socket: Socket) => {
    if (answerConnect(socket)) countUnmatched(PROBLEMS['method-not-allowed'].status)
  })

  app.server.on('connection', () => admission.shortenTurn())

  app.setErrorHandler(answerError)
  app.decorateRequest('routedAtMs', 0)
  app.decorateRequest('principal')
  app.addHook('onRoute', documentPermission)
  app.addHook('onRoute', refuseBodyFieldsInQuery)
  const document = openApiDocument(app, node.version)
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
      // Listings scan partitions and would dominate the latency of requests on keys, so theirs is left out.
      if (kind !== null) traffic.include(kind, latency, url !== '/v1/kv/:bucket')
      byMethod.set(one, latency)
    }
    latencies.set(url, byMethod)
  })
  const logsRequests = logger !== null && (logger.level === 'debug' || logger.level === 'trace')
  /** Runs when the response is handed to Node, so it also counts responses whose client has left. */
  const record = (request: FastifyRequest, route: string, status: number): void => {
    const { method, routedAtMs } = request
    const ms = routedAtMs === 0 ? 0 : performance.now() - routedAtMs
    latencies.get(route)?.get(method)?.observe(status, ms)
    if (logsRequests)
      logger.debug(
        { reqId: idOf(request), trace: traceOf(request.headers['traceparent']), method, route, status, ms },
        'request',
      )
  }
  app.addHook('onSend', function countResponse(request, reply, _payload, done) {
    const route = request.routeOptions.url
    // A request that the listening server refused is not counted in its route's metrics.
    if (route === undefined || refusalOnArrival(request.raw) !== null) countUnmatched(reply.statusCode)
    else record(request, route, reply.statusCode)
    done()
  })
  const answerUnmatched = (request: FastifyRequest, reply: FastifyReply): FastifyReply => {
    const { method, url } = request
    return answerProblem(request, reply, problemOfUnmatched(method, url, allow.methodsOf(pathOf(url))))
  }
  app.setNotFoundHandler(answerUnmatched)
  app.addHook('onClose', (_app, done) => {
    watch.stop()
    done()
  })
  app.addHook('preClose', (done) => {
    service.watchers.drain()
    done()
  })
  const sendOverloaded = overloadResponder(node)
  const shed = (request: FastifyRequest, reply: FastifyReply): void => {
    if (resumesStream(request)) return void answerError(refusalOfRejected(OVERLOADED), request, reply)
    sendOverloaded(reply, isKeyTarget(request.url))
    countOverloaded()
    record(request, request.routeOptions.url ?? '', PROBLEMS.overloaded.status)
  }
  await origins?.register(app)
  app.addHook('onRequest', function admitRequest(request, reply, done) {
    request.routedAtMs = performance.now()
    if (isBrowserAtRoot(request.raw) && refusalOf(request.raw) === null) return void redirect(reply, 'console')
    const refusal =
      refusalOnArrival(request.raw) ??
      refusalOfAccess(access, request) ??
      refusalOf(request.raw) ??
      refusalOfCluster(node, request.raw)
    if (refusal !== null) return done(refusal)
    const caller = callerOf(request.raw)
    if (isForService(request)) {
      if (caller !== undefined) caller.isForService = true
      if (admission.refusesAll(caller?.isOverdue)) return shed(request, reply)
    }
    if (caller?.awaitsContinue) reply.raw.writeContinue()
    if (request.is404) answerUnmatched(request, reply)
    else done()
  })

  // Instrumentation names its spans after the plugins and hooks, so they are named functions.
  await app.register(function keys(scope, _options, done) {
    const onSent = (request: FastifyRequest, status: number): void =>
      record(request, hasOneRoute(request.method) ? KEY_ROUTE : (request.routeOptions.url ?? KEY_ROUTE), status)
    keyRoutes(scope, { node, service, bodies, decoder, valueBytesMax: limits.valueBytesMax, onSent, shed })
    done()
  })
  await app.register(function batches(scope, _options, done) {
    const countOperation = metrics.batchOperations(OPERATIONS.map(({ name }) => name))
    const onResult = (operation: string, status: number): void => {
      countOperation(operation, status)
      traffic.countBatchResult(status)
    }
    const shared = { node, service, limits, bodies, decoder, responses, scheduler, lowPriority }
    batchRoute(scope, { ...shared, problemOf, onResult, onSent: record })
    done()
  })
  await app.register(function transactions(scope, _options, done) {
    transactionRoute(scope, { node, service, limits, bodies, decoder, responses, onSent: record })
    done()
  })
  await app.register(function watching(scope, _options, done) {
    takeJson(scope, CHANGES_BODY_BYTES_MAX)
    const onSent = (request: FastifyRequest, status: number): void =>
      record(request, request.routeOptions.url ?? '', status)
    watchRoute(scope, { node, service, streams, onSent })
    changesRoutes(scope, { node, service, streams, onSent, problemOf })
    done()
  })
  await app.register(function snapshots(scope, _options, done) {
    takeJson(scope, SNAPSHOT_BODY_BYTES_MAX)
    snapshotRoutes(scope, service)
    done()
  })
  await app.register(function general(scope, _options, done) {
    takeJson(scope, limits.valueBytesMax)
    if (access.isEnabled)
      scope.addHook('preHandler', function authorizeAgain(request, _reply, next) {
        next(refusalAfterBody(access, request) ?? undefined)
      })
    listingRoute(scope, { service, responses, scheduler })
    const redisBuckets = new Set(options.redis?.databases.map(({ bucket }) => bucket))
    prefixDeletionRoute(scope, { service, node, redisBuckets, monotonic: () => performance.now() })
    bucketRoutes(scope, node, service, limits.valueBytesMax)
    revisionFloorRoutes(scope, node)
    clusterRoutes(scope, node, access, watch.metrics)
    memberRoutes(scope, node)
    const redis = { databases: [], cache: false, ...options.redis, valueBytesMax: limits.valueBytesMax }
    processRoutes(scope, node, access, metrics, document, redis)
    pageRoutes(scope, options.pages ?? builtFiles(), logger)
    if (node.devLinks !== null && node.devRepair !== null && node.devReplica !== null) {
      const ports = new MemberPorts(() => options.ownCertificate?.()?.leaf ?? null)
      scope.addHook('onClose', () => ports.close())
      devLinksRoutes(scope, node, node.devLinks, ports)
      devRepairRoutes(scope, node, node.devRepair, ports)
      devReplicaRoutes(scope, node, node.devReplica)
      devRelayRoute(scope, node, ports)
    }
    done()
  })
  await app.ready()
  return { app, bodies, refusalOf, endWatchers: () => service.watchers.drain() }
}

let requestIds = 0

/** An id is unique within the process. Only requests that are logged get one. */
function idOf(request: FastifyRequest): string {
  return (request.id ||= `req-${(++requestIds).toString(36)}`)
}

const INTERNAL: Problem = { code: 'internal', detail: 'see this node’s log' }

/** Only these routes are subject to admission control, so health checks, metrics and administration always work. */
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

/** These methods have only one key route, so they can skip `routeOptions`, which fastify builds on every access. */
function hasOneRoute(method: string): boolean {
  return method === 'GET' || method === 'PUT'
}

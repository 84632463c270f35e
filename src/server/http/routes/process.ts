// The routes for orchestrators and tools: the token's scopes, the Redis settings, liveness, readiness, metrics and the
// OpenAPI document.

import { createHash } from 'node:crypto'
import { constants, gzipSync } from 'node:zlib'
import type { FastifyInstance } from 'fastify'
import { type Static, Type } from 'typebox'
import type { NodeApi } from '../../node/node.ts'
import { HealthJson, ReadyJson, RedisJson, type RedisSettings, WhoamiJson } from '../../../support/schemas/status.ts'
import type { AccessControl } from '../../service/access-control.ts'
import type { Metrics } from '../../../support/telemetry/metrics.ts'
import { acceptsGzip } from '../requests/accept.ts'
import { varyingBy } from '../requests/allowed-origins.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { notReady } from '../errors/failures.ts'
import { jsonRoutes } from './json-routes.ts'
import { flagParameter } from '../parameters.ts'
import { sendProblem } from '../errors/problems.ts'
import { readFlag } from '../requests/request-headers.ts'
import { FreeJson } from '../openapi/schemas.ts'

const ReadyQuery = Type.Object({
  quorum: flagParameter('`true` also fails while this node reaches no majority of replicas for most partitions.'),
  joined: flagParameter('`true` also fails until this process has passed the check of `quorum` once.'),
  complete: flagParameter('`true` also fails while this node rebuilds or resyncs.'),
})

export function processRoutes(
  app: FastifyInstance,
  node: NodeApi,
  access: AccessControl,
  metrics: Metrics,
  document: () => Promise<Buffer>,
  redis: RedisSettings,
): void {
  const route = jsonRoutes(app, 'process')

  route('GET', '/v1/whoami', {
    permission: 'authenticated',
    operationId: 'whoami',
    summary: 'Shows the name and scopes of the request’s token',
    answer: jsonDoc('What the request may do on this node.', WhoamiJson),
    handler: ({ principal }) => ({
      name: principal.name,
      scopes: access.scopesOf(principal),
      authentication: access.isEnabled,
    }),
  })

  route('GET', '/v1/redis', {
    permission: 'authenticated',
    operationId: 'redisSettings',
    summary: 'Shows which buckets this node serves as Redis databases',
    answer: jsonDoc('The settings of this node, also if its Redis port is off.', RedisJson),
    handler: ({ principal }) => ({
      ...redis,
      databases: redis.databases.filter(({ bucket }) => access.allows(principal, 'read', bucket)),
    }),
  })

  route('GET', '/healthz', {
    permission: 'open',
    operationId: 'health',
    summary: 'Liveness probe',
    answer: jsonDoc('The process is running.', HealthJson),
    handler: () => ({
      status: 'alive',
      node: node.name,
      version: node.version,
      recovered: node.isRecovered,
      clusterFingerprint: fingerprintOf(node.clusterId),
    }),
  })
  route<{ Querystring: Static<typeof ReadyQuery> }>('GET', '/readyz', {
    permission: 'open',
    operationId: 'readiness',
    summary: 'Readiness probe',
    querystring: ReadyQuery,
    answer: jsonDoc(
      'The node has joined the cluster and serves requests. Otherwise the response is a 503 with the reason.',
      ReadyJson,
    ),
    handler: async ({ query }, reply) => {
      const reason = await node.status.whyNotReady({
        quorum: readFlag('quorum', query.quorum, 'bad-query'),
        joined: readFlag('joined', query.joined, 'bad-query'),
        complete: readFlag('complete', query.complete, 'bad-query'),
      })
      if (reason === null) return { status: 'ready', node: node.name }
      const waits = node.readiness().ready ? node.status.waits() : []
      const detail = waits.length > 0 ? `${reason}. ${waits.join(' ')}` : reason
      return sendProblem(reply, { ...notReady(reason), detail })
    },
  })
  route('GET', '/metrics', {
    permission: 'monitor',
    operationId: 'metrics',
    summary: 'Prometheus metrics',
    answer: {
      description: 'Metrics in the Prometheus text format, compressed if the request accepts gzip.',
      content: { 'text/plain': { schema: { type: 'string' } } },
    },
    handler: async (request, reply) => {
      reply.header('cache-control', 'no-store').header('content-type', metrics.contentType)
      reply.header('vary', varyingBy(request, 'Accept-Encoding'))
      const text = Buffer.from(await metrics.scrape())
      if (!acceptsGzip(request.headers['accept-encoding'])) return reply.send(text)
      // The asynchronous form needs one of libuv's threads, and a hung disk can hold them all.
      const compressed = gzipSync(text, { level: constants.Z_BEST_SPEED })
      return reply.header('content-encoding', 'gzip').send(compressed)
    },
  })
  route('GET', '/openapi.json', {
    permission: 'open',
    operationId: 'openapi',
    summary: 'Describes this API',
    answer: jsonDoc('The OpenAPI 3.1 document.', FreeJson),
    handler: async (_request, reply) => reply.header('content-type', 'application/json').send(await document()),
  })
}

/**
 * Returns a hash of the cluster's id. The id itself is not shown without a token, because it seeds the seal of
 * contexts.
 */
function fingerprintOf(clusterId: string | null): string | null {
  return clusterId === null ? null : createHash('sha256').update(clusterId).digest('hex').slice(0, 16)
}

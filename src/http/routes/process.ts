// The routes for orchestrators and tools: liveness, readiness, Prometheus metrics and the OpenAPI document.

import { createHash } from 'node:crypto'
import type {} from '@fastify/swagger'
import type { FastifyInstance, FastifySchema } from 'fastify'
import type { TSchema } from 'typebox'
import type { NodeApi } from '../../node/api.ts'
import type { Metrics } from '../../telemetry/metrics.ts'
import { COMMON_PROBLEMS, jsonDoc, problemDocs } from '../docs.ts'
import { notReady } from '../failures.ts'
import { sendJson } from '../json-reply.ts'
import { sendProblem } from '../problems.ts'
import { FreeJson } from '../schemas.ts'
import { HealthJson, ReadyJson } from '../status-schemas.ts'

export function processRoutes(app: FastifyInstance, node: NodeApi, metrics: Metrics): void {
  const schema = (operationId: string, summary: string, description: string, answer: TSchema): FastifySchema => ({
    tags: ['process'],
    operationId,
    summary,
    response: { 200: jsonDoc(description, answer), ...problemDocs(...COMMON_PROBLEMS) },
  })
  app.get(
    '/healthz',
    {
      config: { permission: 'open' },
      schema: schema('health', 'Liveness probe', 'The process is running.', HealthJson),
    },
    (_request, reply) =>
      sendJson(reply, {
        status: 'alive',
        node: node.name,
        version: node.version,
        recovered: node.isRecovered,
        clusterFingerprint: fingerprintOf(node.clusterId),
      }),
  )
  app.get(
    '/readyz',
    {
      config: { permission: 'open' },
      schema: schema(
        'readiness',
        'Readiness probe',
        'The node has joined the cluster and serves requests. Otherwise the response is a 503 with the reason.',
        ReadyJson,
      ),
    },
    (_request, reply) => {
      const readiness = node.readiness()
      if (!readiness.ready) return sendProblem(reply, notReady(readiness.reason))
      return sendJson(reply, { status: 'ready', node: node.name })
    },
  )
  app.get(
    '/metrics',
    {
      config: { permission: 'monitor' },
      schema: {
        tags: ['process'],
        operationId: 'metrics',
        summary: 'Prometheus metrics',
        response: {
          200: {
            description: 'Metrics in the Prometheus text format.',
            content: { 'text/plain': { schema: { type: 'string' } } },
          },
          ...problemDocs(...COMMON_PROBLEMS),
        },
      },
    },
    async (_request, reply) => {
      reply.header('cache-control', 'no-store').header('content-type', metrics.contentType)
      return reply.send(Buffer.from(await metrics.scrape()))
    },
  )
  let document: Buffer | null = null
  app.get(
    '/openapi.json',
    {
      config: { permission: 'open' },
      schema: schema('openapi', 'Describes this API', 'The OpenAPI 3.1 document.', FreeJson),
    },
    (_request, reply) => {
      document ??= Buffer.from(`${JSON.stringify(app.swagger())}\n`)
      return reply.header('content-type', 'application/json').send(document)
    },
  )
}

/** The id itself is not shown without a token, because it seeds the seal of contexts. */
function fingerprintOf(clusterId: string | null): string | null {
  return clusterId === null ? null : createHash('sha256').update(clusterId).digest('hex').slice(0, 16)
}

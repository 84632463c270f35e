// The routes that report on the cluster (members, ring, key placement, hints, transfers, anti-entropy, statistics), and
// the one that starts a repair round.

import type {} from '@fastify/swagger'
import type { FastifyInstance, FastifySchema } from 'fastify'
import type { NodeApi } from '../../node/api.ts'
import { checkNames } from '../../service/checks.ts'
import type { ProcessMetrics } from '../../telemetry/process-metrics.ts'
import { COMMON_PROBLEMS, jsonDoc, problemDocs, type ResponseDoc } from '../docs.ts'
import { throwIfRejected } from '../failures.ts'
import { sendJson } from '../json-reply.ts'
import type { KeyParams } from '../key-target.ts'
import type { ProblemCode } from '../problems.ts'
import { KeyPath, RingQuery, type RingQueryShape } from '../schemas.ts'
import {
  ClusterJson,
  HintsJson,
  PlacementJson,
  RepairDoneJson,
  RepairJson,
  RingJson,
  StatsJson,
  TransfersJson,
} from '../status-schemas.ts'

function schema(
  operationId: string,
  summary: string,
  answer: ResponseDoc,
  ...problems: readonly ProblemCode[]
): FastifySchema {
  return {
    tags: ['cluster'],
    operationId,
    summary,
    response: { 200: answer, ...problemDocs(...COMMON_PROBLEMS, ...problems) },
  }
}

export function clusterRoutes(app: FastifyInstance, node: NodeApi, ofProcess: () => ProcessMetrics): void {
  app.get(
    '/v1/cluster',
    {
      config: { permission: 'authenticated' },
      schema: schema(
        'getCluster',
        'Shows the members',
        jsonDoc('The cluster and its members, as this node knows them.', ClusterJson),
      ),
    },
    async (_request, reply) => sendJson(reply, await node.pollCluster()),
  )
  app.get<{ Querystring: RingQueryShape }>(
    '/v1/ring',
    {
      config: { permission: 'authenticated' },
      schema: {
        ...schema(
          'getRing',
          'Shows the ring',
          jsonDoc('Each partition’s preference list, as indexes into members.', RingJson),
          'bad-query',
        ),
        querystring: RingQuery,
      },
    },
    (request, reply) => sendJson(reply, node.ring(request.query.n)),
  )
  app.get<{ Params: KeyParams }>(
    '/v1/ring/:bucket/:key',
    {
      config: { permission: 'read' },
      schema: {
        ...schema(
          'getPlacement',
          'Shows which nodes store a key',
          jsonDoc('The key’s preference list, its fallbacks and the state of each replica.', PlacementJson),
          'bad-key',
          'key-too-long',
        ),
        params: KeyPath,
      },
    },
    async (request, reply) => {
      const { bucket, key } = request.params
      throwIfRejected(checkNames(bucket, key))
      return sendJson(reply, await node.pollPlacement(bucket, key))
    },
  )
  app.get(
    '/v1/hints',
    {
      config: { permission: 'monitor' },
      schema: schema(
        'getHints',
        'Shows the hints that this node holds',
        jsonDoc('Hint counts and sizes, in total and by target node.', HintsJson),
      ),
    },
    (_request, reply) => sendJson(reply, node.hints()),
  )
  app.get(
    '/v1/transfers',
    {
      config: { permission: 'monitor' },
      schema: schema(
        'getTransfers',
        'Shows partition transfers between members',
        jsonDoc('Each member’s transfer progress, as reported by that member.', TransfersJson),
      ),
    },
    async (_request, reply) => sendJson(reply, await node.transfers()),
  )
  const repair =
    'Anti-entropy counters and the last round with each peer. The response to POST also lists the failures of the requested round.'
  app.get(
    '/v1/repair',
    {
      config: { permission: 'monitor' },
      schema: schema('getRepair', 'Shows anti-entropy status', jsonDoc(repair, RepairJson)),
    },
    (_request, reply) => sendJson(reply, node.repairStatus()),
  )
  app.post(
    '/v1/repair',
    {
      config: { permission: 'admin' },
      schema: schema(
        'startRepair',
        'Runs an anti-entropy round with every reachable peer',
        jsonDoc(repair, RepairDoneJson),
        'unsupported-media-type',
        'unsupported-encoding',
        'bad-body',
      ),
    },
    async (_request, reply) => sendJson(reply, await node.repairNow()),
  )
  app.get(
    '/v1/stats',
    {
      config: { permission: 'monitor' },
      schema: schema('getStats', 'Shows statistics by area', jsonDoc('The data of /metrics, as JSON.', StatsJson)),
    },
    (_request, reply) => sendJson(reply, { ...node.stats(), process: ofProcess() }),
  )
}

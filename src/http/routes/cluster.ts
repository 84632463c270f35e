// The routes that report on the cluster (members, ring, key placement, hints, transfers, anti-entropy, statistics), the
// one that starts a repair round, and the dev-mode route that injects link faults.

import type { X509Certificate } from 'node:crypto'
import type {} from '@fastify/swagger'
import type { FastifyInstance, FastifySchema } from 'fastify'
import { Type } from 'typebox'
import type { NodeApi } from '../../node/api.ts'
import { checkNames } from '../../service/checks.ts'
import type { ProcessMetrics } from '../../telemetry/process-metrics.ts'
import { COMMON_PROBLEMS, jsonDoc, problemDocs, type ResponseDoc } from '../docs.ts'
import { throwIfRejected } from '../failures.ts'
import { sendJson } from '../json-reply.ts'
import type { KeyParams } from '../key-target.ts'
import { checkPairs, FORWARDED, forwardToMembers } from '../member-links.ts'
import type { ProblemCode } from '../problems.ts'
import { readFlag } from '../request-headers.ts'
import { DevLinksJson, type DevLinksShape, KeyPath, LinksSetJson, RingQuery, type RingQueryShape } from '../schemas.ts'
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

export function clusterRoutes(
  app: FastifyInstance,
  node: NodeApi,
  ofProcess: () => ProcessMetrics,
  ownCertificate: () => X509Certificate | null,
): void {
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
  const setLinks = node.devLinks
  if (setLinks === null) return
  app.put<{ Body: DevLinksShape }>(
    '/v1/dev/links',
    {
      config: { permission: 'admin' },
      schema: {
        ...schema(
          'setLinks',
          'Cuts or slows peer links, for experiments',
          jsonDoc('The state of the links.', LinksSetJson),
          'unsupported-media-type',
          'unsupported-encoding',
          'bad-body',
          'unknown-property',
        ),
        description:
          'Applies to the whole cluster. The receiving node forwards the request, with its token, to all other members and waits up to a second. `unreached` lists the members that did not confirm, because they are unreachable or not in dev mode; they keep their previous state. A link is cut as soon as either end applies the change. A pair that names a non-member, or one member twice, is refused, and nothing changes on any node.',
        headers: Type.Object({
          [FORWARDED]: Type.Optional(Type.String({ description: '`?1` applies the change to this node only.' })),
        }),
        body: DevLinksJson,
      },
    },
    async (request, reply) => {
      const { cut, delayMs, dropRate } = request.body
      const isForwarded = readFlag(FORWARDED, request.headers[FORWARDED], 'bad-header')
      const links = { cut: cut ?? [], delayMs: delayMs ?? 0, dropRate: dropRate ?? 0 }
      checkPairs(
        links,
        node.cluster().members.map(({ name }) => name),
      )
      setLinks(links)
      const unreached = isForwarded
        ? []
        : await forwardToMembers(node, links, request.headers.authorization, ownCertificate())
      return sendJson(reply, { ...links, unreached })
    },
  )
}

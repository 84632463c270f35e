// GET /v1/overview: the members and the vital signs of each, in one response. The console polls it.

import type { FastifyInstance } from 'fastify'
import { type Static, type TSchema, Type } from 'typebox'
import type { NodeApi } from '../../node/api.ts'
import type { Vitals } from '../../protocol/vitals-messages.ts'
import { TRAFFIC_BOUNDS } from '../../telemetry/traffic.ts'
import { jsonDoc } from '../docs.ts'
import { sendJson } from '../json-reply.ts'
import { jsonRoutes } from '../json-routes.ts'
import { ClusterJson, ProgressJson } from '../status-schemas.ts'

const count = (description: string) => Type.Integer({ minimum: 0, description })
const orNull = <Schema extends TSchema>(schema: Schema, description: string) =>
  Type.Union([schema, Type.Null()], { description })
const usage = (used: string, limit: string) =>
  Type.Object({ usedBytes: Type.Number({ description: used }), bytesMax: Type.Number({ description: limit }) })

const vitalsJson = Type.Object({
  atMs: count('The member’s monotonic clock. Divide the growth of a counter by the growth of this to get a rate.'),
  notReady: orNull(Type.String(), 'Why the member does not serve clients, or null if it does.'),
  full: orNull(Type.String(), 'The limits that make it refuse writes, separated by commas, or null.'),
  keys: count('The keys of which it stores a replica, tombstones included.'),
  memory: usage('Resident memory.', 'The memory budget.'),
  evictableBytes: count('The part of the used memory that buckets with eviction give up when it is needed.'),
  disk: orNull(
    usage('The size of the data directory.', 'The size that its budget and file system allow, or 0 if unknown.'),
    'Null if the member keeps nothing on disk.',
  ),
  unreachable: Type.Array(Type.String(), { description: 'The members to which it has no working link.' }),
  hints: Type.Array(
    Type.Object({
      node: Type.String(),
      hints: count('How many it holds for that node.'),
      bytes: count('Their size.'),
      oldestMs: count('The age of the oldest.'),
    }),
  ),
  repair: Type.Object({
    running: Type.Boolean(),
    keysRepaired: count('Keys repaired by anti-entropy.'),
    readRepairs: count('Keys repaired by reads.'),
    oldestSyncMs: orNull(Type.Number(), 'Time since the round with the least recently synced member.'),
    error: orNull(Type.String(), 'Why the last round with a reachable member failed, or null.'),
  }),
  traffic: Type.Object(
    {
      reads: count('HTTP reads and listings.'),
      writes: count('Other HTTP requests on a key.'),
      batches: count('Batches. Each counts once.'),
      redis: count('Redis commands.'),
      failed: count('Requests and batch operations with a 5xx status, and Redis replies of TRYAGAIN, UNKNOWN or OOM.'),
      shed: count('HTTP requests and batch operations that were refused with 429.'),
      latency: Type.Array(Type.Integer(), {
        description:
          'The requests in each bucket of `latencyBounds` (not cumulative), then those above all bounds. Listings are left out.',
      }),
    },
    { description: 'The client requests that the member has served since it started.' },
  ),
})
void ((shown: Static<typeof vitalsJson>): Vitals => shown)

const OverviewJson = Type.Object({
  node: Type.String({ description: 'The node that answered.' }),
  dev: Type.Boolean({ description: 'Whether that node serves the routes under /v1/dev.' }),
  latencyBounds: Type.Array(Type.Number(), { description: 'Upper bounds in seconds, ascending.' }),
  cluster: ClusterJson,
  reports: Type.Array(
    Type.Object({
      name: Type.String(),
      vitals: orNull(vitalsJson, 'Null if the member did not answer, or is below feature level 1.'),
      progress: orNull(ProgressJson, 'As in /v1/transfers. Null if the member did not answer.'),
    }),
  ),
})

export function overviewRoute(app: FastifyInstance, node: NodeApi): void {
  const route = jsonRoutes(app, 'cluster')
  route('GET', '/v1/overview', {
    permission: 'monitor',
    operationId: 'getOverview',
    summary: 'Shows the members with their capacity, hints, repair and traffic',
    description:
      'Asks every reachable member, and waits at most 750 ms. Another member that is bootstrapping has the status `alive` here, and `progress.open` above 0.',
    answer: jsonDoc('One report for each member.', OverviewJson),
    handler: async (_request, reply) =>
      sendJson(reply, {
        node: node.name,
        dev: node.devLinks !== null,
        latencyBounds: TRAFFIC_BOUNDS,
        ...(await node.overview()),
      }),
  })
}

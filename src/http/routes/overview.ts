// GET /v1/overview: the members and the vital signs of each, in one response. The console polls it.

import type { FastifyInstance } from 'fastify'
import type { NodeApi } from '../../node/api.ts'
import { OverviewJson } from '../../schemas/status.ts'
import { TRAFFIC_BOUNDS } from '../../telemetry/traffic.ts'
import { jsonDoc } from '../docs.ts'
import { jsonRoutes } from '../json-routes.ts'

export function overviewRoute(app: FastifyInstance, node: NodeApi): void {
  const route = jsonRoutes(app, 'cluster')
  route('GET', '/v1/overview', {
    permission: 'monitor',
    operationId: 'getOverview',
    summary: 'Shows the members with their capacity, hints, repair and traffic',
    description:
      'Asks every reachable member, and waits at most 750 ms. Another member that is bootstrapping has the status `alive` here, and `progress.open` above 0.',
    answer: jsonDoc('One report for each member.', OverviewJson),
    handler: async () => ({
      node: node.name,
      dev: node.devLinks !== null,
      latencyBounds: TRAFFIC_BOUNDS,
      ...(await node.overview()),
    }),
  })
}

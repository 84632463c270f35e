// The routes that take and end a snapshot of atomic buckets. `listing.ts` reads one.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import { only, type Shape, text } from '../../../support/schemas/parts.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KvService } from '../../service/kv-service.ts'
import { SNAPSHOT_BUCKETS_MAX } from '../../service/limits.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { refusalOfRejected } from '../errors/failures.ts'
import { jsonRoutes } from './json-routes.ts'
import { sendProblem } from '../errors/problems.ts'
import { problemOfNoSnapshot, problemOfOtherMode, problemOfSnapshot } from '../errors/snapshot-failures.ts'

export const SNAPSHOTS_PATH = '/v1/snapshots'

export const TakeJson = only({
  buckets: Type.Array(text(), {
    minItems: 1,
    maxItems: SNAPSHOT_BUCKETS_MAX,
    description: 'The names of atomic buckets.',
  }),
})
export const SnapshotJson = Type.Object({
  id: text('For the parameter `snapshot` of a listing, on any node.'),
  takenAt: Type.String({ format: 'date-time' }),
})
const SnapshotPath = Type.Object({ id: text('The id of the snapshot.') })

export function snapshotRoutes(app: FastifyInstance, node: NodeApi, service: KvService): void {
  const unreachable = (): string[] => node.status.peers().flatMap(({ name, reachable }) => (reachable ? [] : name))
  const route = jsonRoutes(app, 'buckets')
  route<{ Body: Shape<typeof TakeJson> }>('POST', SNAPSHOTS_PATH, {
    permission: 'authenticated',
    summary: 'Takes a snapshot of atomic buckets',
    operationId: 'takeSnapshot',
    description:
      'The snapshot has the buckets as they were at one instant, with every transaction whole or not at all. It needs `read` on each bucket. It ends after a minute without a read.',
    body: TakeJson,
    answer: jsonDoc('The snapshot was taken.', SnapshotJson),
    problems: ['bad-key', 'key-too-long', 'wrong-bucket-mode', 'no-snapshot'],
    handler: async ({ principal, body }, reply) => {
      const result = await service.snapshots.take({ principal, buckets: body.buckets })
      if (result.type === 'rejected') throw refusalOfRejected(result)
      if (result.type === 'wrong-bucket-mode') return sendProblem(reply, problemOfOtherMode(result))
      if (result.type === 'no-snapshot') return sendProblem(reply, problemOfNoSnapshot(result, unreachable()))
      return { id: result.id, takenAt: new Date(result.takenAtMs).toISOString() }
    },
  })
  route<{ Params: Shape<typeof SnapshotPath> }>('DELETE', `${SNAPSHOTS_PATH}/:id`, {
    permission: 'authenticated',
    summary: 'Ends a snapshot',
    operationId: 'endSnapshot',
    ifNarrowed: 'it always ends the snapshot for all of its buckets',
    description: 'Frees the snapshot’s memory. It needs `read` on each of its buckets.',
    params: SnapshotPath,
    answer: { description: 'The snapshot has ended, or had ended before.', type: 'null' },
    problems: ['bad-snapshot'],
    handler: async ({ principal, params }, reply) => {
      const result = await service.snapshots.end({ principal, id: params.id })
      if (result.type === 'rejected') throw refusalOfRejected(result)
      if (result.type === 'bad-snapshot') return sendProblem(reply, problemOfSnapshot(result))
      return reply.code(204).header('cache-control', 'no-store').send()
    },
  })
}

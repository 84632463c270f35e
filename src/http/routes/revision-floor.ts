// The routes by which a backup and a restore keep the revisions of atomic buckets from falling in another cluster.

import type {} from '@fastify/swagger'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { Type } from 'typebox'
import { CLOCK_BALLOT_MAX } from '../../core/atomic/paxos.ts'
import type { NodeApi, RevisionFloorOutcome } from '../../node/api.ts'
import { COMMON_PROBLEMS, jsonDoc, problemDocs } from '../docs.ts'
import { problemOfBucket } from '../failures.ts'
import { sendJson } from '../json-reply.ts'
import { sendProblem } from '../problems.ts'

const FloorJson = Type.Object({ floor: Type.Integer({ minimum: 0 }) })
const RaiseJson = Type.Object(
  { floor: Type.Integer({ minimum: 0, maximum: CLOCK_BALLOT_MAX }) },
  { additionalProperties: false, examples: [{ floor: 1_841_486_210_048_001 }] },
)

export function revisionFloorRoutes(app: FastifyInstance, node: NodeApi): void {
  app.get(
    '/v1/revision-floor',
    {
      config: { permission: 'authenticated' },
      schema: {
        tags: ['buckets'],
        summary: 'Shows how far the revisions of atomic buckets have risen',
        operationId: 'getRevisionFloor',
        response: {
          200: jsonDoc('No revision that the reachable members know is higher.', FloorJson),
          ...problemDocs(...COMMON_PROBLEMS),
        },
      },
    },
    async (_request, reply) => send(reply, await node.revisionFloor()),
  )
  app.put<{ Body: { readonly floor: number } }>(
    '/v1/revision-floor',
    {
      config: { permission: 'admin' },
      schema: {
        tags: ['buckets'],
        summary: 'Raises the revisions of new keys in atomic buckets',
        operationId: 'raiseRevisionFloor',
        description:
          'Keys that are created afterwards get revisions above `floor`. It never lowers them. Every member must be reachable.',
        body: RaiseJson,
        response: {
          200: jsonDoc('Every member has recorded the floor.', FloorJson),
          ...problemDocs(
            ...COMMON_PROBLEMS,
            'bad-body',
            'unsupported-media-type',
            'unsupported-encoding',
            'unknown-property',
            'upgrade-required',
            'members-unreachable',
          ),
        },
      },
    },
    async ({ body }, reply) => send(reply, await node.revisionFloor(body.floor)),
  )
}

function send(reply: FastifyReply, outcome: RevisionFloorOutcome): FastifyReply {
  return outcome.type === 'ok'
    ? sendJson(reply, { floor: outcome.floor })
    : sendProblem(reply, problemOfBucket(outcome))
}

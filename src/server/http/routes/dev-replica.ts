// /v1/dev/replica/{bucket}/{key} (dev mode only): shows the receiving node's own copy of a key, or makes the node lose
// that copy.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import { ClockText } from '../../../core/causality/clock-text.ts'
import { parseDot } from '../../../core/causality/dot.ts'
import { text, texts } from '../../../support/schemas/parts.ts'
import { ReplicaCopyJson } from '../../../support/schemas/status.ts'
import type { DevReplica } from '../../node/dev-replica.ts'
import type { NodeApi } from '../../node/node.ts'
import { checkNames } from '../../service/checks.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { notReady, throwIfRejected } from '../errors/failures.ts'
import { jsonRoutes } from './json-routes.ts'
import type { KeyParams } from '../requests/key-target.ts'
import { Refusal, refusalOf } from '../errors/problems.ts'
import { KeyPath } from '../openapi/schemas.ts'

const PATH = '/v1/dev/replica'
const WARNING =
  'known exception E16 applies until anti-entropy has repaired the key: a read may miss its value, and a write may discard it'

export const LostJson = Type.Object({
  node: text('The node that has lost its copy.'),
  lost: texts('The versions that it had.'),
  warning: text('What can go wrong until the key is repaired.'),
})

export function replicaPath(bucket: string, key: string): string {
  return `${PATH}/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}

export function devReplicaRoutes(app: FastifyInstance, node: NodeApi, replica: DevReplica): void {
  const validate = (bucket: string, key: string): void => {
    throwIfRejected(checkNames(bucket, key))
    const readiness = node.readiness()
    if (!readiness.ready) throw refusalOf(notReady(readiness.reason))
  }
  const route = jsonRoutes(app, 'dev')
  route<{ Params: KeyParams }>('GET', `${PATH}/:bucket/:key`, {
    permission: 'read',
    operationId: 'getCopy',
    summary: 'Shows this node’s own copy of a key',
    description: 'It reads no other copy, and repairs nothing.',
    params: KeyPath,
    answer: jsonDoc('The key’s versions on this node, and the state of its partition.', ReplicaCopyJson),
    problems: ['bad-key', 'key-too-long'],
    handler: async ({ params: { bucket, key } }) => {
      validate(bucket, key)
      const copy = await replica.show(bucket, key)
      const dots = copy.versions.flatMap((version) => parseDot(version) ?? [])
      const actors = [...new Set(dots.map(({ actor }) => actor))]
      const words = new ClockText(actors, await node.status.actorNames(actors))
      return { ...copy, dots: dots.map((dot) => words.dot(dot)) }
    },
  })
  route<{ Params: KeyParams }>('DELETE', `${PATH}/:bucket/:key`, {
    permission: 'admin',
    operationId: 'loseCopy',
    summary: 'Makes this node lose its copy of a key, for experiments',
    description: `It leaves no tombstone, so only the Merkle trees show the loss. This is a real fault, and ${WARNING}. It is refused in atomic, memory and evicting buckets, during a membership change, while a member is unreachable or holds a hint of the key, and unless two or more primary replicas all hold the same values, without an expiry.`,
    params: KeyPath,
    answer: jsonDoc('The copy is lost.', LostJson),
    problems: ['bad-key', 'key-too-long', 'not-found', 'cannot-lose-copy', 'storage-full'],
    handler: async ({ params: { bucket, key } }) => {
      validate(bucket, key)
      const outcome = await replica.lose(bucket, key)
      if (outcome.type === 'no-copy') throw new Refusal('not-found', `${node.name} has no copy of the key to lose`)
      if (outcome.type === 'refused')
        throw new Refusal('cannot-lose-copy', `${node.name} cannot lose a copy, because ${outcome.reason}`)
      return { node: node.name, lost: outcome.versions, warning: WARNING }
    },
  })
}

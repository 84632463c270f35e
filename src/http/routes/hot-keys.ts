// GET /v1/hot-keys: the most requested keys of the cluster. A key's name may itself be a secret, as a session id is, so
// a token sees only the keys of buckets that it may read. The `monitor` scope alone sees none.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import type { NodeApi } from '../../node/api.ts'
import type { AccessControl } from '../../service/access-control.ts'
import { jsonDoc } from '../docs.ts'
import { sendJson } from '../json-reply.ts'
import { jsonRoutes } from '../json-routes.ts'

const LIMIT_DEFAULT = 20
const LIMIT_MAX = 500

const HotKeysQuery = Type.Object({
  limit: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: LIMIT_MAX,
      description: `The most keys to list; ${LIMIT_DEFAULT} by default.`,
    }),
  ),
})

const HotKeysJson = Type.Object({
  keys: Type.Array(
    Type.Object({
      bucket: Type.String(),
      key: Type.String(),
      readsPerSecond: Type.Number(),
      writesPerSecond: Type.Number({ description: 'All requests that may change the key.' }),
    }),
    { description: 'Hottest first, by reads plus writes. Only keys of buckets that the token may read.' },
  ),
  unreported: Type.Array(Type.String(), {
    description: 'Members whose requests are not counted, because they did not answer or run an older version.',
  }),
})

export function hotKeysRoute(app: FastifyInstance, node: NodeApi, access: AccessControl): void {
  const route = jsonRoutes(app, 'cluster')
  route<{ Querystring: { readonly limit?: number } }>('GET', '/v1/hot-keys', {
    permission: 'authenticated',
    operationId: 'getHotKeys',
    summary: 'Shows the most requested keys of the cluster',
    querystring: HotKeysQuery,
    answer: jsonDoc('Request rates over the last three to four seconds, summed over the members.', HotKeysJson),
    handler: async ({ principal, query }, reply) => {
      const { keys, unreported } = await node.hotKeys()
      const readable = keys.filter(({ bucket }) => access.allows(principal, 'read', bucket))
      return sendJson(reply, { keys: readable.slice(0, query.limit ?? LIMIT_DEFAULT), unreported })
    },
  })
}

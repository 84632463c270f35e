// GET /v1/hot-keys: the most requested keys of the cluster. A key's name may itself be a secret, as a session id is, so
// a token sees only the keys of buckets that it may read. The `monitor` scope alone sees none.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import type { NodeApi } from '../../node/api.ts'
import { optional } from '../../schemas/parts.ts'
import { HotKeysJson } from '../../schemas/status.ts'
import type { AccessControl } from '../../service/access-control.ts'
import { jsonDoc } from '../docs.ts'
import { jsonRoutes } from '../json-routes.ts'

const LIMIT_DEFAULT = 20
const LIMIT_MAX = 500

const HotKeysQuery = Type.Object({
  limit: optional(
    Type.Integer({
      minimum: 1,
      maximum: LIMIT_MAX,
      description: `The most keys to list; ${LIMIT_DEFAULT} by default.`,
    }),
  ),
})

export function hotKeysRoute(app: FastifyInstance, node: NodeApi, access: AccessControl): void {
  const route = jsonRoutes(app, 'cluster')
  route<{ Querystring: { readonly limit?: number } }>('GET', '/v1/hot-keys', {
    permission: 'authenticated',
    operationId: 'getHotKeys',
    summary: 'Shows the most requested keys of the cluster',
    querystring: HotKeysQuery,
    answer: jsonDoc('Request rates over the last three to four seconds, summed over the members.', HotKeysJson),
    handler: async ({ principal, query }) => {
      const { keys, unreported } = await node.hotKeys()
      const readable = keys.filter(({ bucket }) => access.allows(principal, 'read', bucket))
      return { keys: readable.slice(0, query.limit ?? LIMIT_DEFAULT), unreported }
    },
  })
}

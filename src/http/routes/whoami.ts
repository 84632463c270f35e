// GET /v1/whoami: the name and scopes of the request's token.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import type { AccessControl } from '../../service/access-control.ts'
import { jsonDoc } from '../docs.ts'
import { sendJson } from '../json-reply.ts'
import { jsonRoutes } from '../json-routes.ts'

const WhoamiJson = Type.Object({
  name: Type.Union([Type.String(), Type.Null()], { description: 'The token’s name. Null if authentication is off.' }),
  scopes: Type.Array(Type.String(), { description: 'The token’s scopes. `["admin"]` if authentication is off.' }),
  authentication: Type.Boolean({ description: 'Whether this node requires tokens.' }),
})

export function whoamiRoute(app: FastifyInstance, access: AccessControl): void {
  const route = jsonRoutes(app, 'process')
  route('GET', '/v1/whoami', {
    permission: 'authenticated',
    operationId: 'whoami',
    summary: 'Shows the name and scopes of the request’s token',
    answer: jsonDoc('What the request may do on this node.', WhoamiJson),
    handler: ({ principal }, reply) =>
      sendJson(reply, { name: principal.name, scopes: access.scopesOf(principal), authentication: access.isEnabled }),
  })
}

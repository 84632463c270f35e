// GET /v1/whoami: the name and scopes of the request's token.

import type {} from '@fastify/swagger'
import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import type { AccessControl } from '../../service/access-control.ts'
import { COMMON_PROBLEMS, jsonDoc, problemDocs } from '../docs.ts'
import { sendJson } from '../json-reply.ts'

const WhoamiJson = Type.Object({
  name: Type.Union([Type.String(), Type.Null()], { description: 'The token’s name. Null if authentication is off.' }),
  scopes: Type.Array(Type.String(), { description: 'The token’s scopes. `["admin"]` if authentication is off.' }),
  authentication: Type.Boolean({ description: 'Whether this node requires tokens.' }),
})

export function whoamiRoute(app: FastifyInstance, access: AccessControl): void {
  app.get(
    '/v1/whoami',
    {
      config: { permission: 'authenticated' },
      schema: {
        tags: ['process'],
        operationId: 'whoami',
        summary: 'Shows the name and scopes of the request’s token',
        response: {
          200: jsonDoc('What the request may do on this node.', WhoamiJson),
          ...problemDocs(...COMMON_PROBLEMS),
        },
      },
    },
    ({ principal }, reply) =>
      sendJson(reply, { name: principal.name, scopes: access.scopesOf(principal), authentication: access.isEnabled }),
  )
}

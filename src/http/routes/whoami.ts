// GET /v1/whoami: the name and scopes of the request's token.

import type { FastifyInstance } from 'fastify'
import { WhoamiJson } from '../../schemas/status.ts'
import type { AccessControl } from '../../service/access-control.ts'
import { jsonDoc } from '../docs.ts'
import { jsonRoutes } from '../json-routes.ts'

export function whoamiRoute(app: FastifyInstance, access: AccessControl): void {
  const route = jsonRoutes(app, 'process')
  route('GET', '/v1/whoami', {
    permission: 'authenticated',
    operationId: 'whoami',
    summary: 'Shows the name and scopes of the request’s token',
    answer: jsonDoc('What the request may do on this node.', WhoamiJson),
    handler: ({ principal }) => ({
      name: principal.name,
      scopes: access.scopesOf(principal),
      authentication: access.isEnabled,
    }),
  })
}

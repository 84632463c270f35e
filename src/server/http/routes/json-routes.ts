// Declares the routes that take and return JSON. One entry gives a route its permission, its validation and its part of
// the OpenAPI document, with the problems that follow from its shape.

import type {} from '@fastify/swagger'
import type {
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  FastifySchema,
  HTTPMethods,
  RouteGenericInterface,
  RouteHandlerMethod,
  RouteOptions,
} from 'fastify'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Permission } from '../../service/scopes.ts'
import { COMMON_PROBLEMS, problemDocs, type ResponseDoc } from '../openapi/docs.ts'
import { refuseNarrowing } from '../guards/narrowing.ts'
import type { ProblemCode } from '../errors/problems.ts'

type Options<Shape extends RouteGenericInterface> = RouteOptions<Server, IncomingMessage, ServerResponse, Shape>

export interface JsonRoute<Shape extends RouteGenericInterface>
  extends Omit<FastifySchema, 'response' | 'tags'>, Pick<Options<Shape>, 'preValidation' | 'exposeHeadRoute'> {
  /** Returns the JSON body, or `reply` if the handler has sent a response itself. */
  readonly handler: (request: FastifyRequest<Shape>, reply: FastifyReply) => unknown
  readonly operationId: string
  readonly summary: string
  readonly permission: Permission
  readonly permissionWithoutChange?: Permission
  /**
   * Set on a route that cannot be undone. A request with a parameter or a body that the route does not take is
   * refused with this advice (`guards/narrowing.ts`).
   */
  readonly ifNarrowed?: string
  /** The success response. Its status is 204 if it has no body, and otherwise 200. */
  readonly answer: ResponseDoc
  /** The 304 of a route that takes If-None-Match. */
  readonly notModified?: ResponseDoc
  /** Further problem codes, besides those of every route and those for a malformed query or body. */
  readonly problems?: readonly ProblemCode[]
}

export type AddRoute = <Shape extends RouteGenericInterface>(
  method: HTTPMethods,
  url: string,
  route: JsonRoute<Shape>,
) => void

const BODY_PROBLEMS: readonly ProblemCode[] = [
  'bad-body',
  'unknown-property',
  'unsupported-media-type',
  'unsupported-encoding',
]

/** `tag` is the section of the API reference in which the routes appear. */
export function jsonRoutes(app: FastifyInstance, tag: string): AddRoute {
  const add = (method: HTTPMethods, url: string, route: JsonRoute<RouteGenericInterface>): void => {
    const { permission, permissionWithoutChange, answer, notModified, problems = [], handler, ...rest } = route
    const { preValidation, exposeHeadRoute, ifNarrowed, ...schema } = rest
    const checksQuery = schema.querystring !== undefined || schema.body !== undefined
    const implied = [...(checksQuery ? ['bad-query' as const] : []), ...(schema.body ? BODY_PROBLEMS : [])]
    if (ifNarrowed !== undefined) implied.push('bad-query', 'bad-body')
    const response = {
      [answer.type === 'null' ? 204 : 200]: answer,
      ...(notModified && { 304: notModified }),
      ...problemDocs(...COMMON_PROBLEMS, ...new Set(implied), ...problems),
    }
    const config = { permission, ...(permissionWithoutChange && { permissionWithoutChange }) }
    const checks = [ifNarrowed === undefined ? [] : refuseNarrowing(schema, ifNarrowed), preValidation ?? []].flat()
    const options = { preValidation: checks, ...(exposeHeadRoute === false && { exposeHeadRoute }) }
    app.route({
      method,
      url,
      config,
      schema: { ...schema, tags: [tag], response },
      // Instrumentation names the handler's span after the function.
      handler: Object.defineProperty(answering(handler), 'name', { value: schema.operationId }),
      ...options,
    })
  }
  // The cast is safe as long as each route's `Shape` matches its schemas.
  return add as AddRoute
}

/** Sends the handler's result as JSON. A handler that returns `reply` yields undefined, since a reply is thenable. */
function answering(handler: JsonRoute<RouteGenericInterface>['handler']): RouteHandlerMethod {
  return async (request, reply) => {
    const json = await handler(request, reply)
    return json === undefined ? reply : sendJson(reply, json)
  }
}

/** Sends one line of JSON as a Buffer, which fastify's serializers leave alone. */
export function sendJson(reply: FastifyReply, json: unknown): FastifyReply {
  reply.header('cache-control', 'no-store').header('content-type', 'application/json')
  return reply.send(jsonLine(json))
}

export function jsonLine(json: unknown): Buffer {
  return Buffer.from(`${JSON.stringify(json)}\n`)
}

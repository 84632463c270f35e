// Applies the service's access control to HTTP. Each route declares what it requires in `config.permission`, and the
// `onRequest` hook checks that before the body is read. A route that declares nothing requires `admin`.

import type { FastifyRequest, RouteOptions } from 'fastify'
import type { AccessControl } from '../../service/access-control.ts'
import type { Principal } from '../../service/requests.ts'
import type { Permission } from '../../service/scopes.ts'
import { noteForAudit } from '../audit.ts'
import { pathParameter } from '../requests/key-target.ts'
import { problemDocs } from '../openapi/docs.ts'
import { refusalOfRejected } from '../errors/failures.ts'
import type { Refusal } from '../errors/problems.ts'

declare module 'fastify' {
  interface FastifyContextConfig {
    /**
     * `read` and `write` apply to the route's `:bucket`. A route that spans buckets declares `authenticated`, and
     * passes `request.principal` to `KvService` or filters its response with `AccessControl.allows`.
     */
    permission?: Permission
    /**
     * A lesser permission that suffices for a request that would change nothing. A token that has only this permission
     * reaches the route's `preValidation` hook, which must respond.
     */
    permissionWithoutChange?: Permission
  }
  interface FastifyRequest {
    /** The authenticated identity of the caller. Pass it to `KvService` with every call. */
    principal: Principal
  }
}

const UNDECLARED: Permission = 'admin'

/**
 * Authenticates the request, sets `request.principal` and checks its permission. Returns null if the request may go on.
 * `required` replaces the permission that the route declares.
 */
export function refusalOfAccess(access: AccessControl, request: FastifyRequest, required?: Permission): Refusal | null {
  request.principal = access.authenticate(access.isEnabled ? bearerToken(request.raw.headers.authorization) : null)
  // Without tokens, only a call that needs `admin` has anything to note, and no call on keys does.
  if (!access.isEnabled && request.url.startsWith('/v1/kv/')) return null
  const permission = required ?? permissionOf(request)
  const bucket = pathParameter(request, 'bucket')
  const allows = (one: Permission): boolean => access.allows(request.principal, one, bucket)
  if (allows(permission)) {
    if (permission === 'admin') noteForAudit(request, { kind: 'administrative' })
    return null
  }
  const lesser = required === undefined ? request.routeOptions.config.permissionWithoutChange : undefined
  if (lesser !== undefined && allows(lesser)) return null
  const rejection = access.rejectionOf(request.principal, permission)
  noteForAudit(request, { kind: 'refused', reason: rejection.detail })
  return refusalOfRejected(rejection)
}

/**
 * Checks the permission again after the body has arrived, because the token may have been revoked meanwhile. It is for
 * the routes that do not pass through `KvService`.
 */
export function refusalAfterBody(access: AccessControl, request: FastifyRequest): Refusal | null {
  const permission = permissionOf(request)
  const isAllowed = access.allows(request.principal, permission, pathParameter(request, 'bucket'))
  return isAllowed ? null : refusalOfAccess(access, request, permission)
}

function permissionOf(request: FastifyRequest): Permission {
  const { config, url } = request.routeOptions
  return url === undefined ? 'authenticated' : (config.permission ?? UNDECLARED)
}

/** RFC 6750, section 2.1. Null if the header is absent or has another scheme. */
function bearerToken(header: string | undefined): string | null {
  return header !== undefined && /^bearer /i.test(header) ? header.slice('bearer '.length).trimStart() : null
}

/** Adds the route's permission, and the responses that follow from it, to its OpenAPI entry. */
export function documentPermission(route: RouteOptions): void {
  const permission = route.config?.permission
  const { schema = {} } = route
  const documented = { ...schema, ...(permission !== undefined && { 'x-permission': permission }) }
  if (permission === 'open') {
    route.schema = { ...documented, security: [] }
    return
  }
  const refusals = problemDocs('unauthenticated', 'forbidden', 'cross-origin', 'host-not-allowed')
  const declared = typeof schema.response === 'object' ? schema.response : null
  const response: Record<string, { readonly headers?: object }> = { ...declared }
  // On the routes of a key, all problem responses carry the same extra headers, so copy them from the 403.
  const common = response['403']?.headers
  for (const [status, doc] of Object.entries(refusals))
    response[status] = { ...doc, headers: { ...common, ...doc.headers } }
  route.schema = { ...documented, response, security: [{ token: [] }] }
}

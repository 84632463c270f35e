// The audit line of an HTTP request. Hooks and routes note why a request deserves one, and the line is written when the
// response is known, so that each request has at most one.

import type { FastifyInstance, FastifyRequest } from 'fastify'
import { traceOf } from '../../support/telemetry/trace-context.ts'
import type { AuditDetails, AuditKind, AuditLog } from '../service/audit-log.ts'
import { MANY_KEYS } from '../service/deletion-counts.ts'
import { callerOf } from './connections/incoming-request.ts'
import { pathParameter } from './requests/key-target.ts'

export interface AuditNote extends Omit<AuditDetails, 'deleted'> {
  /** If set, the request gets a line even if it is fast. */
  readonly kind?: AuditKind
  /** For a route without a bucket in its path. */
  readonly bucket?: string | undefined
  /** The number of deleted keys, by bucket. */
  readonly deleted?: ReadonlyMap<string, number>
  readonly waitsOnPurpose?: true
}

declare module 'fastify' {
  interface FastifyRequest {
    auditNote: AuditNote | null
    /** The size of the response's body. */
    responseBytes: number
  }
}

export function decorateForAudit(app: FastifyInstance): void {
  app.decorateRequest('auditNote', null)
  app.decorateRequest('responseBytes', 0)
}

export function noteForAudit(request: FastifyRequest, note: AuditNote): void {
  request.auditNote = { ...request.auditNote, ...note }
}

/** For a request that names each key that it deletes. */
export function noteDeletes(request: FastifyRequest, deleted: ReadonlyMap<string, number>): void {
  if (totalOf(deleted) >= MANY_KEYS) noteForAudit(request, { kind: 'deletion', deleted })
}

/** Writes the request's line, if it deserves one. */
export function auditResponse(audit: AuditLog, request: FastifyRequest, status: number, ms: number): void {
  const kind = request.auditNote?.kind ?? (audit.isSlow(ms) && shouldBeFast(request) ? 'slow' : 'request')
  if (kind === 'request' && !audit.logsEveryRequest) return
  const { bucket = pathParameter(request, 'bucket'), reason, changed, deleted } = request.auditNote ?? {}
  // A request that is refused on arrival has no principal.
  const tokenName = request.principal?.name ?? null
  const client = callerOf(request.raw)?.address ?? request.socket.remoteAddress
  const isWritten = audit.write(kind, {
    tokenName,
    operation: `${request.method} ${request.routeOptions.url ?? '(no route)'}`,
    bucket,
    member: pathParameter(request, 'member'),
    client,
    status,
    reason,
    changed,
    deleted: deleted && totalOf(deleted),
    requestBytes: callerOf(request.raw)?.bodyBytes ?? 0,
    responseBytes: request.responseBytes,
    ms,
    trace: traceOf(request.headers['traceparent']) ?? undefined,
  })
  if (isWritten) deleted?.forEach((keys, name) => audit.deletions.subtract({ tokenName, bucket: name, client }, keys))
}

function totalOf(deleted: ReadonlyMap<string, number>): number {
  return deleted.values().reduce((sum, keys) => sum + keys, 0)
}

/** Only requests on keys should be: reports wait for unreachable members, and watches and feeds for changes. */
function shouldBeFast({ raw, auditNote }: FastifyRequest): boolean {
  const caller = callerOf(raw)
  return caller?.isForService === true && !caller.hasLowPriority && !auditNote?.waitsOnPurpose
}

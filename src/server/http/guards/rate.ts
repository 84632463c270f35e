// Describes HTTP requests to their token's rate (`service/token-rate.ts`), before their bodies are read, and turns its
// refusals into problems. A batch or transaction asks again when its body shows how many keys it has.

import type { FastifyReply, FastifyRequest } from 'fastify'
import type { WrongBucketMode } from '../../../dynamo/coordinator/operations.ts'
import type { NodeApi } from '../../node/node.ts'
import type { Pass } from '../../service/allowance.ts'
import { checkNames } from '../../service/checks.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { Rejected } from '../../service/requests.ts'
import { HOLD_MS_MAX, isLarge, type RatedCall, type TokenRate } from '../../service/token-rate.ts'
import { callerOf } from '../connections/incoming-request.ts'
import { refusalOfWatcher } from '../errors/failures.ts'
import { Refusal } from '../errors/problems.ts'
import { OPTIONS } from '../options.ts'
import { LEASE_ROUTE, pathParameter, TOUCH_ROUTE, WATCH_ROUTE } from '../requests/key-target.ts'
import { type OptionQuery, readOption } from '../requests/request-headers.ts'

type Parts = { readonly node: NodeApi; readonly service: KvService }

/** Resolves when the request may go on, and rejects with a `Refusal` if it may not. */
export async function passRate(
  parts: Parts,
  rate: TokenRate,
  request: FastifyRequest,
  reply: FastifyReply,
  call: RatedCall = callOf(parts, request),
): Promise<void> {
  const pass = await rate.enter(call, holdMsLeft(request))
  // A small batch goes on without a pass, because it may renew a lock.
  if (pass === null && (request.routeOptions.url !== '/v1/batch' || isLarge(call)))
    throw await heldRefusal(parts, rate, request, call)
  carry(request, pass)
  reply.raw.once('close', () => request.principal.pass?.end())
  // The wait ages a retry, but it is not the node's latency.
  const caller = callerOf(request.raw)
  if (caller !== undefined) caller.pausedMs += Math.floor(performance.now() - request.routedAtMs)
  request.routedAtMs = performance.now()
}

/** Whether a request may go on now that its body has been read. It does not wait, because the body takes shared memory. */
export function passesWithBody(rate: TokenRate, request: FastifyRequest, call: RatedCall): boolean {
  const { pass } = request.principal
  if (!pass?.isLarge) carry(request, rate.tryEnter(call, pass))
  return request.principal.pass !== undefined
}

function carry(request: FastifyRequest, pass: Pass | null): void {
  request.principal = { ...request.principal, pass: pass ?? undefined }
}

function callOf(parts: Parts, request: FastifyRequest): RatedCall {
  const { method, headers } = request
  const { url: route = '' } = request.routeOptions
  const bytes = Number(headers['content-length'] ?? 0)
  if (route.startsWith('/v1/changes/')) return { kind: 'page', bytes }
  if (route === '/v1/kv/:bucket') {
    const { snapshot, limit, values, cursor } = request.query as Record<string, unknown>
    const keepsSnapshot = snapshot !== undefined && limit === '1' && values === 'false' && cursor === undefined
    return { kind: method === 'GET' && keepsSnapshot ? 'renewal' : 'page', bytes }
  }
  const operation = route === TOUCH_ROUTE ? 'touch' : method.toLowerCase()
  const hasEtag = (headers['if-match'] ?? '*') !== '*'
  if (route === LEASE_ROUTE || keepsLock(parts, operation, pathParameter(request, 'bucket') ?? '', hasEtag))
    return { kind: 'renewal' }
  return { kind: 'keys', bytes, mayIdle: route === WATCH_ROUTE || (bytes === 0 && 'quorate-lease' in headers) }
}

/** Whether an operation has the form in which a lock is renewed or released. It cannot store a value. */
export function keepsLock({ node, service }: Parts, operation: string, bucket: string, hasEtag: boolean): boolean {
  if (!hasEtag || (operation !== 'touch' && operation !== 'delete')) return false
  return service.validate(bucket, undefined, true) === null && node.getBucket(bucket).settings.conflict === 'atomic'
}

/** Counts the request as refused, and returns the refusal. */
export function refusalOfRate({ node }: Parts, rate: TokenRate, request: FastifyRequest, call: RatedCall): Refusal {
  const { name } = request.principal
  const named = pathParameter(request, 'bucket') ?? ''
  const bucket = checkNames(named) === null ? named : rate.lastBucket
  node.callers.loadOf(name, callerOf(request.raw)?.address ?? null, bucket).refused++
  const seconds = Math.max(1, Math.ceil(rate.debtMsOf(call) / 1000))
  const advice = isLarge(call)
    ? `retry this large request in ${seconds} s, or sooner if the token makes fewer small ones, which go first`
    : `retry in ${seconds} s`
  const detail = `the token "${name}" has used up its rate of ${rate.perSecond} a second on this node; ${advice}`
  const headers = { 'retry-after': String(seconds) }
  return new Refusal('rate-limited', detail, { fields: { outcome: 'not-applied' }, headers })
}

/** `refusalOfRate`, after the wait that spaces it out. A body that has been read gives its memory back first. */
export async function heldRefusal(
  parts: Parts,
  rate: TokenRate,
  request: FastifyRequest,
  call: RatedCall,
): Promise<Refusal> {
  request.body = null
  request.reserveBody?.(-Infinity)
  await rate.holdRefusal(call, holdMsLeft(request))
  request.routedAtMs = performance.now()
  return refusalOfRate(parts, rate, request, call)
}

/** Throws the refusal of a watch or a feed reader. That of a place is spaced out too, because it costs the token nothing. */
export async function refuseWatcher(
  { access }: KvService,
  request: FastifyRequest,
  refusal: Rejected | WrongBucketMode,
): Promise<never> {
  if (refusal.type === 'rejected' && refusal.reason === 'too-many-watchers') {
    request.principal.pass?.end()
    await access.rateOf(request.principal)?.holdRefusal({ kind: 'page' }, holdMsLeft(request))
  }
  throw refusalOfWatcher(refusal)
}

/**
 * A request waits for at most a quarter of its timeout. The fraction of its arrival time is a jitter, which keeps callers
 * that have reached the limit together from being refused, and returning, together.
 */
function holdMsLeft({ headers, query, routedAtMs }: FastifyRequest): number {
  const timeoutMs = readOption(OPTIONS.timeoutMs, headers, query as OptionQuery) ?? Infinity
  const holdMs = Math.min(HOLD_MS_MAX, timeoutMs / 4) * (1 - (routedAtMs % 1) / 4)
  return Math.max(0, routedAtMs + holdMs - performance.now())
}

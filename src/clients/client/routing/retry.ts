// Runs the attempts of one request: each usable address once, then a backoff, then all of them again, until the call's
// deadline leaves no room for more.

import { type Call, NO_RESPONSE } from './call.ts'
import type { Endpoint } from './endpoint.ts'
import type { Failure } from '../operations.ts'
import { clock } from '../time.ts'
import { isTlsFailure } from '../errors/tls-failures.ts'
import type { Route, Topology } from './topology.ts'

const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 1000
/**
 * An attempt gets a third of the call's timeout, so that two silent nodes do not use it up, within these bounds. The
 * upper bound doubles after each attempt that timed out, in case the request needs that long.
 */
const ATTEMPT_MS_MIN = 100
const ATTEMPT_MS_MAX = 5000
/** The shortest timeout that opens a node's breaker. A shorter one says nothing about the node. */
const SILENCE_MS_MIN = 20
/** A call gives up this long before its deadline, so that its error arrives within its timeout. */
const MARGIN_MS = 10

export interface Attempts<T> {
  readonly route: Route | null
  readonly isWrite: boolean
  /** Whether a second attempt of a read may start while the first waits for a silent address (`hedges.ts`). */
  readonly isHedged?: boolean
  /** Whether an atomic key will remember the result of the write, so that it may be hedged (`hedged-writes.ts`). */
  readonly mayHedgeWrite?: () => boolean
  /** Sends one attempt. `claimedAgeMs` is the retry age that a write's first attempt must carry if it may be hedged. */
  send(endpoint: Endpoint, timeoutMs: number, claimedAgeMs?: number): Promise<T | Failure>
  /**
   * Overrides what follows a failure. `again` repeats at once, after the request was changed; `later` repeats after a
   * backoff; `fail` ends the call.
   */
  readonly onFailure?: ((failure: Failure) => 'again' | 'later' | 'fail' | undefined) | undefined
}

export async function withRetries<T extends { readonly ok: true }>(
  topology: Topology,
  call: Call,
  attempts: Attempts<T>,
  tried: Endpoint[] = [],
): Promise<T> {
  const { route, isWrite } = attempts
  let waits = 0
  let retryAfterMs = 0
  let attemptMsMax = ATTEMPT_MS_MAX
  let earlierSuccess: Promise<T> | null = null
  for (;;) {
    call.throwIfStopped()
    const now = clock.now()
    const endpoint = topology.choose(route, tried, now)
    if (endpoint === null) {
      if (tried.length === 0) await untilUsable(topology, call, now)
      else await backOff(call, waits++, retryAfterMs)
      tried = []
      retryAfterMs = 0
      continue
    }
    const leftMs = call.deadline - now
    const isOnlyAddress = topology.endpoints.length === 1
    const shareMs = isOnlyAddress ? leftMs : Math.min(attemptMsMax, Math.max(ATTEMPT_MS_MIN, call.timeoutMs / 3))
    call.waitingFor = endpoint
    const timeoutMs = Math.max(1, Math.ceil(Math.min(leftMs, shareMs)))
    const mayClaimAge = route !== null && !isOnlyAddress && !call.isInDoubt && attempts.mayHedgeWrite?.() === true
    const claimedAgeMs = mayClaimAge ? topology.hedgedWrites.ageMsFor(route, timeoutMs) : undefined
    const isHedgedWrite = claimedAgeMs !== undefined
    const sent = attempts.send(endpoint, timeoutMs, claimedAgeMs)
    const answer: Promise<T | Failure> = earlierSuccess === null ? sent : Promise.race([earlierSuccess, sent])
    // A write that has not left the sender's queue is withdrawn from it instead.
    const mayHedge = (): boolean => (!isWrite || call.isWriting) && topology.hasOther(endpoint, tried)
    const result = await (isHedgedWrite || (attempts.isHedged === true && !isOnlyAddress)
      ? topology.hedges.unlessSilent(endpoint, answer, mayHedge)
      : answer)
    if (result === null) {
      call.record(endpoint, NO_RESPONSE)
      tried.push(endpoint)
      const first = successOf(endpoint, answer)
      if (isHedgedWrite) return await hedgeWrite(call, first, () => withRetries(topology, call, attempts, tried))
      earlierSuccess = first.then((success) => success ?? new Promise<T>(() => {}))
      continue
    }
    call.isWriting = false
    if (!result.ok && result.code === 'timeout' && leftMs <= shareMs) {
      if (leftMs >= SILENCE_MS_MIN && !isOnlyAddress) endpoint.failed(result)
      call.isInDoubt ||= isWrite && result.outcome === 'unknown'
      throw call.timedOut()
    }
    call.waitingFor = null
    if (result.ok) {
      endpoint.succeeded()
      return result
    }
    if (result === NOT_SENT) continue
    if (result.code === 'timeout') {
      attemptMsMax *= 2
      tried.push(...topology.aliasesOf(endpoint))
    }
    call.record(endpoint, result)
    call.isInDoubt ||= isWrite && result.outcome === 'unknown'
    const isBreakerFault = result.fault === 'node' || result.fault === 'busy'
    if (isBreakerFault) endpoint.failed(result)
    const nodeTime = result.code === 'deadline-passed' ? result.problem?.['nowMs'] : undefined
    if (typeof nodeTime === 'number') endpoint.clock.hasPassed(nodeTime)
    const step = typeof nodeTime === 'number' ? 'later' : attempts.onFailure?.(result)
    if (step === 'again') tried = []
    else if (step === 'later') await backOff(call, waits++, 0)
    else if (step === 'fail' || result.fault === 'request') throw call.refused(result)
    else if (!isBreakerFault) {
      tried.push(endpoint)
      retryAfterMs = Math.max(retryAfterMs, result.retryAfterMs ?? 0)
    }
  }
}

/**
 * Retries a write while its first attempt is pending. Only that attempt claims an extra age and can safely be left
 * behind, so the retries are always awaited.
 */
async function hedgeWrite<T>(call: Call, first: Promise<T | null>, retry: () => Promise<T>): Promise<T> {
  call.isWriting = false
  call.isInDoubt = true
  try {
    return await retry()
  } catch (error) {
    const success = call.isInDoubt ? await first : null
    if (success === null) throw error
    return success
  }
}

/** The result of an attempt that was hedged, or null if it fails. Its failure still opens the breaker. */
async function successOf<T extends { readonly ok: true }>(
  endpoint: Endpoint,
  attempt: Promise<T | Failure>,
): Promise<T | null> {
  // The later attempt reports whatever is wrong with the request itself.
  const result = await attempt.catch(() => NOT_SENT)
  if (result.ok) return result
  if (result.fault === 'node' || result.fault === 'busy') endpoint.failed(result)
  return null
}

/** The result of an attempt that was withdrawn from a node's queue. */
export const NOT_SENT: Failure = {
  ok: false,
  code: 'not-sent',
  message: 'the request was not sent',
  outcome: 'not-applied',
  fault: 'cluster',
}

/** Exponential backoff with jitter. A node's `Retry-After` is a lower bound. */
export async function backOff(call: Call, waits: number, retryAfterMs: number): Promise<void> {
  const leftMs = call.deadline - clock.now() - MARGIN_MS
  const backoffMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** waits, leftMs / 2) * (0.5 + Math.random() / 2)
  if (leftMs < BACKOFF_MS_MIN || retryAfterMs >= leftMs) throw call.exhausted()
  await call.pause(Math.max(backoffMs, retryAfterMs))
}

/** Waits until a probe ends or a breaker lets one through. */
async function untilUsable(topology: Topology, call: Call, now: number): Promise<void> {
  const { endpoints, probes, seeds } = topology
  // The token function may return a valid token by now. So after a refusal that predates this call, wait for one more
  // probe if there is time.
  const awaitsProbe = ({ failedAt, openUntil }: Endpoint): boolean =>
    topology.tokens !== null && failedAt < call.deadline - call.timeoutMs && openUntil < call.deadline - MARGIN_MS
  const refusal = seeds.find((seed) => seed.lastFailure?.fault === 'request' && !awaitsProbe(seed))?.lastFailure
  if (refusal && probes.length === 0) throw call.refused(refusal)
  const first = seeds[0]
  // While a cluster moves to TLS, some addresses are refused. If all are, the URLs are wrong.
  if (first?.lastFailure && endpoints.every(isMisaddressed)) {
    if (first.lastFailure.code === 'tls-required') throw call.refused(first.lastFailure)
    const { cause, message } = first.lastFailure
    const failure = { ...NOT_SENT, code: 'unavailable', message: `${first.url}: ${message}`, cause }
    if (probes.length === 0) throw call.refused(failure)
  }
  const leftMs = call.deadline - now - MARGIN_MS
  const waitMs = Math.min(...endpoints.map(({ openUntil }) => (openUntil > now ? openUntil - now : Infinity)))
  if (probes.length === 0 && waitMs >= leftMs) throw call.exhausted()
  if (now >= call.deadline) throw call.timedOut()
  await call.pause(Math.ceil(Math.min(waitMs, call.timeoutMs)), probes)
}

/** Whether the address last failed because of its scheme, its port or its certificate, which no retry changes. */
function isMisaddressed({ lastFailure }: Endpoint): boolean {
  if (lastFailure === null) return false
  return lastFailure.code === 'tls-required' || lastFailure.isWrongPort === true || isTlsFailure(lastFailure.code)
}

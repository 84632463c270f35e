// Carries out the actions of `retries/attempts.ts` with the client's connections and timers.

import { type Action, Attempts, backoffMs, MARGIN_MS, type Rules, timeOfLateArrival } from '../retries/attempts.ts'
import type { Call } from './call.ts'
import type { Endpoint } from './endpoint.ts'
import { type Failure, isFaultOfAddress, NO_RESPONSE, NOT_SENT } from '../operations.ts'
import { clock } from '../time.ts'
import { isTlsFailure } from '../errors/tls-failures.ts'
import type { Topology } from './topology.ts'

/** How often a call that fails fast checks whether the addresses that it waits for have turned out to be down. */
const DOWN_CHECK_MS = 50

/** After this much silence, a write no longer waits for the answer that could resolve its doubt. */
const DOUBT_MS_MAX = 1500

export interface Request<T> extends Rules {
  /** Whether the request may leave an address that falls silent (`hedges.ts`). */
  readonly isHedged?: boolean
  /** Whether `send` queues the attempt, and tells `attempts` when it leaves. */
  readonly isQueued?: boolean
  send(endpoint: Endpoint, timeoutMs: number, attempts: Attempts<Endpoint, T>): Promise<T | Failure>
}

export async function withRetries<T extends { readonly ok: true }>(
  topology: Topology,
  call: Call,
  request: Request<T>,
): Promise<T> {
  const attempts = new Attempts<Endpoint, T>(call, request, topology, Math.random)
  if (request.isWrite) call.write = attempts
  /** The success of the attempt that was last abandoned, or null if it fails. */
  let abandoned: Promise<T | null> | undefined
  let left: { readonly endpoint: Endpoint; readonly answer: Promise<T | Failure> } | undefined

  const send = async (endpoint: Endpoint, timeoutMs: number): Promise<Action<Endpoint, T>> => {
    call.awaited = endpoint
    if (request.isQueued !== true) attempts.onSent(0)
    const sent = request.send(endpoint, timeoutMs, attempts)
    const answer = abandoned && !request.isWrite ? Promise.race([abandoned.then((one) => one ?? sent), sent]) : sent
    const result = await (request.isHedged === true ? topology.unlessSilent(endpoint, answer, attempts) : answer)
    call.awaited = null
    if (result === null) {
      call.record(endpoint, NO_RESPONSE)
      // The next attempt reports whatever is wrong with the request itself, so this one only opens the breaker.
      const onEnd = (late: T | Failure): T | null => {
        if (!late.ok && isFaultOfAddress(late)) endpoint.failed(late)
        return late.ok ? late : null
      }
      abandoned = answer.then(onEnd, () => null)
      left = { endpoint, answer }
      return attempts.onSilent(endpoint, clock.now())
    }
    if (result.ok) {
      endpoint.succeeded()
      return attempts.onSuccess(result)
    }
    if (result !== NOT_SENT) call.record(endpoint, result)
    if (attempts.opensBreaker(result)) endpoint.failed(result)
    endpoint.clock.hasPassed(timeOfLateArrival(result) ?? 0)
    return attempts.onFailure(endpoint, result, clock.now())
  }

  let action = attempts.onReady(clock.now())
  while (action.type !== 'succeed') {
    if (action.type === 'fail') throw action.error
    try {
      if (action.type === 'send') action = await send(action.address, action.timeoutMs)
      else if (action.type === 'await-abandoned') action = attempts.onAbandonedEnd((await abandoned) ?? null)
      else if (action.type === 'resolve-doubt') {
        const late = left ? await lateAnswer(call, left.endpoint, left.answer) : NO_RESPONSE
        action = attempts.onLateAnswer(action.refusal, late.ok ? { success: late } : late.outcome)
      } else {
        await (action.type === 'pause' ? call.pause(action.ms) : untilUsable(topology, call, action.since))
        action = attempts.onReady(clock.now())
      }
    } catch (error) {
      action = attempts.onError(error)
    }
  }
  return action.result
}

/** The answer to an abandoned attempt, unless its address stays silent. The node may only have been busy. */
async function lateAnswer<T>(call: Call, { silence }: Endpoint, answer: Promise<T | Failure>): Promise<T | Failure> {
  const waitMs = silence.unansweredSince + DOUBT_MS_MAX - clock.now()
  await call.pause(Math.max(0, Math.ceil(waitMs)), [Promise.allSettled([answer])])
  return silence.isSilent ? Promise.race([answer, Promise.resolve(NO_RESPONSE)]) : answer
}

/** Waits before the call repeats work of several requests. */
export async function backOff(call: Call, waits: number): Promise<void> {
  const ms = backoffMs(waits, call.deadline - clock.now(), 0, Math.random())
  if (ms === null) throw call.exhausted()
  await call.pause(ms)
}

/** Waits until a probe ends or a breaker lets one through. Throws the call's error if waiting cannot help. */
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
  await call.pause(Math.ceil(Math.min(waitMs, call.failsFast ? DOWN_CHECK_MS : call.timeoutMs)), probes)
}

/** Whether the address last failed because of its scheme, its port or its certificate, which no retry changes. */
function isMisaddressed({ lastFailure }: Endpoint): boolean {
  if (lastFailure === null) return false
  return lastFailure.code === 'tls-required' || lastFailure.isWrongPort === true || isTlsFailure(lastFailure.code)
}

// The waits between the rounds of a call. Each throws the call's error instead if waiting cannot help.

import type { Call } from './call.ts'
import type { Endpoint } from './endpoint.ts'
import { NOT_SENT } from './next-step.ts'
import { clock } from '../time.ts'
import { isTlsFailure } from '../errors/tls-failures.ts'
import type { Topology } from './topology.ts'

const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 1000
/** A call gives up this long before its deadline, so that its error arrives within its timeout. */
const MARGIN_MS = 10

/** Exponential backoff with jitter. A node's `Retry-After` is a lower bound. */
export async function backOff(call: Call, waits: number, retryAfterMs: number): Promise<void> {
  const leftMs = call.deadline - clock.now() - MARGIN_MS
  const backoffMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** waits, leftMs / 2) * (0.5 + Math.random() / 2)
  if (leftMs < BACKOFF_MS_MIN || retryAfterMs >= leftMs) throw call.exhausted()
  await call.pause(Math.max(backoffMs, retryAfterMs))
}

/** Waits until a probe ends or a breaker lets one through. */
export async function untilUsable(topology: Topology, call: Call, now: number): Promise<void> {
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

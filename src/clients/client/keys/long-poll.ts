// Sends one long poll, with failover. A poll has its own connection and bypasses the sender, so it does not count
// towards the limits on requests in flight.

import { onAbort } from '../abort.ts'
import { shownKey, timeoutMsOf } from '../arguments.ts'
import type { Endpoint } from '../routing/endpoint.ts'
import { type Failure, malformed, type Success } from '../operations.ts'
import { type Request, withRetries } from '../routing/retry.ts'
import type { Session } from '../session/session.ts'
import { sendSingle, UNCHANGED } from '../requests/single-request.ts'
import { clock } from '../time.ts'
import type { WaitOptions } from '../api/types.ts'

export interface PollOptions extends WaitOptions {
  readonly waitMs: number
  /** If set, the poll is not retried after a failure. */
  readonly failsFast?: boolean
  /** If set, a poll that finds no place to wait for `PLACE_WAIT_MS` reads without waiting, which needs no such place. */
  readonly mayEndEarly?: boolean
}

const PLACE_WAIT_MS = 1000

export interface Poll<T> extends Pick<Request<T>, 'route'> {
  readonly describe: () => string
  /** Sends one attempt. The node may wait for `waitMs`, and then has `timeoutMs` to answer. */
  send(endpoint: Endpoint, waitMs: number, timeoutMs: number, signal: AbortSignal): Promise<T | Failure>
}

export function poll<T extends { readonly ok: true }>(
  session: Session,
  request: Poll<T>,
  options: PollOptions,
): Promise<T> {
  const { waitMs, timeout, signal, failsFast, mayEndEarly } = options
  const timeoutMs = timeout === undefined ? session.timeoutMs : timeoutMsOf(timeout)
  return session.call(request.describe, false, { timeout: waitMs + timeoutMs, signal, isPatient: true }, (call) => {
    const stopListening = onAbort(session.closing.signal, () => call.abort())
    let waitsUntil = Infinity
    return withRetries<T>(session.topology, call, {
      route: request.route,
      isWrite: false,
      async send(endpoint, shareMs) {
        const cancel = new AbortController()
        call.onStop = () => cancel.abort()
        const leftMs = clock.now() >= waitsUntil ? 0 : Math.max(0, Math.floor(call.deadline - clock.now() - timeoutMs))
        // Half of the time limit remains for other nodes if this one is silent.
        const result = await request.send(endpoint, leftMs, Math.min(shareMs, Math.ceil(timeoutMs / 2)), cancel.signal)
        call.throwIfStopped()
        if (mayEndEarly && 'fault' in result && result.code === 'too-many-watchers')
          waitsUntil = Math.min(waitsUntil, clock.now() + PLACE_WAIT_MS)
        // A node that has no room for another watcher still serves other calls, so its breaker stays closed.
        return 'fault' in result && result.fault === 'busy' ? { ...result, fault: 'cluster' } : result
      },
      stepAfter: () => (failsFast ? 'fail' : undefined),
    }).finally(stopListening)
  })
}

/** Returns the key's state once its ETag differs from `after`, and at once without `after`. */
export async function pollKey(
  session: Session,
  bucket: string,
  key: string,
  after: string | undefined,
  options: PollOptions,
): Promise<Success | 'unchanged'> {
  const request: Poll<{ ok: true; found: Success | 'unchanged' }> = {
    describe: () => `watch of ${shownKey(bucket, key)}`,
    route: { bucket, key, n: session.settings.known(bucket)?.n },
    async send(endpoint, waitMs, timeoutMs, signal) {
      const found = await sendSingle(endpoint, { op: 'get', bucket, key, watch: { after, waitMs } }, timeoutMs, signal)
      if (!found.ok) return found === UNCHANGED ? { ok: true, found: 'unchanged' } : found
      return found.etag === null && found.values.length > 0 ? malformed('it has no ETag') : { ok: true, found }
    },
  }
  return (await poll(session, request, options)).found
}

// Carries out one `POST /v1/transactions/{bucket}` in MessagePack. After an unknown outcome it repeats the request under
// the same idempotency key until a node tells what became of it. A commit is such a request, with its reads as conditions.

import { shown } from './arguments.ts'
import { fieldsOf, packedRequest, resultsIn } from './batch-request.ts'
import type { Call } from './call.ts'
import { isConflict } from './errors.ts'
import { failureOfResponse } from './http.ts'
import { hasKeptExpiryPassed } from './kept-expiry.ts'
import type { Failure, Operation, Success } from './operations.ts'
import { withRetries } from './retry.ts'
import type { Session } from './session.ts'
import { clock } from './time.ts'
import { conditionOn } from './update.ts'

export type Reads = ReadonlyMap<string, Success>

interface SendOptions {
  /** Whether a node's refusal ends the call even if a retry might succeed. A write in doubt is still repeated. */
  readonly failsFast?: boolean
}

/** The bucket remembers these under the idempotency key, so after one of them no earlier attempt can commit any more. */
const VERDICTS = ['precondition-failed', 'not-an-integer', 'integer-overflow']

const NO_SUCH_ROUTE = {
  code: 'upgrade-required',
  status: 409,
  message: 'a transaction needs a newer version of Quorate on every member',
}

/** Returns false if a key has changed or expired since it was read. */
export async function commit(
  session: Session,
  call: Call,
  bucket: string,
  reads: Reads,
  writes: readonly Operation[],
  options: SendOptions = {},
): Promise<boolean> {
  // The node locks keys in this order, and stops as soon as one of the leading checks fails.
  const sorted = [...reads].sort(([a], [b]) => (a < b ? -1 : 1))
  const checks = sorted.map(([key, found]): Operation => ({ op: 'get', bucket, key, ...conditionOn(found) }))
  try {
    await sendTransaction(session, call, bucket, checks, writes, options)
    return true
  } catch (error) {
    if (isConflict(error, 'precondition-failed') || hasKeptExpiryPassed(error, writes)) return false
    // A bucket that only its first write will make atomic has no keys that could have changed.
    const isUnwritten = isConflict(error, 'wrong-bucket-mode') && error.problem?.['configured'] === false
    if (isUnwritten && writes.length === 0 && [...reads.values()].every(({ status }) => status === 404)) return true
    throw error
  }
}

/** Of `checks`, only the keys and conditions count. Returns what the gets among `operations` found, if it fitted. */
export async function sendTransaction(
  session: Session,
  call: Call,
  bucket: string,
  checks: readonly Operation[],
  operations: readonly Operation[],
  { failsFast = false }: SendOptions = {},
): Promise<Map<string, Success>> {
  const all = [...checks, ...operations]
  const isWrite = operations.some(({ op }) => op !== 'get')
  const keys = all.map((operation) => operation.key)
  const numbered = isWrite ? session.writeNumbers.begin(bucket, keys) : null
  const path = `/v1/transactions/${encodeURIComponent(bucket)}`
  // The smallest key takes the most steps, and they are cheapest on its first primary replica.
  const [key = ''] = keys.toSorted()
  let firstAt = 0
  const { found } = await withRetries<{ readonly ok: true; readonly found: Map<string, Success> }>(
    session.topology,
    call,
    {
      route: { bucket, key, n: session.settings.known(bucket)?.n, joins: false },
      isWrite,
      async send(endpoint, timeoutMs) {
        const ops = all.map((operation, at) => {
          const { bucket: _bucket, ...fields } = fieldsOf(operation, endpoint)
          return at < checks.length ? { ...fields, op: 'check' } : fields
        })
        const request = packedRequest(endpoint, path, ops, timeoutMs, timeoutMs)
        // A write that expects the mode does not create again a bucket that was deleted.
        const headers: Record<string, string> = { ...request.headers, 'quorate-expect-conflict': 'atomic' }
        if (numbered) headers['idempotency-key'] = numbered.idempotencyKey
        if (call.isInDoubt) headers['quorate-retry-age'] = String(Math.ceil(clock.now() - firstAt))
        else firstAt = clock.now()
        call.isWriting = isWrite
        const response = await endpoint.send({ ...request, headers }, timeoutMs)
        if (!response.ok) return response
        if (response.status !== 200) return explained(failureOfResponse(response), all)
        const results = resultsIn(response, all, isWrite)
        if ('ok' in results) return results
        const pairs = results.flatMap((one, at) =>
          one !== 'alone' && one.ok ? [[all[at]?.key ?? '', one] as const] : [],
        )
        return { ok: true, found: new Map(pairs) }
      },
      onFailure({ code, problem }) {
        if (VERDICTS.includes(code)) call.isInDoubt = false
        if (code === 'wrong-bucket-mode' && problem?.['configured'] === true)
          session.settings.noteMode(bucket, problem['conflict'])
        const isRefused = problem !== undefined && !call.isInDoubt
        return code === 'retry-too-old' || (failsFast && isRefused) ? 'fail' : undefined
      },
    },
  ).finally(numbered?.end)
  return found
}

/** The caller never sees the list of operations, so the message names a key instead of a position. */
function explained(failure: Failure, operations: readonly Operation[]): Failure {
  if (failure.code === 'unknown-route') return { ...failure, ...NO_SUCH_ROUTE }
  const failed = operations[Number(failure.problem?.['index'])]
  if (failed === undefined) return failure
  return {
    ...failure,
    message: failure.message.replace(/^operation \d+/, () => `${failed.op} of ${shown(failed.key)}`),
  }
}

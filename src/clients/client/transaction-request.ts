// Carries out one `POST /v1/transactions/{bucket}` in MessagePack. After an unknown outcome it repeats the request under
// the same idempotency key until a node tells what became of it.

import { shown } from './arguments.ts'
import { fieldsOf, packedRequest, resultsIn } from './batch-request.ts'
import type { Call } from './call.ts'
import { failureOfResponse } from './http.ts'
import type { Failure, Operation, Success } from './operations.ts'
import { withRetries } from './retry.ts'
import type { Session } from './session.ts'
import { clock } from './time.ts'

/** The bucket remembers these under the idempotency key, so after one of them no earlier attempt can commit any more. */
const VERDICTS = ['precondition-failed', 'not-an-integer', 'integer-overflow']

const NO_SUCH_ROUTE = {
  code: 'upgrade-required',
  status: 409,
  message: 'a transaction needs a newer version of Quorate on every member',
}

/** Of `checks`, only the keys and conditions count. Returns what the gets among `operations` found, if it fitted. */
export async function sendTransaction(
  session: Session,
  call: Call,
  bucket: string,
  checks: readonly Operation[],
  operations: readonly Operation[],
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
        return code === 'retry-too-old' ? 'fail' : undefined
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

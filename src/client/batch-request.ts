// Carries out many operations as one `POST /v1/batch` in MessagePack.

import { Packr } from 'msgpackr'
import { integerOf } from './data-types.ts'
import type { Endpoint } from './endpoint.ts'
import { failureOfResponse } from './http.ts'
import {
  failureOf,
  type Fields,
  isRecord,
  type LeaseResult,
  malformed,
  NO_VALUES,
  type Operation,
  type Result,
} from './operations.ts'
import { bytesOf, nodeTimeoutMs, parseReceipt, siblingOf, unquoted } from './single-request.ts'

const MESSAGE_PACK = 'application/msgpack'
/** A node refuses an expiry that has passed, so one that is about to, by the caller's clock or the node's, is sent as a TTL. */
const EXPIRY_AHEAD_MS_MIN = 2000

const packr = new Packr({ useRecords: false, mapsAsObjects: true, variableMapSize: true, int64AsType: 'number' })

/** The operation was not carried out, or its result was not sent, and it needs a request of its own. */
export type Alone = 'alone'

/** Returns one result for each operation, in order. The node works on each for at most `operationTimeoutMs`. */
export async function sendBatch(
  endpoint: Endpoint,
  operations: readonly Operation[],
  operationTimeoutMs: number,
  timeoutMs: number,
): Promise<readonly (Result | Alone)[] | 'unsupported'> {
  const headers = {
    'content-type': MESSAGE_PACK,
    'quorate-timeout': String(nodeTimeoutMs(operationTimeoutMs)),
    'quorate-deadline': String(endpoint.clock.after(timeoutMs)),
  }
  const body = packr.pack({ ops: operations.map((operation) => fieldsOf(operation, endpoint)) })
  const response = await endpoint.send({ method: 'POST', path: '/v1/batch', headers, body }, timeoutMs)
  const forAll = (result: Result | Alone): (Result | Alone)[] => operations.map(() => result)
  if (!response.ok) return forAll(response)
  if (response.status === 404 || response.status === 405) return 'unsupported'
  if (response.status !== 200) {
    const failure = failureOfResponse(response)
    // A batch that is refused whole, for example by a proxy's size limit, must not fail operations that are valid.
    return forAll(failure.fault === 'request' && failure.outcome === 'not-applied' ? 'alone' : failure)
  }
  try {
    const decoded: unknown = packr.unpack(response.body)
    const results = isRecord(decoded) ? decoded['results'] : null
    if (!Array.isArray(results) || results.length !== operations.length || !results.every(isRecord))
      return forAll(malformed('it does not have a result for each operation'))
    return results.map((result, index) => resultOf(result, operations[index]))
  } catch (error) {
    return forAll(malformed('it is not MessagePack', error))
  }
}

function fieldsOf(operation: Operation, { clock }: Endpoint): Record<string, unknown> {
  const { op, bucket, key, context, r, w, sloppy, content, ttlMs, expiresAtMs } = operation
  const fields: Record<string, unknown> = { op, bucket, key }
  if (context !== undefined) fields['context'] = context
  if (r !== undefined) fields['r'] = r
  if (w !== undefined) fields['w'] = w
  if (sloppy !== undefined) fields['sloppy'] = sloppy
  if (operation.expectConflict !== undefined) fields['expectConflict'] = operation.expectConflict
  if (ttlMs !== undefined) fields['ttl'] = ttlMs === null ? 'none' : `${ttlMs}ms`
  if (expiresAtMs !== undefined) {
    const aheadMs = expiresAtMs - Date.now()
    if (aheadMs >= EXPIRY_AHEAD_MS_MIN && expiresAtMs >= clock.after(EXPIRY_AHEAD_MS_MIN))
      fields['expiresAt'] = expiresAtMs
    else fields['ttl'] = `${Math.max(1, aheadMs)}ms`
  }
  if (operation.idempotencyKey !== undefined) fields['idempotencyKey'] = operation.idempotencyKey
  if (operation.retryAgeMs !== undefined) fields['retryAge'] = operation.retryAgeMs
  if (operation.by !== undefined) fields['by'] = operation.by
  if (operation.ifMatch !== undefined) fields['ifMatch'] = operation.ifMatch
  if (operation.ifNoneMatch !== undefined) fields['ifNoneMatch'] = operation.ifNoneMatch
  if (operation.leaseMs !== undefined) fields['lease'] = `${operation.leaseMs}ms`
  if (operation.leaseToken !== undefined) fields['leaseToken'] = operation.leaseToken
  if (content === undefined) return fields
  fields['bytes'] = content.bytes
  fields['contentType'] = content.contentType
  if (content.contentEncoding !== undefined) fields['contentEncoding'] = content.contentEncoding
  if (content.meta !== undefined) fields['meta'] = content.meta
  return fields
}

function resultOf(fields: Fields, operation: Operation | undefined): Result | Alone {
  const { code, context, version, siblings, retryAfter } = fields
  const status = Number(fields['status'])
  if (code === 'result-too-large') return 'alone'
  if (!(status <= 300) && code !== 'not-found')
    return failureOf(status, fields, typeof retryAfter === 'number' ? String(retryAfter) : undefined)
  const receipt = typeof fields['receipt'] === 'string' ? parseReceipt(fields['receipt']) : null
  if (receipt === null) return malformed('a result has no receipt')
  let values = NO_VALUES
  if (operation?.op === 'get' && status !== 404) {
    const items = Array.isArray(siblings) ? siblings.filter(isRecord) : [fields]
    values = items.flatMap((item) => {
      const bytes = bytesOf(item)
      // msgpackr renames the key `__proto__`, which is a valid metadata name.
      const isRenamed = isRecord(item['meta']) && Object.hasOwn(item['meta'], '__proto_')
      return bytes === null || isRenamed ? [] : [siblingOf(item, bytes)]
    })
    if (values.length < items.length) return 'alone'
  }
  return {
    ok: true,
    status,
    context: typeof context === 'string' ? context : null,
    etag: unquoted(fields['etag']),
    version: typeof version === 'string' ? version : null,
    revision: Number(fields['revision']) || null,
    values,
    sum: integerOf(fields['value']),
    siblings: Number(fields['siblingCount'] ?? 0),
    receipt,
    ...(operation?.leaseMs !== undefined && { lease: leaseOf(fields) }),
  }
}

function leaseOf({ leaseToken, negative, retryAfter }: Fields): LeaseResult {
  const token = typeof leaseToken === 'string' ? leaseToken : undefined
  return { token, isNegative: negative === true, isPending: retryAfter !== undefined }
}

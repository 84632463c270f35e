// Makes the calls of `transaction` with one `idempotencyKey` count once. The commit also writes a record with the function's
// result, on the condition that there is none yet, and a later call returns that result without running its function.
//
// The header Idempotency-Key cannot do this. It recognizes a repeated request, but a second call reads other values and so
// sends another request. A node refuses that without telling whether the first one committed, and keeps no result.

import { deserialize, serialize } from 'node:v8'
import { commonPrefixOf, RECORD_PREFIX } from '../../../support/prefix-scope.ts'
import { invalid, shown, shownKey, tokenOf } from '../arguments.ts'
import { DecodeError } from '../errors/errors.ts'
import { messageOf } from '../errors/message-of.ts'
import { isRecord, type Operation, type StoredSibling } from '../operations.ts'

/** The least key that sorts after all records. */
export const AFTER_RECORDS = '~quorate/transactions0'
const RECORD_TTL_MS = 24 * 3_600_000
/** The same limit as for the header Idempotency-Key. */
const IDEMPOTENCY_KEY_CHARS_MAX = 64

/** Checks the caller's idempotency key, and returns the key of its record. */
export function recordKeyOf(idempotencyKey: unknown): string {
  const token = tokenOf('idempotencyKey', idempotencyKey)
  if (token.length <= IDEMPOTENCY_KEY_CHARS_MAX) return RECORD_PREFIX + token
  throw invalid(`idempotencyKey has at most ${IDEMPOTENCY_KEY_CHARS_MAX} characters (got ${token.length})`)
}

/**
 * Builds the write that stores a transaction's result. The record is JSON, so that other readers of the bucket can
 * decode it. It has the common prefix of the written keys, which tells a restore whether it undoes all of them.
 */
export function recordPut(bucket: string, key: string, result: unknown, writes: readonly Operation[]): Operation {
  const prefix = commonPrefixOf(writes.map((write) => write.key))
  try {
    const bytes = Buffer.from(JSON.stringify({ result: serialize(result).toString('base64'), prefix }))
    return { op: 'put', bucket, key, ttlMs: RECORD_TTL_MS, content: { bytes, contentType: 'application/json' } }
  } catch (error) {
    const what = `the result of a transaction with an idempotencyKey is stored, but ${shown(result)} cannot be`
    throw invalid(`${what}: ${messageOf(error)}; return plain data`, 'bad-value', error)
  }
}

export function recordedResult(bucket: string, key: string, { value }: StoredSibling): unknown {
  try {
    const record: unknown = JSON.parse(Buffer.from(value).toString())
    const result = isRecord(record) ? record['result'] : undefined
    if (typeof result !== 'string') throw new TypeError('it has no result')
    return deserialize(Buffer.from(result, 'base64'))
  } catch (error) {
    const message = `the record ${shownKey(bucket, key)} of an earlier transaction cannot be decoded: ${messageOf(error)}`
    throw new DecodeError('decode-failed', message, { bucket, key, outcome: 'unknown', cause: error })
  }
}

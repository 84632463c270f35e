// `X-Idempotency-Key` is another name of `Idempotency-Key`. It is renamed once, before a route reads the headers, so no
// other code needs both names.
//
// Invariant: the other name never causes a 400, because programs and proxies may send it for purposes of their own.

import type { IncomingHttpHeaders } from 'node:http'
import { IDEMPOTENCY_KEY_ALIAS, OPTIONS } from '../options.ts'

const renamed = new WeakSet<IncomingHttpHeaders>()

export function renameIdempotencyKey(headers: IncomingHttpHeaders): void {
  const key = headers[IDEMPOTENCY_KEY_ALIAS]
  if (key === undefined || headers['idempotency-key'] !== undefined) return
  // A write with a lease token refuses an idempotency key.
  if (headers['quorate-lease-token'] !== undefined || OPTIONS.idempotencyKey.type.parse(String(key)) === undefined)
    return
  headers['idempotency-key'] = key
  renamed.add(headers)
}

export function hasRenamedKey(headers: IncomingHttpHeaders): boolean {
  return renamed.has(headers)
}

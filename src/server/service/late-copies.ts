// Recognizes a *late copy*: the duplicate of a write that arrived in time, as when a proxy repeats a request, which
// itself arrives after the value's expiry. A write whose expiry has passed is normally refused, but that refusal would
// make the client write again. So an atomic bucket is first asked for the result of the earlier write.
//
// The lookup needs no operation of its own. It is sent as a retry that is older than the result window, which gets the
// earlier result if the key still has it, and is never applied.

import { RESULT_WINDOW_MS } from '../../extensions/atomic/model/result-window.ts'
import type { NodeApi } from '../node/node.ts'

interface Write {
  readonly bucket: string
  readonly idempotencyKey?: string | undefined
  readonly ops?: readonly object[] | undefined
}

/**
 * Returns a request that looks up the earlier result of `write`, and gets `retry-too-old` if there is none. Returns
 * null if `write` cannot be a late copy.
 */
export function lookupOf<W extends Write>(write: W, node: Pick<NodeApi, 'nowMs' | 'getBucket'>): W | null {
  const { bucket, idempotencyKey, ops } = write
  const nowMs = node.nowMs()
  if (idempotencyKey === undefined || !(ops ?? [write]).some((one) => hasExpired(one, nowMs))) return null
  if (node.getBucket(bucket).settings.conflict !== 'atomic') return null
  const valid = ops ? { ...write, ops: ops.map((one) => withValidExpiry(one, nowMs)) } : withValidExpiry(write, nowMs)
  return { ...valid, expectConflict: 'atomic', retryAgeMs: RESULT_WINDOW_MS, hedgeGeneration: undefined }
}

/**
 * Replaces an expiry that has passed by a TTL of 1 ms. It stays the same write: an idempotency key ignores the expiry.
 */
export function withValidExpiry<W extends object>(write: W, nowMs: number): W {
  return hasExpired(write, nowMs) ? { ...write, expiresAtMs: undefined, ttlMs: 1 } : write
}

function hasExpired(write: object, nowMs: number): boolean {
  return 'expiresAtMs' in write && typeof write.expiresAtMs === 'number' && write.expiresAtMs <= nowMs
}

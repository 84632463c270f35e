// A write whose expiry has passed is refused. But it may be the copy of one that came in time, as when a proxy repeats a
// request, and the refusal would then make its client write again. So an atomic bucket is first asked for the earlier result.
//
// That needs no operation of its own: a retry that is older than the result window gets its result if the key still has it,
// and is never applied.

import { RESULT_WINDOW_MS } from '../../core/atomic/result-window.ts'
import type { NodeApi } from '../node/api.ts'

interface Write {
  readonly bucket: string
  readonly idempotencyKey?: string | undefined
  readonly ops?: readonly object[] | undefined
}

/** The request that only looks up the result of `write`, and otherwise gets `retry-too-old`. Null unless it may be a late copy. */
export function lookupOf<W extends Write>(write: W, node: Pick<NodeApi, 'nowMs' | 'getBucket'>): W | null {
  const { bucket, idempotencyKey, ops } = write
  const nowMs = node.nowMs()
  if (idempotencyKey === undefined || !(ops ?? [write]).some((one) => hasExpired(one, nowMs))) return null
  if (node.getBucket(bucket).settings.conflict !== 'atomic') return null
  const valid = ops ? { ...write, ops: ops.map((one) => withValidExpiry(one, nowMs)) } : withValidExpiry(write, nowMs)
  return { ...valid, expectConflict: 'atomic', retryAgeMs: RESULT_WINDOW_MS, hedgeGeneration: undefined }
}

/** Replaces an expiry that has passed by the shortest life. An idempotency key does not cover the expiry. */
export function withValidExpiry<W extends object>(write: W, nowMs: number): W {
  return hasExpired(write, nowMs) ? { ...write, expiresAtMs: undefined, ttlMs: 1 } : write
}

function hasExpired(write: object, nowMs: number): boolean {
  return 'expiresAtMs' in write && typeof write.expiresAtMs === 'number' && write.expiresAtMs <= nowMs
}

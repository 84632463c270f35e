// The mark of an idempotent write: every attempt, through whatever node, carries the same. Pure.

import { hashOfFields, hashOfLongBytes, hexOf } from '../core/hash64.ts'
import type { Content, IdempotencyToken } from '../core/causality/version.ts'

export function idempotencyTokenOf(
  bucket: string,
  key: string,
  idempotencyKey: string,
  content: Content,
): IdempotencyToken {
  // As headers they may come in any order.
  const meta = [...content.meta].sort(([a], [b]) => (a < b ? -1 : 1)).flat()
  const bytes = hexOf(hashOfLongBytes(content.bytes))
  return {
    id: hexOf(hashOfFields(['tag', bucket, key, idempotencyKey])),
    fingerprint: hexOf(hashOfFields(['body', content.contentType, ...meta, bytes])).slice(0, 8),
  }
}

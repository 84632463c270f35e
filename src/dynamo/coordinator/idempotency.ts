// Derives the idempotency token of a write. Every attempt of the write gets the same token, whichever node coordinates
// it.
//
// A PUT with an idempotency key takes write path 4 (`key-coordinator.ts`), whose read looks for this token.

import { hashOfFields, hashOfLongBytes, hexOf } from '../../core/hash64.ts'
import type { Content, IdempotencyToken } from '../../core/causality/version.ts'

export function idempotencyTokenOf(
  bucket: string,
  key: string,
  idempotencyKey: string,
  content: Content,
): IdempotencyToken {
  // Metadata arrives as headers, whose order may differ between attempts.
  const meta = [...content.meta].sort(([a], [b]) => (a < b ? -1 : 1)).flat()
  const bytes = hexOf(hashOfLongBytes(content.bytes))
  return {
    id: hexOf(hashOfFields(['tag', bucket, key, idempotencyKey])),
    fingerprint: hexOf(hashOfFields(['body', content.contentType, ...meta, bytes])).slice(0, 8),
  }
}

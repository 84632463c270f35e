// The two kinds of token that conditional writes have. Each is marked by a reserved fingerprint.
//
// A *brief* token identifies a write whose client never repeats it after a few minutes, and never with another body. Like
// that of a fence, it is provisional in a first attempt (`attempts.ts`), so the key does not grow with its updates.
//
// A *cancellation* is a token tombstone that removes one version: that of a conditional write which can no longer pass,
// because another has passed in its place (`coordinator/write/cancellations.ts`).

import { hashOfFields, hexOf } from '../hash64.ts'
import type { HybridTime } from './hybrid-clock.ts'
import type { IdempotencyToken } from './version.ts'

const BRIEF_FINGERPRINT = 'fffffffe'
const CANCELLATION_FINGERPRINT = 'fffffffd'

/** How long a key keeps the token tombstone of a brief token. A cancellation also waits until all replicas have it. */
export const BRIEF_WINDOW_MS: number = 5 * 60 * 1000

export function briefTokenOf(id: string): IdempotencyToken {
  return { id, fingerprint: BRIEF_FINGERPRINT }
}

export function isBriefToken(token: IdempotencyToken | null): boolean {
  return token?.fingerprint === BRIEF_FINGERPRINT
}

export function isCancellation({ fingerprint }: IdempotencyToken): boolean {
  return fingerprint === CANCELLATION_FINGERPRINT
}

/** The token that cancels the version with this token id and timestamp. Another try of its write has another timestamp. */
export function cancellationOf(id: string, timestamp: HybridTime): IdempotencyToken {
  return { id: hexOf(hashOfFields(['cancel', id, String(timestamp)])), fingerprint: CANCELLATION_FINGERPRINT }
}

/** Whether one of the token tombstones cancels the version with this token id and timestamp. */
export function isCancelled(id: string, timestamp: HybridTime, tokenTombstones: readonly IdempotencyToken[]): boolean {
  return tokenTombstones.some((dead) => isCancellation(dead) && dead.id === cancellationOf(id, timestamp).id)
}

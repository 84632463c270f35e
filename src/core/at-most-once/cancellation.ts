// A *cancellation* is a token tombstone that removes one version: that of a conditional write which can no longer pass,
// because another has passed in its place (`coordinator/at-most-once/cancellations.ts`).

import { hashOfFields, hexOf } from '../hash64.ts'
import type { HybridTime } from '../causality/hybrid-clock.ts'
import type { Cancellation, Token } from './tokens.ts'

/** The token that cancels the version with this token id and timestamp. Another try of its write has another timestamp. */
export function cancellationOf(id: string, timestamp: HybridTime): Cancellation {
  return { kind: 'cancellation', id: hexOf(hashOfFields(['cancel', id, String(timestamp)])) }
}

/** Whether one of the token tombstones cancels the version with this token id and timestamp. */
export function isCancelled(id: string, timestamp: HybridTime, tokenTombstones: readonly Token[]): boolean {
  return tokenTombstones.some((dead) => dead.kind === 'cancellation' && dead.id === cancellationOf(id, timestamp).id)
}

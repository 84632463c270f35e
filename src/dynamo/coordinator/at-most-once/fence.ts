// Keeps an attempt of a plain write from undoing what follows its retry.
//
// A node can freeze or crash with an attempt in its socket buffer, or on its disk alone. The client retries elsewhere and
// writes the key again. None of those writes has seen that attempt, which appears when the node is back.
//
// So the client gives each attempt a fence: a short interval that begins where that of the attempt before it ends. The
// attempt gets a timestamp within its fence or is refused. A wrong time can delay an attempt, but cannot reorder two.
// - In `lww`, an attempt loses to its retry, and to every write that beats the retry.
// - In `siblings`, an attempt supersedes nothing that followed its retry, because a timestamp exceeds all in its context.
//   But it would return as a sibling, so the attempts of a PUT also carry a token with the fence's id. The write that
//   supersedes the retry then removes the earlier attempts as duplicates (`core/at-most-once/attempts.ts`).
//
// A late attempt cannot just take the end of its fence as its timestamp. In `lww` it would bring back a key that was
// deleted after its retry, once the tombstone is purged.

import { hybridFromMs, type HybridTime } from '../../../core/causality/hybrid-clock.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { FencedToken } from '../../../core/at-most-once/tokens.ts'
import type { RetryOptions } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'

export function isFencedRetry({ fence }: RetryOptions): boolean {
  return fence !== undefined && fence.afterMs > 0
}

/** The greatest timestamp that the attempt may get. */
export function timestampMaxOf({ fence }: RetryOptions): HybridTime {
  return fence === undefined ? Infinity : hybridFromMs(fence.untilMs)
}

/** Whether the attempt has arrived too early or too late for its fence. */
export function missesFence({ fence }: RetryOptions, arrivedAt: HybridTime): boolean {
  return fence !== undefined && (arrivedAt <= hybridFromMs(fence.afterMs) || arrivedAt > hybridFromMs(fence.untilMs))
}

/** The token that a PUT takes from its fence. Null if it needs none, or has an idempotency key of its own. */
export function tokenOfFence({ settings }: KeyPlan, { fence, idempotencyKey }: RetryOptions): FencedToken | null {
  if (fence === undefined || idempotencyKey !== undefined || policyOf(settings).ordersByTimestamp) return null
  return { kind: 'fenced', id: fence.id }
}

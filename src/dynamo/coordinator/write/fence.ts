// Keeps the first attempt of a plain write from undoing what follows its retry.
//
// A node can freeze or crash with a first attempt in its socket buffer, or on its disk alone. The client retries
// elsewhere and writes the key again. None of those writes has seen the first attempt, which appears when the node is back.
//
// So the client names a time slightly ahead, the fence. The first attempt gets a timestamp up to the fence or is refused,
// and a retry is refused until it can get a later one. A wrong time can delay an attempt, but cannot reorder the two.
// - In `lww`, the first attempt loses to the retry, and to every write that beats the retry.
// - In `siblings`, the first attempt supersedes nothing that followed the retry, because a timestamp exceeds all in its
//   context. But it would return as a sibling, so both attempts of a PUT also carry a token with the fence's id. The write
//   that supersedes the retry then removes the first attempt as a duplicate (`core/causality/attempts.ts`).

import { fencedTokenOf } from '../../../core/causality/attempts.ts'
import { hybridFromMs, type HybridTime, msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { IdempotencyToken } from '../../../core/causality/version.ts'
import { emptyResult } from '../answers.ts'
import type { Failure, RetryOptions } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'
import type { ReadingDeps } from '../read/quorum-read.ts'

export function isBeforeFence({ fence, hedgeGeneration }: RetryOptions): boolean {
  return fence !== undefined && hedgeGeneration !== undefined
}

export function isAfterFence({ fence, hedgeGeneration }: RetryOptions): boolean {
  return fence !== undefined && hedgeGeneration === undefined
}

/** The greatest timestamp that the attempt may get. */
export function timestampMaxOf({ fence, hedgeGeneration }: RetryOptions): HybridTime {
  return fence !== undefined && hedgeGeneration !== undefined ? hybridFromMs(fence.atMs) : Infinity
}

/** Whether the attempt has arrived on the wrong side of its fence. */
export function missesFence(options: RetryOptions, arrivedAt: HybridTime): boolean {
  if (options.fence === undefined) return false
  const hasPassed = arrivedAt > hybridFromMs(options.fence.atMs)
  return hasPassed === isBeforeFence(options)
}

/** The token that a PUT takes from its fence. Null if it needs none, or has an idempotency key of its own. */
export function tokenOfFence({ settings }: KeyPlan, { fence, idempotencyKey }: RetryOptions): IdempotencyToken | null {
  if (fence === undefined || idempotencyKey !== undefined || policyOf(settings).ordersByTimestamp) return null
  return fencedTokenOf(fence.id)
}

/** The refusal of an attempt. It has the node's time, from which the client places its next fence or times its retry. */
export function outsideFence(
  { clock, hybrid }: Pick<ReadingDeps, 'clock' | 'hybrid'>,
  plan: KeyPlan,
  outcome: 'not-applied' | 'unknown',
): Failure {
  const nowMs = msFromHybrid(hybrid.read(clock.now()))
  return { type: 'outside-fence', nowMs, outcome, ...emptyResult(plan, plan.w) }
}

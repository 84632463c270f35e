// The decisions of a DELETE, which `KeyCoordinator.delete` carries out. A DELETE always reads the key first, to report
// how many values it removes, and to write no tombstone for a key that has nothing to delete.

import { areDuplicateAttempts, isObsoleteAttempt, isTouchOfAttempt } from '../../../core/at-most-once/attempts.ts'
import type { CausalContext } from '../../../core/causality/context-token.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { isLive, originOf, type Version } from '../../../core/causality/version.ts'
import { readReceipt } from '../answers.ts'
import { diagnosticsOf, type Explanation } from '../explanation.ts'
import type { Deleted, DeleteOptions } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import type { WriteAttempt } from './quorum-write.ts'

/** The client's context, or null if the DELETE supersedes whatever its read finds. */
export function givenContextOf({ context }: DeleteOptions): CausalContext | null {
  return context === undefined || context === 'latest' ? null : context
}

/**
 * How many of the `visible` versions a DELETE under `context` removes. A visible version also represents its duplicate
 * attempts, and the context may name any of them.
 */
export function countSuperseded(keyState: KeyState, visible: readonly Version[], context: CausalContext): number {
  const covered = keyState.versions.filter((version) => isCovered(version, keyState, context))
  const superseded = visible.filter((version) =>
    covered.some((other) => other === version || areDuplicateAttempts(other, version)),
  )
  return superseded.length
}

function isCovered(version: Version, keyState: KeyState, { seen, tokenTombstones }: CausalContext): boolean {
  // A context that has seen a value covers its later touches too.
  if (seen.has(version.dot) || seen.has(originOf(version))) return true
  // In `lww`, the attempt that the context names may have been superseded by another attempt. Then only the idempotency
  // token shows that both are the same write.
  return (
    isObsoleteAttempt(version, tokenTombstones) || isTouchOfAttempt(version, keyState.tokenTombstones, tokenTombstones)
  )
}

/** Whether the DELETE may have to remove a version that its read did not find. */
export function mayCoverUnread(
  { settings }: KeyPlan,
  keyState: KeyState,
  visible: readonly Version[],
  context: CausalContext,
): boolean {
  // After a miss in a bucket with eviction, a replica may still hold a value, or a lease holder may be about to write
  // one.
  const isMiss = settings.eviction && visible.length === 0
  return isMiss || !context.seen.isSubsetOf(keyState.seen)
}

/**
 * A tombstone that the read found may come from an attempt that missed W. Returns the write that replicates it to W, or
 * null if there is none or the read proves that W replicas hold it.
 */
export function tombstoneToReplicate(plan: KeyPlan, found: ReadResult, nowMs: number): WriteAttempt | null {
  const { keyState } = found
  const version = keyState.versions.find((held) => !isLive(held, nowMs))
  const isOnWReplicas = found.guarantee === 'strict' && plan.w <= plan.bucketW
  if (version === undefined || isOnWReplicas) return null
  return { version, keyState, intent: 'repair' }
}

/** The outcome of a DELETE that needed no new tombstone. */
export function alreadyDeleted(
  plan: KeyPlan,
  found: ReadResult,
  context: CausalContext,
  explanation: Explanation | null,
): Deleted {
  const receipt = { ...readReceipt(plan, found), superseded: 0 }
  return {
    type: 'deleted',
    version: null,
    context: context.seen.isEmpty ? null : context,
    ...diagnosticsOf(receipt, explanation),
  }
}

// The decisions of a read, as pure functions that return its next action (after riak_kv's get_core). They send nothing
// and read no clock. The actions are strings, so that a decision allocates nothing for its result.
//
// The sections follow a read: the fast path, a round, and what becomes of the round's result. Old hints come last.

import { type Dot, sameDot } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { holds } from '../../../core/causality/key-state.ts'
import { strictPrimariesNeeded } from '../../../core/quorum/guarantee.ts'
import type { ReadVerdict } from '../../../core/quorum/read-tally.ts'
import type { KeyPlan } from '../plan.ts'
import type { ReadRoundResult, WrittenBack } from './read-result.ts'
import type { Answered } from '../replicas/replica-answers.ts'

type Quorums = Pick<KeyPlan, 'n' | 'r' | 'bucketW'>

// ── the fast path (`fast-read.ts`) ───────────────────────────────────────────────────────────────────────────────────

/**
 * - `open`: the caller waits, and all answers so far agree.
 * - `concluded`: the caller has the result. Later answers serve only for read repair.
 * - `handed-over`: a full round goes on with the read.
 */
export type FastReadState = 'open' | 'concluded' | 'handed-over'

export function afterFastAnswer(
  state: FastReadState,
  { bootstrapping, resyncing }: Answered,
): 'compare' | 'hand-over' | 'repair-if-behind' | 'ignore' {
  switch (state) {
    case 'open':
      // A bootstrapping or resyncing replica may lack writes, and only a full round can ask another in its place.
      return bootstrapping || resyncing ? 'hand-over' : 'compare'
    case 'concluded':
      return bootstrapping ? 'ignore' : 'repair-if-behind'
    case 'handed-over':
      return 'ignore'
  }
}

// ── a round (`read-round.ts`) ────────────────────────────────────────────────────────────────────────────────────────

/**
 * - `reading-own`: only the local copy has been asked. It is cheap, and its digest saves the others from sending the
 *   same value.
 * - `asking`: the round keeps as many requests in flight as it needs answers.
 * - `hedged`: a replica is slow, so every primary has been asked.
 */
export type RoundState = 'reading-own' | 'asking' | 'hedged'

/**
 * Whether a round waits for its requests in flight. It may do so although R is met, for a better result.
 * `mayMissWrites` says that the answers so far rely on a replica that is resyncing or catching up.
 */
export function whileInFlight(
  state: RoundState,
  quorum: ReadVerdict['state'],
  contextReached: boolean,
  mayMissWrites: boolean,
): 'wait' | 'finish' {
  if (quorum === 'pending') return 'wait'
  if (quorum === 'failed') return 'finish'
  // Without the client's context the read fails, so that is worth waiting for until the deadline.
  if (!contextReached) return 'wait'
  // Such a replica costs only freshness or the strict receipt, which is worth one hedge delay.
  return mayMissWrites && state !== 'hedged' ? 'wait' : 'finish'
}

// ── the result of a round that has met R (`quorum-read.ts`, `write-back.ts`)
// ─────────────────────────────────────────────

/**
 * Repeats the read if the nodes disagree on an expiry. The new requests carry this node's time, which resolves that.
 */
export function afterRound(merged: ReadRoundResult, nowMs: number, mayRepeat: boolean): 'write-back' | 'read-again' {
  return mayRepeat && hasDisputedExpiry(merged, nowMs) ? 'read-again' : 'write-back'
}

/** How the merged state gets to the primaries that answered without it. `agreeing` counts those that have it. */
export function chooseWriteBack(
  plan: Quorums,
  merged: ReadRoundResult,
  agreeing: number,
): 'none' | 'in-background' | 'wait-for-strict' | 'wait-to-check-hint' {
  const answered = merged.primaries.length
  if (agreeing === answered) return 'none'
  const needed = strictPrimariesNeeded(plan.n, plan.r, plan.bucketW)
  if (agreeing >= needed) return 'in-background'
  // Only the primaries that answered are written to, so they must be enough.
  if (answered >= needed && allowsStrict(plan, merged)) return 'wait-for-strict'
  // Such a version may have been superseded long ago, in which case a primary refuses it (see the last section).
  if (hasVersionOnlyInHints(merged)) return 'wait-to-check-hint'
  return 'in-background'
}

/**
 * Chooses whether and how to answer after the write-back. `refusedEarlier` are the versions that primaries refused in
 * the read's earlier rounds. Only `answer` can be strict.
 */
export function afterWriteBack(
  merged: ReadRoundResult,
  back: WrittenBack,
  refusedEarlier: readonly Dot[],
  mustInclude: DotSet | null,
  nowMs: number,
  mayRepeat: boolean,
): 'answer' | 'answer-not-strict' | 'answer-without-hints' | 'read-again' {
  // A primary has superseded a version of the result, so a newer write may have overtaken the read. Another round finds
  // that write, unless the version is from a hint that an earlier round has tried already.
  const isOvertaken = back.refused.some((dot) => !isOldHint(merged, refusedEarlier, dot))
  if (isOvertaken && mayRepeat) return 'read-again'

  // A hinted version is superseded, or may be. What the primaries had when they were asked is recent enough to return.
  if (hasOldHint(merged, refusedEarlier) || hasOldHint(merged, back.refused)) return 'answer-without-hints'
  if (back.holding === 0 && mayHintUndoContext(merged, mustInclude)) return 'answer-without-hints'

  // Both cases need another round, but the read has run out of rounds or time.
  if (isOvertaken || hasDisputedExpiry(merged, nowMs)) return 'answer-not-strict'
  return 'answer'
}

/** What remains to be done for a strict receipt. `hasClusterChanged` refers to the time since the round began. */
export function beforeAnswer(
  plan: Quorums & Pick<KeyPlan, 'others' | 'isBinding'>,
  merged: ReadRoundResult,
  hasClusterChanged: boolean,
): 'count-holders' | 'write-back-to-others' | 'give-up-strict' {
  if (!allowsStrict(plan, merged)) return 'give-up-strict'
  // A storage may have been replaced, and what it held or acknowledged no longer counts.
  if (hasClusterChanged) return 'give-up-strict'
  if (plan.others === null) return 'count-holders'
  // While the partition moves, the other ring layout must hold the result too. An advisory read does not wait for that.
  return plan.isBinding ? 'write-back-to-others' : 'give-up-strict'
}

/** Whether the replies allow a strict answer, provided that enough primaries come to hold it. */
export function allowsStrict({ n, r, bucketW }: Quorums, { verdict, mayMissWrites }: ReadRoundResult): boolean {
  const isOfPrimaries = verdict.counts.fallbackCount === 0 && verdict.counts.primaries >= r
  const overlapsWrites = r + bucketW > n && !mayMissWrites
  return isOfPrimaries && overlapsWrites
}

/**
 * Whether this node and a primary disagree on whether a version has expired. A strict answer must not report a version
 * as expired while a primary may still consider it live. Nor may it report a version as live if it has expired at a
 * primary whose time this node did not adopt: this node's clock may be the wrong one.
 */
function hasDisputedExpiry({ keyState, knownTime, latestTime }: ReadRoundResult, nowMs: number): boolean {
  for (const { expiresAtMs } of keyState.versions) {
    if (expiresAtMs === null) continue
    const hasExpiredHere = expiresAtMs <= nowMs
    const hasExpiredAtAll = expiresAtMs <= msFromHybrid(knownTime)
    const hasExpiredAtSome = expiresAtMs <= msFromHybrid(latestTime)
    if (hasExpiredHere ? !hasExpiredAtAll : hasExpiredAtSome) return true
  }
  return false
}

// ── old hints ────────────────────────────────────────────────────────────────────────────────────────────────────────

// A hint can wait on a fallback for hours, so a sloppy read may find a version in it that was superseded long ago. The
// merge cannot always tell, because the successor may have been purged. Only a primary's partition clock can, and that
// primary then refuses the version when the read writes it back.

/** Whether no primary that answered holds `dot`, which names a version of the merged key state. */
function isOnlyInHints({ primaries }: ReadRoundResult, dot: Dot): boolean {
  return !primaries.some(({ answer }) => answer.keyState !== null && holds(answer.keyState.versions, dot))
}

function hasVersionOnlyInHints(result: ReadRoundResult): boolean {
  return result.keyState.versions.some(({ dot }) => isOnlyInHints(result, dot))
}

/** Whether only hints hold the version `dot`, and a primary has `refused` it as superseded during this read. */
function isOldHint(result: ReadRoundResult, refused: readonly Dot[], dot: Dot): boolean {
  return refused.some((one) => sameDot(one, dot)) && isOnlyInHints(result, dot)
}

function hasOldHint(result: ReadRoundResult, refused: readonly Dot[]): boolean {
  return refused.length > 0 && result.keyState.versions.some(({ dot }) => isOldHint(result, refused, dot))
}

/**
 * Whether a hinted version may be older than the client's context. A primary may know a write of the client's context
 * only from its partition clock, as after a DELETE was purged. Until a primary has accepted the write-back, a hinted
 * version may then be one that this write superseded.
 */
function mayHintUndoContext(result: ReadRoundResult, mustInclude: DotSet | null): boolean {
  const { seen } = result.keyState
  if (mustInclude === null || result.primaries.length === 0 || mustInclude.subtract(seen).open().isEmpty) return false
  return hasVersionOnlyInHints(result)
}

// A quorum read, repeated until its result is stable. Dynamo returns the merge of R replies and repairs stale replicas
// afterwards. A later read could then miss a version that this one returned, so a strict read does more: it writes the
// result back until enough primary replicas hold it, and checks that a version reported as expired is expired for the
// next reader too. `read-decisions.ts` chooses each step, and this file carries it out.
//
// A GET, or the read before a write, comes here unless the fast path (`fast-read.ts`) can answer it.
//
// Invariants: a result marked strict is held by at least the bucket's W primaries, and by at least N − R + 1. Every
// result is a merge of whole key states.

import { liveOf } from '../../../core/at-most-once/attempts.ts'
import type { Dot } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import { type HybridTime, msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import { FIXED_SETTINGS } from '../../../core/membership/bucket-settings.ts'
import { readGuarantee, readOverlapNeeded, VOLATILE_QUORUM_MS_MAX } from '../../../core/quorum/guarantee.ts'
import { readVerdict } from '../../../core/quorum/read-tally.ts'
import type { ValueFormats } from '../../../core/value-formats.ts'
import { invariant } from '../../../errors.ts'
import { sleep } from '../../../support/ports/clock.ts'
import { diagnosticsOf, type Explanation } from '../explanation.ts'
import type { FanOut, SharedFanOuts } from '../replicas/fan-out.ts'
import type { Failure, Guarantee } from '../operations.ts'
import { hasClusterChanged, type KeyPlan, planAgain, type StartDeps, receiptOf } from '../plan.ts'
import { afterRound, afterWriteBack, beforeAnswer } from './read-decisions.ts'
import type { ReadRoundResult } from './read-result.ts'
import { mergeOfPrimaries, type OnLate, type ReadableReplicas, ReadRound, type ReadRoundParams } from './read-round.ts'
import { type OrderChanges, type ReadOrder, readOrder, type ReadTargetDeps } from './read-targets.ts'
import { linksToRead, type ReachDeps } from '../replicas/quorum-reachability.ts'
import {
  writeBackPastFullDisks,
  repairIfBehind,
  writeBack,
  type WriteBackDeps,
  writeBackToOthers,
} from './write-back.ts'

export interface ReadingDeps extends ReadTargetDeps, WriteBackDeps, StartDeps, ReachDeps {
  readonly fanOuts: SharedFanOuts
  readonly formats: ValueFormats
  /** The fraction of reads (0..1) that ask all N primaries, so that stale replicas outside the quorum are found. */
  readonly readAllRate: number
}

export interface ReadResult {
  readonly type: 'read'
  readonly keyState: KeyState
  /** A version with a timestamp up to this may have been evicted, so a write needs a greater one. 0 if none was. */
  readonly evictedUpTo: HybridTime
  /** The time at which expiry was evaluated, in Unix milliseconds. */
  readonly asOfMs: number
  readonly guarantee: Guarantee
  readonly replied: number
  readonly hinted: number
  /** The read relies on a resyncing replica, so a write that is based on it is not strict either. */
  readonly mayMissWrites: boolean
  /** See `ReadRoundResult.mayBeBehind`. */
  readonly mayBeBehind?: boolean | undefined
}

/** When a round began, and whom it asks. */
export interface RoundSetup {
  /** In monotonic time. */
  readonly startedAt: number
  readonly membersDigest: string | undefined
  readonly fanOut: FanOut
  readonly replicas: ReadableReplicas
  readonly order: ReadOrder
  readonly askAll: boolean
}

export type SetUpRound = (deps: ReadingDeps, plan: KeyPlan, round: number) => RoundSetup

/**
 * Nearly every read needs one round. It is repeated if the replicas disagree on whether a version has expired, or if the
 * write-back shows that a version from a primary or from a hint was superseded.
 */
const ROUNDS_MAX = 4
/** Passed as the number of primaries that hold a result, to rule out a strict receipt. */
const NO_HOLDERS = 0

/**
 * Reads a key from R replicas. `mustInclude` are the dots of the client's context, which the result has to cover. Only
 * a read that has begun elsewhere needs `setUpFirst` (`round-after-fast-read.ts`).
 */
export async function read(
  deps: ReadingDeps,
  plan: KeyPlan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  setUpFirst: SetUpRound = setUpRound,
): Promise<ReadResult | Failure> {
  // The versions that primaries have left out of an earlier round's write-back, because they are superseded.
  const refused: Dot[] = []
  for (let round = 1; ; round++) {
    invariant(round <= ROUNDS_MAX, 'a read has a limited number of rounds')

    // 1. Merge the key states of R replicas.
    const setup = round === 1 ? setUpFirst(deps, plan, round) : setUpRound(deps, plan, round)
    const merged = await runRound(deps, plan, setup, mustInclude, explanation)
    const failure = failureOf(plan, merged, explanation)
    if (failure) return failure
    const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
    if (afterRound(merged, nowMs, mayRepeat(deps, plan, round)) === 'read-again') continue

    // 2. Write the merged state back to the primaries that lack it.
    let back = writeBack(deps, plan, merged)
    if (back instanceof Promise) back = await writeBackPastFullDisks(deps, plan, merged, await back)

    // 3. Answer, or read again.
    switch (afterWriteBack(merged, back, refused, mustInclude, nowMs, mayRepeat(deps, plan, round))) {
      // The usual case. The answer is strict if the primaries that hold it still count.
      case 'answer': {
        const preparing = prepareStrictAnswer(deps, plan, setup, merged, nowMs)
        const isPrepared = preparing instanceof Promise ? await preparing : preparing
        const mayBeStrict = isPrepared && !mayRepliesBeOutdated(deps, plan, setup.startedAt)
        return readResultOf(plan, merged, nowMs, mayBeStrict ? back.holding : NO_HOLDERS)
      }
      // The read needs another round, and has none left.
      case 'answer-not-strict':
        return readResultOf(plan, merged, nowMs, NO_HOLDERS)
      // A fallback's hint had a version that is or may be superseded, so only the primaries' answers are used.
      case 'answer-without-hints': {
        const ofPrimaries = withoutHints(plan, merged, mustInclude, nowMs)
        const shortfall = failureOf(plan, ofPrimaries, explanation)
        if (shortfall === null) return readResultOf(plan, ofPrimaries, nowMs, NO_HOLDERS)
        if (!mayRepeat(deps, plan, round)) return shortfall
        // A fallback's answer ended the round early, so another primary may still be able to answer.
        break
      }
      case 'read-again':
        break
    }
    refused.push(...back.refused)
  }
}

export function setUpRound(deps: ReadingDeps, plan: KeyPlan, round: number, changes?: OrderChanges): RoundSetup {
  const { clock, clusterView, fanOuts, replicas, random, readAllRate } = deps
  const startedAt = clock.monotonic()
  return {
    startedAt,
    membersDigest: clusterView()?.membersDigest,
    fanOut: fanOuts.get(plan.deadlineAt, startedAt),
    replicas,
    order: readOrder(deps, plan, changes),
    askAll: round > 1 || replicas.drawAsksAll(plan, random, readAllRate),
  }
}

function runRound(
  deps: ReadingDeps,
  plan: KeyPlan,
  { fanOut, replicas, order, askAll }: RoundSetup,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
): Promise<ReadRoundResult> {
  const params: ReadRoundParams = {
    self: plan.self,
    name: plan.name,
    conflict: policyOf(plan.settings).rule,
    primaries: order.primaries,
    lastResorts: order.lastResorts,
    catchingUp: order.catchingUp,
    fallbacks: plan.fallbacks,
    required: plan.r,
    sloppy: plan.sloppy,
    overlap: readOverlapNeeded(plan.n, plan.r, plan.bucketW),
    askAll,
    mustInclude,
    overdue: plan.overdue,
    skipsOverdue: plan.skipsOverdue,
    trace: plan.options.trace ?? null,
    isLive: (keyState) => hasLiveVersion(keyState, msFromHybrid(deps.hybrid.read(deps.clock.now()))),
  }
  const onLate: OnLate = (member, late, keyState) => repairIfBehind(deps, plan, member, late, keyState)
  return new Promise((resolve) => fanOut.run(new ReadRound(replicas, params, explanation, onLate, resolve)))
}

function mayRepeat({ clock }: ReadingDeps, plan: KeyPlan, round: number): boolean {
  return round < ROUNDS_MAX && clock.monotonic() < plan.deadlineAt
}

/** Makes any further write-back that a strict receipt needs. Returns whether the receipt may be strict. */
function prepareStrictAnswer(
  deps: ReadingDeps,
  plan: KeyPlan,
  { membersDigest }: RoundSetup,
  merged: ReadRoundResult,
  nowMs: number,
): boolean | Promise<boolean> {
  switch (beforeAnswer(plan, merged, hasClusterChanged(plan, membersDigest, deps.clusterView()))) {
    case 'count-holders':
      return true
    case 'write-back-to-others':
      return writeBackToOthers(deps, plan, merged, nowMs)
    case 'give-up-strict':
      return false
  }
}

/**
 * Merges only the primaries' answers. Dropping just the superseded version of a hint would leave its dots in the
 * context, and a set or map would then count its elements as removed. The write-back gives the other hinted versions to
 * the primaries, where the next round or read finds them.
 */
function withoutHints(
  plan: KeyPlan,
  result: ReadRoundResult,
  mustInclude: DotSet | null,
  nowMs: number,
): ReadRoundResult {
  const { keyState, contextReached } = mergeOfPrimaries(result, policyOf(plan.settings).rule, mustInclude)
  // R is counted again, because only primaries count towards "not found".
  const verdict = readVerdict(result.tally, hasLiveVersion(keyState, nowMs))
  invariant(verdict.state !== 'pending', 'a read round closes its tally before it reports')
  return { ...result, keyState, contextReached, verdict }
}

function readResultOf(plan: KeyPlan, result: ReadRoundResult, asOfMs: number, primariesHolding: number): ReadResult {
  const { state, counts } = result.verdict
  invariant(state === 'met' && result.contextReached, "a result has R replies, and includes the client's context")
  const guarantee = readGuarantee({
    n: plan.n,
    requestR: plan.r,
    bucketW: plan.bucketW,
    primariesCounted: counts.primaries,
    fallbackCount: counts.fallbackCount,
    primariesHolding,
  })
  invariant(primariesHolding <= plan.n, 'each primary counts once among the holders of a result')
  const overlapsLaterReads = primariesHolding >= plan.bucketW && primariesHolding + plan.r > plan.n
  invariant(guarantee !== 'strict' || overlapsLaterReads, 'a strict result is on W primaries, and on N - R + 1')
  invariant(guarantee !== 'strict' || !result.mayMissWrites, 'a strict read does not rely on a resyncing replica')
  return {
    type: 'read',
    keyState: result.keyState,
    evictedUpTo: result.evictedUpTo,
    asOfMs,
    guarantee,
    replied: counts.counted.length,
    hinted: counts.fallbackCount,
    mayMissWrites: result.mayMissWrites,
    mayBeBehind: result.mayBeBehind,
  }
}

/** The result that `read` would reach if R primaries hold `keyState`, or null if a version may have expired. */
export function agreedResult(
  deps: ReadingDeps,
  plan: KeyPlan,
  startedAt: number,
  keyState: KeyState,
  asOfMs: number,
  latestMs: number,
): ReadResult | null {
  for (const { expiresAtMs } of keyState.versions) if (expiresAtMs !== null && expiresAtMs <= latestMs) return null
  const { n, r, bucketW } = plan
  const primariesHolding = mayRepliesBeOutdated(deps, plan, startedAt) ? NO_HOLDERS : r
  const guarantee = readGuarantee({ n, requestR: r, bucketW, primariesCounted: r, fallbackCount: 0, primariesHolding })
  return { type: 'read', keyState, evictedUpTo: 0, asOfMs, guarantee, replied: r, hinted: 0, mayMissWrites: false }
}

/**
 * Whether the round took too long for a strict receipt. In a memory-only bucket, a replica that answered early in a
 * slow round may since have crashed.
 */
function mayRepliesBeOutdated(
  { clock }: Pick<ReadingDeps, 'clock'>,
  { settings }: KeyPlan,
  startedAt: number,
): boolean {
  return settings.durability === 'memory' && clock.monotonic() - startedAt > VOLATILE_QUORUM_MS_MAX
}

// A read is repeated only if the settings changed again during the previous attempt.
const READS_MAX = 3
/** A round needs at least this much time, because the timers of peer requests are coarse. */
const ROUND_MS_MIN = 10
/** How long a read waits for the links of a node that has just woken, before it tries them again. */
const RELINK_MS = 25

export interface ReadUnderSettings {
  readonly plan: KeyPlan
  readonly found: ReadResult | Failure
}

export interface QuorumReadParams {
  /** False for a best-effort read. */
  readonly waitsForLinks: boolean
  /** Derives the read's plan from the request's, as when the read before a write gets only a share of its time. */
  readonly readPlanOf: (plan: KeyPlan) => KeyPlan
  /** The dots of the client's context, which the result has to cover. */
  readonly mustInclude?: DotSet | null
  readonly explanation: Explanation | null
  /** Sets up the first round of a read that has begun on the fast path. */
  readonly setUpFirst?: SetUpRound | undefined
}

/**
 * Reads a key, and repeats the read if the ring or bucket settings changed meanwhile, so that it is not judged by an
 * outdated R. Returns the result with the request's latest plan.
 */
export async function readUnderCurrentSettings(
  deps: ReadingDeps,
  first: KeyPlan,
  { waitsForLinks, readPlanOf, mustInclude = null, explanation, setUpFirst = setUpRound }: QuorumReadParams,
): Promise<ReadUnderSettings> {
  let plan = first
  for (let reads = 1; ; reads++) {
    let readPlan = readPlanOf(plan)
    const linksComingUp = waitsForLinks && linksToRead(deps, readPlan, plan.r)
    if (linksComingUp) {
      await linksComingUp
      // A read before a write gets a share of the time that is left.
      readPlan = readPlanOf(plan)
    }
    let found = await read(deps, readPlan, mustInclude, explanation, reads === 1 ? setUpFirst : setUpRound)
    while (waitsForLinks && awaitsLinks(deps, readPlan, found)) {
      await sleep(deps.clock, RELINK_MS)
      const later = await read(deps, readPlan, mustInclude, explanation)
      if (later.type !== 'read') break
      found = later
    }
    const again = planAgain(plan, deps.clusterView())
    if (again === plan || reads === READS_MAX) return { plan, found }
    const isOutOfTime = deps.clock.monotonic() + ROUND_MS_MIN >= plan.deadlineAt
    // Another round would time out, and report a missing quorum instead of the real cause.
    if (found.type === 'context-not-reached' && isOutOfTime) return { plan, found }
    // Without time for another round, an answer from enough replicas is better than a failure, but it is not strict.
    const isEnough = again.r <= plan.r && FIXED_SETTINGS.every((name) => again.settings[name] === plan.settings[name])
    if (found.type === 'read' && isEnough && isOutOfTime)
      return { plan, found: found.guarantee === 'strict' ? { ...found, guarantee: 'eventual' } : found }
    plan = again
  }
}

/**
 * Whether a read may lack a current replica only because this node has just woken from a pause. Its peers have then
 * closed their links, although those may still seem open here.
 */
function awaitsLinks({ replicas, clock }: ReadingDeps, { deadlineAt }: KeyPlan, found: ReadResult | Failure): boolean {
  if (found.type !== 'read' || !found.mayBeBehind) return false
  return replicas.isWaking && clock.monotonic() + RELINK_MS + ROUND_MS_MIN < deadlineAt
}

function failureOf(plan: KeyPlan, result: ReadRoundResult, explanation: Explanation | null): Failure | null {
  const { verdict } = result
  if (verdict.state === 'met' && result.contextReached) return null
  const receipt = receiptOf(plan, plan.r, {
    replied: verdict.counts.counted.length,
    hinted: verdict.counts.fallbackCount,
    durable: 0,
    guarantee: 'eventual',
  })
  const diagnostics = diagnosticsOf(receipt, explanation)
  if (verdict.state === 'met') return { type: 'context-not-reached', ...diagnostics }
  return {
    type: 'quorum-not-met',
    operation: 'read',
    required: plan.r,
    acknowledged: verdict.counts.counted.length,
    replicas: result.tally.replicas.map(({ replica, state, reason }) => ({
      node: replica,
      answer: reason ? `refused:${reason}` : state,
    })),
    outcome: 'not-applied',
    ...diagnostics,
  }
}

function hasLiveVersion(keyState: KeyState, nowMs: number): boolean {
  return liveOf(keyState.versions, nowMs).length > 0
}

// A quorum read, repeated until its result is stable. After merging R replies, it writes the result back until enough
// primary replicas hold it for a strict answer, and checks that a version reported as expired is expired for the next
// reader too. GET, DELETE, preconditions, `latest` and idempotent retries all read through this file.
//
// Invariant: a result marked strict is held by at least the bucket's W primaries, and by at least N − R + 1.

import { liveOf } from '../../core/causality/attempts.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { FIXED_SETTINGS } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { readGuarantee, readOverlapNeeded, VOLATILE_QUORUM_MS_MAX } from '../../core/quorum/guarantee.ts'
import { readVerdict } from '../../core/quorum/read-tally.ts'
import type { Explanation } from './explanation.ts'
import { FanOut } from './fan-out.ts'
import type { RequestsInFlight } from './fast-path.ts'
import type { Failure, Guarantee } from './operations.ts'
import { type KeyPlan, planAgain, receiptOf } from './plan.ts'
import { type OnLate, ReadRound, type ReadRoundParams, type ReadRoundResult } from './read-round.ts'
import { asksAll, readOrder, type ReadTargetDeps, slowLast } from './read-targets.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { ReadAnswer } from './replica-answers.ts'
import { bypassingFull, repairIfBehind, wantsStrict, writeBack, type WriteBackDeps, writeBackTo } from './write-back.ts'

export interface ReadingDeps extends ReadTargetDeps, WriteBackDeps {
  readonly clusterView: () => ClusterView | null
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
}

// A round is repeated only after a concurrent write or an expiry during the previous one.
const ROUNDS_MAX = 4

export async function read(
  deps: ReadingDeps,
  plan: KeyPlan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  first: RequestsInFlight<ReadAnswer> | null = null,
): Promise<ReadResult | Failure> {
  for (let round = 1; ; round++) {
    const inFlight = round === 1 ? first : null
    const digest = (inFlight ? inFlight.batch.view : deps.clusterView())?.membersDigest
    const startedAt = inFlight?.batch.startedAt ?? deps.clock.monotonic()
    const result = await new Promise<ReadRoundResult>((resolve) => {
      const fanOut = new FanOut(deps.clock, plan.deadlineAt, deps.hedgeMs, startedAt)
      fanOut.run(readRoundOf(deps, plan, mustInclude, explanation, round > 1, inFlight, resolve))
    })
    const failure = failureOf(plan, result, explanation)
    if (failure) return failure
    const isLast = (): boolean => round === ROUNDS_MAX || deps.clock.monotonic() >= plan.deadlineAt
    const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
    // A strict answer must not report a version as expired while a primary may still consider it live. Another round
    // fixes that, because the request carries this node's time. Nor may it report a version as live if it has expired
    // at a primary whose time this node did not adopt: this node's clock may be the wrong one.
    const known = msFromHybrid(result.knownTime)
    const latest = msFromHybrid(result.latestTime)
    const unclear = result.keyState.versions.some(
      ({ expiresAtMs }) => expiresAtMs !== null && (expiresAtMs <= nowMs ? expiresAtMs > known : expiresAtMs <= latest),
    )
    if (unclear && !isLast()) continue
    const wanted = wantsStrict(plan, result)
    const back = writeBack(deps, plan, result, wanted)
    const { holding, refused, hasMovedOn } =
      back instanceof Promise ? await bypassingFull(deps, plan, result, await back) : back
    let { counts } = result.verdict
    // A primary refused the write-back because it has a newer version. Another round can fetch that, unless the refused
    // version was just a fallback's old hint.
    const isOvertaken = refused.length > 0 && (counts.fallbackCount === 0 || hasMovedOn)
    if (isOvertaken && !isLast()) continue
    // Drop versions that came from old hints. Overtaken versions are kept in the last round, so that a key under
    // constant overwrites still returns the value that it had when the primaries were asked.
    const isOld = refused.length > 0 && !isOvertaken
    const keyState = isOld ? without(result.keyState, DotSet.of(...refused)) : result.keyState
    if (isOld && !shows(keyState, nowMs)) {
      // Only primaries count towards "not found".
      const verdict = readVerdict(result.tally, false)
      const short = verdict.state === 'pending' ? null : failureOf(plan, { ...result, verdict }, explanation)
      // The fallback's answer ended the round early, so another primary may still be able to answer.
      if (short && !isLast()) continue
      if (short) return short
      counts = verdict.counts
    }
    // If the member table changed, a storage may have been replaced, and what it held or acknowledged no longer counts.
    const now = deps.clusterView()
    const isReplaced = digest !== now?.membersDigest || plan.ring !== now?.ring
    const isStrictHere = wanted && !unclear && !isOvertaken && !isReplaced
    const isHeldThere =
      !isStrictHere ||
      plan.others === null ||
      (plan.isBinding && (await writeBackTo(deps, plan, plan.others, result, keyState, nowMs)))
    const guarantee = readGuarantee({
      n: plan.n,
      requestR: plan.r,
      bucketW: plan.bucketW,
      primariesCounted: counts.primaries,
      fallbackCount: counts.fallbackCount,
      primariesHolding: isStrictHere && isHeldThere && isPrompt(deps, plan, startedAt) ? holding : 0,
    })
    return {
      type: 'read',
      keyState,
      evictedUpTo: result.evictedUpTo,
      asOfMs: nowMs,
      guarantee,
      replied: counts.counted.length,
      hinted: counts.fallbackCount,
      mayMissWrites: result.mayMissWrites,
    }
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
  const primariesHolding = isPrompt(deps, plan, startedAt) ? r : 0
  const guarantee = readGuarantee({ n, requestR: r, bucketW, primariesCounted: r, fallbackCount: 0, primariesHolding })
  return { type: 'read', keyState, evictedUpTo: 0, asOfMs, guarantee, replied: r, hinted: 0, mayMissWrites: false }
}

/** Whether the replies since `startedAt` still count. In a memory-only bucket, a replica may since have crashed. */
function isPrompt({ clock }: Pick<ReadingDeps, 'clock'>, { settings }: KeyPlan, startedAt: number): boolean {
  return settings.durability !== 'memory' || clock.monotonic() - startedAt <= VOLATILE_QUORUM_MS_MAX
}

// A read is repeated only if the settings changed again during the previous attempt.
const CHANGES_MAX = 3
/** A round needs at least this much time, because the timers of peer requests are coarse. */
const ROUND_MS_MIN = 10

export interface ReadUnderSettings {
  readonly plan: KeyPlan
  readonly found: ReadResult | Failure
}

/**
 * Reads a key, and repeats the read if the ring or bucket settings changed meanwhile, so that it is not judged by an
 * outdated R. Returns the result with its plan. `question` adapts the plan for the read. `reach` waits for links to the
 * replicas; it is null for best-effort reads.
 */
export async function readUnderCurrentSettings(
  deps: ReadingDeps,
  reach: QuorumReachability | null,
  first: KeyPlan,
  question: (plan: KeyPlan) => KeyPlan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  inFlight: RequestsInFlight<ReadAnswer> | null = null,
): Promise<ReadUnderSettings> {
  let plan = first
  for (let round = 1; ; round++) {
    const begun = round === 1 ? inFlight : null
    const reached = reach?.enough(question(plan), plan.r)
    if (reached) await reached
    const found = await read(deps, question(plan), mustInclude, explanation, begun)
    const again = planAgain(plan, deps.clusterView())
    if (again === plan || round === CHANGES_MAX) return { plan, found }
    const isOutOfTime = deps.clock.monotonic() + ROUND_MS_MIN >= plan.deadlineAt
    // A round without time would only hide the cause behind a missing quorum.
    if (found.type === 'context-not-reached' && isOutOfTime) return { plan, found }
    // Without time for another round, an answer from enough replicas is better than a failure, but it is not strict.
    const isEnough = again.r <= plan.r && FIXED_SETTINGS.every((name) => again.settings[name] === plan.settings[name])
    if (found.type === 'read' && isEnough && isOutOfTime)
      return { plan, found: found.guarantee === 'strict' ? { ...found, guarantee: 'eventual' } : found }
    plan = again
  }
}

function readRoundOf(
  deps: ReadingDeps,
  plan: KeyPlan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  again: boolean,
  inFlight: RequestsInFlight<ReadAnswer> | null,
  resolve: (result: ReadRoundResult) => void,
): ReadRound {
  const params: ReadRoundParams = {
    self: plan.self,
    name: plan.name,
    conflict: policyOf(plan.settings).rule,
    primaries: inFlight
      ? slowLast(plan.primaries, deps.replicas.slow).toSorted(
          (a, b) => Number(inFlight.hasAsked(b)) - Number(inFlight.hasAsked(a)),
        )
      : slowLast(readOrder(deps, plan), deps.replicas.slow),
    inFlight,
    fallbacks: plan.fallbacks,
    required: plan.r,
    sloppy: plan.sloppy,
    overlap: readOverlapNeeded(plan.n, plan.r, plan.bucketW),
    askAll:
      again ||
      (inFlight
        ? plan.primaries.filter((one) => one === plan.self || inFlight.hasAsked(one)).length > plan.r
        : asksAll(deps, plan)),
    mustInclude,
    silent: plan.silent,
    skipsSilent: plan.skipsSilent,
    trace: plan.options.trace ?? null,
    isLive: (keyState) => shows(keyState, msFromHybrid(deps.hybrid.read(deps.clock.now()))),
  }
  const onLate: OnLate = (member, late, keyState) => repairIfBehind(deps, plan, member, late, keyState)
  return new ReadRound(deps.replicas, params, explanation, onLate, resolve)
}

function failureOf(plan: KeyPlan, result: ReadRoundResult, explanation: Explanation | null): Failure | null {
  const { verdict } = result
  if (verdict.state === 'met' && result.contextReached) return null
  const diagnostics = {
    receipt: receiptOf(plan, plan.r, {
      replied: verdict.counts.counted.length,
      hinted: verdict.counts.fallbackCount,
      durable: 0,
      guarantee: 'eventual',
    }),
    ...(explanation && { explain: explanation.entries }),
  } as const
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

function without(keyState: KeyState, dots: DotSet): KeyState {
  return { ...keyState, versions: keyState.versions.filter((version) => !dots.has(version.dot)) }
}

function shows(keyState: KeyState, nowMs: number): boolean {
  return liveOf(keyState.versions, nowMs).length > 0
}

// A quorum read, repeated until its result is stable. After merging R replies, it writes the result back until enough
// primary replicas hold it for a strict answer, and checks that a version reported as expired is expired for the next
// reader too. GET, DELETE, preconditions, `latest` and idempotent retries all read through this file.
//
// Invariant: a result marked strict is held by at least the bucket's W primaries, and by at least N − R + 1.

import { liveOf } from '../core/causality/attempts.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { type HybridClock, type HybridTime, msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { sameDot } from '../core/causality/dot.ts'
import { greatestTimestamp, isLive, type Version } from '../core/causality/version.ts'
import { EMPTY_KEY_STATE, holds, type KeyState } from '../core/causality/key-state.ts'
import { sameVersions } from '../core/causality/key-state-digest.ts'
import { policyOf } from '../core/causality/merge-policy.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import {
  readGuarantee,
  readOverlapNeeded,
  strictPrimariesNeeded,
  VOLATILE_QUORUM_MS_MAX,
} from '../core/quorum/guarantee.ts'
import { readVerdict } from '../core/quorum/read-tally.ts'
import type { Clock } from '../ports/clock.ts'
import type { Explanation } from './explanation.ts'
import { FanOut } from './fan-out.ts'
import type { HeadStart } from './opening.ts'
import type { Failure, Guarantee } from './operations.ts'
import { type OtherPrimaries, type Plan, planAgain, receiptOf } from './plan.ts'
import { type Answered, type OnLate, ReadRound, type ReadRoundParams, type ReadRoundResult } from './read-round.ts'
import { asksAll, readOrder, type ReadTargetDeps } from './read-targets.ts'
import { quorumCall } from './quorum-call.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { ReadAnswer, WriteAnswer } from './replica-answers.ts'

export interface ReadingDeps extends ReadTargetDeps {
  readonly clusterView: () => ClusterView | null
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly hedgeMs: number
  /** Enables background read repair. The write-back that a strict answer needs happens regardless. */
  readonly readRepair: boolean
  readonly onReadRepair: () => void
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
  plan: Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  first: HeadStart<ReadAnswer> | null = null,
): Promise<ReadResult | Failure> {
  for (let round = 1; ; round++) {
    const head = round === 1 ? first : null
    const digest = (head ? head.batch.view : deps.clusterView())?.membersDigest
    const startedAt = head?.batch.startedAt ?? deps.clock.monotonic()
    const result = await new Promise<ReadRoundResult>((resolve) => {
      const fanOut = new FanOut(deps.clock, plan.deadlineAt, deps.hedgeMs, startedAt)
      fanOut.run(readRoundOf(deps, plan, mustInclude, explanation, round > 1, head, resolve))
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
    const { holding, refused, hasMovedOn } = back instanceof Promise ? await back : back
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
  plan: Plan,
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
function isPrompt({ clock }: Pick<ReadingDeps, 'clock'>, { settings }: Plan, startedAt: number): boolean {
  return settings.durability !== 'memory' || clock.monotonic() - startedAt <= VOLATILE_QUORUM_MS_MAX
}

// A read is repeated only if the settings changed again during the previous attempt.
const CHANGES_MAX = 3

export interface ReadUnderSettings {
  readonly plan: Plan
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
  first: Plan,
  question: (plan: Plan) => Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  ended: HeadStart<ReadAnswer> | null = null,
): Promise<ReadUnderSettings> {
  let plan = first
  for (let round = 1; ; round++) {
    const begun = round === 1 ? ended : null
    const reached = reach?.enough(question(plan), plan.r)
    if (reached) await reached
    const found = await read(deps, question(plan), mustInclude, explanation, begun)
    const again = planAgain(plan, deps.clusterView())
    if (again === plan || round === CHANGES_MAX) return { plan, found }
    plan = again
  }
}

function readRoundOf(
  deps: ReadingDeps,
  plan: Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  again: boolean,
  head: HeadStart<ReadAnswer> | null,
  resolve: (result: ReadRoundResult) => void,
): ReadRound {
  const params: ReadRoundParams = {
    self: plan.self,
    name: plan.name,
    conflict: policyOf(plan.settings).rule,
    primaries: head
      ? plan.primaries.toSorted((a, b) => Number(head.hasAsked(b)) - Number(head.hasAsked(a)))
      : readOrder(deps, plan),
    head,
    fallbacks: plan.fallbacks,
    required: plan.r,
    sloppy: plan.sloppy,
    overlap: readOverlapNeeded(plan.n, plan.r, plan.bucketW),
    askAll:
      again ||
      (head
        ? plan.primaries.filter((one) => one === plan.self || head.hasAsked(one)).length > plan.r
        : asksAll(deps, plan)),
    mustInclude,
    trace: plan.options.trace ?? null,
    isLive: (keyState) => shows(keyState, msFromHybrid(deps.hybrid.read(deps.clock.now()))),
  }
  const onLate: OnLate = (member, late, keyState) => repairIfBehind(deps, plan, member, late, keyState)
  return new ReadRound(deps.replicas, params, explanation, onLate, resolve)
}

/** Read repair for a primary that answered after the read had its result, `keyState`. */
export function repairIfBehind(
  deps: ReadingDeps,
  plan: Plan,
  member: string,
  late: Answered,
  keyState: KeyState,
): void {
  // Do not restore a version that the late replica may have evicted, and do not repair it with a miss.
  if (plan.settings.eviction && greatestTimestamp(keyState.versions) <= (late.evictedUpTo ?? 0)) return
  if (deps.readRepair && !sameVersions(late.keyState ?? EMPTY_KEY_STATE, keyState)) repair(deps, plan, member, keyState)
}

function failureOf(plan: Plan, result: ReadRoundResult, explanation: Explanation | null): Failure | null {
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

function wantsStrict(plan: Plan, result: ReadRoundResult): boolean {
  const { counts } = result.verdict
  const overlaps = plan.r + plan.bucketW > plan.n && !result.mayMissWrites
  return counts.fallbackCount === 0 && counts.primaries >= plan.r && overlaps
}

interface WrittenBack {
  /** The number of primaries that hold the merged key state. */
  readonly holding: number
  /** Dots in the merged key state that a primary had already superseded. */
  readonly refused: readonly Version['dot'][]
  /** A primary superseded one of those dots after it answered the read, so its answer lacks the newer version. */
  readonly hasMovedOn: boolean
}

/**
 * Sends the merged key state to the primaries that differ. If a strict answer is `wanted`, waits until enough of them
 * hold it; the rest are repaired in the background.
 */
function writeBack(
  deps: ReadingDeps,
  plan: Plan,
  result: ReadRoundResult,
  wanted: boolean,
): WrittenBack | Promise<WrittenBack> {
  const { keyState } = result
  // A miss promises nothing about later reads, so it needs no write-back.
  const isMiss = result.evictedUpTo > 0 && keyState.versions.length === 0
  // Fast path: all primaries answered with the same state.
  if (isMiss || result.primaries.every(({ answer }) => answer.keyState === keyState))
    return { holding: result.primaries.length, refused: [], hasMovedOn: false }
  const differing = result.primaries.filter(
    ({ answer }) => answer.keyState !== keyState && !sameVersions(answer.keyState ?? EMPTY_KEY_STATE, keyState),
  )
  const agreeing = result.primaries.length - differing.length
  const needed = strictPrimariesNeeded(plan.n, plan.r, plan.bucketW)
  // A version known only from a hint may have been superseded long ago. A primary's stripped record no longer shows
  // that, but the primary will refuse the write-back.
  const doubtful = differing.length > 0 && keyState.versions.some(({ dot }) => !isHeldByPrimary(result, dot))
  if ((!wanted && !doubtful) || agreeing >= needed) {
    if (deps.readRepair) for (const { member } of differing) repair(deps, plan, member, keyState)
    return { holding: agreeing, refused: [], hasMovedOn: false }
  }
  // Too few primaries answered for a strict result. Additional replicas are not contacted just to upgrade the
  // guarantee.
  if (agreeing + differing.length < needed && !doubtful) return { holding: agreeing, refused: [], hasMovedOn: false }
  const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
  const isOver = (dot: Version['dot']): boolean =>
    !keyState.versions.some((version) => sameDot(version.dot, dot) && isLive(version, nowMs))
  const soFar = (answers: ReadonlyMap<string, WriteAnswer>): WrittenBack => {
    const back = { holding: agreeing, refused: [] as Version['dot'][], hasMovedOn: false }
    for (const { member, answer: reply } of differing) {
      const answer = answers.get(member)
      if (answer?.type !== 'written') continue
      // A primary that has purged these tombstones or expired versions, and holds no live value, agrees with the
      // result.
      const gone = !answer.hadLiveValue && answer.refused.every(isOver) ? [] : answer.refused
      back.refused.push(...gone)
      back.hasMovedOn ||= gone.some((dot) => reply.missing.has(dot) || isIn(reply.keyState, dot))
      if (gone.length === 0) back.holding++
    }
    return back
  }
  // If a primary has a newer version, stop waiting and let the caller read again.
  const isEnough = ({ holding, hasMovedOn }: WrittenBack): boolean => holding >= needed || hasMovedOn
  const members = differing.map(({ member }) => member)
  return repairUntil(deps, plan, keyState, members, [], (answers) => isEnough(soFar(answers))).then(soFar)
}

/**
 * During a membership change, other coordinators may read from the other ring layout's primaries, so enough of those
 * must also hold a strict result. Writes to as few as needed, this node first, and to the rest if one fails or is slow.
 * Most reads send nothing, because streaming delivers whatever predates the change.
 */
function writeBackTo(
  deps: ReadingDeps,
  plan: Plan,
  { primaries, r, bucketW }: OtherPrimaries,
  result: ReadRoundResult,
  keyState: KeyState,
  nowMs: number,
): Promise<boolean> {
  const needed = strictPrimariesNeeded(primaries.length, r, bucketW)
  const isTheSame = (seen: KeyState | null): boolean =>
    seen === keyState || sameVersions(seen ?? EMPTY_KEY_STATE, keyState)
  const agreeing = new Set(
    result.primaries.filter(({ answer }) => isTheSame(answer.keyState)).map(({ member }) => member),
  )
  // Streaming does not carry the fact that a version has expired. A write-back does, because it carries this node's
  // time.
  const hasExpired = keyState.versions.some(({ expiresAtMs }) => expiresAtMs !== null && expiresAtMs <= nowMs)
  if (!hasExpired && result.primaries.every(({ member, answer }) => answer.predatesMove && agreeing.has(member)))
    for (const primary of primaries) if (!plan.primaries.includes(primary)) agreeing.add(primary)
  const missing = needed - primaries.filter((primary) => agreeing.has(primary)).length
  if (missing <= 0 || keyState.versions.length === 0) return Promise.resolve(true)
  const left = primaries
    .filter((primary) => !agreeing.has(primary))
    .sort((a, b) => Number(b === plan.self) - Number(a === plan.self))
  const isEnough = (answers: ReadonlyMap<string, WriteAnswer>): boolean =>
    [...answers.values()].filter((answer) => answer.type === 'written' && answer.refused.length === 0).length >= missing
  return repairUntil(deps, plan, keyState, left.slice(0, missing), left.slice(missing), isEnough).then(isEnough)
}

/** A replica whose disk is full does not reply until it has space again, so the wait needs a limit. */
function repairUntil(
  deps: ReadingDeps,
  plan: Plan,
  keyState: KeyState,
  first: readonly string[],
  reserve: readonly string[],
  isEnough: (answers: ReadonlyMap<string, WriteAnswer>) => boolean,
): Promise<ReadonlyMap<string, WriteAnswer>> {
  return quorumCall<WriteAnswer>({
    clock: deps.clock,
    hedgeMs: deps.hedgeMs,
    deadlineAt: plan.writeBackUntil,
    first,
    reserve,
    ask: (member, done) => repair(deps, plan, member, keyState, done),
    judge: (answers) => (isEnough(answers) ? 'enough' : 'open'),
  })
}

function isHeldByPrimary(result: ReadRoundResult, dot: Version['dot']): boolean {
  return result.primaries.some(({ answer }) => isIn(answer.keyState, dot))
}

function isIn(keyState: KeyState | null, dot: Version['dot']): boolean {
  return keyState !== null && holds(keyState.versions, dot)
}

function repair(
  deps: ReadingDeps,
  plan: Plan,
  member: string,
  keyState: KeyState,
  done: (answer: WriteAnswer) => void = () => {},
): void {
  deps.onReadRepair()
  const durable = plan.settings.durability === 'durable'
  const write = { name: plan.name, keyState, intent: 'repair', durable, trace: plan.options.trace ?? null } as const
  deps.replicas.write(member, write, null, plan.deadlineAt, done)
}

function without(keyState: KeyState, dots: DotSet): KeyState {
  return { ...keyState, versions: keyState.versions.filter((version) => !dots.has(version.dot)) }
}

function shows(keyState: KeyState, nowMs: number): boolean {
  return liveOf(keyState.versions, nowMs).length > 0
}

// A read that may be repeated until its answer stands: merges R replies, makes sure that what it calls strict is on enough homes
// (write-back), and that what it calls expired is expired for the next reader too. Used by GET, by preconditions, `latest`, DELETE and
// retries. Knows nothing of HTTP. Invariant: a result marked strict is held by W(bucket) homes and at least N − R + 1.

import { liveOf } from '../core/causality/attempts.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { type HybridClock, msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { sameDot } from '../core/causality/dot.ts'
import { isLive, type Version } from '../core/causality/version.ts'
import { EMPTY_KEY_STATE, holds, type KeyState } from '../core/causality/key-state.ts'
import { sameVersions } from '../core/causality/key-state-digest.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { readGuarantee, strictPrimariesNeeded } from '../core/quorum/guarantee.ts'
import { readVerdict } from '../core/quorum/read-tally.ts'
import type { Clock } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'
import type { Explanation } from './explanation.ts'
import type { Failure, Guarantee } from './operations.ts'
import { type OtherPrimaries, type Plan, planAgain, receiptOf } from './plan.ts'
import { readRound, type ReadRoundResult } from './read-round.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { WriteAnswer } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'

export interface ReadingDeps {
  readonly clusterView: () => ClusterView | null
  readonly replicas: Replicas
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly random: Random
  readonly hedgeMs: number
  /** Part of reads (0..1) that ask all N homes though R would do, so that a stale third replica is found. */
  readonly readAllRate: number
  /** Repair of homes that nobody waits for; a write-back that a strict answer needs is always made. */
  readonly readRepair: boolean
  readonly onReadRepair: () => void
}

export interface ReadResult {
  readonly type: 'read'
  readonly keyState: KeyState
  /** The moment at which expiry was judged, milliseconds since the epoch. */
  readonly judgedAtMs: number
  readonly guarantee: Guarantee
  readonly replied: number
  readonly hinted: number
}

// Each repetition needs a concurrent write (or a deadline passing) right in the middle of the one before.
const ROUNDS_MAX = 4

export async function read(
  deps: ReadingDeps,
  plan: Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
): Promise<ReadResult | Failure> {
  for (let round = 1; ; round++) {
    const digest = deps.clusterView()?.membersDigest
    const result = await oneRound(deps, plan, mustInclude, explanation, round > 1)
    const failure = failureOf(plan, result, explanation)
    if (failure) return failure
    const isLast = (): boolean => round === ROUNDS_MAX || deps.clock.monotonic() >= plan.deadlineAt
    const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
    // A version that some home may still take for live must not be called expired in a strict answer: ask again, the question
    // itself tells every home the time. Nor live what has expired at a home whose time this node does not believe: its own may be wrong.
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
    // With only homes among the answers, or where a home itself has moved on since, there is a newer one to be had; of a stand-in's old
    // hint nothing else would come.
    const isOvertaken = refused.length > 0 && (counts.fallbackCount === 0 || hasMovedOn)
    if (isOvertaken && !isLast()) continue
    // A key that is overwritten again and again always has a value: at the last, the one that was there when the homes were asked.
    const isOld = refused.length > 0 && !isOvertaken
    const keyState = isOld ? without(result.keyState, DotSet.of(...refused)) : result.keyState
    if (isOld && !shows(keyState, nowMs)) {
      // "Not found" is said on the word of homes alone.
      const verdict = readVerdict(result.tally, false)
      const short = verdict.state === 'pending' ? null : failureOf(plan, { ...result, verdict }, explanation)
      // The round ended on the stand-in's word: a home may have been about to answer.
      if (short && !isLast()) continue
      if (short) return short
      counts = verdict.counts
    }
    // A storage was replaced meanwhile: what its predecessor held, or acknowledged, is gone with it.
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
      primariesHolding: isStrictHere && isHeldThere ? holding : 0,
    })
    return {
      type: 'read',
      keyState,
      judgedAtMs: nowMs,
      guarantee,
      replied: counts.counted.length,
      hinted: counts.fallbackCount,
    }
  }
}

// Each further round needs one more change of settings right during the one before.
const CHANGES_MAX = 3

export interface ReadUnderSettings {
  readonly plan: Plan
  readonly found: ReadResult | Failure
}

/**
 * A read under the settings that the bucket has when it ends, and the plan by these settings. `question`: what of a plan is asked. Who
 * hears of a change only from the refusals of others would judge by an R that is no longer in force. `reach`: wait for the links of those
 * whom the question is for; null where the write can do without an answer.
 */
export async function readUnderCurrentSettings(
  deps: ReadingDeps,
  reach: QuorumReachability | null,
  first: Plan,
  question: (plan: Plan) => Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
): Promise<ReadUnderSettings> {
  let plan = first
  for (let round = 1; ; round++) {
    const reached = reach?.enough(question(plan), plan.r)
    if (reached) await reached
    const found = await read(deps, question(plan), mustInclude, explanation)
    const again = planAgain(plan, deps.clusterView())
    if (again === plan || round === CHANGES_MAX) return { plan, found }
    plan = again
  }
}

function oneRound(
  deps: ReadingDeps,
  plan: Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
  again: boolean,
): Promise<ReadRoundResult> {
  return readRound(
    deps,
    {
      self: plan.self,
      name: plan.name,
      conflict: plan.settings.conflict,
      primaries: plan.primaries,
      fallbacks: plan.fallbacks,
      required: plan.r,
      sloppy: plan.sloppy,
      askAll: again || (plan.r < plan.n && deps.random.next() < deps.readAllRate),
      mustInclude,
      trace: plan.options.trace ?? null,
      isLive: (keyState) => shows(keyState, msFromHybrid(deps.hybrid.read(deps.clock.now()))),
      deadlineAt: plan.deadlineAt,
      hedgeMs: deps.hedgeMs,
    },
    explanation,
    (member, late, keyState) => {
      if (deps.readRepair && !sameVersions(late.keyState ?? EMPTY_KEY_STATE, keyState))
        repair(deps, plan, member, keyState)
    },
  )
}

function failureOf(plan: Plan, result: ReadRoundResult, explanation: Explanation | null): Failure | null {
  const { verdict } = result
  if (verdict.state === 'met' && result.contextReached) return null
  const reported = {
    receipt: receiptOf(plan, plan.r, {
      replied: verdict.counts.counted.length,
      hinted: verdict.counts.fallbackCount,
      durable: 0,
      guarantee: 'eventual',
    }),
    ...(explanation && { explain: explanation.entries }),
  } as const
  if (verdict.state === 'met') return { type: 'context-not-reached', ...reported }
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
    ...reported,
  }
}

function wantsStrict(plan: Plan, result: ReadRoundResult): boolean {
  const { counts } = result.verdict
  return counts.fallbackCount === 0 && counts.primaries >= plan.r && plan.r + plan.bucketW > plan.n
}

interface WrittenBack {
  /** Homes that hold the view. */
  readonly holding: number
  /** Dots of the view that a home had superseded meanwhile. */
  readonly refused: readonly Version['dot'][]
  /** When that home answered it still held one of them, or had not heard of it: what superseded it is not in its answer. */
  readonly hasMovedOn: boolean
}

/**
 * Brings the homes that differ up to the merged view. Waits (when `wanted`) until enough hold it for a strict answer; others are
 * repaired behind it.
 */
function writeBack(
  deps: ReadingDeps,
  plan: Plan,
  result: ReadRoundResult,
  wanted: boolean,
): WrittenBack | Promise<WrittenBack> {
  const { keyState } = result
  // Nearly always: every home holds the very same.
  if (result.primaries.every(({ answer }) => answer.keyState === keyState))
    return { holding: result.primaries.length, refused: [], hasMovedOn: false }
  const differing = result.primaries.filter(
    ({ answer }) => answer.keyState !== keyState && !sameVersions(answer.keyState ?? EMPTY_KEY_STATE, keyState),
  )
  const agreeing = result.primaries.length - differing.length
  const needed = strictPrimariesNeeded(plan.n, plan.r, plan.bucketW)
  // What only a stand-in's hint brought may long be superseded at homes whose stripped records no longer say so: they are asked.
  const doubtful = differing.length > 0 && keyState.versions.some(({ dot }) => !isHeldByPrimary(result, dot))
  if ((!wanted && !doubtful) || (agreeing >= needed && differing.length === 0)) {
    if (deps.readRepair) for (const { member } of differing) repair(deps, plan, member, keyState)
    return { holding: agreeing, refused: [], hasMovedOn: false }
  }
  // A single reader at a high R relies on fewer homes; beyond the ones that answered, nobody is asked just for the word.
  if (agreeing + differing.length < needed && !doubtful) return { holding: agreeing, refused: [], hasMovedOn: false }
  if (agreeing >= needed) {
    if (deps.readRepair) for (const { member } of differing) repair(deps, plan, member, keyState)
    return { holding: agreeing, refused: [], hasMovedOn: false }
  }
  const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
  const isOver = (dot: Version['dot']): boolean =>
    !keyState.versions.some((version) => sameDot(version.dot, dot) && isLive(version, nowMs))
  return new Promise((resolve) => {
    let holding = agreeing
    let open = differing.length
    const refused: Version['dot'][] = []
    let hasMovedOn = false
    const end = (): void => {
      timer.cancel()
      resolve({ holding, refused, hasMovedOn })
    }
    // A disk may have no room, and then it takes nothing, and says nothing, until it has.
    const timer = deps.clock.after(Math.max(0, plan.writeBackUntil - deps.clock.monotonic()), end)
    for (const { member, answer: reply } of differing) {
      repair(deps, plan, member, keyState, (answer) => {
        open--
        if (answer.type === 'written') {
          // Who has collected a deletion, or what has expired, and holds nothing else, says the same by that.
          const isPurged = !answer.heldLive && answer.refused.every((dot) => isOver(dot))
          const gone = isPurged ? [] : answer.refused
          refused.push(...gone)
          hasMovedOn ||= gone.some((dot) => reply.missing.has(dot) || isIn(reply.keyState, dot))
          if (gone.length === 0) holding++
        }
        // Where one has moved on there is another answer to be had.
        if (holding >= needed || open === 0 || hasMovedOn) end()
      })
    }
  })
}

/**
 * Where homes move, others may read from the other ones already, or still: so many of these must hold what is told as strict, too. No more are
 * asked than are needed, this node first; the others where one of these fails or is slow. Most reads ask nobody: what was there before the
 * move, the move itself brings.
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
  // That a deadline has passed no transfer tells.
  const hasExpired = keyState.versions.some(({ expiresAtMs }) => expiresAtMs !== null && expiresAtMs <= nowMs)
  if (!hasExpired && result.primaries.every(({ member, answer }) => answer.predatesMove && agreeing.has(member)))
    for (const primary of primaries) if (!plan.primaries.includes(primary)) agreeing.add(primary)
  let holding = primaries.filter((primary) => agreeing.has(primary)).length
  if (holding >= needed || keyState.versions.length === 0) return Promise.resolve(true)
  const { clock, hedgeMs } = deps
  const left = primaries
    .filter((primary) => !agreeing.has(primary))
    .sort((a, b) => Number(b === plan.self) - Number(a === plan.self))
  return new Promise((resolve) => {
    let open = 0
    const leftMs = (): number => Math.max(0, plan.writeBackUntil - clock.monotonic())
    const end = (): void => {
      left.length = 0
      timer.cancel()
      resolve(holding >= needed)
    }
    const ask = (count: number): void => {
      const next = left.splice(0, count)
      // All of them first: some answer at once.
      open += next.length
      for (const primary of next) {
        repair(deps, plan, primary, keyState, (answer) => {
          open--
          if (answer.type === 'written' && answer.refused.length === 0) holding++
          else ask(1)
          if (holding >= needed || open === 0) end()
        })
      }
    }
    let timer = clock.after(Math.min(hedgeMs, leftMs() / 2), () => {
      timer = clock.after(leftMs(), end)
      ask(left.length)
    })
    ask(needed - holding)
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

// A quorum write, repeated until its result is stable. Nearly always one round (`write-round.ts`) is enough. It is
// repeated if links broke during it, if the ring or the bucket's settings changed, or if a member's storage was replaced,
// as when it returns with an empty disk. Every round carries the same dot, so asking a replica again is harmless, and
// cheap if it already holds the write.
//
// Invariant: a write is reported as "not applied" only if its first and only round proves that. Its dot is then
// abandoned: it is never reused, and leaves a gap in the clocks.

import type { Dot } from '../../core/causality/dot.ts'
import type { Version } from '../../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../../core/causality/key-state.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { VOLATILE_QUORUM_MS_MAX } from '../../core/quorum/guarantee.ts'
import { invariant } from '../../errors.ts'
import type { DotAllocator } from './dot-allocator.ts'
import type { Explanation } from './explanation.ts'
import { FanOut } from './fan-out.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import { hasClusterChanged, type KeyPlan, planAgain } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import { WriteAnswers } from './write-answers.ts'
import { isNotApplied, priorState, withUnknownOutcome, type WriteRoundResult } from './write-result.ts'
import { type RoundDeps, WriteRound } from './write-round.ts'

/** A request that has its plan. */
export interface StartedRequest {
  readonly plan: KeyPlan
  /** Null unless the client asked for each replica's answer. */
  readonly explanation: Explanation | null
}

/** A version to be sent to the replicas, with the key state that carries it. */
export interface WriteAttempt {
  readonly version: Version
  readonly keyState: KeyState
  readonly intent: 'client' | 'repair'
  /** See `OutgoingWrite.predecessor`. */
  readonly predecessor?: KeyState | undefined
}

export interface WritingDeps extends RoundDeps {
  readonly clusterView: () => ClusterView | null
  /** Returns the reason why this node is not serving, or null if it is. */
  readonly notServing: () => string | null
  readonly dotAllocator: DotAllocator
  readonly hedgeMs: number
  /**
   * Counts a write as in progress, including its background work (stragglers, hints), until the returned function is
   * called.
   */
  readonly inProgress: (dot: Dot) => () => void
}

export interface QuorumWriteResult {
  readonly result: WriteRoundResult
  /** The plan under which the verdict was reached. */
  readonly effectivePlan: KeyPlan
  /**
   * Whether a replica held a live value before this write. Null if that is unknown, because a primary's first reply was
   * lost.
   */
  readonly hadLiveValue: boolean | null
}

/** Nearly every write needs one round. Broken links are one reason for another, and `stepAfter` has the rest. */
const ROUNDS_MAX = 5
/** The maximum number of retries after broken links. */
const LINK_RETRIES_MAX = 2

export async function write(
  deps: WritingDeps,
  reach: QuorumReachability,
  started: StartedRequest,
  attempt: WriteAttempt,
): Promise<QuorumWriteResult> {
  let { plan } = started
  const { partition } = plan.name
  const { dot } = attempt.version
  let sent = attempt
  let hadLiveValue: boolean | null = null
  const storedAt: string[] = []
  // Count the write before its first round and between rounds too.
  const end = deps.inProgress(dot)
  try {
    for (let round = 1; ; round++) {
      invariant(round <= ROUNDS_MAX, 'a write has a limited number of rounds')
      // 1. Wait briefly if too few replicas are reachable. If that does not help, send nothing instead of leaving a
      // partial write.
      const linksComingUp = reach.enoughToWrite(plan)
      if (linksComingUp) await linksComingUp
      const isHopeless = round === 1 && linksComingUp !== undefined && !reach.canWrite(plan)

      // 2. Send the write to the replicas, and wait for the verdict.
      const membersDigest = deps.clusterView()?.membersDigest
      const result = isHopeless ? unsent(deps, started) : await runRound(deps, plan, started.explanation, sent)
      for (const { member, stored } of result.written) if (stored) storedAt.push(member)
      if (hadLiveValue !== true) hadLiveValue = hadLiveValueIn(result, storedAt)

      // 3. Check that the verdict still holds. If a storage was replaced meanwhile, its acknowledgement is void. If the
      // bucket's settings changed, W may differ.
      const roundPlan = plan
      const view = deps.clusterView()
      plan = planAgain(roundPlan, view)
      const isCurrent = plan === roundPlan && !hasClusterChanged(roundPlan, membersDigest, view)
      // A bucket that is created with another n has other partitions, in which the dot may name a different write.
      const mayRepeat = round < ROUNDS_MAX && plan.name.partition === partition

      // 4. Report the verdict, or go round again.
      const mayRepeatAfterReconnect = mayRepeat && round <= LINK_RETRIES_MAX && isInterrupted(result)
      if (mayRepeatAfterReconnect && (await linksRecover(deps, reach, plan))) continue
      switch (stepAfter(deps, attempt, round, result, isCurrent, mayRepeat)) {
        case 'report':
          invariant(round === 1 || !isNotApplied(result), 'only the first round can prove that a write was not applied')
          if (attempt.intent === 'client' && isNotApplied(result)) deps.dotAllocator.abandon(partition, dot)
          return { result, effectivePlan: roundPlan, hadLiveValue }
        case 'report-unknown':
          return { result: withUnknownOutcome(result), effectivePlan: roundPlan, hadLiveValue }
        case 'repeat':
          continue
        case 'repeat-without-versions':
          sent = { ...attempt, keyState: EMPTY_KEY_STATE }
      }
    }
  } finally {
    end()
  }
}

function runRound(
  deps: WritingDeps,
  plan: KeyPlan,
  explanation: Explanation | null,
  { version, keyState, intent, predecessor }: WriteAttempt,
): Promise<WriteRoundResult> {
  const { clock, hedgeMs } = deps
  const { name, settings, options, deadlineAt } = plan
  const { trace = null, relaxesLimits } = options
  const durable = settings.durability === 'durable'
  const outgoing = { name, keyState, intent, durable, trace, relaxesLimits, predecessor, encoded: undefined }
  const startedAt = clock.monotonic()
  return new Promise((resolve) => {
    const round = new WriteRound(deps, {
      plan,
      write: outgoing,
      explanation,
      onVerdict: durable ? resolve : (result) => resolve(doubtedIfSlow(result, clock.monotonic() - startedAt)),
      onEnd: deps.inProgress(version.dot),
    })
    new FanOut(clock, deadlineAt, hedgeMs, startedAt).run(round)
  })
}

/** In a memory-only bucket, a replica that acknowledged early in a slow round may since have crashed. */
function doubtedIfSlow(result: WriteRoundResult, elapsedMs: number): WriteRoundResult {
  if (elapsedMs <= VOLATILE_QUORUM_MS_MAX) return result
  return { ...result, doubted: result.written.map(({ member }) => member) }
}

/** The result of a write that was sent to nobody, because too few replicas are reachable. */
function unsent({ replicas, clock }: WritingDeps, { plan, explanation }: StartedRequest): WriteRoundResult {
  const members = plan.sloppy ? [...plan.writeTargets, ...plan.fallbacks] : plan.writeTargets
  const notAsked = members.filter((member) => replicas.reachable(member))
  for (const primary of plan.writeTargets)
    explanation?.note(primary, null, notAsked.includes(primary) ? 'not-asked' : 'unreachable', clock.monotonic())
  const answers = new WriteAnswers(plan)
  for (const replica of members) answers.note({ type: 'unreachable', replica })
  const verdict = answers.verdict()
  invariant(verdict.state === 'lost', 'a write that was sent to nobody has lost its quorum')
  return { ...answers.result(verdict), notAsked }
}

type StepAfterRound = 'report' | 'report-unknown' | 'repeat' | 'repeat-without-versions'

/** `isCurrent` says that the members, the ring and the bucket's settings did not change during the round. */
function stepAfter(
  deps: WritingDeps,
  attempt: WriteAttempt,
  round: number,
  result: WriteRoundResult,
  isCurrent: boolean,
  mayRepeat: boolean,
): StepAfterRound {
  if (result.verdict.state === 'met') {
    if (isCurrent) return 'report'
    return mayRepeat ? 'repeat' : 'report-unknown'
  }
  if (mayRepeat && !isCurrent && isRefusedAs(MISDIRECTED, result)) return 'repeat'
  // Every primary already knows the retried write, so the refusal concerns other versions in the key state.
  // Anti-entropy delivers those, and an empty state is enough to collect the acknowledgements.
  if (mayRepeat && isRefusedAs(TOO_LATE, result) && isRetiredResend(attempt, deps.clusterView()))
    return 'repeat-without-versions'
  // A later round cannot rule out that an earlier one stored the write.
  return round === 1 ? 'report' : 'report-unknown'
}

/**
 * Computes `QuorumWriteResult.hadLiveValue`. Only a replica that received the write for the first time can report that
 * nothing preceded it. `storedAt` are those that did in any round so far.
 */
function hadLiveValueIn(result: WriteRoundResult, storedAt: readonly string[]): boolean | null {
  if (priorState(result).some((answer) => answer.hadLiveValue)) return true
  const { written } = result
  const isKnown = written.length > 0 && written.every(({ member }) => storedAt.includes(member))
  return isKnown ? false : null
}

function isRefusedAs(reasons: ReadonlySet<RefusalReason>, { verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'lost') return false
  return tally().replicas.some((entry) => entry.state === 'refused' && reasons.has(entry.reason))
}

/** Refusals that mean the replica may no longer be a primary for the key. */
const MISDIRECTED: ReadonlySet<RefusalReason> = new Set(['not-home', 'stale-members'])
const TOO_LATE: ReadonlySet<RefusalReason> = new Set(['too-late'])

/** Whether this resends a write of a retired actor. Every primary has seen all writes of such an actor. */
function isRetiredResend({ intent, version }: WriteAttempt, clusterView: ClusterView | null): boolean {
  return intent === 'repair' && clusterView !== null && version.dot.actor <= clusterView.epochBounds.retired
}

/** Whether the round failed through broken links or timeouts, without any refusal. */
function isInterrupted({ verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'lost' || verdict.outcome !== 'unknown' || verdict.reasons.length > 0) return false
  return tally().replicas.some(({ state }) => state === 'failed')
}

/**
 * Waits for broken links to reconnect, and returns whether enough did in time. After a process pause, all may break
 * briefly.
 */
async function linksRecover(
  { clock, notServing }: WritingDeps,
  reach: QuorumReachability,
  plan: KeyPlan,
): Promise<boolean> {
  // This node closed the links itself because it is shutting down.
  if (notServing() !== null) return false
  await reach.enoughToWrite(plan)
  return reach.canWrite(plan) && clock.monotonic() < plan.deadlineAt
}

// A quorum write, repeated until its result is stable. Nearly always one round (`write-round.ts`) is enough. It is
// repeated if links broke during it, if the ring or the bucket's settings changed, or if a member's storage was replaced,
// as when it returns with an empty disk. Every round carries the same dot, so asking a replica again is harmless, and
// cheap if it already holds the write.
//
// Invariant: a write is reported as "not applied" only if its first and only round proves that. Its dot is then
// abandoned: it is never reused, and leaves a gap in the clocks.

import type { Dot } from '../../../core/causality/dot.ts'
import type { Version } from '../../../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../../../core/causality/key-state.ts'
import type { ClusterView } from '../../../core/membership/cluster-view.ts'
import { VOLATILE_QUORUM_MS_MAX } from '../../../core/quorum/guarantee.ts'
import type { Eventually } from '../../../core/receiver.ts'
import { invariant } from '../../../errors.ts'
import type { DotAllocator } from './dot-allocator.ts'
import type { Explanation } from '../explanation.ts'
import type { SharedFanOuts } from '../replicas/fan-out.ts'
import type { RefusalReason } from '../../../support/protocol/messages.ts'
import { hasClusterChanged, type KeyPlan, planAgain, type StartDeps } from '../plan.ts'
import { canWrite, linksToWrite, type ReachDeps } from '../replicas/quorum-reachability.ts'
import type { OutgoingWrite } from '../replicas/replica-answers.ts'
import { Acknowledgements } from './acknowledgements.ts'
import { isNotApplied, priorState, withUnknownOutcome, type WriteRoundResult } from '../write-result.ts'
import { type DeliveryOrder, type RoundDeps, type RoundOwner, WriteRound } from './write-round.ts'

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
  /** Set for a conditional write. */
  readonly inTurn?: DeliveryOrder | undefined
}

export interface WritingDeps extends RoundDeps, ReachDeps, StartDeps {
  readonly dotAllocator: DotAllocator
  readonly fanOuts: SharedFanOuts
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
   * Whether a replica held a live value before this write. Null if that is unknown, because a primary's first reply
   * never arrived.
   */
  readonly hadLiveValue: boolean | null
}

/** The limit on a write's rounds. Nearly every write needs one; `#attemptAfter` has the reasons for another. */
const ROUNDS_MAX = 5
/** The maximum number of retries after broken links. */
const LINK_RETRIES_MAX = 2
const NO_RESULTS: readonly WriteRoundResult[] = []

export function write(deps: WritingDeps, started: StartedRequest, attempt: WriteAttempt): Promise<QuorumWriteResult> {
  return new Promise((resolve) => new QuorumWrite(deps, started, attempt, resolve).nextRound())
}

/**
 * The retry loop of one write. It uses callbacks, so that the usual write costs one promise and its verdict is checked
 * as soon as it is reached. The steps are:
 *
 * 1. `nextRound` waits for links if too few replicas are reachable, and `#runRound` sends the write.
 * 2. `onVerdict` calls `#report` if W is met and the cluster is unchanged. The usual write ends here.
 * 3. Otherwise `#repeatOrGiveUp` goes back to step 1, or reports the failure.
 */
class QuorumWrite implements RoundOwner {
  readonly explanation: Explanation | null
  readonly inTurn: DeliveryOrder | undefined
  readonly #deps: WritingDeps
  /** Resolves the caller's promise. Null once the caller has its result. */
  #resolve: ((result: Eventually<QuorumWriteResult>) => void) | null
  readonly #endProgress: () => void
  #plan: KeyPlan
  #attempt: WriteAttempt
  #round = 0
  /** The monotonic time and the members when the latest round began. */
  #roundStartedAt = 0
  #membersDigest: string | undefined
  #earlierResults: readonly WriteRoundResult[] = NO_RESULTS
  /** The rounds that have not ended, plus one while the caller waits. At 0 the write is no longer in progress. */
  #unfinished = 1

  constructor(
    deps: WritingDeps,
    { plan, explanation }: StartedRequest,
    attempt: WriteAttempt,
    resolve: (result: Eventually<QuorumWriteResult>) => void,
  ) {
    this.explanation = explanation
    this.inTurn = attempt.inTurn
    this.#deps = deps
    this.#resolve = resolve
    this.#endProgress = deps.inProgress(attempt.version.dot)
    this.#plan = plan
    this.#attempt = attempt
  }

  nextRound(): void {
    this.#round++
    try {
      invariant(this.#round <= ROUNDS_MAX, 'a write has a limited number of rounds')
      const linksComingUp = linksToWrite(this.#deps, this.#plan)
      if (linksComingUp === undefined) this.#runRound()
      else this.#runRoundAfter(linksComingUp).catch((error: unknown) => this.#fail(error))
    } catch (error) {
      this.#fail(error)
    }
  }

  /**
   * Waits for links, then runs the round. If too few replicas are reachable even after the wait, a first round sends
   * nothing, to leave no partial write.
   */
  async #runRoundAfter(linksComingUp: Promise<void>): Promise<void> {
    await linksComingUp
    if (this.#round > 1 || canWrite(this.#deps, this.#plan)) this.#runRound()
    else this.#report(unsent(this.#deps, this.#plan, this.explanation))
  }

  #runRound(): void {
    const { clock, clusterView, fanOuts } = this.#deps
    const plan = this.#plan
    this.#roundStartedAt = clock.monotonic()
    this.#membersDigest = clusterView()?.membersDigest
    this.#unfinished++
    const round = new WriteRound(this.#deps, plan, outgoingOf(plan, this.#attempt), this)
    fanOuts.get(plan.deadlineAt, this.#roundStartedAt).run(round)
  }

  /**
   * Checks that the verdict still holds. A member that returns with an empty disk changes `membersDigest`, and its
   * acknowledgement then no longer counts. If the bucket's settings have changed, W may differ.
   */
  onVerdict(answered: WriteRoundResult): void {
    const { clock, clusterView } = this.#deps
    const plan = this.#plan
    const isDurable = plan.settings.durability === 'durable'
    const result = isDurable ? answered : doubtedIfSlow(answered, clock.monotonic() - this.#roundStartedAt)
    const view = clusterView()
    const nextPlan = planAgain(plan, view)
    const isCurrent = nextPlan === plan && !hasClusterChanged(plan, this.#membersDigest, view)
    if (isCurrent && result.verdict.state === 'met') this.#report(result)
    else this.#repeatOrGiveUp(result, nextPlan, isCurrent).catch((error: unknown) => this.#fail(error))
  }

  async #repeatOrGiveUp(result: WriteRoundResult, nextPlan: KeyPlan, isCurrent: boolean): Promise<void> {
    // A bucket that is created with another n has other partitions, in which the dot may name a different write.
    const mayRepeat = this.#round < ROUNDS_MAX && nextPlan.name.partition === this.#plan.name.partition
    const nextAttempt = mayRepeat ? await this.#attemptAfter(result, nextPlan, isCurrent) : null
    if (nextAttempt === null) {
      // A later round cannot rule out that an earlier one stored the write, and an outdated W proves nothing.
      const isConclusive = this.#round === 1 && result.verdict.state === 'failed'
      return this.#report(isConclusive ? result : withUnknownOutcome(result))
    }
    this.#earlierResults = [...this.#earlierResults, result]
    this.#plan = nextPlan
    this.#attempt = nextAttempt
    this.nextRound()
  }

  /** Returns what to send in another round, or null if another round would not help. */
  async #attemptAfter(result: WriteRoundResult, nextPlan: KeyPlan, isCurrent: boolean): Promise<WriteAttempt | null> {
    const attempt = this.#attempt

    // The cluster has changed, so the round may have asked the wrong replicas, even if they acknowledged.
    if (!isCurrent && (result.verdict.state === 'met' || isRefusedAs(MISDIRECTED, result))) return attempt

    // Links broke during the round, and may come back in time.
    const mayReconnect = this.#round <= LINK_RETRIES_MAX && isInterrupted(result)
    if (mayReconnect && (await linksRecover(this.#deps, nextPlan))) return attempt

    // A client is retrying a write whose actor has since been retired. Every primary has that write, so the refusal is
    // about other versions in the key state. Anti-entropy delivers those, and an empty state gets the acknowledgements.
    if (isRefusedAs(TOO_LATE, result) && isRetiredResend(attempt, this.#deps.clusterView()))
      return { ...attempt, keyState: EMPTY_KEY_STATE }
    return null
  }

  #report(result: WriteRoundResult): void {
    const plan = this.#plan
    if (isNotApplied(result)) {
      invariant(this.#round === 1, 'only the first round can prove that a write was not applied')
      const { intent, version } = this.#attempt
      if (intent === 'client') this.#deps.dotAllocator.abandon(plan.name.partition, version.dot)
    }
    this.#settle({ result, effectivePlan: plan, hadLiveValue: hadLiveValueIn(result, this.#earlierResults) })
  }

  #fail(error: unknown): void {
    this.#settle(Promise.reject(error))
  }

  #settle(result: Eventually<QuorumWriteResult>): void {
    if (this.#resolve === null) return
    this.#resolve(result)
    this.#resolve = null
    this.#finishOne()
  }

  onRoundEnd(): void {
    this.#finishOne()
  }

  #finishOne(): void {
    this.#unfinished--
    if (this.#unfinished === 0) this.#endProgress()
  }
}

function outgoingOf({ name, settings, standbyEpoch, options }: KeyPlan, attempt: WriteAttempt): OutgoingWrite {
  const { keyState, intent, predecessor } = attempt
  const { trace = null, relaxesLimits, ignoresContext = false } = options
  const durable = settings.durability === 'durable'
  return {
    name,
    keyState,
    intent,
    durable,
    standbyEpoch,
    trace,
    relaxesLimits,
    ignoresContext,
    predecessor,
    encoded: undefined,
  }
}

/**
 * Rules out a strict receipt if the round took too long. In a memory-only bucket, a replica that acknowledged early in
 * a slow round may since have crashed.
 */
function doubtedIfSlow(result: WriteRoundResult, elapsedMs: number): WriteRoundResult {
  if (elapsedMs <= VOLATILE_QUORUM_MS_MAX) return result
  return { ...result, doubted: result.written.map(({ member }) => member) }
}

/** The result of a write that was sent to nobody, because too few replicas are reachable. */
function unsent({ replicas, clock }: WritingDeps, plan: KeyPlan, explanation: Explanation | null): WriteRoundResult {
  const members = plan.sloppy ? [...plan.writeTargets, ...plan.fallbacks] : plan.writeTargets
  const notAsked = members.filter((member) => replicas.reachable(member))
  for (const primary of plan.writeTargets)
    explanation?.note(primary, null, notAsked.includes(primary) ? 'not-asked' : 'unreachable', clock.monotonic())
  const answers = new Acknowledgements(plan)
  for (const replica of members) answers.note({ type: 'unreachable', replica })
  const verdict = answers.verdict()
  invariant(verdict.state === 'failed', 'a write that was sent to nobody has lost its quorum')
  return { ...answers.result(verdict), notAsked }
}

/**
 * Computes `QuorumWriteResult.hadLiveValue`. Only a replica that received the write for the first time, in any of the
 * rounds, can report that nothing preceded it.
 */
function hadLiveValueIn(last: WriteRoundResult, earlier: readonly WriteRoundResult[]): boolean | null {
  if (foundLiveValue(last) || earlier.some(foundLiveValue)) return true
  const storedEarlier = (member: string): boolean =>
    earlier.some(({ written }) => written.some((answer) => answer.member === member && answer.stored))
  const isKnown = last.written.length > 0 && last.written.every(({ member, stored }) => stored || storedEarlier(member))
  return isKnown ? false : null
}

function foundLiveValue(result: WriteRoundResult): boolean {
  return priorState(result).some(({ hadLiveValue }) => hadLiveValue)
}

function isRefusedAs(reasons: ReadonlySet<RefusalReason>, { verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'failed') return false
  return tally().replicas.some((entry) => entry.state === 'refused' && reasons.has(entry.reason))
}

/** Refusals that mean the replica may no longer be a primary for the key. */
const MISDIRECTED: ReadonlySet<RefusalReason> = new Set(['not-home', 'stale-members'])
/** The refusal of a key state with a write of a retiring or retired actor, whose set of writes is final. */
const TOO_LATE: ReadonlySet<RefusalReason> = new Set(['too-late'])

/** Whether this resends a write of a retired actor. Every primary has seen all writes of such an actor. */
function isRetiredResend({ intent, version }: WriteAttempt, clusterView: ClusterView | null): boolean {
  return intent === 'repair' && clusterView !== null && version.dot.actor <= clusterView.epochBounds.retired
}

/** Whether the round failed through broken links or timeouts, without any refusal. */
function isInterrupted({ verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'failed' || verdict.outcome !== 'unknown' || verdict.reasons.length > 0) return false
  return tally().replicas.some(({ state }) => state === 'failed')
}

/**
 * Waits for broken links to reconnect, and returns whether enough did in time. After a process pause, all may break
 * briefly.
 */
async function linksRecover(deps: WritingDeps, plan: KeyPlan): Promise<boolean> {
  // This node closed the links itself because it is shutting down.
  if (deps.notServing() !== null) return false
  await linksToWrite(deps, plan)
  return canWrite(deps, plan) && deps.clock.monotonic() < plan.deadlineAt
}

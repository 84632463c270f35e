// A quorum write, repeated until its result is stable. A round (`write-round.ts`) is repeated if links broke during it,
// a storage was replaced, or the ring or bucket settings changed.
//
// Invariant: a write is reported as "not applied" only if its first and only round proves that. Its dot is then
// abandoned.

import type { Dot } from '../../core/causality/dot.ts'
import type { Version } from '../../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../../core/causality/key-state.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PriorState } from '../replica/written.ts'
import type { DotAllocator } from './dot-allocator.ts'
import type { Explanation } from './explanation.ts'
import { FanOut } from './fan-out.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { RequestsInFlight } from './fast-path.ts'
import { type KeyPlan, planAgain } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { WriteAnswer } from './replica-answers.ts'
import { type RoundDeps, WriteRound, type WriteRoundResult } from './write-round.ts'

export interface StartedRequest {
  readonly plan: KeyPlan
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
  /** Called when the last primary acknowledges a write, with the time since the write's verdict. */
  readonly onFullyReplicated: (elapsedMs: number) => void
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

// A round is repeated only after a storage replacement or a membership change during the previous one.
const ROUNDS_MAX = 5
/** The maximum number of retries after broken links. */
const LINK_RETRIES_MAX = 2

export function write(
  deps: WritingDeps,
  reach: QuorumReachability,
  started: StartedRequest,
  attempt: WriteAttempt,
  first: RequestsInFlight<WriteAnswer> | null = null,
): Promise<QuorumWriteResult> {
  // Count the write before its first round and between rounds too.
  const end = deps.inProgress(attempt.version.dot)
  const written = writeInRounds(deps, reach, started, attempt, first)
  void written.then(end, end)
  return written
}

/** Continues a fast-path write that has met W, so that primaries that do not acknowledge it get hints. */
export function finishInBackground(
  deps: WritingDeps,
  started: StartedRequest,
  attempt: WriteAttempt,
  inFlight: RequestsInFlight<WriteAnswer>,
): void {
  void writeRound(deps, started, attempt, attempt.keyState, false, inFlight)
}

function writeRound(
  deps: WritingDeps,
  { plan, explanation }: StartedRequest,
  { version, intent, predecessor }: WriteAttempt,
  keyState: KeyState,
  nothingToSend: boolean,
  inFlight: RequestsInFlight<WriteAnswer> | null,
): Promise<WriteRoundResult> {
  const { name, settings, options, writeTargets: primaries, fallbacks, w: required, sloppy, others } = plan
  const durable = settings.durability === 'durable'
  const { trace = null, relaxesLimits } = options
  const outgoing = { name, keyState, intent, durable, trace, relaxesLimits, predecessor, encoded: undefined }
  const moving = others && { readers: plan.primaries, others: others.primaries, othersRequired: others.w }
  const params = { primaries, fallbacks, required, sloppy, nothingToSend, moving, inFlight, silent: plan.silent }
  const end = deps.inProgress(version.dot)
  const onComplete = (fullyReplicatedMs: number | null): void => {
    end()
    if (fullyReplicatedMs !== null) deps.onFullyReplicated(fullyReplicatedMs)
  }
  const fanOut = new FanOut(deps.clock, plan.deadlineAt, deps.hedgeMs, inFlight?.batch.startedAt)
  return new Promise((resolve) => fanOut.run(new WriteRound(deps, outgoing, params, explanation, resolve, onComplete)))
}

async function writeInRounds(
  deps: WritingDeps,
  reach: QuorumReachability,
  started: StartedRequest,
  attempt: WriteAttempt,
  first: RequestsInFlight<WriteAnswer> | null,
): Promise<QuorumWriteResult> {
  let { plan } = started
  let { keyState } = attempt
  const reached = first ? undefined : reach.enoughToWrite(plan)
  if (reached) await reached
  // If too few replicas are reachable after the wait, fail without sending anything instead of leaving a partial write.
  const isQuorumUnreachable = reached !== undefined && !reach.canWrite(plan)
  let hadLiveValue: boolean | null = null
  const newTo: string[] = []
  for (let round = 1; ; round++) {
    if (round > 1) await reach.enoughToWrite(plan)
    const inFlight = round === 1 ? first : null
    const digest = (inFlight ? inFlight.batch.view : deps.clusterView())?.membersDigest
    const result = await writeRound(deps, { ...started, plan }, attempt, keyState, isQuorumUnreachable, inFlight)
    for (const { member, stored } of result.written) if (stored) newTo.push(member)
    hadLiveValue = hadLiveValue === true || hadLiveValueIn(result, newTo)
    // If a storage was replaced meanwhile, its acknowledgement is void. If the bucket settings changed, W may differ.
    // In both cases all replicas are asked again, which is cheap for those that already hold the write.
    const again = planAgain(plan, deps.clusterView())
    const now = deps.clusterView()
    const isCurrent = digest === now?.membersDigest && again === plan && plan.ring === now?.ring
    const effectivePlan = plan
    plan = again
    if (round <= LINK_RETRIES_MAX && isInterrupted(result) && (await isBack(deps, reach, plan))) continue
    if (round < ROUNDS_MAX && !isCurrent && isRefusedAs(MISDIRECTED, result)) continue
    if (round < ROUNDS_MAX && isRefusedAs(TOO_LATE, result) && isRetiredResend(attempt, deps.clusterView())) {
      // Every primary already knows the retried write, so the refusal concerns other versions in the key state.
      // Anti-entropy delivers those; send an empty state just to collect the acknowledgements.
      keyState = EMPTY_KEY_STATE
      continue
    }
    if (round === 1 && (isCurrent || result.verdict.state === 'lost')) {
      const { verdict } = result
      if (attempt.intent === 'client' && verdict.state === 'lost' && verdict.outcome === 'not-applied')
        deps.dotAllocator.abandon(plan.name.partition, attempt.version.dot)
      return { result, effectivePlan, hadLiveValue }
    }
    if (isCurrent && result.verdict.state === 'met') return { result, effectivePlan, hadLiveValue }
    if (result.verdict.state === 'lost' || round === ROUNDS_MAX)
      return { result: { ...result, verdict: unknown(result.verdict) }, effectivePlan, hadLiveValue }
  }
}

/** A failed verdict with outcome `unknown`, for a write that an earlier round or attempt may have stored. */
export function unknown({ counts }: WriteRoundResult['verdict']): WriteRoundResult['verdict'] {
  return { state: 'lost', counts, outcome: 'unknown', reason: null, reasons: [] }
}

/**
 * The key's state before the write. Fallbacks' hints may be long outdated, so they are used only if no primary
 * acknowledged.
 */
export function priorState({ written, hinted }: Pick<WriteRoundResult, 'written' | 'hinted'>): readonly PriorState[] {
  return written.length > 0 ? written : hinted
}

/**
 * Computes `QuorumWriteResult.hadLiveValue`. Only a replica that received the write for the first time can report that
 * nothing preceded it. `newTo` are those that did in earlier rounds.
 */
function hadLiveValueIn(result: WriteRoundResult, newTo: readonly string[]): boolean | null {
  if (priorState(result).some((answer) => answer.hadLiveValue)) return true
  const { written } = result
  return written.length > 0 && written.every(({ member, stored }) => stored || newTo.includes(member)) ? false : null
}

function isRefusedAs(reasons: ReadonlySet<RefusalReason>, { verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'lost') return false
  return tally.replicas.some((entry) => entry.state === 'refused' && reasons.has(entry.reason))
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
  return tally.replicas.some(({ state }) => state === 'failed')
}

/**
 * Waits for broken links to reconnect, and returns whether enough did in time. After a process pause, all may break
 * briefly.
 */
async function isBack({ clock, notServing }: WritingDeps, reach: QuorumReachability, plan: KeyPlan): Promise<boolean> {
  // This node closed the links itself because it is shutting down.
  if (notServing() !== null) return false
  await reach.enoughToWrite(plan)
  return reach.canWrite(plan) && clock.monotonic() < plan.deadlineAt
}

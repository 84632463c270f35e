// A quorum write, repeated until its result is stable. A round (`write-round.ts`) is repeated if links broke during it,
// a storage was replaced, or the ring or bucket settings changed.
//
// Invariant: a write is reported as "not applied" only if its first and only round proves that. Its dot is then
// abandoned.

import type { Dot } from '../core/causality/dot.ts'
import type { Version } from '../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../core/causality/key-state.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { PriorState } from '../replica/written.ts'
import type { DotAllocator } from './dot-allocator.ts'
import type { Explanation } from './explanation.ts'
import { FanOut } from './fan-out.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import { type Plan, planAgain } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { OutgoingWrite } from './replica-answers.ts'
import { type RoundDeps, WriteRound, type WriteRoundResult } from './write-round.ts'

export interface Started {
  readonly plan: Plan
  readonly explanation: Explanation | null
}

/** A version to be sent to the replicas, with the key state that carries it. */
export interface Attempt {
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

export interface WriteResult {
  readonly result: WriteRoundResult
  /** The plan under which the verdict was reached. */
  readonly judgedBy: Plan
  /**
   * Whether a replica held a live value before this write. Null if that is unknown, because a primary's first reply was
   * lost.
   */
  readonly heldLive: boolean | null
}

// Each extra round needs a storage replacement or a membership change during the previous one.
const ROUNDS_MAX = 5
/** The maximum number of retries after broken links. */
const LINK_RETRIES_MAX = 2

export function write(
  deps: WritingDeps,
  reach: QuorumReachability,
  started: Started,
  attempt: Attempt,
): Promise<WriteResult> {
  // Count the write before its first round and between rounds too.
  const end = deps.inProgress(attempt.version.dot)
  const written = writeInRounds(deps, reach, started, attempt)
  void written.then(end, end)
  return written
}

async function writeInRounds(
  deps: WritingDeps,
  reach: QuorumReachability,
  { plan: first, explanation }: Started,
  attempt: Attempt,
): Promise<WriteResult> {
  let plan = first
  const { inProgress, hedgeMs, clock, onFullyReplicated } = deps
  let outgoing: OutgoingWrite = {
    name: plan.name,
    keyState: attempt.keyState,
    intent: attempt.intent,
    durable: plan.settings.durability === 'durable',
    trace: plan.options.trace ?? null,
    predecessor: attempt.predecessor,
  }
  const reached = reach.enoughToWrite(plan)
  if (reached) await reached
  // If too few replicas are reachable after the wait, fail without sending anything instead of leaving a partial write.
  const isQuorumUnreachable = reached !== undefined && !reach.canWrite(plan)
  let heldLive: boolean | null = null
  const newTo: string[] = []
  for (let round = 1; ; round++) {
    if (round > 1) await reach.enoughToWrite(plan)
    const { writeTargets: primaries, fallbacks, w: required, sloppy, deadlineAt, others } = plan
    const moving = others && { readers: plan.primaries, others: others.primaries, othersRequired: others.w }
    const params = {
      primaries,
      fallbacks,
      required,
      sloppy,
      nothingToSend: isQuorumUnreachable,
      moving,
    }
    const digest = deps.clusterView()?.membersDigest
    let answeredAt: number | null = null
    const resumes = inProgress(attempt.version.dot)
    const onComplete = (everywhere: boolean): void => {
      resumes()
      if (everywhere) onFullyReplicated(answeredAt === null ? 0 : clock.monotonic() - answeredAt)
    }
    const result = await new Promise<WriteRoundResult>((resolve) =>
      new FanOut(clock, deadlineAt, hedgeMs).run(
        new WriteRound(deps, outgoing, params, explanation, resolve, onComplete),
      ),
    )
    answeredAt = clock.monotonic()
    for (const { member, stored } of result.written) if (stored) newTo.push(member)
    heldLive = heldLive === true || heldLiveIn(result, newTo)
    // If a storage was replaced meanwhile, its acknowledgement is void. If the bucket settings changed, W may differ.
    // In both cases all replicas are asked again, which is cheap for those that already hold the write.
    const again = planAgain(plan, deps.clusterView())
    const now = deps.clusterView()
    const isCurrent = digest === now?.membersDigest && again === plan && plan.ring === now?.ring
    const judgedBy = plan
    plan = again
    if (round <= LINK_RETRIES_MAX && isInterrupted(result) && (await isBack(deps, reach, plan))) continue
    if (round < ROUNDS_MAX && !isCurrent && isRefusedAs(MISDIRECTED, result)) continue
    if (round < ROUNDS_MAX && isRefusedAs(TOO_LATE, result) && isRetiredResend(attempt, deps.clusterView())) {
      // Every primary already knows the retried write, so the refusal concerns other versions in the key state.
      // Anti-entropy delivers those; send an empty state just to collect the acknowledgements.
      outgoing = { ...outgoing, keyState: EMPTY_KEY_STATE }
      continue
    }
    if (round === 1 && (isCurrent || result.verdict.state === 'lost')) {
      const { verdict } = result
      if (attempt.intent === 'client' && verdict.state === 'lost' && verdict.outcome === 'not-applied')
        deps.dotAllocator.abandon(plan.name.partition, attempt.version.dot)
      return { result, judgedBy, heldLive }
    }
    if (isCurrent && result.verdict.state === 'met') return { result, judgedBy, heldLive }
    if (result.verdict.state === 'lost' || round === ROUNDS_MAX)
      return { result: { ...result, verdict: unknown(result.verdict) }, judgedBy, heldLive }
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
 * Computes `WriteResult.heldLive`. Only a replica that received the write for the first time can report that nothing
 * preceded it.
 */
function heldLiveIn({ written, hinted, tally }: WriteRoundResult, newTo: readonly string[]): boolean | null {
  if (priorState({ written, hinted }).some((answer) => answer.heldLive)) return true
  const counted = tally.replicas.filter(({ state }) => state === 'acknowledged')
  return counted.length > 0 && counted.every(({ replica }) => newTo.includes(replica)) ? false : null
}

function isRefusedAs(reasons: ReadonlySet<RefusalReason>, { verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'lost') return false
  return tally.replicas.some((entry) => entry.state === 'refused' && reasons.has(entry.reason))
}

/** Refusals that mean the replica may no longer be a primary for the key. */
const MISDIRECTED: ReadonlySet<RefusalReason> = new Set(['not-home', 'stale-members'])
const TOO_LATE: ReadonlySet<RefusalReason> = new Set(['too-late'])

/** Whether this resends a write of a retired actor. Every primary has seen all writes of such an actor. */
function isRetiredResend({ intent, version }: Attempt, clusterView: ClusterView | null): boolean {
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
async function isBack({ clock, notServing }: WritingDeps, reach: QuorumReachability, plan: Plan): Promise<boolean> {
  // This node closed the links itself because it is shutting down.
  if (notServing() !== null) return false
  await reach.enoughToWrite(plan)
  return reach.canWrite(plan) && clock.monotonic() < plan.deadlineAt
}

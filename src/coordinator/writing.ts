// A write that may be sent again until its answer stands: where links broke under it, a storage was replaced, or the bucket's settings
// changed. Used by PUT, DELETE and retries. Decides what the rounds together come to; a round is `write-round.ts`. Invariant: it is called
// "not applied" only when its first and only round says so, and then its dot is never used.

import type { Dot } from '../core/causality/dot.ts'
import type { Version } from '../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../core/causality/key-state.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { PriorState } from '../replica/written.ts'
import type { DotAllocator } from './dot-allocator.ts'
import type { Explanation } from './explanation.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import { type Plan, planAgain } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import type { OutgoingWrite } from './replica-answers.ts'
import { type RoundDeps, writeRound, type WriteRoundResult } from './write-round.ts'

export interface Started {
  readonly plan: Plan
  readonly explanation: Explanation | null
}

/** One version on its way to the replicas. */
export interface Attempt {
  readonly version: Version
  readonly keyState: KeyState
  readonly intent: 'client' | 'repair'
}

export interface WritingDeps extends RoundDeps {
  readonly clusterView: () => ClusterView | null
  /** Empty when this node serves; else why not. */
  readonly notServing: () => string | null
  readonly dotAllocator: DotAllocator
  readonly hedgeMs: number
  /** The last home acknowledged a write, so many milliseconds after its answer. */
  readonly onEverywhere: (elapsedMs: number) => void
  /** Counts work on a write, also behind its answer (stragglers, hints), until what is returned is called. */
  readonly inProgress: (dot: Dot) => () => void
}

export interface WriteResult {
  readonly result: WriteRoundResult
  /** The plan that the verdict is of. */
  readonly judgedBy: Plan
  /** Whether somebody held something live that this write found there; null: some home's answer that would say so was lost with its link. */
  readonly heldLive: boolean | null
}

// Each further round needs one more storage to be replaced, or members to come or go, right during the one before.
const ROUNDS_MAX = 5
/** Or all links to break. */
const BREAKS_MAX = 2

export function write(
  deps: WritingDeps,
  reach: QuorumReachability,
  started: Started,
  attempt: Attempt,
): Promise<WriteResult> {
  // Also between its rounds, and before the first.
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
  const { inProgress, hedgeMs, clock, onEverywhere } = deps
  let outgoing: OutgoingWrite = {
    name: plan.name,
    keyState: attempt.keyState,
    intent: attempt.intent,
    durable: plan.settings.durability === 'durable',
    trace: plan.options.trace ?? null,
  }
  const reached = reach.enoughToWrite(plan)
  if (reached) await reached
  // Too few in reach even now: better said at once, with nothing sent, than left half done.
  const hopeless = reached !== undefined && !reach.canWrite(plan)
  let heldLive: boolean | null = null
  const newTo: string[] = []
  for (let round = 1; ; round++) {
    if (round > 1) await reach.enoughToWrite(plan)
    const { writeTargets: primaries, fallbacks, w: required, sloppy, deadlineAt, others } = plan
    const moving = others && { readers: plan.primaries, others: others.primaries, othersRequired: others.w }
    const params = { primaries, fallbacks, required, sloppy, deadlineAt, hedgeMs, nothingToSend: hopeless, moving }
    const digest = deps.clusterView()?.membersDigest
    let answeredAt: number | null = null
    const resumes = inProgress(attempt.version.dot)
    const finalized = (everywhere: boolean): void => {
      resumes()
      if (everywhere) onEverywhere(answeredAt === null ? 0 : clock.monotonic() - answeredAt)
    }
    const result = await writeRound(deps, outgoing, params, explanation, finalized)
    answeredAt = clock.monotonic()
    for (const { member, stored } of result.written) if (stored) newTo.push(member)
    heldLive = heldLive === true || heldLiveIn(result, newTo)
    // A storage was replaced meanwhile: what its predecessor acknowledged is gone with it. Or the bucket has other settings than this
    // node knew: W may be another. Every replica is asked again; those that hold the write say so at no cost.
    const again = planAgain(plan, deps.clusterView())
    const now = deps.clusterView()
    const isCurrent = digest === now?.membersDigest && again === plan && plan.ring === now?.ring
    const judgedBy = plan
    plan = again
    if (round <= BREAKS_MAX && isBrokenOff(result) && (await isBack(deps, reach, plan))) continue
    if (round < ROUNDS_MAX && !isCurrent && isRefusedAs(MISDIRECTED, result)) continue
    if (round < ROUNDS_MAX && isRefusedAs(TOO_LATE, result) && isKnownToAll(attempt, deps.clusterView())) {
      // Too late is what the retry found beside its own write. That comes by itself; there is nothing to bring, only to ask.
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

/** Lost after a round that was met: whatever the last replies said, the write is somewhere. */
export function unknown({ counts }: WriteRoundResult['verdict']): WriteRoundResult['verdict'] {
  return { state: 'lost', counts, outcome: 'unknown', reason: null, reasons: [] }
}

/** What the key had: by the homes' word, and only where none has given it by what stand-ins hold, which may be long out of date. */
export function priorState({ written, hinted }: Pick<WriteRoundResult, 'written' | 'hinted'>): readonly PriorState[] {
  return written.length > 0 ? written : hinted
}

/** Who hears of a write for the first time knows what else there was; who is asked once more has nothing to say. */
function heldLiveIn({ written, hinted, tally }: WriteRoundResult, newTo: readonly string[]): boolean | null {
  if (priorState({ written, hinted }).some((answer) => answer.heldLive)) return true
  const counted = tally.replicas.filter(({ state }) => state === 'acknowledged')
  return counted.length > 0 && counted.every(({ replica }) => newTo.includes(replica)) ? false : null
}

function isRefusedAs(reasons: ReadonlySet<RefusalReason>, { verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'lost') return false
  return tally.replicas.some((entry) => entry.state === 'refused' && reasons.has(entry.reason))
}

/** Who was asked is no home of it any more. */
const MISDIRECTED: ReadonlySet<RefusalReason> = new Set(['not-home', 'stale-members'])
const TOO_LATE: ReadonlySet<RefusalReason> = new Set(['too-late'])

/** Of a life that is closed every home knows all that came of it. */
function isKnownToAll({ intent, version }: Attempt, clusterView: ClusterView | null): boolean {
  return intent === 'repair' && clusterView !== null && version.dot.actor <= clusterView.epochBounds.retired
}

/** Nobody said no; links broke under it, or it was too late. */
function isBrokenOff({ verdict, tally }: WriteRoundResult): boolean {
  if (verdict.state !== 'lost' || verdict.outcome !== 'unknown' || verdict.reasons.length > 0) return false
  return tally.replicas.some(({ state }) => state === 'failed')
}

/** Links that broke are often back in a moment: whether enough are, in time. All may break at once, after a pause of this process. */
async function isBack({ clock, notServing }: WritingDeps, reach: QuorumReachability, plan: Plan): Promise<boolean> {
  // Ended by this node itself, which has no time to wait.
  if (notServing() !== null) return false
  await reach.enoughToWrite(plan)
  return reach.canWrite(plan) && clock.monotonic() < plan.deadlineAt
}

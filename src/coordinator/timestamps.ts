// Keeps write timestamps in order when wall clocks are skewed or have stepped (G16).
//
// Last-writer-wins merges by timestamp alone, so a version written while a clock was ahead would beat every later write until real
// time caught up. Merging by causality first is no way out: the result would depend on arrival order. Instead, a write that loses to
// a greater timestamp is reissued once, just above it, before it is acknowledged.
//
// Replicas refuse a timestamp beyond the clock bound unless it directly follows one that they store. So before a write follows a
// future timestamp, the version that carries it is replicated to a write quorum.

import type { CausalContext } from '../core/causality/context-token.ts'
import { hybridFromMs, type HybridTime, timestampAfter } from '../core/causality/hybrid-clock.ts'
import { compareByStamp, greatestTimestamp } from '../core/causality/version.ts'
import { EMPTY_VIEW, mergeViews, type View } from '../core/causality/view.ts'
import { strictHomesNeeded } from '../core/quorum/guarantee.ts'
import type { Plan } from './plan.ts'
import { readWhatThereIs } from './put-base.ts'
import type { Reach } from './reach.ts'
import type { ReadingParts } from './reading.ts'
import type { ReadAnswer } from './replica-answers.ts'
import type { WriteRoundResult } from './write-round.ts'
import { write, type WritingParts } from './writing.ts'

export interface TimestampDeps extends ReadingParts, WritingParts {
  readonly clockBoundMs: number
}

/** Whether a write that follows `timestamp` would be too far ahead for a replica that stores nothing as late. */
export function isInFuture({ clock, hybrid, clockBoundMs }: TimestampDeps, timestamp: HybridTime): boolean {
  const wallMs = clock.now()
  return timestampAfter(timestamp) > hybridFromMs(wallMs + clockBoundMs) && timestamp > hybrid.read(wallMs)
}

/** Prepares a write under a context whose timestamp is in the future, and returns the context to write under. */
export async function followFutureContext(
  deps: TimestampDeps,
  reach: Reach,
  plan: Plan,
  context: CausalContext,
): Promise<CausalContext> {
  const { found, includesContext } = await readWhatThereIs(deps, reach, plan, context.seen, null)
  const view = found.type === 'read' ? found.view : EMPTY_VIEW
  await replicateIfInFuture(deps, reach, plan, view)
  const stored = greatestTimestamp(view.versions)
  // In `lww` the write would lose to a version that its client has seen and this read has not. The replicas decide.
  if (stored < context.stamp && plan.settings.conflict === 'lww' && !includesContext) return context
  // If the context's timestamp is greater, its version is purged or will be superseded by its dot: the write need not follow it.
  return { seen: context.seen, stamp: stored, tags: context.tags.filter(({ stamp }) => stamp <= stored) }
}

/** Best effort: if it fails, the write that follows is refused and reports that. Uses at most half of the remaining time. */
export async function replicateIfInFuture(deps: TimestampDeps, reach: Reach, plan: Plan, view: View): Promise<void> {
  const version = view.versions.toSorted(compareByStamp).at(-1)
  if (version === undefined || !isInFuture(deps, version.stamp)) return
  const started = { plan: { ...plan, deadlineAt: halfway(deps, plan) }, explanation: null }
  await write(deps, reach, started, { version, view, intent: 'repair' })
}

export interface OrderCheck {
  /** The union of what the replicas that were asked hold. */
  readonly view: View
  /** Enough complete primaries were heard to have met every earlier strict write. */
  readonly isConclusive: boolean
}

/** Whether a write round proves by itself that its `lww` write lost to no earlier write. True for nearly every write. */
export function isProvenLatest(plan: Plan, { written }: WriteRoundResult): boolean {
  if (written.some(({ refused }) => refused.length > 0)) return false
  return written.every(({ filling }) => !filling) || witnessesOf(plan, written).size >= witnessesNeeded(plan)
}

/**
 * Finds what an `lww` write lost to. Asks the replicas that rejected it. A bootstrapping replica accepts a write without knowing the
 * earlier ones, so the remaining primaries are asked too if too few complete ones have answered.
 */
export async function checkOrder(deps: TimestampDeps, plan: Plan, { written }: WriteRoundResult): Promise<OrderCheck> {
  const witnesses = witnessesOf(plan, written)
  const needed = witnessesNeeded(plan)
  let view = EMPTY_VIEW
  const ask = async (member: string): Promise<void> => {
    const answer = await readReplica(deps, plan, member)
    if (answer.type !== 'answered') return
    if (answer.view) view = mergeViews(view, answer.view, 'lww')
    if (!answer.filling && plan.homes.includes(member)) witnesses.add(member)
  }
  await Promise.all(written.filter(({ refused }) => refused.length > 0).map(({ member }) => ask(member)))
  if (witnesses.size < needed) await Promise.all(plan.homes.filter((member) => !witnesses.has(member)).map(ask))
  return { view, isConclusive: witnesses.size >= needed }
}

/** The complete primaries that accepted the write as their latest version. */
function witnessesOf(plan: Plan, written: WriteRoundResult['written']): Set<string> {
  const accepted = written.filter(({ member, filling, refused }) => {
    return !filling && refused.length === 0 && plan.homes.includes(member)
  })
  return new Set(accepted.map(({ member }) => member))
}

/** Any set of this many primaries includes one that holds each strict write. A write is never asked for more than its own W. */
function witnessesNeeded({ n, w, bucketR, bucketW }: Plan): number {
  return Math.min(w, n - strictHomesNeeded(n, bucketR, bucketW) + 1)
}

function readReplica(deps: TimestampDeps, plan: Plan, member: string): Promise<ReadAnswer> {
  if (!deps.replicas.reachable(member)) return Promise.resolve({ type: 'unreachable' })
  const trace = plan.options.trace ?? null
  const question = { name: plan.name, fallback: false, expect: null, mustInclude: null, trace }
  return new Promise((resolve) => deps.replicas.read(member, question, halfway(deps, plan), resolve))
}

function halfway({ clock }: TimestampDeps, { deadlineAt }: Plan): number {
  const now = clock.monotonic()
  return now + Math.max(0, deadlineAt - now) / 2
}

// Keeps write timestamps in order when wall clocks are skewed or have stepped (G16).
//
// Last-writer-wins merges by timestamp alone, so a version written while a clock was ahead would beat every later write
// until real time caught up. Merging by causality first is no way out: the result would depend on arrival order.
// Instead, a write that loses to a greater timestamp is reissued once, just above it, before it is acknowledged.
//
// Replicas refuse a timestamp beyond the clock bound unless it directly follows one that they store. So before a write
// follows a future timestamp, the version that carries it is replicated to a write quorum. The write may
// go to other members than that copy did, so it takes this predecessor along for any that refuses it.
//
// An eviction mark counts as a stored version, since it stands for the versions that a replica has evicted.

import type { TokenTombstone } from '../../../core/at-most-once/tokens.ts'
import type { CausalContext } from '../../../core/causality/context-token.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { hybridFromMs, type HybridTime, msFromHybrid, timestampAfter } from '../../../core/causality/hybrid-clock.ts'
import { compareByTimestamp, greatestTimestamp, type Version } from '../../../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState, writeKeyState } from '../../../core/causality/key-state.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import { strictPrimariesNeeded } from '../../../core/quorum/guarantee.ts'
import type { Written } from '../../replica/write-reply.ts'
import { emptyResult } from '../answers.ts'
import type { Failure } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'
import type { ReadingDeps } from '../read/quorum-read.ts'
import { readCurrent } from '../read/read-before-write.ts'
import type { Answered } from '../replicas/replica-answers.ts'
import { type KnownKeyState, knownTo, readEach } from '../read/read-primaries.ts'
import { isNotApplied, type WriteRoundResult } from '../write-result.ts'
import { write, type WritingDeps } from './quorum-write.ts'

export interface TimestampDeps extends ReadingDeps, WritingDeps {
  readonly clockBoundMs: number
  /** Tells whether a pause of this process has ended after a monotonic time. */
  readonly pauses: { endedSince(time: number): boolean }
}

const NOTHING_KNOWN: KnownKeyState = { keyState: EMPTY_KEY_STATE, evictedUpTo: 0 }

/** The greatest timestamp that the replicas hold or may have evicted. A write must exceed it to win on all of them. */
export function latestKnown({ keyState, evictedUpTo }: KnownKeyState): HybridTime {
  return Math.max(greatestTimestamp(keyState.versions), evictedUpTo)
}

/** Whether a write above `timestamp` would exceed the clock bound at a replica that does not store `timestamp`. */
export function isInFuture({ clock, hybrid, clockBoundMs }: TimestampDeps, timestamp: HybridTime): boolean {
  const wallMs = clock.now()
  return timestampAfter(timestamp) > hybridFromMs(wallMs + clockBoundMs) && timestamp > hybrid.read(wallMs)
}

/**
 * The refusal of an attempt that can get no timestamp within its fence. It has the node's time, from which the client
 * places its next fence or times its retry. `follows` is the timestamp that the attempt would have had to exceed.
 */
export function outsideFence(
  { clock, hybrid }: TimestampDeps,
  plan: KeyPlan,
  outcome: 'not-applied' | 'unknown',
  follows: HybridTime = 0,
): Failure {
  const now = hybrid.read(clock.now())
  const isKeyAhead = follows > now
  return { type: 'outside-fence', nowMs: msFromHybrid(now), isKeyAhead, outcome, ...emptyResult(plan, plan.w) }
}

export interface PreparedContext {
  /** The context to write under. */
  readonly context: CausalContext
  readonly predecessor: KeyState | undefined
  /** The write omits a token tombstone that no replica reported, so a duplicate of the replaced write may survive. */
  readonly mayLeaveDuplicate: boolean
}

/** Prepares a write under a context whose timestamp is in the future. */
export async function followFutureContext(
  deps: TimestampDeps,
  plan: KeyPlan,
  context: CausalContext,
): Promise<PreparedContext> {
  const { found, includesContext } = await readCurrent(deps, plan, context.seen, null)
  const known = found.type === 'read' ? found : NOTHING_KNOWN
  const predecessor = await replicateIfInFuture(deps, plan, known)
  const isLww = policyOf(plan.settings).ordersByTimestamp
  const stored = latestKnown(known)
  // In `lww`, a lower timestamp would lose to a version that the client saw and this read missed, so keep the context.
  if (stored < context.timestamp && isLww && !includesContext) return { context, predecessor, mayLeaveDuplicate: false }
  // If the context's timestamp is greater than the stored one, its version is purged or will be superseded by dot, so
  // the write need not be later. The write must not carry a token tombstone that is later than itself, or it and
  // another attempt could remove each other.
  const tokenTombstones = context.tokenTombstones.filter(({ timestamp }) => timestamp <= stored)
  const isRetired = ({ id }: TokenTombstone): boolean =>
    known.keyState.tokenTombstones.some((held) => held.id === id && held.supersedesDuplicates)
  const mayLeaveDuplicate = !isLww && context.tokenTombstones.some((one) => one.timestamp > stored && !isRetired(one))
  return { context: { seen: context.seen, timestamp: stored, tokenTombstones }, predecessor, mayLeaveDuplicate }
}

/**
 * Replicates the latest known version if its timestamp is in the future, and returns the replicated state. This is best
 * effort and uses at most half of the remaining time. If it fails, the write that follows is refused.
 */
export async function replicateIfInFuture(
  deps: TimestampDeps,
  plan: KeyPlan,
  known: KnownKeyState,
): Promise<KeyState | undefined> {
  const timestamp = latestKnown(known)
  if (!isInFuture(deps, timestamp)) return undefined
  const started = { plan: { ...plan, deadlineAt: halfway(deps, plan) }, explanation: null }
  const held = known.keyState.versions.toSorted(compareByTimestamp).at(-1)
  if (held?.timestamp === timestamp) {
    await write(deps, started, { version: held, keyState: known.keyState, intent: 'repair' })
    return known.keyState
  }
  // The timestamp comes from an eviction mark, so replicate it as a tombstone, which hides only what the mark does.
  const dot = deps.dotAllocator.next(plan.name.partition)
  const version: Version = { dot, timestamp, expiresAtMs: null, token: null, content: null }
  const keyState = writeKeyState(version, DotSet.empty(), [])
  const { result } = await write(deps, started, { version, keyState, intent: 'repair' })
  if (!isNotApplied(result)) return keyState
  deps.dotAllocator.abandon(plan.name.partition, dot)
  return undefined
}

/** The union of what the replicas that were asked know. */
export interface OrderCheck extends KnownKeyState {
  /** Enough complete primaries answered to overlap the quorum of every earlier strict write. */
  readonly isConclusive: boolean
}

/** Whether the round alone proves that no earlier write supersedes its `lww` write. True for nearly every write. */
export function isProvenLatest(plan: KeyPlan, { written }: WriteRoundResult): boolean {
  if (written.some(({ refused }) => refused.length > 0)) return false
  return written.every(knowsEarlierWrites) || witnessesOf(plan, written).size >= witnessesNeeded(plan)
}

/**
 * Finds the versions that may supersede an `lww` write, by reading the replicas that rejected it. A bootstrapping or
 * resyncing replica accepts a write without knowing the earlier ones, so the remaining primaries are asked too if too
 * few others have answered.
 */
export async function checkOrder(
  deps: TimestampDeps,
  plan: KeyPlan,
  { written }: WriteRoundResult,
): Promise<OrderCheck> {
  const witnesses = witnessesOf(plan, written)
  const needed = witnessesNeeded(plan)
  const answered: Answered[] = []
  const ask = async (members: readonly string[]): Promise<void> => {
    for (const [member, answer] of await readEach(deps, plan, members)) {
      if (answer.type !== 'answered') continue
      answered.push(answer)
      if (knowsEarlierWrites(answer) && plan.primaries.includes(member)) witnesses.add(member)
    }
  }
  await ask(written.filter(({ refused }) => refused.length > 0).map(({ member }) => member))
  // Eviction marks differ between replicas, and each evicts a write that is not above its mark, so ask them all.
  if (witnesses.size < needed || knownTo(answered).evictedUpTo > 0)
    await ask(plan.primaries.filter((member) => !witnesses.has(member)))
  return { ...knownTo(answered), isConclusive: witnesses.size >= needed }
}

function knowsEarlierWrites({ bootstrapping, resyncing }: Pick<Written, 'bootstrapping' | 'resyncing'>): boolean {
  return !bootstrapping && !resyncing
}

/** The complete primaries that accepted the write as their latest version. */
function witnessesOf(plan: KeyPlan, written: WriteRoundResult['written']): Set<string> {
  const accepted = written.filter(
    (one) => knowsEarlierWrites(one) && one.refused.length === 0 && plan.primaries.includes(one.member),
  )
  return new Set(accepted.map(({ member }) => member))
}

/**
 * How many primaries must confirm the order of a write. Any set of this many primaries includes one that holds each
 * strict write. The number is capped at the write's own W.
 */
function witnessesNeeded({ n, w, bucketR, bucketW }: KeyPlan): number {
  return Math.min(w, n - strictPrimariesNeeded(n, bucketR, bucketW) + 1)
}

function halfway({ clock }: TimestampDeps, { deadlineAt }: KeyPlan): number {
  const now = clock.monotonic()
  return now + Math.max(0, deadlineAt - now) / 2
}

// Turns a client's PUT or DELETE into a version and writes it: allocates the dot, chooses the timestamp and the expiry,
// and sends the version to a quorum.
//
// In a `siblings` bucket that is all. In an `lww` bucket the greatest timestamp wins, so a new write can lose to an
// earlier one whose coordinator's clock was ahead. The write is then *reissued*: written once more, with a new dot and
// a timestamp above the winner's (`timestamps.ts`).

import { areDuplicateAttempts, isRetryOf, tokenTombstonesOf, tokenUseOf } from '../../../core/at-most-once/attempts.ts'
import { writtenAt } from '../../../core/causality/backdating.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../../core/causality/context-token.ts'
import { sameDot } from '../../../core/causality/dot.ts'
import { type HybridTime, msFromHybrid, timestampAfter } from '../../../core/causality/hybrid-clock.ts'
import { type AttemptToken, contextTimestampOf } from '../../../core/at-most-once/tokens.ts'
import { compareByTimestamp, type Content, type Version } from '../../../core/causality/version.ts'
import { holds, type KeyState, writeKeyState } from '../../../core/causality/key-state.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { PartitionId } from '../../../core/ring/partition.ts'
import { answerContext, emptyResult, fits, isSmall, shown } from '../answers.ts'
import { invariant } from '../../../errors.ts'
import type { Failure, PutOptions } from '../operations.ts'
import { defaultLifetimeMs, type KeyPlan } from '../plan.ts'
import type { KnownKeyState } from '../read/read-primaries.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import {
  checkOrder,
  followFutureContext,
  isInFuture,
  isProvenLatest,
  latestKnown,
  outsideFence,
  type PreparedContext,
  replicateIfInFuture,
  type TimestampDeps,
} from './timestamps.ts'
import type { DeliveryOrder } from './write-round.ts'
import { withUnknownOutcome } from '../write-result.ts'
import { type WriteAttempt, type StartedRequest, write, type QuorumWriteResult } from './quorum-write.ts'

/** The turn of a conditional write, as far as its version needs it (`at-most-once/turn-write.ts`). */
export interface VersionTurn extends DeliveryOrder {
  /** The least timestamp that the version may have. */
  readonly timestamp: HybridTime
  /** Cancels the conditional writes in whose place this one has passed. Returns null if there are none. */
  cancelOthers(plan: KeyPlan, passed: WriteAttempt, read: ReadResult): Promise<void> | null
}

/** A write before it has a dot and a timestamp. */
export interface VersionDraft {
  /** Null for a tombstone. */
  readonly content: Content | null
  /** The versions that the write supersedes. */
  readonly context: CausalContext
  /** Identifies the attempts of one write. It comes from an idempotency key or a fence, or is null. */
  readonly token: AttemptToken | null
  /** When the request arrived. This time orders the write, however long its preliminary read took. */
  readonly arrivedAt: HybridTime
  /** The write is refused if it needs a greater timestamp than this (`at-most-once/fence.ts`). */
  readonly timestampMax: HybridTime
  /** Null: the version never expires. */
  readonly lifetimeMs: number | null
  /** The read that preceded the write, if there was one. */
  readonly read: ReadResult | null
  /** Set for a conditional write. Its timestamp follows from its turn and its read alone, and it is never reissued. */
  readonly inTurn?: VersionTurn | undefined
  /** The timestamp of a backdated write (`after-context.ts`), which is never reissued either. */
  readonly backdatedTo?: HybridTime
}

export interface WrittenVersion extends QuorumWriteResult {
  /** The last attempt that was sent, and the context that it was written under. */
  readonly attempt: WriteAttempt
  readonly context: CausalContext
  /**
   * Whether a strict receipt is ruled out, whichever replicas acknowledged the write. It is if an earlier strict write
   * may have a greater timestamp, or if this write may not supersede every version that it should.
   */
  readonly isUnproven: boolean
}

/** The last instant that a `Date` can represent. */
const EXPIRES_AT_MAX_MS = 8_640_000_000_000_000
/** A write that took longer than this is reissued only if a timestamp in the future superseded it. */
const REISSUE_MS_MAX = 1000

/** Writes the draft as a new version, whose timestamp follows those of the versions that it supersedes. */
export function writeNewVersion(
  deps: TimestampDeps,
  started: StartedRequest,
  draft: VersionDraft,
): Promise<WrittenVersion | Failure> {
  const { plan } = started
  const { read } = draft
  const isLww = policyOf(plan.settings).ordersByTimestamp
  const context = isLww && read ? withTimestampAtLeast(draft.context, latestKnown(read)) : draft.context
  const isFuture = context !== EMPTY_CONTEXT && isInFuture(deps, latestTimestampIn(context))
  if (!isFuture) return allocateAndWrite(deps, started, draft, context, null)
  // A clock was ahead, so the context's timestamp is in the future. A replica accepts a write above a future timestamp
  // only if it already stores that timestamp, so the version that carries it is replicated first.
  return followFutureContext(deps, plan, context).then((skew) =>
    allocateAndWrite(deps, started, draft, skew.context, skew),
  )
}

/**
 * Creates the version and writes it to a quorum. `context` is the draft's, with its timestamp adjusted for `lww` or for
 * clock skew. `skew` is null unless that timestamp was in the future.
 */
function allocateAndWrite(
  deps: TimestampDeps,
  started: StartedRequest,
  draft: VersionDraft,
  context: CausalContext,
  skew: PreparedContext | null,
): Promise<WrittenVersion | Failure> {
  const { plan } = started
  const { name, settings } = plan
  const { read } = draft

  // 1. Make the version. Refuse it if it is too late for its fence, or if its context would be too large to return.
  const attempt = allocate(deps, name.partition, draft, context, skew?.predecessor)
  if (attempt === null) return Promise.resolve(outsideFence(deps, plan, 'not-applied', context.timestamp))
  if (isTooLargeWith(context, attempt.version)) {
    deps.dotAllocator.abandon(name.partition, attempt.version.dot)
    return Promise.resolve({ type: 'context-too-large', ...emptyResult(plan, plan.w) })
  }

  // 2. Write it to W replicas.
  const sentAt = deps.clock.monotonic()
  return write(deps, started, attempt).then(({ result, effectivePlan, hadLiveValue }) => {
    const written = { result, effectivePlan, hadLiveValue, attempt, context, isUnproven: mayLackVersion(read, skew) }

    // 3. Cancel the conditional writes in whose place this one has passed.
    const isMet = result.verdict.state === 'met'
    const cancelling = isMet && read ? draft.inTurn?.cancelOthers(effectivePlan, attempt, read) : null
    if (cancelling) return cancelling.then(() => written)

    // 4. In `lww`, make sure that no earlier write has a greater timestamp.
    if (orderOfWrite(settings, written, read, skew) !== 'may-be-superseded') return written
    if (draft.inTurn) return { ...written, isUnproven: true }
    if (draft.backdatedTo !== undefined) return { ...written, isUnproven: true }
    return reissueIfSuperseded(deps, { ...started, plan: effectivePlan }, draft, written, sentAt)
  })
}

function isTooLargeWith(context: CausalContext, version: Version): boolean {
  return !isSmall(context) && !fits(answerContext(context, version, null))
}

/** Whether the write's context may lack a version that the write should supersede. */
function mayLackVersion(read: ReadResult | null, skew: PreparedContext | null): boolean {
  return read?.mayMissWrites === true || skew?.mayLeaveDuplicate === true
}

/**
 * Decides, from the replies so far, whether an earlier write may have a greater timestamp than this one. Only
 * `may-be-superseded` needs a further check. `unordered` means that the bucket does not order writes by timestamp.
 */
export function orderOfWrite(
  settings: KeyPlan['settings'],
  { result, effectivePlan }: QuorumWriteResult,
  read: ReadResult | null,
  skew: PreparedContext | null,
): 'unordered' | 'failed' | 'follows-strict-read' | 'proven-latest' | 'may-be-superseded' {
  if (!policyOf(settings).ordersByTimestamp) return 'unordered'
  if (result.verdict.state === 'failed') return 'failed'
  // A strict read saw every earlier strict write, and the timestamp is above them unless it was adjusted for skew.
  if (read?.guarantee === 'strict' && skew === null) return 'follows-strict-read'
  return isProvenLatest(effectivePlan, result) ? 'proven-latest' : 'may-be-superseded'
}

/**
 * Gives the draft its dot, timestamp and expiry. The version supersedes what `context` has seen. Returns null if its
 * timestamp would exceed `timestampMax`.
 */
function allocate(
  deps: TimestampDeps,
  partition: PartitionId,
  draft: VersionDraft,
  context: CausalContext,
  predecessor: KeyState | undefined,
): WriteAttempt | null {
  const { content, token } = draft
  const timestamp = timestampOf(deps, draft, context)
  if (timestamp > draft.timestampMax) return null
  const dot = deps.dotAllocator.next(partition)
  let version: Version = { dot, timestamp, expiresAtMs: expiryOf(draft), token, content }
  if (draft.backdatedTo !== undefined) version = writtenAt(version, msFromHybrid(draft.arrivedAt))
  const keyState = writeKeyState(version, context.seen, context.tokenTombstones)
  return { version, keyState, intent: 'client', predecessor, inTurn: draft.inTurn }
}

/** The write's timestamp: its arrival time, or a later time if needed to follow the versions that it supersedes. */
function timestampOf(deps: TimestampDeps, draft: VersionDraft, context: CausalContext): HybridTime {
  const { clock, clockBoundMs, hybrid } = deps
  const { arrivedAt, token, read, inTurn, backdatedTo } = draft
  // A context's future timestamp has been lowered if no replica holds its version any more.
  if (backdatedTo !== undefined) return Math.min(backdatedTo, timestampAfter(context.timestamp))
  if (inTurn && read) return Math.max(inTurn.timestamp, timestampAfter(latestKnown(read)))
  const isLater = arrivedAt >= timestampAfter(Math.max(context.timestamp, token ? contextTimestampOf(token) : 0))
  return isLater ? arrivedAt : hybrid.tick(clock.now(), context.timestamp, clockBoundMs)
}

/** The expiry time. The lifetime counts from the arrival, not from the timestamp, which may be far in the future. */
function expiryOf({ arrivedAt, lifetimeMs }: VersionDraft): number | null {
  return lifetimeMs === null ? null : Math.min(EXPIRES_AT_MAX_MS, Math.ceil(msFromHybrid(arrivedAt) + lifetimeMs))
}

/** The lifetime that the request or its bucket gives a version, in milliseconds. Null if it never expires. */
export function lifetimeOf(
  { random }: TimestampDeps,
  settings: KeyPlan['settings'],
  { ttlMs, expiresAtMs }: Pick<PutOptions, 'ttlMs' | 'expiresAtMs'>,
  arrivedAt: HybridTime,
): number | null {
  if (expiresAtMs !== undefined) return expiresAtMs - msFromHybrid(arrivedAt)
  return ttlMs === undefined ? defaultLifetimeMs(settings, random) : ttlMs
}

/** The expiry of the key, which is that of its longest-lived value. Null if it has no value. */
export function expiryFoundBy(read: ReadResult): Pick<PutOptions, 'ttlMs' | 'expiresAtMs'> | null {
  const expiries = shown(read).map(({ expiresAtMs }) => expiresAtMs ?? Infinity)
  if (expiries.length === 0) return null
  return expiries.includes(Infinity) ? { ttlMs: null } : { expiresAtMs: Math.max(...expiries) }
}

/**
 * Replicates an earlier attempt of an idempotent write to a quorum. In `lww`, the receipt is strict only if that
 * attempt is still the latest version. Otherwise no replica can tell whether a later write has overwritten it, or
 * whether it lost to an earlier write's greater timestamp and was never reissued.
 */
export async function writeAgain(
  deps: TimestampDeps,
  started: StartedRequest,
  attempt: WriteAttempt,
  context: CausalContext,
): Promise<WrittenVersion> {
  invariant(attempt.intent === 'repair', 'an earlier attempt is resent as a repair, so its dot is never abandoned')
  const again = await write(deps, started, attempt)
  const isLatest =
    holds(attempt.keyState.versions, attempt.version.dot) && isProvenLatest(again.effectivePlan, again.result)
  return { ...again, attempt, context, isUnproven: policyOf(started.plan.settings).ordersByTimestamp && !isLatest }
}

/** Checks whether a greater timestamp has superseded the `lww` write, and if so, writes it once more above that one. */
async function reissueIfSuperseded(
  deps: TimestampDeps,
  started: StartedRequest,
  draft: VersionDraft,
  first: WrittenVersion,
  sentAt: number,
): Promise<WrittenVersion | Failure> {
  const { plan } = started
  const { version, keyState: sent } = first.attempt
  const known = await checkOrder(deps, plan, first.result)
  const { keyState, isConclusive } = known
  const isUnproven = first.isUnproven || !isConclusive
  if (!isSuperseded(first, known)) return { ...first, isUnproven }
  // The client has sent this write twice. The other attempt may have been acknowledged and then overwritten, so
  // reissuing this one could undo a later write.
  if (hasOtherAttempt(keyState, version)) {
    const winner = keyState.versions.find((other) => areDuplicateAttempts(other, version))
    if (winner === undefined) return { ...first, isUnproven: true }
    // The winning attempt may be on a single replica, so replicate it to a quorum.
    const again = await writeAgain(deps, started, { version: winner, keyState, intent: 'repair' }, first.context)
    return { ...again, hadLiveValue: first.hadLiveValue }
  }
  const predecessor = await replicateIfInFuture(deps, plan, known)
  // If the write was slow or this process paused, the write or its retry may have been read and overwritten meanwhile.
  // Reissuing the write would then apply it twice.
  const isSlow = deps.clock.monotonic() - sentAt > REISSUE_MS_MAX && !isInFuture(deps, latestKnown(known))
  if (isSlow || deps.pauses.endedSince(sentAt)) return { ...first, isUnproven: true }
  // The second attempt supersedes the first, wherever that was stored.
  const context = withTimestampAtLeast(
    { ...first.context, seen: sent.seen },
    Math.max(version.timestamp, latestKnown(known)),
  )
  const attempt = allocate(deps, plan.name.partition, draft, context, predecessor)
  if (attempt === null) return outsideFence(deps, plan, 'unknown', context.timestamp)
  const { result, effectivePlan } = await write(deps, started, attempt)
  // The first attempt was stored, so a failure of the second does not mean that nothing was applied.
  return {
    result: result.verdict.state === 'failed' ? withUnknownOutcome(result) : result,
    effectivePlan,
    hadLiveValue: first.hadLiveValue,
    attempt,
    context,
    isUnproven,
  }
}

/** Whether a replica has rejected the write, holds a later version, or may have evicted one. */
function isSuperseded({ attempt: { version }, result }: WrittenVersion, known: KnownKeyState): boolean {
  if (result.written.some(({ refused }) => refused.length > 0)) return true
  if (known.keyState.versions.some((other) => compareByTimestamp(other, version) > 0)) return true
  return known.evictedUpTo >= version.timestamp
}

/**
 * The greatest timestamp in the context. A token tombstone outlives the purge of its version, so it can be later than
 * every version that the context has seen.
 */
function latestTimestampIn({ timestamp, tokenTombstones }: CausalContext): HybridTime {
  return tokenTombstones.reduce((latest, tombstone) => Math.max(latest, tombstone.timestamp), timestamp)
}

/** Whether the key state has a version or token tombstone of another attempt of the same idempotent write. */
function hasOtherAttempt({ versions, tokenTombstones }: KeyState, version: Version): boolean {
  const use = tokenUseOf(version)
  if (use === null) return false
  const uses = [...tokenTombstonesOf(versions, false), ...tokenTombstones]
  return uses.some((other) => isRetryOf(use, other) && !sameDot(other.dot, version.dot))
}

function withTimestampAtLeast(context: CausalContext, timestamp: HybridTime): CausalContext {
  return timestamp > context.timestamp ? { ...context, timestamp } : context
}

// The read that precedes a PUT with `latest`, a precondition or an idempotency key. It yields the PUT's base: either
// the context that the new version supersedes, or an earlier attempt of the same write.
//
// Invariant: an attempt never supersedes another attempt of the same write.

import {
  TOKEN_TOMBSTONES_MAX,
  type TokenTombstone,
  tokenExpiry,
  isRetryOf,
  tokenUseOf,
  writesOf,
} from '../../core/causality/attempts.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import type { IdempotencyToken, AttemptToken, Version } from '../../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../../core/causality/key-state.ts'
import { entityTag } from '../../core/causality/key-state-digest.ts'
import { contextOf, preconditionFails, readReceipt, shown } from './answers.ts'
import type { ExpiryRecorder } from './expiry-recorder.ts'
import type { Explanation } from './explanation.ts'
import { heldSince, type HeldUpDeps, heldUpRefusal, mayRepeat, reread } from './held-up.ts'
import type { RequestsInFlight } from './fast-path.ts'
import type { Failure, Precondition, RetryOptions } from './operations.ts'
import { baseReadPlan, byPrimaries, withHalfTimeout, type KeyPlan } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import { type ReadUnderSettings, readUnderCurrentSettings, type ReadingDeps, type ReadResult } from './reading.ts'
import type { ReadAnswer } from './replica-answers.ts'
import type { WriteAttempt, StartedRequest } from './writing.ts'

export interface Base {
  /** Holds the plan under which the base was read. The write uses the same plan. */
  readonly started: StartedRequest
  readonly context: CausalContext
  /** An earlier attempt of this write, if one was found. It only needs to be replicated to a quorum. */
  readonly attempt: WriteAttempt | null
  readonly token: AttemptToken | null
  /** Null if the key was not read first. */
  readonly read: ReadResult | null
}

export interface BaseRequest {
  readonly given: CausalContext | 'latest' | undefined
  readonly precondition: Precondition | undefined
  readonly idempotencyToken: IdempotencyToken | null
  readonly retry: RetryOptions
  readonly inFlight?: RequestsInFlight<ReadAnswer> | null
}

export async function readBase(
  deps: HeldUpDeps,
  started: StartedRequest,
  request: BaseRequest,
  reach: QuorumReachability,
  expiries: Pick<ExpiryRecorder, 'record'>,
): Promise<Base | Failure> {
  const { idempotencyToken, retry } = request
  const base = await findBase(deps, started, request, reach, expiries)
  if (idempotencyToken === null || 'type' in base || base.attempt || heldSince(deps.pauses, retry) === null) return base
  const { plan } = base.started
  const fresh = await reread(deps, reach, plan, [retry])
  const keyState = fresh?.found.keyState ?? EMPTY_KEY_STATE
  const made = attemptOf(keyState, { ...idempotencyToken, timestamp: deps.hybrid.read(deps.clock.now()) })
  if (fresh && made === 'mismatch') return { type: 'idempotency-mismatch', receipt: readReceipt(plan, fresh.found) }
  if (made && made !== 'mismatch')
    return baseForRetry(base.started, keyState, made, typeof request.given === 'object' ? request.given : EMPTY_CONTEXT)
  const timesMs = keyState.tokenTombstones.map(({ timestamp }) => msFromHybrid(timestamp))
  const window = { timesMs, lengthMax: TOKEN_TOMBSTONES_MAX, endsWithValue: false }
  return mayRepeat(deps, plan, retry, fresh, () => window) ? heldUpRefusal(plan) : base
}

async function findBase(
  deps: ReadingDeps,
  { plan: first, explanation }: StartedRequest,
  { given, precondition, idempotencyToken, inFlight }: BaseRequest,
  reach: QuorumReachability,
  expiries: Pick<ExpiryRecorder, 'record'>,
): Promise<Base | Failure> {
  const context = given === 'latest' || given === undefined ? EMPTY_CONTEXT : given
  const asked = idempotencyToken && { ...idempotencyToken, timestamp: deps.hybrid.read(deps.clock.now()) }
  const mustRead = given === 'latest' || precondition !== undefined
  // To find an earlier attempt, the read must reach replicas that know everything in the client's context.
  const mustInclude = asked && !mustRead && !context.seen.isEmpty ? context.seen : null
  // If the client's context shows an earlier attempt of this write, the read must succeed before another attempt is
  // made.
  const isRetry = asked !== null && context.tokenTombstones.some((seen) => isRetryOf(asked, seen))
  const isNeeded = mustRead || isRetry
  const question = (plan: KeyPlan): KeyPlan => baseReadPlan(mustRead ? byPrimaries(plan) : plan, deps.clock.monotonic())
  const { plan, found } = isNeeded
    ? await readUnderCurrentSettings(deps, reach, first, question, mustInclude, explanation, inFlight)
    : await readCurrent(deps, reach, first, mustInclude, explanation)
  const started = { plan, explanation }
  if (found.type !== 'read')
    return isNeeded ? maybeApplied(found, asked) : baseForNewAttempt(started, context, idempotencyToken, null)
  const { keyState } = found
  const diagnostics = (read: ReadResult): Pick<Failure, 'receipt' | 'explain'> => ({
    receipt: readReceipt(plan, read),
    ...(explanation && { explain: explanation.entries }),
  })
  const made = asked && attemptOf(keyState, asked)
  if (made === 'mismatch') return { type: 'idempotency-mismatch', ...diagnostics(found) }
  if (made) return baseForRetry(started, keyState, made, context)
  const versions = shown(found)
  if (preconditionFails(precondition, versions, keyState.versions)) {
    const etag = versions.length ? entityTag(versions) : null
    return { type: 'precondition-failed', etag, ...diagnostics(await expiries.record(plan, found)) }
  }
  return baseForNewAttempt(started, mustRead ? contextOf(keyState) : context, idempotencyToken, found)
}

/** An idempotent write may have an earlier attempt that the failed read could not find, so its outcome is `unknown`. */
function maybeApplied(failure: Failure, asked: Asked | null): Failure {
  return asked !== null && failure.type === 'quorum-not-met' ? { ...failure, outcome: 'unknown' } : failure
}

/**
 * A best-effort read that lowers its requirements step by step, because any one replica may know of an earlier attempt.
 * If it fails, the write still proceeds: replicas deduplicate attempts by their idempotency token.
 */
export async function readCurrent(
  deps: ReadingDeps,
  reach: QuorumReachability,
  first: KeyPlan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
): Promise<ReadUnderSettings & { readonly includesContext: boolean }> {
  // Wait for the links that the write needs anyway, but not for a read quorum.
  await reach.enoughToWrite(first)
  const question = (plan: KeyPlan): KeyPlan => withHalfTimeout(plan, deps.clock.monotonic())
  let diagnostics = await readUnderCurrentSettings(deps, null, first, question, mustInclude, explanation)
  if (diagnostics.found.type === 'read') return { ...diagnostics, includesContext: true }
  if (diagnostics.found.type === 'context-not-reached')
    diagnostics = await readUnderCurrentSettings(deps, null, diagnostics.plan, question, null, explanation)
  // Try all reachable replicas, then any single one. Each try may use half of the remaining time, so there are only
  // two.
  const most = reach.count(byPrimaries(diagnostics.plan), diagnostics.plan.r - 1)
  for (const r of new Set([Math.max(1, most), 1]))
    if (diagnostics.found.type !== 'read')
      diagnostics = await readUnderCurrentSettings(
        deps,
        null,
        diagnostics.plan,
        // N may have fallen since `r` was chosen.
        (plan) => ({ ...question(plan), r: Math.min(r, plan.n) }),
        null,
        explanation,
      )
  return { ...diagnostics, includesContext: false }
}

/** The base for a new attempt. Its token records what the read found, however few replicas answered. */
function baseForNewAttempt(
  started: StartedRequest,
  context: CausalContext,
  idempotencyToken: IdempotencyToken | null,
  read: ReadResult | null,
): Base {
  const token = idempotencyToken && {
    ...idempotencyToken,
    contextTimestamp: Math.max(
      context.timestamp,
      earlierUseExpiry(read?.keyState ?? EMPTY_KEY_STATE, idempotencyToken),
    ),
    replaces: read !== null && shown(read).length > 0,
  }
  return { started, context, attempt: null, token, read }
}

/** The base for a retry whose earlier attempt `made` was found. */
function baseForRetry(started: StartedRequest, keyState: KeyState, made: Version, context: CausalContext): Base {
  // The key state may not list the dot of a purged version, which remains only in the partition clocks.
  const seen = keyState.seen.clone()
  seen.add(made.dot)
  const attempt: WriteAttempt = { version: made, keyState: { ...keyState, seen }, intent: 'repair' }
  return { started, context, attempt, token: made.token, read: null }
}

interface Asked extends IdempotencyToken {
  readonly timestamp: HybridTime
}

/**
 * Finds an earlier attempt of this write: the earliest one that is still stored, or else the token tombstone of the
 * earliest one that was superseded or expired. Returns 'mismatch' if the idempotency key was used with a different
 * body.
 */
function attemptOf(keyState: KeyState, asked: Asked): Version | 'mismatch' | null {
  const isAttempt = (used: Asked | null): boolean => used !== null && isRetryOf(asked, used)
  const living = writesOf(keyState.versions).flatMap(({ write, attempts }) =>
    attempts.map((attempt) => ({ ...attempt, expiresAtMs: write.expiresAtMs })),
  )
  const duplicates = living
    .filter((version) => isAttempt(tokenUseOf(version)))
    .sort((a, b) => a.timestamp - b.timestamp)
  const dead = keyState.tokenTombstones.filter(isAttempt).sort((a, b) => a.timestamp - b.timestamp)
  if (duplicates.length + dead.length === 0) return null
  const duplicate = duplicates.find(({ token }) => token?.fingerprint === asked.fingerprint)
  const remains = dead.find(({ fingerprint }) => fingerprint === asked.fingerprint)
  return duplicate ?? (remains ? versionFromTombstone(remains) : 'mismatch')
}

/**
 * When the last earlier use of this idempotency key expires. A token with this context timestamp is not confused with
 * those writes' attempts.
 */
function earlierUseExpiry({ versions, tokenTombstones }: KeyState, { id }: IdempotencyToken): HybridTime {
  const earlier = [...versions.map(tokenUseOf), ...tokenTombstones].filter((used) => used?.id === id)
  return Math.max(0, ...earlier.map((used) => (used ? tokenExpiry(used) : 0)))
}

/** Reconstructs a version, without its content, from its token tombstone. */
function versionFromTombstone({ id, fingerprint, replaces, dot, timestamp }: TokenTombstone): Version {
  return { dot, timestamp, expiresAtMs: null, token: { id, fingerprint, contextTimestamp: 0, replaces }, content: null }
}

// Finds the base of a PUT: either the context that the new version supersedes, or an earlier attempt of the same write.
// The key is read for that if the PUT has a precondition, may repeat an earlier attempt, is for a full bucket, or has
// `latest`, which asks to supersede whatever the key holds. A conditional DELETE finds its base in the same way.
//
// Invariant: an attempt never supersedes another attempt of the same write, unless that one is the first of a fenced write.

import { isRetryOf } from '../../../core/at-most-once/attempts.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../../core/causality/context-token.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import { earlierAttemptIn } from '../../../core/at-most-once/earlier-attempts.ts'
import { entityTag } from '../../../core/causality/key-state-digest.ts'
import { EMPTY_KEY_STATE } from '../../../core/causality/key-state.ts'
import { type AttemptToken, type TokenUse, useOf, type WriteToken } from '../../../core/at-most-once/tokens.ts'
import type { Version } from '../../../core/causality/version.ts'
import { growsTooMuch } from '../../../core/quota.ts'
import { contextOf, preconditionFails, readReceipt, shown } from '../answers.ts'
import { diagnosticsOf } from '../explanation.ts'
import type { Failure, PutOptions } from '../operations.ts'
import { baseReadPlan, byPrimaries, type KeyPlan } from '../plan.ts'
import type { ReadingDeps, ReadResult, ReadUnderSettings } from '../read/quorum-read.ts'
import { readBeforeWrite, readCurrent, type ReadInTurn } from '../read/read-before-write.ts'
import type { ExpiryRecorder } from '../write/expiry-recorder.ts'
import { growthByPut } from '../write/key-growth.ts'
import { heldSince, type HeldUpDeps, heldUpRefusal, mayRepeat, reread, tokenWindowOf } from './paused-writes.ts'
import type { StartedRequest, WriteAttempt } from '../write/quorum-write.ts'
import { attemptTokenOf, firstTokenOf, retryTokenOf, type TokenedWrite, type WriteOptions } from './write-tokens.ts'

export interface PutBase {
  /** Holds the plan under which the base was read. The write uses the same plan. */
  readonly started: StartedRequest
  readonly context: CausalContext
  /** An earlier attempt of this write, if one was found. It only needs to be replicated to a quorum. */
  readonly attempt: WriteAttempt | null
  readonly token: AttemptToken | null
  /** Null if the key was not read first. */
  readonly read: ReadResult | null
}

/** The turn of a conditional write, as far as its base needs it. */
export interface BaseTurn extends ReadInTurn {
  /** An earlier attempt with a brief token that one of the replicas remembers. It has no content. */
  readonly rememberedAttempt: Version | null
}

interface BaseRequest extends TokenedWrite {
  readonly turn?: BaseTurn
}

/** The base of a PUT that supersedes what the client's context has seen, or null if the key must be read first. */
export function givenBase(started: StartedRequest, options: PutOptions): PutBase | null {
  const { context = EMPTY_CONTEXT, precondition, idempotencyKey } = options
  const mayBeRetry = idempotencyKey !== undefined || retryTokenOf(started.plan, options) !== null
  if (context === 'latest' || precondition !== undefined || mayBeRetry || isBucketFull(options)) return null
  // The timestamp of a backdated write depends on whether the value that it replaces can expire.
  if (options.timestamp !== undefined) return null
  return { started, context, attempt: null, token: firstTokenOf(started.plan, options), read: null }
}

/** Reads the key to find the base. A write that a pause may have delayed reads it twice (`paused-writes.ts`). */
export async function readBase(
  deps: HeldUpDeps,
  started: StartedRequest,
  request: BaseRequest,
  expiries: Pick<ExpiryRecorder, 'record'>,
): Promise<PutBase | Failure> {
  const { options, token } = request
  const base = await findBase(deps, started, request, expiries)
  if ('type' in base || base.attempt !== null) return base
  if (token === null || heldSince(deps.pauses, options) === null) return base

  // The client may have retried the write elsewhere meanwhile.
  const { plan } = base.started
  const fresh = await reread(deps, plan, [options])
  const keyState = fresh?.found.keyState ?? EMPTY_KEY_STATE
  const earlier = earlierAttemptIn(keyState, usedNow(deps, token))
  if (fresh && earlier) return baseForRetry(base.started, options, fresh.found, earlier)
  const window = tokenWindowOf(keyState, token, deps.clock.now())
  return mayRepeat(deps, plan, options, fresh, () => window) ? heldUpRefusal(plan) : base
}

async function findBase(
  deps: ReadingDeps,
  first: StartedRequest,
  request: BaseRequest,
  expiries: Pick<ExpiryRecorder, 'record'>,
): Promise<PutBase | Failure> {
  const { options, token, turn } = request
  const { explanation } = first
  const asked = token && usedNow(deps, token)

  // 1. Read the key.
  const needs = readNeedsOf(options, asked)
  const { plan, found } = await readKey(deps, first, needs, turn)
  const started = { plan, explanation }
  if (found.type !== 'read')
    return needs.mustSucceed ? found : baseForNewAttempt(started, request, clientContextOf(options), null)

  // 2. Look for an earlier attempt. That comes before the precondition, which the attempt itself may have made false.
  const earlier = asked && (earlierAttemptIn(found.keyState, asked) ?? turn?.rememberedAttempt)
  if (earlier) return baseForRetry(started, options, found, earlier)

  // 3. Check that the key allows a new attempt.
  const versions = shown(found)
  if (preconditionFails(deps.formats, options.precondition, versions, found.keyState.versions)) {
    const etag = versions.length ? entityTag(versions) : null
    const recorded = await expiries.record(plan, found)
    return { type: 'precondition-failed', etag, ...diagnosticsOf(readReceipt(plan, recorded), explanation) }
  }
  const superseded = supersedesRead(options) ? contextOf(found.keyState) : clientContextOf(options)
  if (exceedsQuota(plan, options, versions, superseded))
    return { type: 'bucket-full', ...diagnosticsOf(readReceipt(plan, found), explanation) }
  return baseForNewAttempt(started, request, superseded, found)
}

/** What a write needs of its read. */
interface ReadNeeds {
  /** Whether the write fails with its read. Otherwise it goes ahead, and the replicas remove duplicate attempts. */
  readonly mustSucceed: boolean
  readonly isByPrimaries: boolean
  /** The dots that the replicas must know, so that they would also know of an earlier attempt. */
  readonly mustInclude: DotSet | null
}

function readNeedsOf(options: WriteOptions, asked: TokenUse | null): ReadNeeds {
  if (supersedesRead(options)) return { mustSucceed: true, isByPrimaries: true, mustInclude: null }
  const { seen, tokenTombstones } = clientContextOf(options)
  const hasSeenEarlierAttempt = asked !== null && tokenTombstones.some((used) => isRetryOf(asked, used))
  return {
    mustSucceed: hasSeenEarlierAttempt || isBucketFull(options),
    isByPrimaries: false,
    mustInclude: asked === null || seen.isEmpty ? null : seen,
  }
}

function readKey(
  deps: ReadingDeps,
  { plan, explanation }: StartedRequest,
  { mustSucceed, isByPrimaries, mustInclude }: ReadNeeds,
  turn: BaseTurn | undefined,
): Promise<ReadUnderSettings> {
  if (!mustSucceed) return readCurrent(deps, plan, mustInclude, explanation)
  const readPlanOf = (current: KeyPlan): KeyPlan =>
    baseReadPlan(isByPrimaries ? byPrimaries(current) : current, deps.clock.monotonic())
  return readBeforeWrite(deps, plan, { waitsForLinks: true, readPlanOf, mustInclude, explanation }, turn)
}

function baseForNewAttempt(
  started: StartedRequest,
  request: BaseRequest,
  context: CausalContext,
  read: ReadResult | null,
): PutBase {
  const token = attemptTokenOf(started.plan, request, context, read, request.turn !== undefined)
  return { started, context, attempt: null, token, read }
}

/** The base of a write whose read has found an earlier use of its token. The write fails if that had another body. */
function baseForRetry(
  started: StartedRequest,
  options: WriteOptions,
  read: ReadResult,
  earlier: Version | 'mismatch',
): PutBase | Failure {
  if (earlier === 'mismatch')
    return { type: 'idempotency-mismatch', ...diagnosticsOf(readReceipt(started.plan, read), started.explanation) }
  const { keyState } = read
  // The key state may not list the dot of a purged version, which remains only in the partition clocks.
  const seen = keyState.seen.clone()
  seen.add(earlier.dot)
  const attempt: WriteAttempt = { version: earlier, keyState: { ...keyState, seen }, intent: 'repair' }
  return { started, context: clientContextOf(options), attempt, token: earlier.token, read }
}

/** Whether the write supersedes what its read finds, instead of the client's context. */
function supersedesRead({ context, precondition }: WriteOptions): boolean {
  return context === 'latest' || precondition !== undefined
}

function isBucketFull({ growthBytesMax }: WriteOptions): boolean {
  return growthBytesMax !== undefined
}

function exceedsQuota(
  plan: KeyPlan,
  options: WriteOptions,
  live: readonly Version[],
  superseded: CausalContext,
): boolean {
  if (options.growthBytesMax === undefined || !('content' in options)) return false
  return growsTooMuch(growthByPut(plan, options, live, superseded), options.growthBytesMax)
}

function clientContextOf({ context }: WriteOptions): CausalContext {
  return context === 'latest' || context === undefined ? EMPTY_CONTEXT : context
}

function usedNow({ hybrid, clock }: ReadingDeps, token: WriteToken): TokenUse {
  return useOf(token, hybrid.read(clock.now()))
}

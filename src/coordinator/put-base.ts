// What a PUT stands on where that must be read first: under `latest`, a precondition or an idempotency key. Decides which context it
// supersedes, or which earlier attempt it already is. Never writes. Invariant: no attempt supersedes another attempt of the same write.

import { type TokenTombstone, tokenExpiry, isRetryOf, tokenUseOf, writesOf } from '../core/causality/attempts.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../core/causality/context-token.ts'
import type { DotSet } from '../core/causality/dot-set.ts'
import type { HybridTime } from '../core/causality/hybrid-clock.ts'
import type { IdempotencyToken, AttemptToken, Version } from '../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../core/causality/key-state.ts'
import { entityTag } from '../core/causality/key-state-digest.ts'
import { contextOf, preconditionFails, readReceipt, shown } from './answers.ts'
import type { ExpiryRecorder } from './expiry-recorder.ts'
import type { Explanation } from './explanation.ts'
import type { Failure, Precondition } from './operations.ts'
import { asBase, byPrimaries, type Plan } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import { type ReadUnderSettings, readUnderCurrentSettings, type ReadingDeps, type ReadResult } from './reading.ts'
import type { Attempt, Started } from './writing.ts'

export interface Base {
  /** With the plan by which the base was read: the write is judged by it too. */
  readonly started: Started
  readonly context: CausalContext
  /** Not null: the write was made before; what remains is to bring it to enough replicas. */
  readonly attempt: Attempt | null
  readonly token: AttemptToken | null
  /** Null if the key was not read first. */
  readonly read: ReadResult | null
}

export interface AskedOf {
  readonly given: CausalContext | 'latest' | undefined
  readonly precondition: Precondition | undefined
  readonly idempotencyToken: IdempotencyToken | null
}

export async function readBase(
  deps: ReadingDeps,
  { plan: first, explanation }: Started,
  { given, precondition, idempotencyToken }: AskedOf,
  reach: QuorumReachability,
  expiries: Pick<ExpiryRecorder, 'record'>,
): Promise<Base | Failure> {
  const context = given === 'latest' || given === undefined ? EMPTY_CONTEXT : given
  const asked = idempotencyToken && { ...idempotencyToken, timestamp: deps.hybrid.read(deps.clock.now()) }
  const mustRead = given === 'latest' || precondition !== undefined
  // Whether the write was made before is known where all is known that its client has seen.
  const mustInclude = asked && !mustRead && !context.seen.isEmpty ? context.seen : null
  // A client that saw an earlier attempt of this very write: what became of it must be known before there is another one.
  const isRetry = asked !== null && context.tokenTombstones.some((seen) => isRetryOf(asked, seen))
  const isNeeded = mustRead || isRetry
  const question = (plan: Plan): Plan => asBase(mustRead ? byPrimaries(plan) : plan, deps.clock.monotonic())
  const { plan, found } = isNeeded
    ? await readUnderCurrentSettings(deps, reach, first, question, mustInclude, explanation)
    : await readCurrent(deps, reach, first, mustInclude, explanation)
  const started = { plan, explanation }
  if (found.type !== 'read')
    return isNeeded ? maybeApplied(found, asked) : baseOver(started, context, idempotencyToken, null)
  const { keyState } = found
  const reported = (read: ReadResult): Pick<Failure, 'receipt' | 'explain'> => ({
    receipt: readReceipt(plan, read),
    ...(explanation && { explain: explanation.entries }),
  })
  const made = asked && attemptOf(keyState, asked)
  if (made === 'mismatch') return { type: 'idempotency-mismatch', ...reported(found) }
  if (made) return baseBefore(started, keyState, made, context)
  const versions = shown(found)
  if (preconditionFails(precondition, versions, keyState.versions)) {
    const etag = versions.length ? entityTag(versions) : null
    return { type: 'precondition-failed', etag, ...reported(await expiries.record(plan, found)) }
  }
  return baseOver(started, mustRead ? contextOf(keyState) : context, idempotencyToken, found)
}

/** A retry is the same write: of that nobody may say that it was not applied who does not know what became of the first attempt. */
function maybeApplied(failure: Failure, asked: Asked | null): Failure {
  return asked !== null && failure.type === 'quorum-not-met' ? { ...failure, outcome: 'unknown' } : failure
}

/**
 * Whoever answers at all may know that the write was made. Without that it still goes out: its mark makes the attempts one when they meet.
 */
export async function readCurrent(
  deps: ReadingDeps,
  reach: QuorumReachability,
  first: Plan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
): Promise<ReadUnderSettings & { readonly includesContext: boolean }> {
  // So many the write needs in any case; for R alone it does not wait.
  await reach.enoughToWrite(first)
  const question = (plan: Plan): Plan => inHalfTheTime(plan, deps.clock.monotonic())
  let reported = await readUnderCurrentSettings(deps, null, first, question, mustInclude, explanation)
  if (reported.found.type === 'read') return { ...reported, includesContext: true }
  if (reported.found.type === 'context-not-reached')
    reported = await readUnderCurrentSettings(deps, null, reported.plan, question, null, explanation)
  // Each may wait in vain for half of what time is left: first for all who are in reach, then for anybody, and no more.
  const most = reach.count(byPrimaries(reported.plan), reported.plan.r - 1)
  for (const r of new Set([Math.max(1, most), 1]))
    if (reported.found.type !== 'read')
      reported = await readUnderCurrentSettings(
        deps,
        null,
        reported.plan,
        (plan) => ({ ...question(plan), r }),
        null,
        explanation,
      )
  return { ...reported, includesContext: false }
}

/** A new attempt: its tag says what the read has shown, however few have answered it. */
function baseOver(
  started: Started,
  context: CausalContext,
  idempotencyToken: IdempotencyToken | null,
  read: ReadResult | null,
): Base {
  const token = idempotencyToken && {
    ...idempotencyToken,
    basis: Math.max(context.timestamp, endOfEarlier(read?.keyState ?? EMPTY_KEY_STATE, idempotencyToken)),
    replaces: read !== null && shown(read).length > 0,
  }
  return { started, context, attempt: null, token, read }
}

/** The write was made before. */
function baseBefore(started: Started, keyState: KeyState, made: Version, context: CausalContext): Base {
  // Of one that is gone the view may not say it: what is collected is in clocks alone.
  const seen = keyState.seen.clone()
  seen.add(made.dot)
  const attempt: Attempt = { version: made, keyState: { ...keyState, seen }, intent: 'repair' }
  return { started, context, attempt, token: made.token, read: null }
}

interface Asked extends IdempotencyToken {
  readonly timestamp: HybridTime
}

/** What is only good to know must leave the write its time. */
function inHalfTheTime(plan: Plan, now: number): Plan {
  const { writeBackUntil } = asBase(plan, now)
  return { ...plan, deadlineAt: writeBackUntil, writeBackUntil, isBinding: false }
}

/**
 * The attempt of this very write that there was: the earliest that lives, or else what is left of the earliest that was superseded or
 * has expired. Then nothing more is written; the homes are told of it as far as they have not heard.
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
  return duplicate ?? (remains ? remainsOf(remains) : 'mismatch')
}

/** Attempts of an earlier write under this key may still be found, and die; this is another one. */
function endOfEarlier({ versions, tokenTombstones }: KeyState, { id }: IdempotencyToken): HybridTime {
  const earlier = [...versions.map(tokenUseOf), ...tokenTombstones].filter((used) => used?.id === id)
  return Math.max(0, ...earlier.map((used) => (used ? tokenExpiry(used) : 0)))
}

/** All that is still known of a version by its dead tag. */
function remainsOf({ id, fingerprint, replaces, dot, timestamp }: TokenTombstone): Version {
  return { dot, timestamp, expiresAtMs: null, token: { id, fingerprint, basis: 0, replaces }, content: null }
}

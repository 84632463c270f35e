// Pure functions that build the response to a key operation (visible versions, context, receipt or failure) from its
// plan and the results of its read and write rounds.
//
// Invariant: a context never covers a live version that the client was not shown, because the client's next write would
// drop it.

import {
  type CausalContext,
  CONTEXT_TOMBSTONES_MAX,
  CONTEXT_TOKEN_MAX,
  contextTokenLength,
  EMPTY_CONTEXT,
  tombstonesToCarry,
} from '../../core/causality/context-token.ts'
import { tokenTombstonesOf, liveOf, uniteTokenTombstones, writesOf } from '../../core/at-most-once/attempts.ts'
import type { TokenTombstone } from '../../core/at-most-once/tokens.ts'
import { formatDot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import type { Version } from '../../core/causality/version.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import { entityTag } from '../../core/causality/key-state-digest.ts'
import { hash64, hexOf } from '../../core/hash64.ts'
import { writeGuarantee } from '../../core/quorum/guarantee.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import type { WriteTally } from '../../core/quorum/write-tally.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { Failure, Found, NotFound, Precondition, Receipt } from './operations.ts'
import { type OtherPrimaries, type KeyPlan, receiptOf } from './plan.ts'
import type { ReadResult } from './read/quorum-read.ts'
import type { Acknowledgement, WriteRoundResult } from './write-result.ts'

/** The versions of a read that a client is shown: the live ones, without duplicate attempts. */
export function shown(result: ReadResult): readonly Version[] {
  return liveOf(result.keyState.versions, result.asOfMs)
}

/** Whether a version that the client would be shown holds only a reference to its value on disk. */
export function isValueLost(result: ReadResult): boolean {
  return result.keyState.versions.some(isReferenced) && shown(result).some(isReferenced)
}

/**
 * Computes `Found.aliases`. Returns undefined in the common case that no stored version is hidden as a duplicate
 * attempt.
 */
function aliasesOf(versions: readonly Version[], held: readonly Version[]): Found['aliases'] {
  if (held.length < 2 || held.length === versions.length) return undefined
  const names = writesOf(held).flatMap(({ write, attempts }) =>
    attempts.slice(1).map(({ dot }) => [formatDot(dot), formatDot(write.dot)] as const),
  )
  return names.length > 0 ? new Map(names) : undefined
}

/** The answer to a GET. Its context is the union of the client's context, `given`, and the result of this read. */
export function answerOf(
  formats: ValueFormats,
  plan: KeyPlan,
  found: ReadResult,
  given?: CausalContext,
): Found | NotFound {
  const held = found.keyState.versions
  const receipt = readReceipt(plan, found)
  const versions = shown(found)
  const context = contextOf(found.keyState, given)
  if (versions.length === 0)
    return {
      type: 'not-found',
      context: context.seen.isEmpty ? null : context,
      removedAtMs: removalTimeOf(held),
      receipt,
      ...expiredVersionIn(plan, held),
    }
  const etag = shownTag(formats, versions, held)
  const answer: Found = { type: 'found', versions, context, etag, aliases: aliasesOf(versions, held), receipt }
  if (held.length === versions.length || !held.some(formats.hasRemovals)) return answer
  return { ...answer, removals: { versions: held, asOfMs: found.asOfMs } }
}

/** Like `answerOf`, for a caller that ignores contexts. */
export function valuesOf(plan: KeyPlan, found: ReadResult): Found | NotFound {
  const receipt = readReceipt(plan, found)
  const versions = shown(found)
  if (versions.length === 0)
    return { type: 'not-found', context: null, removedAtMs: removalTimeOf(found.keyState.versions), receipt }
  return { type: 'found', versions, context: EMPTY_CONTEXT, etag: '', aliases: undefined, receipt }
}

/** The time of the latest delete or expiry, given versions of which none is live. */
function removalTimeOf(versions: readonly Version[]): number | undefined {
  if (versions.length === 0) return undefined
  return Math.max(...versions.map(({ timestamp, expiresAtMs }) => Math.max(msFromHybrid(timestamp), expiresAtMs ?? 0)))
}

/** The ETag of the shown versions. For a counter, set or map it also covers removals in hidden versions. */
export function shownTag(formats: ValueFormats, versions: readonly Version[], held: readonly Version[]): string {
  if (held.length === versions.length) return entityTag(versions)
  const removing = held.filter((version) => formats.hasRemovals(version) && !versions.includes(version))
  return removing.length === 0 ? entityTag(versions) : hexOf(hash64(`${entityTag(versions)} ${entityTag(removing)}`))
}

function expiredVersionIn(
  { settings }: KeyPlan,
  [version]: readonly Version[],
): { readonly expiredVersion: Version } | null {
  return settings.eviction && version !== undefined && version.expiresAtMs !== null ? { expiredVersion: version } : null
}

/** The union of what the key state has seen and the client's earlier context. */
export function contextOf(keyState: KeyState, before: CausalContext = EMPTY_CONTEXT): CausalContext {
  let greatest = before.timestamp
  for (const { timestamp } of keyState.versions) if (timestamp > greatest) greatest = timestamp
  const dead = uniteTokenTombstones(keyState.tokenTombstones, before.tokenTombstones)
  let seen = before.seen.isEmpty ? keyState.seen : keyState.seen.union(before.seen)
  // A stripped record no longer names the PUT of a touched value. A DELETE needs that dot to cover later touches.
  for (const { touch } of keyState.versions) if (touch) seen = seen.union(DotSet.of(touch.origin))
  return { seen, timestamp: greatest, tokenTombstones: tokenTombstonesWith(dead, keyState.versions, greatest) }
}

/** Adds to `dead` the token tombstones that `versions` will leave once they are superseded. */
function tokenTombstonesWith(
  dead: readonly TokenTombstone[],
  versions: readonly Version[],
  timestamp: HybridTime,
): readonly TokenTombstone[] {
  const seen = tokenTombstonesOf(versions, true)
  return uniteTokenTombstones(tombstonesToCarry(dead, timestamp, CONTEXT_TOMBSTONES_MAX - seen.length), seen)
}

/**
 * The context returned by a write: the request's context plus the new dot. A replica's context is added only if the
 * replica holds exactly this version. Otherwise the context would cover siblings that the client never saw, and its
 * next write would drop them.
 */
export function answerContext(
  context: CausalContext,
  version: Version,
  result: WriteRoundResult | null,
): CausalContext {
  const seen = context.seen.clone()
  seen.add(version.dot)
  for (const answer of result?.written ?? []) if (answer.context) seen.addAll(answer.context)
  const timestamp = Math.max(context.timestamp, version.timestamp)
  return { seen, timestamp, tokenTombstones: tokenTombstonesWith(context.tokenTombstones, [version], timestamp) }
}

// An interval and its actor take at most 26 bytes, so this many, plus one more dot, always fit in a context token.
const SMALL_INTERVALS = 100

/**
 * Cheap check that the context fits in a token, even with one more version. Token tombstones that do not fit are
 * omitted.
 */
export function isSmall(context: CausalContext): boolean {
  return context.seen.intervalCount <= SMALL_INTERVALS
}

/** Whether the context fits in a token. */
export function fits(context: CausalContext): boolean {
  return isSmall(context) || contextTokenLength(context) <= CONTEXT_TOKEN_MAX
}

/**
 * Evaluates a precondition against the result of a read (RFC 9110 §13.1). `held` includes duplicate attempts, because
 * the client may have received the ETag of any attempt of a write.
 */
export function preconditionFails(
  formats: ValueFormats,
  precondition: Precondition | undefined,
  versions: readonly Version[],
  held: readonly Version[],
): boolean {
  if (!precondition) return false
  if (precondition.type === 'none') return versions.length > 0
  if (precondition.etags === '*') return versions.length === 0
  if (versions.length === 0) return true
  const current = entityTag(versions)
  const aliases = aliasesOf(versions, held)
  // A client may hold an ETag of release 0.2.0, which ignores removals, so accept both forms.
  const withRemovals = shownTag(formats, versions, held)
  return !precondition.etags.some((etag) => etag === current || etag === withRemovals || aliases?.get(etag) === current)
}

/** The receipt for an outcome to which no replica has contributed. */
export function emptyResult(plan: KeyPlan, required: number): { readonly receipt: Receipt } {
  return { receipt: receiptOf(plan, required, { replied: 0, hinted: 0, durable: 0, guarantee: 'eventual' }) }
}

export function readReceipt(plan: KeyPlan, result: ReadResult): Receipt {
  return receiptOf(plan, plan.r, {
    replied: result.replied,
    hinted: result.hinted,
    durable: 0,
    guarantee: result.guarantee,
  })
}

export function writeReceipt(plan: KeyPlan, { verdict, written, doubted }: WriteRoundResult): Receipt {
  const { counts } = verdict
  const facts = {
    n: plan.n,
    requestW: plan.w,
    bucketR: plan.bucketR,
    bucketW: plan.earlierW === undefined ? plan.bucketW : effectiveQuorum(plan.earlierW, plan.n),
    primariesHolding: doubted.length === 0 ? counts.primaries : holdersAmong(plan.primaries, written, doubted),
    fallbackCount: counts.fallbackCount,
  }
  const isStrictInOtherLayout = isStrictAmong(plan.others, written, doubted)
  const claimed = verdict.state === 'met' ? writeGuarantee(facts) : 'eventual'
  const guarantee = claimed === 'strict' && !isStrictInOtherLayout ? 'eventual' : claimed
  // The receipt leaves out hints that W did not need.
  if (verdict.state === 'met' && counts.fallbackCount === 0)
    return receiptOf(plan, plan.w, {
      replied: counts.primaries,
      hinted: 0,
      durable: counts.durablePrimaries,
      guarantee,
    })
  return receiptOf(plan, plan.w, { replied: counts.replied, hinted: counts.hinted, durable: counts.durable, guarantee })
}

/**
 * During a membership change, the write must also be strict among the other ring layout's primaries, which may serve
 * reads.
 */
function isStrictAmong(
  others: OtherPrimaries | null,
  written: readonly Acknowledgement[],
  doubted: readonly string[],
): boolean {
  if (others === null) return true
  const { primaries, w: requestW, bucketR, bucketW } = others
  const held = holdersAmong(primaries, written, doubted)
  return (
    writeGuarantee({ n: primaries.length, requestW, bucketR, bucketW, primariesHolding: held, fallbackCount: 0 }) ===
    'strict'
  )
}

function holdersAmong(
  primaries: readonly string[],
  written: readonly Acknowledgement[],
  doubted: readonly string[],
): number {
  return written.filter(({ member }) => primaries.includes(member) && !doubted.includes(member)).length
}

/** Returns the receipt with a guarantee of `eventual` in place of `strict`. */
export function notStrict(receipt: Receipt): Receipt {
  return receipt.guarantee === 'strict' ? { ...receipt, guarantee: 'eventual' } : receipt
}

/** Whether the write failed only because primaries or fallbacks are full. The client sees both as `storage-full`. */
function isOutOfSpaceFailure({ replicas, closed }: WriteTally, reasons: readonly RefusalReason[]): boolean {
  const isSpace = reasons.every((reason) => reason === 'storage-full' || reason === 'hints-full')
  // Before its deadline, a write fails only if the outstanding answers cannot bring it to W.
  const isAnyLate = replicas.some(({ state }) => state === 'failed' || (state === 'in-flight' && closed))
  return isSpace && !isAnyLate && reasons.includes('storage-full')
}

/** The failure to report for a write that missed W. */
export function writeFailure(
  plan: KeyPlan,
  result: WriteRoundResult,
  diagnostics: { readonly receipt: Receipt },
): Failure {
  const { verdict, notAsked } = result
  const tally = result.tally()
  const replicas = tally.replicas.map((entry) => {
    const answer = entry.state === 'refused' ? `refused:${entry.reason}` : entry.state
    return { node: entry.replica, answer: notAsked.includes(entry.replica) ? 'not-asked' : answer }
  })
  if (verdict.state === 'failed' && isOutOfSpaceFailure(tally, verdict.reasons))
    return { type: 'storage-full', replicas, outcome: verdict.outcome, ...diagnostics }
  if (verdict.state === 'failed' && verdict.outcome === 'not-applied') {
    switch (verdict.reason) {
      case 'too-many-siblings':
        return {
          type: verdict.reason,
          ...(plan.settings.conflict !== 'siblings' && { mergesItself: true }),
          ...diagnostics,
        }
      case 'idempotency-mismatch':
      case 'clock-ahead':
      case 'lease-lost':
        return { type: verdict.reason, ...diagnostics }
      default:
    }
  }
  return {
    type: 'quorum-not-met',
    operation: 'write',
    required: plan.w,
    acknowledged: verdict.counts.acknowledged,
    replicas,
    outcome: verdict.state === 'failed' ? verdict.outcome : 'unknown',
    ...diagnostics,
  }
}

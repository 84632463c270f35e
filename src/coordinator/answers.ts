// What an operation on a key answers with: the versions shown, the context, the receipt, the failure. Pure functions of plans, reads and
// rounds; they decide nothing that was not decided before. Invariant: a context never includes what its client was not shown.

import {
  type CausalContext,
  CONTEXT_TOMBSTONES_MAX,
  CONTEXT_TOKEN_MAX,
  contextTokenLength,
  EMPTY_CONTEXT,
  tombstonesToCarry,
} from '../core/causality/context-token.ts'
import {
  type TokenTombstone,
  tokenTombstonesOf,
  liveOf,
  uniteTokenTombstones,
  writesOf,
} from '../core/causality/attempts.ts'
import { formatDot } from '../core/causality/dot.ts'
import type { HybridTime } from '../core/causality/hybrid-clock.ts'
import type { Version } from '../core/causality/version.ts'
import type { KeyState } from '../core/causality/key-state.ts'
import { entityTag } from '../core/causality/key-state-digest.ts'
import { writeGuarantee } from '../core/quorum/guarantee.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import type { Failure, Found, Precondition, Receipt } from './operations.ts'
import { type OtherPrimaries, type Plan, receiptOf } from './plan.ts'
import type { ReadResult } from './reading.ts'
import type { WriteRoundResult } from './write-round.ts'

export function shown(result: ReadResult): readonly Version[] {
  return liveOf(result.keyState.versions, result.judgedAtMs)
}

/** Those of `Found`. Undefined, nearly always and at no cost: nothing that is held is shown by another's name. */
export function aliasesOf(versions: readonly Version[], held: readonly Version[]): Found['aliases'] {
  if (held.length < 2 || held.length === versions.length) return undefined
  const names = writesOf(held).flatMap(({ write, attempts }) =>
    attempts.slice(1).map(({ dot }) => [formatDot(dot), formatDot(write.dot)] as const),
  )
  return names.length > 0 ? new Map(names) : undefined
}

/** Everything that the view has seen, and its client before. */
export function contextOf(keyState: KeyState, before: CausalContext = EMPTY_CONTEXT): CausalContext {
  let greatest = before.timestamp
  for (const { timestamp } of keyState.versions) if (timestamp > greatest) greatest = timestamp
  const dead = uniteTokenTombstones(keyState.tokenTombstones, before.tokenTombstones)
  const seen = before.seen.isEmpty ? keyState.seen : keyState.seen.union(before.seen)
  return { seen, timestamp: greatest, tokenTombstones: tokenTombstonesWith(dead, keyState.versions, greatest) }
}

/** Those of the versions as they will be when these are superseded. */
function tokenTombstonesWith(
  dead: readonly TokenTombstone[],
  versions: readonly Version[],
  timestamp: HybridTime,
): readonly TokenTombstone[] {
  const seen = tokenTombstonesOf(versions, true)
  return uniteTokenTombstones(tombstonesToCarry(dead, timestamp, CONTEXT_TOMBSTONES_MAX - seen.length), seen)
}

/**
 * The request's context and the new dot. What a replica knows beyond that is added only where it holds exactly this version:
 * otherwise the client would seem to have seen siblings that nobody showed it, and its next write would drop them.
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

// An interval with its life takes 26 bytes at most: so many fit in a token whatever their counters, with a dot more.
const SMALL_INTERVALS = 100

/** Sure to fit, without being encoded; also with one version more. Tags that find no room are left out. */
export function isSmall(context: CausalContext): boolean {
  return context.seen.intervalCount <= SMALL_INTERVALS
}

export function fits(context: CausalContext): boolean {
  return isSmall(context) || contextTokenLength(context) <= CONTEXT_TOKEN_MAX
}

/**
 * RFC 9110 §13.1: checked against what the read found. `held`: with all attempts of what is shown as one write, since its client may have been
 * told of any.
 */
export function preconditionFails(
  precondition: Precondition | undefined,
  versions: readonly Version[],
  held: readonly Version[],
): boolean {
  if (!precondition) return false
  if (precondition.type === 'none') return versions.length > 0
  if (precondition.etags === '*') return versions.length === 0
  if (versions.length === 0) return true
  const [shown, duplicates] = [entityTag(versions), aliasesOf(versions, held)]
  return !precondition.etags.some((etag) => etag === shown || duplicates?.get(etag) === shown)
}

export function nothingDone(plan: Plan, required: number): { readonly receipt: Receipt } {
  return { receipt: receiptOf(plan, required, { replied: 0, hinted: 0, durable: 0, guarantee: 'eventual' }) }
}

export function readReceipt(plan: Plan, result: ReadResult): Receipt {
  return receiptOf(plan, plan.r, {
    replied: result.replied,
    hinted: result.hinted,
    durable: 0,
    guarantee: result.guarantee,
  })
}

export function writeReceipt(plan: Plan, { verdict, tally }: WriteRoundResult): Receipt {
  const { counts } = verdict
  const facts = {
    n: plan.n,
    requestW: plan.w,
    bucketR: plan.bucketR,
    bucketW: plan.bucketW,
    primariesHolding: counts.primaries,
    fallbackCount: counts.fallbackCount,
  }
  const isStrictThere = isStrictAmong(plan.others, tally)
  const claimed = verdict.state === 'met' ? writeGuarantee(facts) : 'eventual'
  const guarantee = claimed === 'strict' && !isStrictThere ? 'eventual' : claimed
  // A hint that came besides does not count: strict is on the word of homes alone.
  if (guarantee === 'strict')
    return receiptOf(plan, plan.w, {
      replied: counts.primaries,
      hinted: 0,
      durable: counts.durablePrimaries,
      guarantee,
    })
  return receiptOf(plan, plan.w, { replied: counts.replied, hinted: counts.hinted, durable: counts.durable, guarantee })
}

/** Where homes move, whoever reads from the others relies on them as much. */
function isStrictAmong(others: OtherPrimaries | null, { replicas }: WriteRoundResult['tally']): boolean {
  if (others === null) return true
  const { primaries, w: requestW, bucketR, bucketW } = others
  const held = replicas.filter(({ replica, state }) => state === 'acknowledged' && primaries.includes(replica)).length
  return (
    writeGuarantee({ n: primaries.length, requestW, bucketR, bucketW, primariesHolding: held, fallbackCount: 0 }) ===
    'strict'
  )
}

/** Homes that are full and stand-ins that are full are one cause to a client, whoever else has taken it. */
function isForLackOfSpace({ replicas }: WriteRoundResult['tally'], reasons: readonly RefusalReason[]): boolean {
  const isSpace = reasons.every((reason) => reason === 'storage-full' || reason === 'hints-full')
  const isHeard = replicas.every(({ state }) => state !== 'failed' && state !== 'in-flight')
  return isSpace && isHeard && reasons.includes('storage-full')
}

export function lost(plan: Plan, result: WriteRoundResult, reported: { readonly receipt: Receipt }): Failure {
  const { verdict, tally, notAsked } = result
  if (verdict.state === 'lost' && isForLackOfSpace(tally, verdict.reasons))
    return { type: 'storage-full', outcome: verdict.outcome, ...reported }
  if (verdict.state === 'lost' && verdict.outcome === 'not-applied') {
    switch (verdict.reason) {
      case 'too-many-siblings':
      case 'idempotency-mismatch':
      case 'clock-ahead':
        return { type: verdict.reason, ...reported }
      default:
    }
  }
  return {
    type: 'quorum-not-met',
    operation: 'write',
    required: plan.w,
    acknowledged: verdict.counts.acknowledged,
    replicas: tally.replicas.map((entry) => ({
      node: entry.replica,
      answer: notAsked.has(entry.replica)
        ? 'not-asked'
        : entry.state === 'refused'
          ? `refused:${entry.reason}`
          : entry.state,
    })),
    outcome: verdict.state === 'lost' ? verdict.outcome : 'unknown',
    ...reported,
  }
}

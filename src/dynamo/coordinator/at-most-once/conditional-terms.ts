// Gives a conditional write its token, and decides what it tells the replicas when it asks for their turns.
//
// The Node client numbers its conditional writes, and a busy key must not keep a token tombstone for each. So they get
// brief tokens (`core/at-most-once/tokens.ts`), and still take effect at most once:
// - A retry leaves a token tombstone, which a late first attempt finds. The tombstone outlasts that attempt's deadline,
//   and a node that was paused for longer refuses it (`paused-writes.ts`).
// - A first attempt leaves none, but the replicas remember it (`replica/stored-attempts.ts`). If they may have forgotten
//   it, a retry that names an ETag is safe anyway, because that attempt has ended the ETag. Any other retry is refused.

import { policyOf } from '../../../core/causality/merge-policy.ts'
import { provisionalTokenOf, type WriteToken } from '../../../core/at-most-once/tokens.ts'
import { hexOf } from '../../../core/hash64.ts'
import type { Precondition } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'
import { replacedBy } from './cancellations.ts'
import { tokenIdOf, writeNumberIn } from './idempotency.ts'
import { heldSince } from './paused-writes.ts'
import type { TurnDeps, TurnTerms } from './turn.ts'
import { namesEtags, retryTokenOf, type WriteOptions } from './write-tokens.ts'

export type ConditionalOptions = WriteOptions & { readonly precondition: Precondition }

/** How long a writer keeps a turn that another one wants: this, and the time to send its value over a narrow link. */
const HOLD_MS = 1000
const NARROW_LINK_BYTES_PER_MS = 100

export function isConditional<T extends WriteOptions>(options: T): options is T & ConditionalOptions {
  return options.precondition !== undefined
}

export function tokenOf(
  { random }: TurnDeps,
  plan: KeyPlan,
  options: WriteOptions,
  isExact: boolean,
): WriteToken | null {
  const { bucket, key, idempotencyKey, fence } = options
  if (idempotencyKey !== undefined && writeNumberIn(idempotencyKey))
    return { kind: 'brief', id: tokenIdOf(bucket, key, idempotencyKey) }
  // Only a version with a token can be cancelled.
  if (isExact && idempotencyKey === undefined && fence === undefined && hasSiblings(plan))
    return { kind: 'brief', id: hexOf({ hi: random.next() * 2 ** 32, lo: random.next() * 2 ** 32 }) }
  return 'content' in options ? retryTokenOf(plan, options) : null
}

/** Whether the write is a retry whose condition could hold although its first attempt has passed and left no trace. */
export function mustRuleOutEarlierAttempt(
  { precondition, retryAgeMs }: ConditionalOptions,
  token: WriteToken | null,
): boolean {
  return retryAgeMs !== undefined && token?.kind === 'brief' && !namesEtags(precondition)
}

export function termsOf(
  deps: TurnDeps,
  plan: KeyPlan,
  options: ConditionalOptions,
  token: WriteToken | null,
): TurnTerms {
  const valueBytes = 'content' in options ? options.content.bytes.length : 0
  const holdMs = HOLD_MS + Math.ceil(valueBytes / NARROW_LINK_BYTES_PER_MS)
  if (token === null) return { holdMs, claim: undefined, briefToken: null }
  const { precondition } = options
  const claim = {
    token: token.id,
    replaces: hasSiblings(plan) ? replacedBy(precondition) : null,
    retryAgeMs: mustRuleOutEarlierAttempt(options, token) ? ageOfFirstAttempt(deps, options) : 0,
  }
  const replaces = precondition.type === 'match'
  return { holdMs, claim, briefToken: token.kind === 'brief' ? provisionalTokenOf(token, replaces) : null }
}

/** How long ago the first attempt was sent at most, with a margin for the time that the messages take. */
function ageOfFirstAttempt({ clock, pauses, clockBoundMs }: TurnDeps, options: WriteOptions): number {
  const now = clock.monotonic()
  const sentAt = heldSince(pauses, options) ?? options.arrivedAt ?? now
  return Math.ceil(now - sentAt + (options.retryAgeMs ?? 0) + clockBoundMs)
}

function hasSiblings({ settings }: KeyPlan): boolean {
  return !policyOf(settings).ordersByTimestamp
}

// A client that retries a write through another node creates a second version. Both carry the same *write token*, which
// tells replicas and readers that they are attempts of one write. This file has the kinds of token, `attempts.ts` has the
// rules for merging them, and `token-bytes.ts` their encoding.

import type { Dot } from '../causality/dot.ts'
import type { HybridTime } from '../causality/hybrid-clock.ts'

/** What a write's idempotency key and body hash to, in any bucket mode. */
export interface IdempotencyToken {
  /** Hash of (bucket, key, idempotency key): 16 hex digits. */
  readonly id: string
  /** Hash of the body and its metadata, 8 hex digits. A different body with the same id is a client error. */
  readonly fingerprint: string
}

/** The token of a PUT with an idempotency key. The client may repeat it for a day, and by mistake with another body. */
export interface KeyedToken extends IdempotencyToken {
  readonly kind: 'keyed'
}

/** The token of a PUT with a fence. It has the fence's id, which a client never uses for two bodies. */
export interface FencedToken {
  readonly kind: 'fenced'
  readonly id: string
}

/** The token of a conditional write whose client never repeats it after a few minutes, and never with another body. */
export interface BriefToken {
  readonly kind: 'brief'
  readonly id: string
}

export type WriteToken = KeyedToken | FencedToken | BriefToken

/** Names one version of a conditional write that can no longer pass (`cancellation.ts`). No version carries it. */
export interface Cancellation {
  readonly kind: 'cancellation'
  readonly id: string
}

export type Token = WriteToken | Cancellation

/** The token of an attempt that leaves a token tombstone when it is removed. */
export type LastingToken = WriteToken & {
  readonly isProvisional: false
  /** The greatest timestamp in the attempt's context. The attempt has seen nothing later. */
  readonly contextTimestamp: HybridTime
  /** Whether the coordinator found a live value. Determines the status code of a retry. */
  readonly replaces: boolean
}

/**
 * The token of a first attempt that leaves no token tombstone, so a write that is never retried takes no space once it
 * is superseded. It lets the token tombstone of a retry remove this attempt.
 */
export type ProvisionalToken = (FencedToken | BriefToken) & {
  readonly isProvisional: true
  readonly replaces: boolean
}

/** The token that a version carries: that of its write, with the details of this attempt. */
export type AttemptToken = LastingToken | ProvisionalToken

/** A token and the time of its use: an attempt, a token tombstone or a request. */
export type TokenUse = Token & { readonly timestamp: HybridTime }

/** What remains of a removed attempt, or a cancellation. It is used to answer retries and to remove attempts. */
export type TokenTombstone = Token & {
  /** `dot` and `timestamp` are those of the removed attempt, and `replaces` comes from its token. */
  readonly dot: Dot
  readonly timestamp: HybridTime
  readonly replaces: boolean
  /**
   * Whether the other attempts of the write are removed too. True if a write whose context had seen this attempt
   * superseded it, or if it was purged. False if it was itself removed as a duplicate, or a merge only found it
   * superseded.
   */
  readonly supersedesDuplicates: boolean
}

/** How long a client may retry an idempotent write. After that, the same idempotency key names another write. */
export const IDEMPOTENCY_WINDOW_MS: number = 24 * 3600 * 1000

/** How long a key keeps the token tombstone of a brief token. A cancellation also waits until all replicas have it. */
export const BRIEF_WINDOW_MS: number = 5 * 60 * 1000

// The functions below run for every attempt and token tombstone, so they list the fields instead of spreading the token.

export function lastingTokenOf(token: WriteToken, contextTimestamp: HybridTime, replaces: boolean): LastingToken {
  const { kind, id } = token
  return kind === 'keyed'
    ? { kind, id, isProvisional: false, contextTimestamp, replaces, fingerprint: token.fingerprint }
    : { kind, id, isProvisional: false, contextTimestamp, replaces }
}

export function provisionalTokenOf({ kind, id }: FencedToken | BriefToken, replaces: boolean): ProvisionalToken {
  return { kind, id, isProvisional: true, replaces }
}

export function useOf(token: WriteToken, timestamp: HybridTime): TokenUse {
  const { kind, id } = token
  return kind === 'keyed' ? { kind, id, timestamp, fingerprint: token.fingerprint } : { kind, id, timestamp }
}

export function tokenTombstoneOf(
  token: Token,
  dot: Dot,
  timestamp: HybridTime,
  replaces: boolean,
  supersedesDuplicates: boolean,
): TokenTombstone {
  const { kind, id } = token
  return kind === 'keyed'
    ? { kind, id, dot, timestamp, replaces, supersedesDuplicates, fingerprint: token.fingerprint }
    : { kind, id, dot, timestamp, replaces, supersedesDuplicates }
}

/** Whether both have the same kind and id, and the same body if they tell it. */
export function isSameToken(a: Token, b: Token): boolean {
  if (a.id !== b.id) return false
  return a.kind === 'keyed' && b.kind === 'keyed' ? a.fingerprint === b.fingerprint : a.kind === b.kind
}

/** The greatest timestamp that the attempt may have seen of its write. A first attempt has seen none of its retries. */
export function contextTimestampOf(token: AttemptToken): HybridTime {
  return token.isProvisional ? 0 : token.contextTimestamp
}

/**
 * Whether a retry that finds this attempt adopts it and reports its outcome, instead of writing a version of its own. It
 * does not adopt the first attempt of a fenced write: the key would forget that one, and with it every other attempt.
 */
export function answersRetries(token: AttemptToken): boolean {
  return !token.isProvisional || token.kind === 'brief'
}

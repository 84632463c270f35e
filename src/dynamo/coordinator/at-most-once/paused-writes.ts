// Decides whether an idempotent write may still be applied after a process pause has delayed it. The client may have
// retried the write through another node, and a key remembers only a limited number of idempotency keys, so finding no
// earlier attempt proves nothing. The write's usual read is no proof either: it may predate the pause, or use only this
// node's outdated copy.
//
// Such a write therefore reads a majority of the primary replicas again, and proceeds only if the key still remembers
// every idempotent write since this one was sent. Atomic buckets need no such read: see `covers` in
// atomic/model/result-window.ts.

import { TOKEN_TOMBSTONES_MAX } from '../../../core/at-most-once/attempts.ts'
import { BRIEF_WINDOW_MS, IDEMPOTENCY_WINDOW_MS, type WriteToken } from '../../../core/at-most-once/tokens.ts'
import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { isLive, type Version } from '../../../core/causality/version.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { emptyResult } from '../answers.ts'
import type { Failure, PutOptions, RetryOptions } from '../operations.ts'
import type { Pauses } from './pauses.ts'
import { baseReadPlan, byPrimaries, withHalfTimeout, type KeyPlan } from '../plan.ts'
import { type ReadingDeps, type ReadResult, readUnderCurrentSettings } from '../read/quorum-read.ts'

export interface HeldUpDeps extends ReadingDeps {
  readonly pauses: Pauses
  readonly clockBoundMs: number
}

/**
 * Brief pauses are common on a busy machine, which must stay writable. After a pause shorter than this, a write is
 * refused only on evidence that its key may have forgotten a retry, and not merely for lack of proof.
 */
const BRIEF_PAUSE_MS_MAX = 1000

type DelayedWrite = RetryOptions & Pick<PutOptions, 'ttlMs' | 'expiresAtMs'>

export interface Reread {
  readonly found: ReadResult
  /** In monotonic time. */
  readonly beganAt: number
}

/** The idempotent writes that a key remembers. */
export interface Window {
  /** The times of the writes, in Unix milliseconds. */
  readonly timesMs: readonly number[]
  readonly lengthMax: number
  /** Writes up to this time may have been forgotten, even if fewer than `lengthMax` are left. */
  readonly forgottenUpToMs?: number
  /** Whether the key forgets all of these writes when its value expires. */
  readonly endsWithValue: boolean
}

/** What a key of a `siblings` or `lww` bucket remembers of the writes with this kind of token. */
export function tokenWindowOf({ tokenTombstones }: KeyState, { kind }: WriteToken, nowMs: number): Window {
  return {
    timesMs: tokenTombstones.map(({ timestamp }) => msFromHybrid(timestamp)),
    lengthMax: TOKEN_TOMBSTONES_MAX,
    forgottenUpToMs: kind === 'brief' ? nowMs - BRIEF_WINDOW_MS : 0,
    endsWithValue: false,
  }
}

/** The monotonic time since which a pause may have delayed an idempotent write; null for any other write. */
export function heldSince(pauses: Pauses, { idempotencyKey, arrivedAt, delayedSince }: RetryOptions): number | null {
  if (idempotencyKey === undefined || arrivedAt === undefined) return null
  const since = pauses.heldSince(arrivedAt)
  return delayedSince === undefined ? since : Math.min(delayedSince, since ?? Infinity)
}

function isBrief(pauses: Pauses, { arrivedAt = Infinity, delayedSince }: RetryOptions): boolean {
  return delayedSince === undefined && pauses.pausedMs(arrivedAt) < BRIEF_PAUSE_MS_MAX
}

/**
 * Reads the key again from at least a majority of its primaries. Returns null if the read fails or could miss a retry.
 * Waits for links unless every write's pause was brief.
 */
export async function reread(deps: HeldUpDeps, plan: KeyPlan, writes: readonly RetryOptions[]): Promise<Reread | null> {
  const isOptional = writes.every((write) => isBrief(deps.pauses, write))
  // While the only primary is paused, a retry is stored on a fallback, where this read cannot find it.
  const isAlone = plan.n === 1 && plan.primaries.includes(plan.self)
  if (isAlone && plan.sloppy && plan.fallbacks.length > 0 && plan.settings.conflict !== 'counter') return null
  const withTimeLimit = isOptional ? withHalfTimeout : baseReadPlan
  const readPlanOf = (asked: KeyPlan): KeyPlan => ({
    ...withTimeLimit(byPrimaries(asked), deps.clock.monotonic()),
    r: Math.max(asked.bucketR, effectiveQuorum('quorum', asked.n)),
    isBinding: false,
  })
  const params = { waitsForLinks: !isOptional, readPlanOf, explanation: null }
  // Allow a second try, because the first may only discover that peers closed their links during the pause.
  for (let left = isOptional ? 1 : 2; left > 0; left--) {
    const beganAt = deps.clock.monotonic()
    const { found } = await readUnderCurrentSettings(deps, plan, params)
    if (found.type === 'read') return { found, beganAt }
  }
  return null
}

/**
 * Whether a retry of this delayed write may have been applied and forgotten. Call this after finding no earlier
 * attempt, and await nothing between this call and the allocation of the dot.
 */
export function mayRepeat(
  { pauses, clock, clockBoundMs }: HeldUpDeps,
  { settings }: KeyPlan,
  write: DelayedWrite,
  fresh: Reread | null,
  windowOf: () => Window,
): boolean {
  const since = heldSince(pauses, write)
  if (since === null) return false
  const ageMs = clock.monotonic() - since + (write.retryAgeMs ?? 0) + clockBoundMs
  const needsProof = !isBrief(pauses, write)
  if (fresh === null) return needsProof
  const isReadOutdated = needsProof && pauses.endedSince(fresh.beganAt)
  if (isReadOutdated || ageMs >= IDEMPOTENCY_WINDOW_MS) return true
  const sentMs = clock.now() - ageMs
  const { keyState, evictedUpTo } = fresh.found
  const { timesMs, lengthMax, forgottenUpToMs = 0, endsWithValue } = windowOf()
  const later = timesMs.filter((atMs) => atMs >= sentMs).length
  if (later >= lengthMax || msFromHybrid(evictedUpTo) >= sentMs) return true
  if (forgottenUpToMs > 0 && forgottenUpToMs >= sentMs) return true
  // An entry from before the write was sent proves that the value has not expired since.
  if (!endsWithValue || later < timesMs.length) return false
  const hasTtl = (write.expiresAtMs ?? write.ttlMs ?? settings.ttlSeconds) !== null
  // If a marker or tombstone replaced the retry's version, it has no expiry, so judge it by its timestamp.
  const mayHideRetry = (version: Version): boolean =>
    isLive(version, sentMs) ? version.expiresAtMs !== null : msFromHybrid(version.timestamp) >= sentMs
  if (hasTtl || keyState.versions.some(mayHideRetry)) return true
  // If no version predates the write, the key may have expired and then been purged or created again.
  return needsProof && keyState.versions.every(({ timestamp }) => msFromHybrid(timestamp) >= sentMs)
}

/**
 * The refusal of a delayed write. Clients treat it as a node that is not ready, and send the write as a new attempt.
 */
export function heldUpRefusal(plan: KeyPlan): Failure {
  const detail =
    'the write may have waited while a node was paused, and its key cannot show whether a retry was applied meanwhile; this attempt was not applied, so send it again if you still wait for it'
  return { type: 'not-serving', detail, ...emptyResult(plan, plan.w) }
}

// Decides whether an idempotent write may still be applied after a pause has held it up. Its client may have retried it
// through another node, and the key remembers only so many idempotency keys, so finding no earlier attempt proves nothing.
// Nor does the write's usual read, which may be older than the pause or settle for this node's own outdated copy.
//
// Such a write therefore reads a majority of the primary replicas again, and goes ahead only if the key still remembers
// everything since the write was sent. Atomic buckets need no such read: see `covers` in core/atomic/result-window.ts.

import { IDEMPOTENCY_WINDOW_MS } from '../core/causality/attempts.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { isLive, type Version } from '../core/causality/version.ts'
import { emptyResult } from './answers.ts'
import type { Failure, PutOptions, RetryOptions } from './operations.ts'
import type { Pauses } from './pauses.ts'
import { baseReadPlan, byPrimaries, type Plan } from './plan.ts'
import type { QuorumReachability } from './quorum-reachability.ts'
import { type ReadingDeps, type ReadResult, readUnderCurrentSettings } from './reading.ts'

export interface HeldUpDeps extends ReadingDeps {
  readonly pauses: Pauses
  readonly clockBoundMs: number
}

/**
 * A busy machine stalls its processes briefly all the time. A write that was paused for less than this is refused only if
 * its key shows that it may have forgotten a retry, and not for lack of proof, so that such a node stays writable.
 */
const BRIEF_PAUSE_MS_MAX = 1000

type Write = RetryOptions & Pick<PutOptions, 'ttlMs' | 'expiresAtMs'>

export interface Reread {
  readonly found: ReadResult
  /** In monotonic time. */
  readonly beganAt: number
}

/** The idempotent writes that a key remembers. */
export interface Window {
  /** In Unix milliseconds. */
  readonly timesMs: readonly number[]
  readonly lengthMax: number
  /** Whether the key forgets them all when its value expires. */
  readonly endsWithValue: boolean
}

/** The monotonic time since which an idempotent write may have been held up; null if it was not, or is not idempotent. */
export function heldSince(pauses: Pauses, { idempotencyKey, arrivedAt, delayedSince }: RetryOptions): number | null {
  if (idempotencyKey === undefined || arrivedAt === undefined) return null
  const since = pauses.heldSince(arrivedAt)
  return delayedSince === undefined ? since : Math.min(delayedSince, since ?? Infinity)
}

function isBrief(pauses: Pauses, { arrivedAt = Infinity, delayedSince }: RetryOptions): boolean {
  return delayedSince === undefined && pauses.pausedMs(arrivedAt) < BRIEF_PAUSE_MS_MAX
}

/** Null if the read fails, or could miss a retry. It waits for links unless all of the writes can do without it. */
export async function reread(
  deps: HeldUpDeps,
  reach: QuorumReachability,
  plan: Plan,
  writes: readonly RetryOptions[],
): Promise<Reread | null> {
  const isOptional = writes.every((write) => isBrief(deps.pauses, write))
  // While the only primary replica is paused, a retry goes to a fallback.
  const isAlone = plan.n === 1 && plan.primaries.includes(plan.self)
  if (isAlone && plan.sloppy && plan.fallbacks.length > 0 && plan.settings.conflict !== 'counter') return null
  const question = (asked: Plan): Plan => ({
    ...baseReadPlan(byPrimaries(asked), deps.clock.monotonic()),
    r: Math.max(asked.bucketR, (asked.n >> 1) + 1),
    isBinding: false,
  })
  // The first read may only find out that the peers have closed their links.
  for (let left = isOptional ? 1 : 2; left > 0; left--) {
    const beganAt = deps.clock.monotonic()
    const { found } = await readUnderCurrentSettings(deps, isOptional ? null : reach, plan, question, null, null)
    if (found.type === 'read') return { found, beganAt }
  }
  return null
}

/**
 * Whether the write was held up, and may have been applied and forgotten. Call it after finding no earlier attempt, and
 * wait for nothing between it and the allocation of the dot.
 */
export function mayRepeat(
  { pauses, clock, clockBoundMs }: HeldUpDeps,
  { settings }: Plan,
  write: Write,
  fresh: Reread | null,
  windowOf: () => Window,
): boolean {
  const since = heldSince(pauses, write)
  if (since === null) return false
  const ageMs = clock.monotonic() - since + (write.retryAgeMs ?? 0) + clockBoundMs
  const needsProof = !isBrief(pauses, write)
  if (fresh === null) return needsProof
  if ((needsProof && pauses.endedSince(fresh.beganAt)) || ageMs >= IDEMPOTENCY_WINDOW_MS) return true
  const sentMs = clock.now() - ageMs
  const { keyState, evictedUpTo } = fresh.found
  const { timesMs, lengthMax, endsWithValue } = windowOf()
  const later = timesMs.filter((atMs) => atMs >= sentMs).length
  if (later >= lengthMax || msFromHybrid(evictedUpTo) >= sentMs) return true
  // An older entry shows that the value has not expired since.
  if (!endsWithValue || later < timesMs.length) return false
  const hasTtl = (write.expiresAtMs ?? write.ttlMs ?? settings.ttlSeconds) !== null
  // A marker or tombstone in place of the retry's version shows no expiry, but keeps its timestamp.
  const mayHideRetry = (version: Version): boolean =>
    isLive(version, sentMs) ? version.expiresAtMs !== null : msFromHybrid(version.timestamp) >= sentMs
  if (hasTtl || keyState.versions.some(mayHideRetry)) return true
  // A key that has no version from before the write may have expired, and been purged or created again.
  return needsProof && keyState.versions.every(({ timestamp }) => msFromHybrid(timestamp) >= sentMs)
}

/** Clients take this for a node that is not ready, and send the write again as a new attempt. */
export function heldUpRefusal(plan: Plan): Failure {
  const detail =
    'the write may have waited while a node was paused, and its key cannot show whether a retry was applied meanwhile; this attempt was not applied, so send it again if you still wait for it'
  return { type: 'not-serving', detail, ...emptyResult(plan, plan.w) }
}

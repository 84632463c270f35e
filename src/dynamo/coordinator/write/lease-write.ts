// Writes a lease holder's result so that it overwrites no write or DELETE that followed the grant (G18). The lease
// owner takes no part in that, so it may crash or be partitioned. Three things protect the later write:
//
// 1. The lease write's timestamp is fixed at the grant, one clock bound in the past. Every write that begins later
//    beats it, wherever and in whatever order the two meet. A lease write that loses is never reissued with a higher
//    timestamp.
// 2. The coordinator first reads all primaries, and gives up if one has a version that the grant did not see. That
//    needs no clock, and it covers writes that began long before the grant.
// 3. A replica refuses a lease write if it holds or has evicted a version that is at least as late
//    (`replica/write-limits.ts`).
//
// The timestamp could be lower still, directly above what the grant saw. But in a full cache the eviction marks advance
// all the time, and would pass it during nearly every computation. If they may pass even the chosen timestamp, the
// grant stores a placeholder, because a mark does not apply to a key that the replica holds.
//
// A lease write reads with `read/read-primaries.ts`, makes its version here, and sends it with `quorum-write.ts`.

import { parseStoredName } from '../../../core/bucket-generation.ts'
import { EMPTY_CONTEXT } from '../../../core/causality/context-token.ts'
import { expiryTimestampOf, hybridFromMs, type HybridTime, msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { isLeaseWrite } from '../../../core/causality/lease-write.ts'
import { writeKeyState } from '../../../core/causality/key-state.ts'
import type { Lease } from '../../../core/causality/lease-token.ts'
import type { Content, Version } from '../../../core/causality/version.ts'
import { emptyResult } from '../answers.ts'
import type { WrittenVersion } from './new-version.ts'
import type { Failure } from '../operations.ts'
import { atBucketW, type KeyPlan } from '../plan.ts'
import { linksToWrite } from '../replicas/quorum-reachability.ts'
import { type PrimariesRead, readAllPrimaries } from '../read/read-primaries.ts'
import { isProvenLatest, latestKnown, replicateIfInFuture, type TimestampDeps } from './timestamps.ts'
import { type StartedRequest, write } from './quorum-write.ts'

export interface LeaseWriteDraft {
  readonly lease: Lease
  /** Null for a negative entry. */
  readonly content: Content | null
  /** If null, a value never expires, and a negative entry is written as already expired. */
  readonly lifetimeMs: number | null
}

/** The timestamp for a lease granted at `nowMs`. It is below that of any ordinary write that follows `known`. */
export function writeTimestampOf(known: PrimariesRead, nowMs: number, clockBoundMs: number): HybridTime {
  return Math.max(latestKnown(known) + 1, hybridFromMs(nowMs - clockBoundMs))
}

/** Whether the eviction marks are so recent that they may pass the lease timestamp before the lease ends. */
export function needsPlaceholder({ evictedUpTo }: PrimariesRead, { writeTimestamp }: Lease, leaseMs: number): boolean {
  return evictedUpTo > 0 && evictedUpTo + hybridFromMs(leaseMs) >= writeTimestamp
}

/**
 * Writes a negative entry that has already expired. Returns the lease for the holder's write that follows it, or
 * undefined if the key has changed.
 */
export async function writePlaceholder(deps: TimestampDeps, plan: KeyPlan, lease: Lease): Promise<Lease | undefined> {
  const started = { plan: atBucketW(plan), explanation: null }
  const written = await writeWithLease(deps, started, { lease, content: null, lifetimeMs: null })
  if ('type' in written) return written.type === 'lease-lost' ? undefined : lease
  const { timestamp } = written.attempt.version
  return { ...lease, leaseTimestamp: timestamp, writeTimestamp: timestamp + 1 }
}

export async function writeWithLease(
  deps: TimestampDeps,
  started: StartedRequest,
  { lease, content, lifetimeMs }: LeaseWriteDraft,
): Promise<WrittenVersion | Failure> {
  const { plan } = started
  const nothing = emptyResult(plan, plan.w)
  if (parseStoredName(plan.name.bucket).generation !== lease.generation || !plan.settings.eviction)
    return { type: 'lease-lost', ...nothing }
  const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
  await linksToWrite(deps, plan)
  const known = await readAllPrimaries(deps, plan)
  if (isVoid(lease, known)) return { type: 'lease-lost', ...nothing }
  if (known.replied === 0) {
    const counts = { operation: 'read', required: 1, acknowledged: 0 } as const
    return { type: 'quorum-not-met', ...counts, replicas: known.answers, outcome: 'not-applied', ...nothing }
  }
  const predecessor = await replicateIfInFuture(deps, plan, known)
  const leaseWrite = {
    computeMs: Math.max(0, nowMs - lease.grantedAtMs),
    lifetimeMs: Math.max(0, Math.ceil(lifetimeMs ?? 0)),
  }
  const expiryWithoutLifetime = content ? null : 0
  const version: Version = {
    dot: deps.dotAllocator.next(plan.name.partition),
    // A tombstone for the old value's expiry may have been written since the grant, and this write must follow it.
    timestamp: Math.max(lease.writeTimestamp, latestKnown(known) + 1),
    expiresAtMs: lifetimeMs === null ? expiryWithoutLifetime : nowMs + leaseWrite.lifetimeMs,
    token: null,
    content,
    ...(content && { leaseWrite }),
  }
  const keyState = writeKeyState(version, EMPTY_CONTEXT.seen, [])
  const attempt = { version, keyState, intent: 'client', predecessor } as const
  const written = await write(deps, started, attempt)
  const isUnproven = !known.isConclusive || !isProvenLatest(written.effectivePlan, written.result)
  return { ...written, attempt, context: EMPTY_CONTEXT, isUnproven }
}

/** Whether the key was written since the grant, or may have been: an eviction mark reached the lease's timestamp. */
function isVoid({ leaseTimestamp, writeTimestamp }: Lease, { keyState, evictedUpTo }: PrimariesRead): boolean {
  const isExpiry = (version: Version): boolean =>
    version.content === null && !isLeaseWrite(version) && version.timestamp === expiryTimestampOf(leaseTimestamp)
  const isNew = (version: Version): boolean => version.timestamp > leaseTimestamp && !isExpiry(version)
  return evictedUpTo >= writeTimestamp || keyState.versions.some(isNew)
}

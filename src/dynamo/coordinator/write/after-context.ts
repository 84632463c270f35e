// Writes a PUT or DELETE with `Quorate-Timestamp: after-context` in an `lww` bucket.
//
// A program that corrects a value reads the key and writes it with a condition. The condition cannot see a plain write
// that is still in flight, and that write would lose, because the correction gets the later timestamp. So the correction
// is *backdated*: it gets the least timestamp that beats what it replaces, and is never reissued. Every later write then
// beats it, wherever and in whatever order the two meet.
//
// Only the order is backdated. The version has a new dot, so ETags, feeds and repair see an ordinary change. Its TTL
// counts from its arrival, and it records that time (`core/causality/backdating.ts`).

import { liveOf } from '../../../core/at-most-once/attempts.ts'
import {
  expiryTimestampOf,
  type HybridTime,
  msFromHybrid,
  timestampAfter,
} from '../../../core/causality/hybrid-clock.ts'
import { greatestTimestamp, type Version } from '../../../core/causality/version.ts'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import type { DeleteOptions, Failure, UpdateOptions } from '../operations.ts'
import { readAllPrimaries } from '../read/read-primaries.ts'
import { type VersionDraft, writeNewVersion, type WrittenVersion } from './new-version.ts'
import type { StartedRequest } from './quorum-write.ts'
import type { TimestampDeps } from './timestamps.ts'

const NO_LATEST =
  'needs the Quorate-Context of a read of the map instead of `latest`, or none if the read returned none'
const NO_CONTEXT =
  'needs the Quorate-Context of a read of the key, which `latest` is not; if the read returned none, send a PUT with If-None-Match: *'

/** Completes the sentence "The option …" if this write cannot be backdated. Null if it can, or if it may ignore the option. */
export function whyNotAfterContext(
  method: string,
  {
    context,
    precondition,
    idempotencyKey,
    fence,
    lease,
    trustsAbsence,
  }: DeleteOptions & Pick<UpdateOptions, 'trustsAbsence'>,
  { conflict, eviction }: BucketSettings,
): string | null {
  if (conflict === 'siblings' || conflict === 'atomic')
    return `has no meaning in a bucket with conflict=${conflict}, where no timestamp decides between writes; leave it out`
  if (eviction || lease !== undefined)
    return 'does not work in a bucket with eviction, which would evict the write as outdated; leave it out'
  // An update has `trustsAbsence` in place of the context `latest`.
  if (conflict !== 'lww') return conflict === 'map' && trustsAbsence ? NO_LATEST : null
  // A fence prescribes the timestamp, and an idempotency key is remembered for a day from it.
  if (idempotencyKey !== undefined || fence !== undefined)
    return 'takes no Idempotency-Key or Quorate-Fence; leave them out, and send If-Match or If-None-Match: * to make a retry safe'
  const createsKey = method === 'put' && precondition?.type === 'none'
  return context === 'latest' || (context === undefined && !createsKey) ? NO_CONTEXT : null
}

/** Writes the draft just after its context. A conditional write also follows the versions that its condition has passed. */
export async function writeAfterContext(
  deps: TimestampDeps,
  started: StartedRequest,
  draft: VersionDraft,
  { context: given, precondition }: DeleteOptions,
): Promise<WrittenVersion | Failure> {
  const isConditional = precondition !== undefined
  let held = draft.read?.keyState.versions ?? []
  if (isConditional && held.length === 0) held = await unpurgedIn(deps, started, draft)
  const replaced = Math.max(
    typeof given === 'object' ? given.timestamp : 0,
    isConditional ? greatestTimestamp(held) : 0,
  )
  return writeNewVersion(deps, started, {
    ...draft,
    context: { ...draft.context, timestamp: replaced },
    // Without a condition, the write need not follow what the read has found.
    read: isConditional ? draft.read : null,
    backdatedTo: leastAfter(replaced, held),
  })
}

/**
 * The tombstone or expired version that a primary still holds of a key that a quorum has purged. Replicas purge at
 * different moments, and the write would lose on that one.
 */
async function unpurgedIn(
  deps: TimestampDeps,
  { plan }: StartedRequest,
  { arrivedAt }: VersionDraft,
): Promise<readonly Version[]> {
  const { versions } = (await readAllPrimaries(deps, plan)).keyState
  return liveOf(versions, msFromHybrid(arrivedAt)).length === 0 ? versions : []
}

/**
 * The least timestamp that beats `replaced`. A plain write leaves a gap after the version that it follows, and the
 * backdated one takes that gap, unless the tombstone of an expiry needs it.
 */
function leastAfter(replaced: HybridTime, held: readonly Version[]): HybridTime {
  const gap = expiryTimestampOf(replaced)
  const needsGap = held.some(({ timestamp, content, expiresAtMs }) =>
    content === null ? timestamp === gap && expiresAtMs === null : timestamp === replaced && expiresAtMs !== null,
  )
  return needsGap ? timestampAfter(replaced) : gap
}

// Records in the open losses which buckets are created, cleared or deleted after them, and so cannot have lost a key.
//
// The member that makes the change does that, because only it knows the order of the two. If it crashes in between, the
// bucket still counts as affected.

import { bucketNameOf, storedNameOf } from '../../core/bucket-generation.ts'
import type { ControlPlane } from './control-plane.ts'
import { bucketSize } from './status/bucket-size.ts'
import type { StorageLayer } from './storage-layer.ts'

type Deps = StorageLayer & ControlPlane

/** Runs a change of a bucket. If the bucket begins empty with it, the linked members know that before this resolves. */
export function changeBucket<Outcome extends { readonly type: string }>(
  deps: Deps,
  bucket: string,
  change: () => Promise<Outcome>,
): Promise<Outcome> {
  return deps.losses.open.length === 0 ? change() : changeAfterLoss(deps, bucket, change)
}

async function changeAfterLoss<Outcome extends { readonly type: string }>(
  deps: Deps,
  bucket: string,
  change: () => Promise<Outcome>,
): Promise<Outcome> {
  const { buckets, losses, lossGossip } = deps
  const earlierLosses = losses.open
  const exists = buckets.stateOf(bucket).configured || buckets.unknownModes.has(bucket)
  // A bucket that has keys under the default settings keeps them when it is configured. At time 0 none has expired.
  const hasNoKeys = !exists && (await bucketSize(deps, bucket, 0)).keys === 0
  const before = buckets.entryOf(bucket)
  const outcome = await change()
  const isCreated = outcome.type === 'ok' && hasNoKeys && before.revision === 0
  const isEmptied = outcome.type === 'deleted' && buckets.generationOf(bucket) > before.generation
  if (isCreated || isEmptied) {
    losses.noteNewerBucket(earlierLosses, storedNameOf(bucket, buckets.generationOf(bucket)))
    await lossGossip.spread()
  }
  return outcome
}

/** Creates a bucket with its first write, if its mode is reserved. */
export function claimBucket({ buckets, losses, lossGossip }: Deps, stored: string): void {
  const isNewer = losses.open.length > 0 && buckets.reserved.has(bucketNameOf(stored))
  if (isNewer && !buckets.holdsKeys(bucketNameOf(stored))) {
    losses.noteNewerBucket(losses.open, stored)
    lossGossip.tick()
  }
  buckets.reservation.claim(stored)
}

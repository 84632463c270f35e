// Frees the memory of buckets with eviction in the background: what exceeds a budget that has shrunk, and then expired
// values and old tombstones. It needs no report from other replicas, because eviction marks cover what it removes.

import type { CacheBucket } from '../replica/eviction/cache-bucket.ts'
import { CleanupThrottle } from './cleanup-throttle.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { TimeSlicer, WORK } from './throttle.ts'

/**
 * How many records one pass may look at per bucket, and how many more for each that it removes. A few expired values
 * among millions of keys are thus found slowly and cheaply, and a mass expiry is cleared in one pass.
 */
const ALLOWANCE = { perPass: 50_000, perRemoval: 256 }
/** Removals wait for the disk when this many are not durable yet, so that they cannot fill the WAL's queue. */
const UNSYNCED_MAX = 16_384

export interface ReclaimingDeps extends SyncServiceDeps {
  readonly isClockConfirmed: () => boolean
}

export async function reclaim(deps: ReclaimingDeps, signal: AbortSignal): Promise<void> {
  const { clock, storage, replica, isClockConfirmed } = deps
  const slicer = new TimeSlicer(clock)
  const pause = async (): Promise<void> => {
    await slicer.next(signal)
    if (storage.lastLsn - storage.syncedLsn > UNSYNCED_MAX) await storage.synced(storage.lastLsn)
    await storage.space.reclaimed()
  }
  const { evictor } = replica
  while (!signal.aborted && evictor.shrink()) if (slicer.isOver(WORK.record)) await pause()
  const throttle = new CleanupThrottle(deps)
  for (const bucket of Array.from(evictor.buckets)) {
    if (!isClockConfirmed()) return
    for (const work of sweep(bucket, clock.now())) {
      if (!slicer.isOver(work * WORK.passedOver)) continue
      await throttle.afterSlice(slicer.sliceMs, signal)
      await pause()
      if (signal.aborted) return
    }
  }
}

/** Removes a bucket's expired records within `ALLOWANCE`. Yields the work done, counted in skipped records. */
function* sweep(bucket: CacheBucket, nowMs: number): IterableIterator<number> {
  const { expired } = bucket.removals
  const allowance = (): number => ALLOWANCE.perPass + (bucket.removals.expired - expired) * ALLOWANCE.perRemoval
  let spent = 0
  while (spent < allowance()) {
    const work = bucket.sweep(nowMs)
    if (work === 0) return
    spent += work
    yield work
  }
}

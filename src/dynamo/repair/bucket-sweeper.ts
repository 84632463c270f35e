// Removes the records and hints of deleted buckets. They are unreachable from the moment of the deletion, so this only
// frees memory and disk. It stores no progress: after a restart it removes whatever is left.
//
// Partition clocks keep the dots of removed records, as they do after a purge. Replicas therefore converge once each of
// them has swept, in whatever order they do it.

import { EVERY_HASH } from '../../core/ring/key-hash.ts'
import { invariant } from '../../errors.ts'
import { sleep } from '../../support/ports/clock.ts'
import { SKIPPED_PER_YIELD } from '../storage/memtable/memtable.ts'
import type { SetAside } from './set-aside.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { CLEANUP_SHARE_MIN, RepairThrottle, TimeSlicer, WORK } from './throttle.ts'

/** Removals wait for the disk when this many are not durable yet, so that they cannot fill the WAL's queue. */
const UNSYNCED_MAX = 4096
const RETRY_MS = 5000

export interface BucketSweeperDeps extends SyncServiceDeps {
  readonly setAside: SetAside
}

export class BucketSweeper {
  readonly #deps: BucketSweeperDeps

  constructor(deps: BucketSweeperDeps) {
    this.#deps = deps
  }

  /** Removes all records and hints of the buckets that were deleted before the call. */
  async pass(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#deps.setAside.pass(signal)
      await this.#removeAll(signal)
      if (this.#deps.setAside.stalled.length === 0) return
      await sleep(this.#deps.clock, RETRY_MS, signal)
    }
  }

  async #removeAll(signal: AbortSignal): Promise<void> {
    const { storage, clock } = this.#deps
    const slicer = new TimeSlicer(clock)
    const throttle = new RepairThrottle(this.#deps, CLEANUP_SHARE_MIN)
    for (const work of this.#sweep()) {
      if (!slicer.isOver(work)) continue
      throttle.noteWork(slicer.sliceMs)
      await throttle.next(signal)
      if (storage.lastLsn - storage.syncedLsn > UNSYNCED_MAX) await storage.synced(storage.lastLsn)
      await storage.space.reclaimed()
      await slicer.next(signal)
      if (signal.aborted) return
    }
    storage.space.reclaimDisk()
  }

  /** Performs the removals. Yields the amount of work done wherever the caller may pause. */
  *#sweep(): IterableIterator<number> {
    const { storage, replica } = this.#deps
    for (const hint of storage.hints.all()) {
      const isRemoved = this.#isDeleted(hint.bucket) && storage.hints.remove(hint) !== null
      yield isRemoved ? WORK.swept : WORK.passedOver
    }
    const deleted = new Set(storage.memtable.buckets().filter((bucket) => this.#isDeleted(bucket)))
    const isDeleted = (_buffer: Buffer, _at: number, _bytes: number, bucket: string): boolean => deleted.has(bucket)
    for (const partition of storage.memtable.partitions()) {
      for (const bucket of deleted) if (storage.memtable.usageOf(bucket).keys === 0) deleted.delete(bucket)
      if (deleted.size === 0) return
      for (const entry of storage.memtable.scanMatching(partition, EVERY_HASH, isDeleted)) {
        if (entry !== null) {
          invariant(deleted.has(entry.bucket), 'only the records of deleted buckets are swept')
          replica.maintenance.remove(partition, entry)
        }
        yield entry === null ? SKIPPED_PER_YIELD * WORK.passedOver : WORK.swept
      }
      yield WORK.partition + (storage.memtable.count(partition) % SKIPPED_PER_YIELD) * WORK.passedOver
    }
  }

  #isDeleted(bucket: string): boolean {
    return this.#deps.clusterView()?.settingsOf(bucket).isDeleted === true && !this.#deps.setAside.pending.has(bucket)
  }
}

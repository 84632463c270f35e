// Waits for a WAL fsync with a timeout. A full disk can stall an fsync for a long time, and waiters must not pile up
// meanwhile.
//
// Waiters for the same group commit whose timeouts fall in the same tick share one promise, so a successful wait costs
// no more than waiting on the WAL directly.
//
// Invariants: a waiter that timed out leaves nothing behind, and each WAL promise gets one handler however many wait on
// it. A timeout fires no earlier than its budget and at most three ticks later.

import { QuorateError } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { Lsn, Storage } from '../storage/storage.ts'

const TICK_MS = 100

interface Group {
  /** The tick at which these waiters time out, or Infinity if they have no timeout. */
  readonly tick: number
  readonly done: PromiseWithResolvers<void>
  count: number
}

interface Batch {
  /** The WAL's promise for a group commit, which all its waiters share. */
  readonly promise: Promise<void>
  groups: Group[]
}

export class SyncWaits {
  readonly #storage: Pick<Storage, 'isSynced' | 'synced'>
  readonly #clock: Clock
  /** There are seldom more than two. A Map would allocate a new table whenever it becomes empty. */
  #batches: Batch[] = []
  /** Whether the timeout check is scheduled. It runs once per tick while any waiter has a timeout. */
  #isChecking = false

  constructor(storage: Pick<Storage, 'isSynced' | 'synced'>, clock: Clock) {
    this.#storage = storage
    this.#clock = clock
  }

  get count(): number {
    return this.#batches.flatMap(({ groups }) => groups).reduce((sum, { count }) => sum + count, 0)
  }

  /**
   * Resolves with `value` once the change is durable. Rejects with `timeout` after the budget, or as `Storage.synced`
   * does.
   */
  synced<T>(lsn: Lsn, value: T, budgetMs: number = Infinity): Promise<T> {
    if (this.#storage.isSynced(lsn)) return Promise.resolve(value)
    return this.until(this.#storage.synced(lsn), value, budgetMs)
  }

  /** Like `synced`, for any promise of the storage that many callers share. */
  until<T>(promise: Promise<void>, value: T, budgetMs: number = Infinity): Promise<T> {
    const tick = Math.ceil((this.#clock.monotonic() + budgetMs) / TICK_MS)
    const { groups } = this.#batches.findLast((batch) => batch.promise === promise) ?? this.#begin(promise)
    let group = groups.findLast((known) => known.tick === tick)
    if (group === undefined) {
      group = { tick, done: Promise.withResolvers<void>(), count: 0 }
      groups.push(group)
      if (!this.#isChecking && tick < Infinity) this.#checkLater()
    }
    group.count++
    return group.done.promise.then(() => value)
  }

  #begin(promise: Promise<void>): Batch {
    const batch: Batch = { promise, groups: [] }
    this.#batches.push(batch)
    promise.then(
      () => {
        for (const { done } of this.#end(batch)) done.resolve()
      },
      (error: unknown) => {
        for (const { done } of this.#end(batch)) done.reject(error)
      },
    )
    return batch
  }

  /** Forgets the batch, and returns the groups that still wait for it. */
  #end(batch: Batch): readonly Group[] {
    this.#batches = this.#batches.filter((other) => other !== batch)
    return batch.groups
  }

  #checkLater(): void {
    this.#isChecking = true
    this.#clock.after(TICK_MS, () => this.#check())
  }

  #check(): void {
    const tick = Math.floor(this.#clock.monotonic() / TICK_MS)
    this.#isChecking = false
    let isAwaited = false
    for (const batch of this.#batches) {
      for (const group of batch.groups) if (group.tick < tick) giveUp(group)
      batch.groups = batch.groups.filter((group) => group.tick >= tick)
      isAwaited ||= batch.groups.some((group) => group.tick < Infinity)
    }
    if (isAwaited) this.#checkLater()
  }
}

/**
 * Rejects a group that has timed out. The requester's own timer has already fired by now, so this only releases the
 * waiters.
 */
function giveUp({ done }: Group): void {
  done.reject(new QuorateError('timeout', 'the disk took too long to sync'))
}

// Waits for a WAL fsync with a timeout. A full disk can stall an fsync for a long time, and waiters must not pile up
// meanwhile.
//
// Waiters for the same group commit whose timeouts fall in the same tick share one promise, so a successful wait costs
// no more than waiting on the WAL directly.
//
// Invariants: a waiter that timed out leaves nothing behind, and each WAL promise gets one handler however many wait on
// it. A timeout fires no earlier than its budget and at most three ticks later.

import { invariant, QuorateError } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { Lsn, Storage } from '../storage/storage.ts'

const TICK_MS = 100

interface Group {
  readonly batch: Promise<void>
  /** The tick at which these waiters time out, or Infinity if they have no timeout. */
  readonly tick: number
  readonly done: PromiseWithResolvers<void>
  count: number
}

export class SyncWaits {
  readonly #storage: Pick<Storage, 'isSynced' | 'synced'>
  readonly #clock: Clock
  /** Groups by the WAL's promise for their batch, which all waiters for that batch share. */
  readonly #batches = new Map<Promise<void>, Group[]>()
  /** The group used last, which the next waiter nearly always joins too. */
  #recent: Group | null = null
  #count = 0
  /** Whether the timeout check is scheduled. It runs once per tick while any waiter has a timeout. */
  #isChecking = false

  constructor(storage: Pick<Storage, 'isSynced' | 'synced'>, clock: Clock) {
    this.#storage = storage
    this.#clock = clock
  }

  get count(): number {
    return this.#count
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
  until<T>(batch: Promise<void>, value: T, budgetMs: number = Infinity): Promise<T> {
    const tick = Math.ceil((this.#clock.monotonic() + budgetMs) / TICK_MS)
    let group = this.#recent
    if (group?.batch !== batch || group.tick !== tick) {
      group = this.#groupOf(batch, tick)
      this.#recent = group
    }
    group.count++
    this.#count++
    return group.done.promise.then(() => value)
  }

  #groupOf(batch: Promise<void>, tick: number): Group {
    const groups = this.#batches.get(batch) ?? this.#begin(batch)
    const known = groups.find((group) => group.tick === tick)
    if (known) return known
    const group = { batch, tick, done: Promise.withResolvers<void>(), count: 0 }
    groups.push(group)
    if (!this.#isChecking && tick < Infinity) this.#checkLater()
    return group
  }

  #begin(batch: Promise<void>): Group[] {
    const groups: Group[] = []
    this.#batches.set(batch, groups)
    batch.then(
      () => this.#end(batch, ({ done }) => done.resolve()),
      (error: unknown) => this.#end(batch, ({ done }) => done.reject(error)),
    )
    return groups
  }

  #end(batch: Promise<void>, complete: (group: Group) => void): void {
    const groups = this.#batches.get(batch) ?? []
    this.#batches.delete(batch)
    for (const group of groups) this.#release(group, complete)
  }

  #release(group: Group, complete: (group: Group) => void): void {
    if (this.#recent === group) this.#recent = null
    this.#count -= group.count
    invariant(this.#count >= 0, 'each waiter for a sync is released once')
    complete(group)
  }

  #checkLater(): void {
    this.#isChecking = true
    this.#clock.after(TICK_MS, () => this.#check())
  }

  #check(): void {
    const tick = Math.floor(this.#clock.monotonic() / TICK_MS)
    this.#isChecking = false
    let isAwaited = false
    for (const [batch, groups] of this.#batches) {
      const rest = groups.filter((group) => group.tick >= tick)
      this.#batches.set(batch, rest)
      isAwaited ||= rest.some((group) => group.tick < Infinity)
      for (const group of groups) if (group.tick < tick) this.#release(group, giveUp)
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

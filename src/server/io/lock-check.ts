// Tells the holder of a directory's lock whether it may still write. Another host takes the lock over if this process,
// its machine or its volume stalls for long enough, and nothing tells the holder. So a check that finds no other holder
// permits writes only for `CHECK_VALID_MS` from its beginning, and a new holder waits longer than that before it writes.
//
// A check that fails permits writes too, or `refresh` would spin on a deleted directory. And the time limit is only as
// good as the clocks: both may stand still while a virtual machine is paused, so it wakes with a current check.
//
// Invariant: a lock that was taken over is never taken again, because the files no longer match this node's memory.

import { readdir } from 'node:fs/promises'
import { type DirectoryLock, inodeOfLock, CHECK_VALID_MS, lockExisting, lockNumbers } from './directory-lock.ts'
import type { DiskWatchdog } from './disk-watchdog.ts'

type LockState =
  | 'held'
  /** The lock or its stamp was deleted, and no other lock has appeared. */
  | 'missing'
  /**
   * The newest lock belongs to another process, which did not take over this node's lock: this node's lock still
   * exists, or had been deleted before.
   */
  | 'contested'
  /** Another process has judged this process dead, and has replaced its lock. */
  | 'taken-over'

export class LockCheck {
  readonly #path: string
  readonly #watchdog: DiskWatchdog
  readonly #isInPlace: () => Promise<boolean>
  readonly #takeover = Promise.withResolvers<void>()
  #lock: DirectoryLock
  #state: LockState = 'held'
  /** Whether the lock has vanished without a successor. The numbers of later locks then say nothing about this one. */
  #wasDeleted = false
  #isReleased = false
  /** When the last check expires, by both clocks: the monotonic one stands still while the machine sleeps. */
  #endsAt = { monotonic: -Infinity, wall: -Infinity }
  /** Serializes checks and changes of the lock. */
  #tail: Promise<void> = Promise.resolve()

  /** `isInPlace` checks that `path` still leads to the directory that was locked. */
  constructor(path: string, lock: DirectoryLock, watchdog: DiskWatchdog, isInPlace: () => Promise<boolean>) {
    this.#path = path
    this.#lock = lock
    this.#watchdog = watchdog
    this.#isInPlace = isInPlace
  }

  /** The result of the last check that was conclusive. */
  get state(): LockState {
    return this.#state
  }

  /** Whether the last check is recent enough to act on. It makes no system call. */
  get isCurrent(): boolean {
    return performance.now() < this.#endsAt.monotonic && Date.now() < this.#endsAt.wall
  }

  /** Whether another process may be using the directory. */
  get hasRival(): boolean {
    return this.#state === 'contested' || this.#state === 'taken-over'
  }

  /** Resolves when a check finds the lock taken over. */
  get takenOver(): Promise<void> {
    return this.#takeover.promise
  }

  /** Updates `state`, and never rejects. */
  check(): Promise<void> {
    return this.#next(() => this.#check())
  }

  /** Checks the lock unless the last check is current. */
  async refresh(): Promise<void> {
    while (!this.isCurrent) await this.#next(() => (this.isCurrent ? Promise.resolve() : this.#check()))
  }

  /** Takes a lock that is missing or contested again. If that fails, a later call tries again. */
  retake(): Promise<void> {
    return this.#next(async () => {
      if (this.#state === 'held' || this.#state === 'taken-over') return
      // A lock that only seems to be another's would otherwise keep this node out.
      await this.#lock.release()
      this.#isReleased = true
      const watchdog = this.#watchdog
      const lock = await watchdog.timed(lockExisting(this.#path, { watchdog })).catch(() => null)
      if (lock !== null) {
        this.#lock = lock
        this.#state = 'held'
        this.#wasDeleted = false
        this.#isReleased = false
      }
      await this.#check()
    })
  }

  /** Releases the lock for good. `state` stays as it is. */
  close(): Promise<void> {
    return this.#next(() => {
      this.#endsAt = { monotonic: Infinity, wall: Infinity }
      return this.#lock.release()
    })
  }

  #next(operation: () => Promise<void>): Promise<void> {
    return (this.#tail = this.#tail.then(operation))
  }

  async #check(): Promise<void> {
    if (this.#endsAt.monotonic === Infinity) return
    const endsAt = { monotonic: performance.now() + CHECK_VALID_MS, wall: Date.now() + CHECK_VALID_MS }
    if (this.#state !== 'taken-over') await this.#watchdog.timed(this.#updateState()).catch(() => {})
    this.#endsAt = endsAt
    if (this.#state === 'taken-over') this.#takeover.resolve()
  }

  /** NFS asks the server whenever a directory is opened, so the listing shows what other hosts have done. */
  async #updateState(): Promise<void> {
    const { number, inode, stamp } = this.#lock
    const names = await readdir(this.#path)
    const numbers = lockNumbers(names)
    const newest = Math.max(0, ...numbers)
    // The inode of a released lock may have been reused for another lock.
    const isOwn = newest === number && !this.#isReleased && (await inodeOfLock(this.#path, number)) === inode
    if (isOwn) return void (this.#state = names.includes(stamp) ? 'held' : 'missing')
    // If another directory is now at this path, its locks say nothing about this node's lock.
    if (!(await this.#isInPlace())) return
    if (newest <= number) this.#wasDeleted = true
    if (newest === 0) this.#state = 'missing'
    else this.#state = this.#wasDeleted || numbers.includes(number) ? 'contested' : 'taken-over'
  }
}

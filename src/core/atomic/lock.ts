// The lock that a transaction puts on each of its keys, and the commands that take and remove it. The transaction's
// smallest key is its anchor. It is locked first, and the transaction commits in one step there. The anchor's lock then
// holds the writes to the other keys, and stays until each of them has been stored.
//
// Invariant: an attempt locks a key at most once. So if the anchor lacks the attempt's lock, the attempt has either
// stored all its writes or can never commit, and its other locks may be removed.

import type { Cell } from './steps.ts'

/** The feature level of transactions. */
export const TRANSACTION_LEVEL = 3

/** The state in which a transaction leaves a key. */
export interface Write extends Cell {
  /** Whether only the expiry changes. The content is then left out, and the key keeps its own. */
  readonly keepsContent: boolean
}

export interface Lock {
  /** A random id. A transaction that starts over gets a new one. */
  readonly attempt: string
  readonly anchor: string
  /** The member that coordinates the attempt. */
  readonly owner: string
  /** When the key was locked, in Unix milliseconds. */
  readonly lockedAtMs: number
  /** How long others wait at most, even if the owner still runs the attempt. Safety does not depend on it. */
  readonly patienceMs: number
  /** By key. In a register, only a decided anchor has any. */
  readonly writes: ReadonlyMap<string, Write>
}

export const LOCK_ID_BYTES = 12
export const NO_WRITES: Lock['writes'] = new Map()

/**
 * - `lock` waits for another attempt's lock, and `try-lock` does not.
 * - `decide` commits at the anchor, and stores the anchor's own write.
 * - `release` stores the key's write and removes the lock.
 * - `resolve` aborts an undecided attempt at the anchor, and reports a decided one.
 *
 * They travel as their position in this list, so it is append-only.
 */
export const LOCK_ACTIONS = ['lock', 'try-lock', 'decide', 'release', 'resolve'] as const

/** What a command does to its key's lock. */
export interface Locking {
  readonly action: (typeof LOCK_ACTIONS)[number]
  /** The command's key. */
  readonly key: string
  readonly lock: Lock
  /** Whether a full replica must refuse the command. */
  readonly needsSpace: boolean
  /** For `decide` with an idempotency token: the number that a retry gets. */
  readonly verdict: number
}

export function takesLock({ action }: Locking): boolean {
  return action === 'lock' || action === 'try-lock'
}

export function isDecided({ writes }: Lock): boolean {
  return writes.size > 0
}

/** Whether reads and writes of the key must wait. A decided anchor has its own write, so only transactions wait for it. */
export function hidesValue(lock: Lock | null): boolean {
  return lock !== null && !isDecided(lock)
}

export interface Locked {
  readonly cell: Cell
  readonly lock: Lock | null
  /** `unmet`: the key does not have this attempt's lock. `decided`: the attempt had committed before this command. */
  readonly status: 'done' | 'unmet' | 'decided'
}

/** Returns null if the command takes a lock and the key has one. */
export function applyLocking(cell: Cell, held: Lock | null, locking: Locking, nowMs: number): Locked | null {
  const { action, key, lock } = locking
  if (takesLock(locking)) return held ? null : { cell, lock: { ...lock, lockedAtMs: nowMs }, status: 'done' }
  if (held?.attempt !== lock.attempt) return { cell, lock: held, status: 'unmet' }
  if (action !== 'release' && isDecided(held)) return { cell, lock: held, status: 'decided' }
  const writes = new Map(lock.writes)
  writes.delete(key)
  const record = action === 'decide' && writes.size > 0 ? { ...held, writes } : null
  return { cell: afterWrite(cell, lock.writes.get(key)), lock: record, status: 'done' }
}

function afterWrite(cell: Cell, write: Write | undefined): Cell {
  if (write === undefined) return cell
  const { revision, value, keepsContent } = write
  return { revision, value: value && keepsContent && cell.value ? { ...value, content: cell.value.content } : value }
}

/** A clock that has stepped back makes a lock seem old too, or the lock could stay until the clock has caught up. */
export function ageOf({ lockedAtMs }: Lock, nowMs: number): number {
  return Math.abs(nowMs - lockedAtMs)
}

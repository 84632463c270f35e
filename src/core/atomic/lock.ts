// The lock that a transaction puts on each of its keys, and the commands that take and remove it. The transaction's
// smallest key is its anchor. It is locked first, and the transaction commits in one step there. The anchor's lock then
// holds the writes to the other keys, and stays until each of them has been stored. That may take long, so if the next
// transaction wants the key meanwhile, the decided lock moves to the register's list of decisions.
//
// Invariant: an attempt locks a key at most once. So if the anchor has neither the attempt's lock nor its decision, the
// attempt has either stored all its writes or can never commit, and its other locks may be removed.

import type { Cell, Step } from './steps.ts'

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
export const NO_DECISIONS: readonly Lock[] = []
/** Every round rewrites the decisions, and the register must fit into a peer message. Beyond these, the next lock waits. */
export const DECISIONS_MAX = 64
export const DECISION_BYTES_MAX: number = 3 * 2 ** 20

/** What transactions keep in a register. */
export interface LockState {
  /** Null unless a transaction holds the key. */
  readonly lock: Lock | null
  /** The decided locks that have made way for a later one, and whose writes may not all be stored. Oldest first. */
  readonly decisions: readonly Lock[]
}

/**
 * - `lock` waits for another attempt's lock, and `try-lock` only for one with the same anchor.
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

/** Whether reads and writes of the key must wait. A decided anchor has its own write, so they pass it. */
export function hidesValue(lock: Lock | null): boolean {
  return lock !== null && !isDecided(lock)
}

export interface Locked extends LockState {
  readonly cell: Cell
  /** `unmet`: the key has no trace of this attempt. `decided`: the attempt had committed before this command. */
  readonly status: 'done' | 'unmet' | 'decided'
}

export interface LockContext {
  readonly nowMs: number
  /** Whether every member can read a register with decisions. */
  readonly mayKeepDecisions?: (() => boolean) | undefined
}

/** Whether the step requires a version that a later one has replaced. Versions only rise, so it can never apply again. */
export function isStale({ condition, versions }: Step, { value }: Cell): boolean {
  return condition === 'version' && value !== null && versions.every((version) => version < value.version)
}

/**
 * Returns null if the command takes a lock and must wait for another. `read` is the command's step. If it is stale, the
 * command takes no lock.
 */
export function applyLocking(
  cell: Cell,
  state: LockState,
  locking: Locking,
  read: Step,
  context: LockContext,
): Locked | null {
  const { action, key, lock } = locking
  const { decisions } = state
  if (takesLock(locking)) {
    const needsNoLock = isStale(read, cell) && !hidesValue(state.lock)
    return needsNoLock ? { cell, lock: state.lock, decisions, status: 'unmet' } : takeLock(cell, state, lock, context)
  }
  const own = lockOfAttempt(state, lock.attempt)
  if (own === null) return { cell, lock: state.lock, decisions, status: 'unmet' }
  if (action !== 'release' && isDecided(own)) return { cell, lock: state.lock, decisions, status: 'decided' }
  if (own !== state.lock)
    return { cell, lock: state.lock, decisions: decisions.filter((decision) => decision !== own), status: 'done' }
  const writes = new Map(lock.writes)
  writes.delete(key)
  const record = action === 'decide' && writes.size > 0 ? { ...own, writes } : null
  return { cell: afterWrite(cell, lock.writes.get(key)), lock: record, decisions, status: 'done' }
}

function takeLock(cell: Cell, { lock: held, decisions }: LockState, wanted: Lock, context: LockContext): Locked | null {
  const lock = { ...wanted, lockedAtMs: context.nowMs }
  if (held === null) return { cell, lock, decisions, status: 'done' }
  if (!isDecided(held) || context.mayKeepDecisions?.() !== true) return null
  const kept = [...decisions, held]
  const fits = kept.length <= DECISIONS_MAX && writtenBytesOf(kept) <= DECISION_BYTES_MAX
  return fits ? { cell, lock, decisions: kept, status: 'done' } : null
}

/** The attempt's lock or decision. */
export function lockOfAttempt({ lock, decisions }: LockState, attempt: string): Lock | null {
  return lock?.attempt === attempt ? lock : (decisions.find((decision) => decision.attempt === attempt) ?? null)
}

/** The decisions and the lock. */
export function locksIn({ lock, decisions }: LockState): readonly Lock[] {
  return lock === null ? decisions : [...decisions, lock]
}

/** An upper bound on the encoded numbers and lengths of one write. */
const WRITE_OVERHEAD_BYTES = 48

function writtenBytesOf(locks: readonly Lock[]): number {
  let bytes = 0
  for (const { writes } of locks) {
    for (const [key, { value }] of writes) {
      bytes += WRITE_OVERHEAD_BYTES + Buffer.byteLength(key)
      if (value === null) continue
      const { content } = value
      bytes += content.bytes.length + Buffer.byteLength(content.contentType + content.meta.join())
    }
  }
  return bytes
}

/**
 * The result window keeps this number with a transaction's token, in the place of a revision. It tells a coordinator
 * that has missed the reply to its decision whether that decision took effect, or the one of a duplicate request.
 */
export function tagOf({ attempt }: Lock): number {
  return Number.parseInt(attempt.slice(0, TAG_HEX_DIGITS), 16)
}

/** `revision` is that of a remembered result. The window keeps only its lowest 32 bits. */
export function hasTagOf(lock: Lock, revision: number): boolean {
  return revision % 16 ** TAG_HEX_DIGITS === tagOf(lock)
}

const TAG_HEX_DIGITS = 8

export function afterWrite(cell: Cell, write: Write | undefined): Cell {
  if (write === undefined) return cell
  const { revision, value, keepsContent } = write
  return { revision, value: value && keepsContent && cell.value ? { ...value, content: cell.value.content } : value }
}

/** A clock that has stepped back makes a lock seem old too, or the lock could stay until the clock has caught up. */
export function ageOf({ lockedAtMs }: Lock, nowMs: number): number {
  return Math.abs(nowMs - lockedAtMs)
}

// The lock that a transaction puts on each of its keys, and the commands that take and remove it.
//
// The transaction's smallest key is its *anchor*. The anchor is locked first, and the transaction commits with a single
// write to it. The anchor's lock is then *decided*: it holds the writes to the other keys, and stays until each of them
// has been stored. That may take long, so if the next transaction wants the anchor meanwhile, the decided lock moves to
// the register's list of *decisions*.
//
// An *attempt* is one try of a transaction.
//
// Invariant: an attempt locks a key at most once. So if the anchor has neither the attempt's lock nor its decision, the
// attempt has either stored all its writes or can never commit, and its other locks may be removed.

import type { Cell, Step } from '../../key-commands/model/steps.ts'

/** The state in which a transaction leaves a key. */
export interface Write extends Cell {
  /** Whether only the expiry changes. The content is then left out, and the key keeps its own. */
  readonly keepsContent: boolean
}

export interface Lock {
  /** The random id of the attempt. A transaction that starts over gets a new one. */
  readonly attempt: string
  readonly anchor: string
  /** The member that coordinates the attempt. */
  readonly owner: string
  /** When the key was locked, in Unix milliseconds. */
  readonly lockedAtMs: number
  /** How long others wait at most, even if the owner still runs the attempt. Safety does not depend on it. */
  readonly patienceMs: number
  /** The transaction's writes, by key. In a register, only the lock of a decided anchor has any. */
  readonly writes: ReadonlyMap<string, Write>
}

export const LOCK_ID_BYTES = 12
export const NO_WRITES: Lock['writes'] = new Map()
export const NO_DECISIONS: readonly Lock[] = []
/**
 * The limits on a register's decisions. Every round rewrites the decisions, and the register must fit into a peer
 * message. Beyond these limits, the next lock waits.
 */
export const DECISIONS_MAX = 64
export const DECISION_BYTES_MAX: number = 3 * 2 ** 20

/** What transactions keep in a register. */
export interface LockState {
  /** Null unless a transaction holds the key. */
  readonly lock: Lock | null
  /** The decided locks that a later lock has displaced, and whose writes may not all be stored. Oldest first. */
  readonly decisions: readonly Lock[]
}

/**
 * - `lock` waits for another attempt's lock, and `try-lock` only for one with the same anchor.
 * - `decide` commits at the anchor, and stores the anchor's own write.
 * - `release` stores the key's write and removes the lock.
 * - `resolve` aborts an undecided attempt at the anchor, and reports a decided one.
 *
 * An action is encoded as its index in this list, so the list is append-only.
 */
export const LOCK_ACTIONS = ['lock', 'try-lock', 'decide', 'release', 'resolve'] as const

/** What a command does to its key's lock. */
export interface Locking {
  readonly action: (typeof LOCK_ACTIONS)[number]
  /** The command's key. */
  readonly key: string
  readonly lock: Lock
  /** Whether a replica that is out of space must refuse the command. */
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

/**
 * Whether reads and writes of the key must wait. A decided anchor has stored its own write already, so its lock blocks
 * neither.
 */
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
}

/**
 * Whether the step requires a version that a later one has replaced. Versions only rise, so the step can never apply
 * again.
 */
export function isStale({ condition, versions }: Step, { value }: Cell): boolean {
  return condition === 'version' && value !== null && versions.every((version) => version < value.version)
}

/**
 * Applies a command to the key's lock. Returns null if the command takes a lock and must wait for another lock. `read`
 * is the command's step. If that step is stale (`isStale`), the command takes no lock.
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
  if (!isDecided(held)) return null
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

/** The size of the locks' writes, with their keys and metadata. */
export function writtenBytesOf(locks: readonly Pick<Lock, 'writes'>[]): number {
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
 * Returns the attempt's *tag*, the first 32 bits of its id. The result window stores the tag with a transaction's
 * token, in place of a revision. A coordinator that has missed the reply to its decision can then tell whether its own
 * decision took effect, or that of a duplicate request.
 */
export function tagOf({ attempt }: Lock): number {
  return Number.parseInt(attempt.slice(0, TAG_HEX_DIGITS), 16)
}

/** Whether a remembered result with this `revision` has the lock's tag. The window keeps only the lowest 32 bits. */
export function hasTagOf(lock: Lock, revision: number): boolean {
  return revision % 16 ** TAG_HEX_DIGITS === tagOf(lock)
}

const TAG_HEX_DIGITS = 8

export function afterWrite(cell: Cell, write: Write | undefined): Cell {
  if (write === undefined) return cell
  const { revision, value, keepsContent } = write
  return { revision, value: value && keepsContent && cell.value ? { ...value, content: cell.value.content } : value }
}

/**
 * The time since the key was locked. A lock from the future counts as old too, or after a step back of the clock it
 * could stay until the clock has caught up.
 */
export function ageOf({ lockedAtMs }: Lock, nowMs: number): number {
  return Math.abs(nowMs - lockedAtMs)
}

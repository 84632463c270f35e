// Stores hints: writes held for members that could not accept them. Hints are durable through the node's WAL, and hints
// for the same target and key are merged. `src/dynamo/repair` delivers them.
// Invariants: a hint is removed only by `remove` of its current revision or by `dropTarget`. The store stays within its
// byte budget, and merging never grows a hint beyond what a link frame can carry.

import { areIdentical, Split } from '../../core/bytes.ts'
import type { Actor } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { NONE_RETIRED } from '../../core/causality/actor.ts'
import {
  type Conflict,
  decodeKeyState,
  holds,
  mergeKeyStates,
  splitKeyState,
  type KeyState,
} from '../../core/causality/key-state.ts'
import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import { ownedBytes, ownedText } from '../../owned.ts'
import type { Lsn, StoredHint } from './format/entries.ts'
import { keptTail } from './memtable/value-tails.ts'

export interface Hint extends Omit<StoredHint, 'keyState' | 'order'> {
  readonly keyState: KeyState
  /**
   * The dots of the versions that later writes superseded within this hint. The target counts these dots as received,
   * as if each write had arrived separately, because every primary replica may have missed them.
   */
  readonly mergedAway: DotSet
  /** The hint's size as counted against the budget. */
  readonly bytes: number
  /** The hint's position in the target's queue. Pass it to `next` to continue after this hint. */
  readonly position: number
}

export interface HintStats {
  readonly count: number
  readonly bytes: number
  readonly perTarget: readonly {
    readonly target: string
    readonly count: number
    readonly bytes: number
    readonly oldestMs: number
  }[]
}

/** How the store's changes become durable; set by `Storage`. */
export interface HintWal {
  nextLsn(): Lsn
  /** The dots that this node has received as a primary replica. Anti-entropy passes them on, so hints omit them. */
  clockOf(partition: PartitionId): DotSet
  hint(hint: StoredHint): Lsn
  hintRemoved(target: string, address: KeyName): Lsn
  hintsDropped(target: string): Lsn
}

/** Whether a hint was stored. `lsn` is the change that makes the hint durable. */
type AddOutcome = { readonly held: true; readonly lsn: Lsn } | { readonly held: false }

interface AddOptions {
  readonly mergedBytesMax: number
  readonly bytesMax: number
  readonly mergedAway?: DotSet
  /** Replaces the key state of an existing hint instead of merging with it. */
  readonly replaces?: boolean
}

interface Queue {
  /** Ordered by `StoredHint.order`. */
  readonly hints: Map<string, StoredHint>
  bytes: number
}

// The key of a hint in its queue. It uses a length prefix instead of a separator, because names may contain any
// character.
function addressKey({ partition, bucket, key }: KeyName): string {
  return `${partition}/${bucket.length}/${bucket}${key}`
}

const OVERHEAD_BYTES = 64

/**
 * The size up to which merging may grow a hint. A hint is sent in one piece, and a fallback answers a read with its
 * hints for all of the key's primary replicas; five hints of this size fit in any link frame. A write that would exceed
 * it is left to anti-entropy.
 */
export const MERGED_BYTES_MAX: number = 4 << 20

/**
 * How many more intervals `mergedAway` may have than the hint's `seen` set before its older dots are dropped. While no
 * primary replica is reachable, client contexts list the key's dots one by one, so both sets fragment alike. A compact
 * `seen` comes from a primary's clock, and that primary already has the superseded dots.
 */
const SCATTERED_MAX = 64

const INTERVAL_BYTES = 16
const NO_DOTS: DotSet = DotSet.empty()

function sizeOf({ keyState, mergedAway, bucket, key }: StoredHint): number {
  return OVERHEAD_BYTES + keyState.length + INTERVAL_BYTES * mergedAway.intervalCount + bucket.length + key.length
}

/** The copy of an encoded key state that a hint keeps. */
export function ownedKeyState(bytes: Buffer | Split): Buffer | Split {
  return bytes instanceof Split ? new Split(ownedBytes(bytes.head), keptTail(bytes.tail, true)) : ownedBytes(bytes)
}

export class HintStore {
  /** Returns a temporary limit below `bytesMax`. */
  cap: () => number = () => Infinity
  readonly bytesMax: number
  readonly #now: () => number
  readonly #queues = new Map<string, Queue>()
  /**
   * The lowest actor among each hint's versions. A recovered hint has no entry and is assumed to hold the oldest actor.
   */
  readonly #lowestActor = new WeakMap<StoredHint, Actor>()
  readonly #bytesByBucket = new Map<string, number>()
  #wal: HintWal | null = null
  #order = 0
  #count = 0
  #bytes = 0

  constructor(bytesMax: number, now: () => number) {
    this.bytesMax = bytesMax
    this.#now = now
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  bytesOf(bucket: string): number {
    return this.#bytesByBucket.get(bucket) ?? 0
  }

  #account(bucket: string, grown: number): void {
    this.#bytes += grown
    const bytes = this.bytesOf(bucket) + grown
    if (bytes > 0) this.#bytesByBucket.set(bucket, bytes)
    else this.#bytesByBucket.delete(bucket)
  }

  /** Connects the store to the WAL. Changes are logged from now on. */
  attach(wal: HintWal): void {
    this.#wal = wal
  }

  /**
   * Stores a key state, merged with any existing hint for the same target and key. Returns `held: false` if the budget
   * is used up, or if the hint would grow beyond `mergedBytesMax`. A caller may raise that limit if it has bounded the
   * size itself.
   */
  add(
    target: string,
    address: KeyName,
    conflict: Conflict,
    keyState: KeyState,
    mergedBytesMax: number = MERGED_BYTES_MAX,
  ): AddOutcome {
    return this.#add(target, address, conflict, keyState, {
      mergedBytesMax,
      bytesMax: Math.min(this.bytesMax, this.cap()),
    })
  }

  /**
   * Readdresses a hint to `targets`, because its own target will never accept it. The first copy may exceed the budget,
   * since it replaces the original. Returns false and keeps the hint if no copy could be stored, or if the hint has
   * changed since it was read.
   */
  readdress(hint: Hint, targets: readonly string[]): boolean {
    const { conflict, keyState, mergedAway, bytes } = hint
    // A hint that has changed would not be removed below, so the copies would only add to it.
    if (this.#queues.get(hint.target)?.hints.get(addressKey(hint))?.revision !== hint.revision) return false
    let isHeld = false
    for (const target of targets) {
      const bytesMax = isHeld ? this.bytesMax : Math.max(this.bytesMax, this.#bytes + 2 * bytes)
      const given = { mergedBytesMax: MERGED_BYTES_MAX, bytesMax, mergedAway }
      if (this.#add(target, hint, conflict, keyState, given).held) isHeld = true
    }
    if (isHeld) this.remove(hint)
    return isHeld
  }

  /**
   * Replaces a hint's key state by one that has seen everything in it. Returns false, and changes nothing, if the hint
   * would grow, is gone or has changed since it was read.
   */
  replace(hint: StoredHint, keyState: KeyState): boolean {
    if (this.#queues.get(hint.target)?.hints.get(addressKey(hint)) !== hint) return false
    const given = { mergedBytesMax: Infinity, bytesMax: this.#bytes, replaces: true }
    return this.#add(hint.target, hint, hint.conflict, keyState, given).held
  }

  #add(target: string, address: KeyName, conflict: Conflict, keyState: KeyState, given: AddOptions): AddOutcome {
    const held = this.#queues.get(target)?.hints.get(addressKey(address))
    const before = held && decodeKeyState(held.keyState)
    const after = before && !given.replaces ? mergeKeyStates(before, keyState, conflict) : keyState
    const bytes = splitKeyState(after)
    const mergedHere = before ? this.#mergedAway(held, [before, keyState], after) : NO_DOTS
    const mergedAway = given.mergedAway?.isEmpty === false ? mergedHere.union(given.mergedAway) : mergedHere
    // The merge changed nothing. The revision is the LSN that wrote these same bytes, so the caller can wait for that.
    if (held && held.conflict === conflict && areIdentical(held.keyState, bytes) && held.mergedAway.equals(mergedAway))
      return { held: true, lsn: held.revision }
    if (held && bytes.length > given.mergedBytesMax && bytes.length > held.keyState.length) return { held: false }
    const wal = this.#attached()
    const hint: StoredHint = {
      target,
      partition: address.partition,
      bucket: ownedText(address.bucket),
      key: ownedText(address.key),
      conflict,
      keyState: ownedKeyState(bytes),
      mergedAway,
      revision: wal.nextLsn(),
      sinceMs: held?.sinceMs ?? Math.max(0, Math.floor(this.#now())),
      order: held?.order ?? this.#order + 1,
    }
    const grown = sizeOf(hint) - (held ? sizeOf(held) : 0)
    if (this.#bytes + grown > given.bytesMax) return { held: false }
    const lsn = wal.hint(hint)
    if (after.versions[0]) this.#lowestActor.set(hint, after.versions[0].dot.actor)
    this.restore(hint)
    return { held: true, lsn }
  }

  /**
   * Returns a hint's `mergedAway` after a merge. It adds only the dots of versions that this hint actually held. A dot
   * that is merely in a `seen` set may not have reached any replica yet.
   */
  #mergedAway(held: StoredHint, keyStates: readonly KeyState[], after: KeyState): DotSet {
    const clock = this.#attached().clockOf(held.partition)
    const latest = DotSet.empty()
    for (const { versions } of keyStates)
      for (const { dot } of versions) if (!holds(after.versions, dot) && !clock.has(dot)) latest.add(dot)
    const all = held.mergedAway.union(latest)
    return all.intervalCount > after.seen.intervalCount + SCATTERED_MAX ? latest : all
  }

  /** Returns a key's hints for all targets. A fallback answers reads from these. */
  get(address: KeyName): Hint[] {
    const at = addressKey(address)
    const found: Hint[] = []
    for (const { hints } of this.#queues.values()) {
      const hint = hints.get(at)
      if (hint) found.push(decoded(hint))
    }
    return found
  }

  /** Whether any hint may hold a version from `last` or an earlier actor. */
  holdsUpTo(last: Actor): boolean {
    return this.all().some((hint) => (this.#lowestActor.get(hint) ?? NONE_RETIRED) <= last)
  }

  /** The buckets that have hints. */
  buckets(): Set<string> {
    return new Set(this.all().map(({ bucket }) => bucket))
  }

  /** Whether any hint is for a key of this bucket. */
  holdsBucket(bucket: string): boolean {
    return this.#bytesByBucket.has(bucket)
  }

  /**
   * Returns the target's oldest hints after position `after`: up to about `bytesMax`, but at least one if any exists.
   */
  next(target: string, bytesMax: number, after: number = 0): Hint[] {
    const page: Hint[] = []
    let bytes = 0
    for (const hint of this.#queues.get(target)?.hints.values() ?? []) {
      if (hint.order <= after) continue
      bytes += sizeOf(hint)
      if (page.length > 0 && bytes > bytesMax) break
      page.push(decoded(hint))
    }
    return page
  }

  /** Removes a hint. Does nothing and returns null if the hint is gone or has changed since it was read. */
  remove(hint: KeyName & Pick<Hint, 'target' | 'revision'>): Lsn | null {
    const held = this.#queues.get(hint.target)?.hints.get(addressKey(hint))
    if (held?.revision !== hint.revision) return null
    const lsn = this.#attached().hintRemoved(hint.target, hint)
    this.restoreRemoval(hint.target, hint)
    return lsn
  }

  /** Drops all hints for a member that has left permanently. Returns null if there were none. */
  dropTarget(target: string): { readonly count: number; readonly bytes: number; readonly lsn: Lsn } | null {
    const queue = this.#queues.get(target)
    if (!queue) return null
    const dropped = { count: queue.hints.size, bytes: queue.bytes, lsn: this.#attached().hintsDropped(target) }
    this.restoreDrop(target)
    return dropped
  }

  stats(): HintStats {
    const perTarget = this.targets().map((target) => {
      const { hints, bytes } = this.#queues.get(target) as Queue
      // The first hint in the queue is the oldest, unless the wall clock was set back.
      const [oldest] = hints.values()
      return { target, count: hints.size, bytes, oldestMs: oldest?.sinceMs ?? Infinity }
    })
    return { count: this.#count, bytes: this.#bytes, perTarget }
  }

  /** The members for which hints are held, sorted by name. */
  targets(): string[] {
    return [...this.#queues.keys()].sort()
  }

  // ── for recovery and checkpoints ─────────────────────────────────────────────────────────────────────────────────

  /** Installs a hint without logging it. Its `keyState` must not alias a larger buffer. */
  restore(hint: StoredHint): void {
    let queue = this.#queues.get(hint.target)
    if (!queue) {
      queue = { hints: new Map(), bytes: 0 }
      this.#queues.set(hint.target, queue)
    }
    const at = addressKey(hint)
    const held = queue.hints.get(at)
    if (held && held.order !== hint.order) queue.hints.delete(at)
    queue.hints.set(at, hint)
    const grown = sizeOf(hint) - (held ? sizeOf(held) : 0)
    queue.bytes += grown
    this.#account(hint.bucket, grown)
    if (!held) this.#count++
    if (hint.order > this.#order) this.#order = hint.order
  }

  restoreRemoval(target: string, address: KeyName): void {
    const queue = this.#queues.get(target)
    const held = queue?.hints.get(addressKey(address))
    if (!queue || !held) return
    queue.hints.delete(addressKey(address))
    queue.bytes -= sizeOf(held)
    this.#account(held.bucket, -sizeOf(held))
    this.#count--
    if (queue.hints.size === 0) this.#queues.delete(target)
  }

  restoreDrop(target: string): void {
    const queue = this.#queues.get(target)
    if (!queue) return
    this.#queues.delete(target)
    for (const hint of queue.hints.values()) this.#account(hint.bucket, -sizeOf(hint))
    this.#count -= queue.hints.size
  }

  /** Restores queue order after recovery. A checkpoint taken while hints changed may list them out of order. */
  sort(): void {
    for (const queue of this.#queues.values()) {
      const sorted = [...queue.hints].sort(([, a], [, b]) => a.order - b.order)
      queue.hints.clear()
      for (const [at, hint] of sorted) queue.hints.set(at, hint)
    }
  }

  /** Iterates over all hints for a checkpoint. The store may change between steps. */
  *all(): Generator<StoredHint> {
    for (const { hints } of this.#queues.values()) yield* hints.values()
  }

  #attached(): HintWal {
    invariant(this.#wal !== null, 'the WAL is attached before hints change')
    return this.#wal
  }
}

function decoded(hint: StoredHint): Hint {
  const { keyState, order, ...common } = hint
  return { ...common, keyState: decodeKeyState(keyState), bytes: sizeOf(hint), position: order }
}

// Writes held for members that could not take them, durable through the node's log. Decides what is held, merged and given out;
// who delivers them and when is repair's business. Invariant: a hint leaves only by `remove` of its current revision or by `dropTarget`,
// and the whole store stays within its budget of bytes; no hint grows by merging beyond what a frame carries.

import { areAlike, kept } from '../core/bytes.ts'
import type { Actor } from '../core/causality/dot.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { NONE_RETIRED } from '../core/causality/actor.ts'
import {
  type Conflict,
  decodeKeyState,
  holds,
  mergeKeyStates,
  splitKeyState,
  type KeyState,
} from '../core/causality/key-state.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { HintAddress, Lsn, StoredHint } from './entries.ts'

export type { HintAddress } from './entries.ts'

export interface Hint extends HintAddress {
  readonly target: string
  readonly conflict: Conflict
  readonly keyState: KeyState
  /** See `StoredHint`. The home counts them as received, as if the writes had come to it one by one: all homes may have missed them. */
  readonly mergedAway: DotSet
  /** Changes whenever something is merged into the hint. */
  readonly revision: number
  /** Wall time at which the first write of it was held. */
  readonly sinceMs: number
  /** What it counts against the budget. */
  readonly bytes: number
  /** Its place in the target's queue: `next` goes on after it. */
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
  readonly nextLsn: Lsn
  /** What this node has received as a home: of that the clocks tell the others, and no hint need. */
  clockOf(partition: PartitionId): DotSet
  hint(hint: StoredHint): Lsn
  hintRemoved(target: string, address: HintAddress): Lsn
  hintsDropped(target: string): Lsn
}

interface Queue {
  /** In the order of `StoredHint.order`. */
  readonly hints: Map<string, StoredHint>
  bytes: number
}

// Lengths instead of separators: names may hold any character.
function addressKey({ partition, bucket, key }: HintAddress): string {
  return `${partition}/${bucket.length}/${bucket}${key}`
}

const OVERHEAD_BYTES = 64

/**
 * A hint travels whole, and a stand-in answers a read with those for all homes of a key together: five of these fit in any frame. A
 * write that would make its hint larger is left to the comparison of replicas.
 */
export const MERGED_BYTES_MAX: number = 4 << 20

/**
 * By so many intervals the dots that were merged away in a hint may outnumber what it has seen. Where no home was there, contexts name the
 * key's own dots, one by one as these; where they name whole stretches they come from a home's clock, which has what was replaced.
 */
const SCATTERED_MAX = 64

const INTERVAL_BYTES = 16
const NO_DOTS: DotSet = DotSet.empty()

function sizeOf({ keyState, mergedAway, bucket, key }: StoredHint): number {
  return OVERHEAD_BYTES + keyState.length + INTERVAL_BYTES * mergedAway.intervalCount + bucket.length + key.length
}

export class HintStore {
  readonly #bytesMax: number
  readonly #now: () => number
  readonly #queues = new Map<string, Queue>()
  /** The first life, in order, that a version in it is of; what was read back from disk is taken for the oldest there is. */
  readonly #since = new WeakMap<StoredHint, Actor>()
  #wal: HintWal | null = null
  #order = 0
  #count = 0
  #bytes = 0

  constructor(bytesMax: number, now: () => number) {
    this.#bytesMax = bytesMax
    this.#now = now
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  /** From now on changes are logged. */
  attach(wal: HintWal): void {
    this.#wal = wal
  }

  /**
   * Holds a view, merged with what is held already for the target and key. Not held: the budget is used up, or the hint would grow
   * beyond `mergedBytesMax`, which is for those to raise who have seen to its size themselves.
   */
  add(
    target: string,
    address: HintAddress,
    conflict: Conflict,
    keyState: KeyState,
    mergedBytesMax: number = MERGED_BYTES_MAX,
  ): { readonly held: true; readonly lsn: Lsn } | { readonly held: false } {
    return this.#add(target, address, conflict, keyState, { mergedBytesMax, bytesMax: this.#bytesMax })
  }

  /**
   * To these in place of its target, who will never take it. At least one gets it, whatever the budget says: it takes the room of the one
   * that goes. False: nobody could, or it has changed since it was given out; it stays.
   */
  handOn(hint: Hint, targets: readonly string[]): boolean {
    const { conflict, keyState, mergedAway, bytes } = hint
    // Then it would not go, and the others would be held beside it.
    if (this.#queues.get(hint.target)?.hints.get(addressKey(hint))?.revision !== hint.revision) return false
    let isHeld = false
    for (const target of targets) {
      const bytesMax = isHeld ? this.#bytesMax : Math.max(this.#bytesMax, this.#bytes + 2 * bytes)
      if (this.#add(target, hint, conflict, keyState, { mergedBytesMax: MERGED_BYTES_MAX, bytesMax, mergedAway }).held)
        isHeld = true
    }
    if (isHeld) this.remove(hint)
    return isHeld
  }

  #add(
    target: string,
    address: HintAddress,
    conflict: Conflict,
    keyState: KeyState,
    given: { readonly mergedBytesMax: number; readonly bytesMax: number; readonly mergedAway?: DotSet },
  ): { readonly held: true; readonly lsn: Lsn } | { readonly held: false } {
    const held = this.#queues.get(target)?.hints.get(addressKey(address))
    const before = held && decodeKeyState(held.keyState)
    const after = before ? mergeKeyStates(before, keyState, conflict) : keyState
    const bytes = splitKeyState(after)
    const mergedHere = before ? this.#mergedAway(held, [before, keyState], after) : NO_DOTS
    const mergedAway = given.mergedAway?.isEmpty === false ? mergedHere.union(given.mergedAway) : mergedHere
    // Its revision is the change that wrote it: whoever waits for that waits for these very bytes.
    if (held && held.conflict === conflict && areAlike(held.keyState, bytes) && held.mergedAway.equals(mergedAway))
      return { held: true, lsn: held.revision }
    if (held && bytes.length > given.mergedBytesMax && bytes.length > held.keyState.length) return { held: false }
    const wal = this.#attached()
    const hint: StoredHint = {
      target,
      partition: address.partition,
      bucket: address.bucket,
      key: address.key,
      conflict,
      keyState: kept(bytes),
      mergedAway,
      revision: wal.nextLsn,
      sinceMs: held?.sinceMs ?? Math.max(0, Math.floor(this.#now())),
      order: held?.order ?? this.#order + 1,
    }
    if (this.#bytes + sizeOf(hint) - (held ? sizeOf(held) : 0) > given.bytesMax) return { held: false }
    const lsn = wal.hint(hint)
    if (after.versions[0]) this.#since.set(hint, after.versions[0].dot.actor)
    this.restore(hint)
    return { held: true, lsn }
  }

  /** Only of versions that were held here: what a view has merely seen may not have come to anybody yet. */
  #mergedAway(held: StoredHint, keyStates: readonly KeyState[], after: KeyState): DotSet {
    const clock = this.#attached().clockOf(held.partition)
    const latest = DotSet.empty()
    for (const { versions } of keyStates)
      for (const { dot } of versions) if (!holds(after.versions, dot) && !clock.has(dot)) latest.add(dot)
    const all = held.mergedAway.union(latest)
    return all.intervalCount > after.seen.intervalCount + SCATTERED_MAX ? latest : all
  }

  /** The hints of a key for all targets: what a stand-in answers reads from. */
  get(address: HintAddress): Hint[] {
    const at = addressKey(address)
    const found: Hint[] = []
    for (const { hints } of this.#queues.values()) {
      const hint = hints.get(at)
      if (hint) found.push(opened(hint))
    }
    return found
  }

  /** Whether any hint may bring a version of a life up to this one. */
  holdsUpTo(last: Actor): boolean {
    for (const { hints } of this.#queues.values())
      for (const hint of hints.values()) if ((this.#since.get(hint) ?? NONE_RETIRED) <= last) return true
    return false
  }

  /** Whether any hint is for a key of this bucket. */
  holdsBucket(bucket: string): boolean {
    for (const { hints } of this.#queues.values())
      for (const hint of hints.values()) if (hint.bucket === bucket) return true
    return false
  }

  /** The oldest first, after a hint's `position`; at least one when there is any, then up to about `bytesMax`. */
  next(target: string, bytesMax: number, after: number = 0): Hint[] {
    const page: Hint[] = []
    let bytes = 0
    for (const hint of this.#queues.get(target)?.hints.values() ?? []) {
      if (hint.order <= after) continue
      bytes += sizeOf(hint)
      if (page.length > 0 && bytes > bytesMax) break
      page.push(opened(hint))
    }
    return page
  }

  /** Null, and nothing happens, when the hint has changed since it was given out, or is gone. */
  remove(hint: Hint): Lsn | null {
    const held = this.#queues.get(hint.target)?.hints.get(addressKey(hint))
    if (held?.revision !== hint.revision) return null
    const lsn = this.#attached().hintRemoved(hint.target, hint)
    this.restoreRemoval(hint.target, hint)
    return lsn
  }

  /** Gives up everything held for a member that left for good. Null: there was nothing. */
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
      let oldestMs = Infinity
      // The first in the queue is the oldest, but for a wall clock that was set back.
      for (const hint of hints.values()) {
        oldestMs = hint.sinceMs
        break
      }
      return { target, count: hints.size, bytes, oldestMs }
    })
    return { count: this.#count, bytes: this.#bytes, perTarget }
  }

  /** Members that something is held for, by name. */
  targets(): string[] {
    return [...this.#queues.keys()].sort()
  }

  // ── for recovery and checkpoints ─────────────────────────────────────────────────────────────────────────────────

  /** Takes a hint as it was logged. Its view must not be a view on a larger buffer. */
  restore(hint: StoredHint): void {
    let queue = this.#queues.get(hint.target)
    if (!queue) this.#queues.set(hint.target, (queue = { hints: new Map(), bytes: 0 }))
    const at = addressKey(hint)
    const held = queue.hints.get(at)
    if (held && held.order !== hint.order) queue.hints.delete(at)
    queue.hints.set(at, hint)
    const grown = sizeOf(hint) - (held ? sizeOf(held) : 0)
    queue.bytes += grown
    this.#bytes += grown
    if (!held) this.#count++
    if (hint.order > this.#order) this.#order = hint.order
  }

  restoreRemoval(target: string, address: HintAddress): void {
    const queue = this.#queues.get(target)
    const held = queue?.hints.get(addressKey(address))
    if (!queue || !held) return
    queue.hints.delete(addressKey(address))
    queue.bytes -= sizeOf(held)
    this.#bytes -= sizeOf(held)
    this.#count--
    if (queue.hints.size === 0) this.#queues.delete(target)
  }

  restoreDrop(target: string): void {
    const queue = this.#queues.get(target)
    if (!queue) return
    this.#queues.delete(target)
    this.#bytes -= queue.bytes
    this.#count -= queue.hints.size
  }

  /** After recovery: a checkpoint taken while hints changed may have brought them out of order. */
  sort(): void {
    for (const queue of this.#queues.values()) {
      const sorted = [...queue.hints].sort(([, a], [, b]) => a.order - b.order)
      queue.hints.clear()
      for (const [at, hint] of sorted) queue.hints.set(at, hint)
    }
  }

  /** Everything, for a checkpoint; changes between steps are tolerated. */
  *all(): IterableIterator<StoredHint> {
    for (const { hints } of this.#queues.values()) yield* hints.values()
  }

  #attached(): HintWal {
    if (this.#wal === null) throw new Error('hints are changed before the log is open')
    return this.#wal
  }
}

function opened(hint: StoredHint): Hint {
  return {
    target: hint.target,
    partition: hint.partition,
    bucket: hint.bucket,
    key: hint.key,
    conflict: hint.conflict,
    keyState: decodeKeyState(hint.keyState),
    mergedAway: hint.mergedAway,
    revision: hint.revision,
    sinceMs: hint.sinceMs,
    bytes: sizeOf(hint),
    position: hint.order,
  }
}

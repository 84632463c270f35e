// One node's copy of its partitions: merges views into records, persists them with the partition clock, answers what it knows.
// It never mints a dot, never talks to peers, and does not know who asks. Invariants: a change is one log entry (record and clock
// together); nothing is acknowledged or told before the bytes that it rests on are as durable as its bucket promises.

import { Split } from '../core/bytes.ts'
import { IDEMPOTENCY_WINDOW_MS, tagsSince } from '../core/causality/attempts.ts'
import type { Dot } from '../core/causality/dot.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { hybridFromMs, type HybridClock, msFromHybrid } from '../core/causality/hybrid-clock.ts'
import {
  contextOf,
  decodeRecord,
  EMPTY_RECORD,
  splitRecord,
  isVacant,
  type KeyRecord,
  leftToClock,
  type Merged,
  mergeIntoRecord,
  unstrip,
  viewOf,
} from '../core/causality/record.ts'
import { expiryOf } from '../core/causality/steady-record.ts'
import { compareByStamp, isLive, type Version } from '../core/causality/version.ts'
import type { Conflict, View } from '../core/causality/view.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import { invariant } from '../errors.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import { MERGED_BYTES_MAX } from '../storage/hint-store.ts'
import type { MemtableEntry } from '../storage/memtable.ts'
import type { Lsn, Storage } from '../storage/storage.ts'
import type { Filling } from './filling.ts'
import type { PartitionIndexes } from './partition-index.ts'
import { SyncWaits } from './sync-waits.ts'
import { type Tended, tendRecord } from './tending.ts'
import { outgrowsFrames, reasonToRefuse, type ReplicaLimits } from './write-limits.ts'
import { type Found, foundBy, type Written, writtenOf } from './written.ts'

export interface KeyName {
  readonly partition: PartitionId
  readonly bucket: string
  readonly key: string
}

export interface WriteOptions {
  /** A client's first write meets the limits; healing does not: what was acknowledged elsewhere must find its place. */
  readonly intent: 'client' | 'repair' | 'handoff'
  readonly conflict: Conflict
  /** Resolve after the bytes are synced. */
  readonly durable: boolean
  /** How long that may take; after it, rejects with `timeout`. No bound when absent. */
  readonly budgetMs?: number
  /** Dots of writes that the view's versions replaced before they came here (storage/hint-store.ts); all are in its `seen`. */
  readonly mergedAway?: DotSet | undefined
  /** Whether who asks has use for this replica's context: a home has its own. */
  readonly tellContext: boolean
  /** Who brings it is leaving, and stays until it is taken: while he does, nobody can come who has room. */
  readonly isLastChance?: boolean
}

export type WriteResult = Written | { readonly type: 'refused'; readonly reason: RefusalReason }

/** What this replica knows of a key; `view` is null where it has no record. */
export interface Look {
  readonly view: View | null
  readonly filling: boolean
  /** See `Filling.predatesMove`. */
  readonly predatesMove: boolean
}

export class Replica {
  readonly #storage: Storage
  readonly #indexes: PartitionIndexes
  readonly #filling: Filling
  readonly #hybrid: HybridClock
  readonly #clock: Clock
  readonly #limits: ReplicaLimits
  readonly #peakTimeMs: () => number
  /** For the log: whoever tells what was found here waits for it. */
  readonly waits: SyncWaits
  #served = 0

  constructor(parts: {
    storage: Storage
    indexes: PartitionIndexes
    filling: Filling
    hybrid: HybridClock
    clock: Clock
    limits: ReplicaLimits
    /** The latest wall time that this node has believed; later than its clock after a step back. */
    peakTimeMs?: () => number
  }) {
    this.#storage = parts.storage
    this.#indexes = parts.indexes
    this.#filling = parts.filling
    this.#hybrid = parts.hybrid
    this.#clock = parts.clock
    this.#limits = parts.limits
    this.#peakTimeMs = parts.peakTimeMs ?? (() => 0)
    this.waits = new SyncWaits(parts.storage, parts.clock)
  }

  /** Reads and clients' writes so far: by these whoever heals sees that he is not alone. */
  get served(): number {
    return this.#served
  }

  isFilling(partition: PartitionId): boolean {
    return this.#filling.isFilling(partition)
  }

  /** What was held of it is being removed. */
  isLeaving(partition: PartitionId): boolean {
    return this.#filling.leaving.has(partition)
  }

  /** Merges a view (causality rule: union of causally closed sets) and answers when it is as durable as asked. */
  write(name: KeyName, view: View, options: WriteOptions): WriteResult | Promise<WriteResult> {
    const entry = this.#entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const clock = this.#storage.clockOf(name.partition)
    const merged = mergeIntoRecord(before, clock, this.#withoutOldTags(view), options.conflict)
    const wallMs = this.#clock.now()
    const time = this.#hybrid.read(wallMs)
    const nowMs = msFromHybrid(time)
    if (options.intent === 'client') {
      this.#served++
      const reason = reasonToRefuse(this.#limits, this.#storage.isFull, { before, merged, view }, { wallMs, time })
      if (reason) return { type: 'refused', reason }
    } else if (options.intent === 'handoff') {
      if (outgrowsFrames(this.#limits, before, merged)) return { type: 'refused', reason: 'too-many-siblings' }
      // Who stands in for full homes must not fill them all the same.
      if (merged.stored && this.#storage.isFull && bringsContent(view) && !options.isLastChance)
        return { type: 'refused', reason: 'storage-full' }
    }
    let lsn = merged.changed ? this.#commit(name, entry, before, merged) : (entry?.lsn ?? this.#storage.lastLsn)
    // Behind the record, which keeps them in its past until it is tended: a crash between the two leaves nothing claimed that is not here.
    if (options.mergedAway?.isEmpty === false) lsn = this.joinClock(name.partition, options.mergedAway)
    // Said before the wait: after it the record may be another one.
    const result = writtenOf(
      { before, merged, view, clock, nowMs, filling: this.isFilling(name.partition) },
      {
        ...options,
        durable: options.durable && this.#storage.durable,
      },
    )
    return options.durable && !this.#storage.isSynced(lsn) ? this.waits.synced(lsn, result, options.budgetMs) : result
  }

  /** How far a hint may grow by merging: it travels whole. */
  get hintBytesMax(): number {
    return Math.max(MERGED_BYTES_MAX, this.#limits.siblingBytesMax)
  }

  /** A client's write beside what is `held` for a home already: refused by the limits that the home has too, or what it finds there. */
  besideHeld(held: View, view: View, conflict: Conflict): Found | RefusalReason {
    const before: KeyRecord = { ...EMPTY_RECORD, versions: held.versions, deadTags: held.deadTags }
    const merged = mergeIntoRecord(before, held.seen, view, conflict)
    const wallMs = this.#clock.now()
    const time = this.#hybrid.read(wallMs)
    const reason = reasonToRefuse(this.#limits, this.#storage.isFull, { before, merged, view }, { wallMs, time })
    return reason ?? foundBy({ before, merged, view, nowMs: msFromHybrid(time) })
  }

  /** What this replica knows of a key, once that is synced (a crash must not take back what was told) within the budget. */
  look(name: KeyName, durable: boolean, budgetMs?: number): Look | Promise<Look> {
    this.#served++
    // A copy: values travel on while others are written.
    const entry = this.#storage.memtable.get(name.partition, name.bucket, name.key)
    const filling = this.isFilling(name.partition)
    if (!entry) return { view: null, filling, predatesMove: false }
    // The view is taken first and told later: it can only have become older.
    const view = viewOf(decodeRecord(entry.bytes), this.#storage.clockOf(name.partition))
    const look = { view, filling, predatesMove: this.#filling.predatesMove(entry.lsn) }
    return durable && entry.lsn > this.#storage.syncedLsn ? this.waits.synced(entry.lsn, look, budgetMs) : look
  }

  /**
   * The part of `context` that this replica does not know for the key: neither held, nor superseded, nor collected. Lives are closed once
   * every home knows all that came of them, so a home that has not heard of it yet lacks nothing.
   */
  missing(name: KeyName, context: DotSet): DotSet {
    const entry = this.#entry(name)
    const rest = context.subtract(this.#storage.clockOf(name.partition)).open()
    if (rest.isEmpty || !entry) return rest
    const record = decodeRecord(entry.bytes)
    return rest.subtract(record.past).subtract(DotSet.of(...record.versions.map((v) => v.dot)))
  }

  // ── full exchange (core/causality rules on clocks) ───────────────────────────────────────────────────────────────

  /** A copy of the partition clock whose every dot is synced: what may be told to others. */
  async syncedClock(partition: PartitionId): Promise<DotSet> {
    const clock = this.#storage.clockOf(partition).clone()
    await this.#storage.synced(this.#storage.lastLsn)
    return clock
  }

  /** Merges one record of a peer's exchange; `peerClock` says what else the peer had seen when it took its snapshot. */
  mergeExchanged(name: KeyName, view: View, peerClock: DotSet | undefined, conflict: Conflict): Merged {
    const entry = this.#entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const clock = this.#storage.clockOf(name.partition)
    const merged = mergeIntoRecord(before, clock, this.#withoutOldTags(view), conflict, peerClock)
    if (merged.changed) this.#commit(name, entry, before, merged)
    return merged
  }

  /**
   * Settles one record in a leaf that differs from a complete peer's, whatever the clocks say; the view is empty where the peer has no
   * record. A filling replica takes the peer's word in full. Between complete replicas with equal clocks a live version that only one
   * side holds, and that nothing on the other side tells of, is damage there, or in `lww` came late (causality, "Not proved"): the other
   * takes it back, and nobody drops it. But not where this clock has meanwhile got ahead of the peer's: the version may have been deleted
   * since, and collected.
   */
  settle(name: KeyName, view: View, peerClock: DotSet, conflict: Conflict, filling: boolean): boolean {
    if (filling) return this.mergeExchanged(name, view, peerClock, conflict).changed
    const entry = this.#entry(name)
    const record = entry && decodeRecord(entry.bytes)
    // A value that expired and was purged before the clocks stepped back must not be mistaken for a lost one.
    const nowMs = Math.max(this.#nowMs(), this.#peakTimeMs())
    if (record && view.versions.length === 0) {
      const isHeld = record.versions.some((version) => isLive(version, nowMs))
      // An empty view changes nothing then; a stub's says what was superseded there.
      return this.mergeExchanged(name, view, isHeld ? undefined : peerClock, conflict).changed
    }
    const clock = this.#storage.clockOf(name.partition)
    // Expired versions may have been collected here a little earlier than there.
    const spentBeforeMs = nowMs + 2 * this.#limits.clockBoundMs
    const isPurgedThere = conflict === 'lww' && isPurgedAtPeer(record, view, peerClock, spentBeforeMs)
    const isLost = view.versions.some((version) => lacks(record, clock, version, conflict, spentBeforeMs))
    if (isLost || isPurgedThere) {
      if (!clock.isSubsetOf(peerClock)) return false
      const kept = record && isPurgedThere ? { ...record, versions: NO_VERSIONS, past: DotSet.empty() } : record
      const merged = mergeIntoRecord(kept, clock.subtract(view.seen), view, conflict)
      this.#commit(name, entry, record, merged)
      return true
    }
    if (record) return this.mergeExchanged(name, view, undefined, conflict).changed
    return this.#learnDeadTags(name, view, conflict)
  }

  /**
   * Both have collected the write, but here its tag was not known: attempts of it that are still to come must die here too. But no word
   * on versions that have not come here yet.
   */
  #learnDeadTags(name: KeyName, view: View, conflict: Conflict): boolean {
    const { deadTags } = this.#withoutOldTags(view)
    const clock = this.#storage.clockOf(name.partition)
    if (deadTags.length === 0 || !view.versions.every(({ dot }) => clock.has(dot))) return false
    return this.mergeExchanged(name, { versions: NO_VERSIONS, seen: view.seen, deadTags }, undefined, conflict).changed
  }

  /** The end of a full exchange: every record that differed was merged, so the peer's clock holds here too. */
  joinClock(partition: PartitionId, clock: DotSet): Lsn {
    if (clock.isSubsetOf(this.#storage.clockOf(partition))) return this.#storage.lastLsn
    return this.#storage.joinClock(partition, clock)
  }

  // ── upkeep ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** See `tending.ts`. */
  tend(
    entry: MemtableEntry,
    partition: PartitionId,
    stable: DotSet,
    spentBeforeMs: number,
    forgetTagsBeforeMs: number,
  ): Tended {
    const record = decodeRecord(entry.bytes)
    const clock = this.#storage.clockOf(partition)
    const { next, ...tended } = tendRecord(record, clock, stable, spentBeforeMs, forgetTagsBeforeMs)
    if (next !== record) this.#put({ partition, bucket: entry.bucket, key: entry.key }, entry, record, next, [])
    return tended
  }

  /**
   * After damage: the clock may claim dots whose records are lost. Every kept record first says by itself all that it had seen,
   * then the clock shrinks to the dots of the kept versions, and everything is filled anew.
   */
  async rebuildAfterDamage(epoch: string): Promise<void> {
    for (const partition of this.#storage.partitions()) {
      const before = this.#storage.clockOf(partition).clone()
      const kept = DotSet.empty()
      for (const { bytes } of this.#storage.memtable.scan(partition, null))
        for (const { dot } of decodeRecord(bytes).versions) kept.add(dot)
      this.#storage.rebuild(partition, kept, ({ bytes, lsn }) => {
        const record = unstrip(decodeRecord(bytes), this.#storage.clockFor(partition, lsn, before))
        return isVacant(record) ? null : splitRecord(record)
      })
      this.#indexes.forget(partition)
      // Whoever watches over this node must see that it lives.
      await sleep(this.#clock, 0)
    }
    await this.#filling.begin(epoch)
    await this.#storage.quarantineDone()
  }

  /** Its bytes are good until the next change. */
  #entry(name: KeyName): MemtableEntry | undefined {
    return this.#storage.memtable.peek(name.partition, name.bucket, name.key)
  }

  /** Homes forget a tag at different moments: whoever took it back from one that still has it would hand it on, and so for ever. */
  #withoutOldTags(view: View): View {
    if (view.deadTags.length === 0) return view
    const deadTags = tagsSince(view.deadTags, hybridFromMs(this.#nowMs() - IDEMPOTENCY_WINDOW_MS))
    return deadTags === view.deadTags ? view : { ...view, deadTags }
  }

  #nowMs(): number {
    return msFromHybrid(this.#hybrid.read(this.#clock.now()))
  }

  #commit(name: KeyName, entry: MemtableEntry | undefined, before: KeyRecord | undefined, merged: Merged): Lsn {
    return this.#put(name, entry, before ?? EMPTY_RECORD, merged.record, merged.received)
  }

  #put(
    name: KeyName,
    entry: MemtableEntry | undefined,
    before: KeyRecord,
    after: KeyRecord | null,
    received: readonly Dot[],
  ): Lsn {
    const bytes = after && splitRecord(after)
    const dueAtMs = bytes === null ? Infinity : expiryOf(bytes instanceof Split ? bytes.head : bytes, 0)
    const { partition, bucket, key } = name
    // A key's first record has left nothing to the clock.
    const seen = entry && after && this.#storage.durable ? leftToClock(after, this.#storage.clockOf(partition)) : null
    const lsn = this.#storage.putRecord(partition, bucket, key, bytes, received, seen)
    const at = entry ?? this.#entry(name)
    invariant(at !== undefined || after === null, 'what was stored is there')
    if (at) this.#indexes.update(partition, at, before, after, dueAtMs)
    this.#checkHome(partition, after)
    return lsn
  }

  /** dots(S) ⊆ K: what is held was received. */
  #checkHome(partition: PartitionId, record: KeyRecord | null): void {
    if (!record) return
    const clock = this.#storage.clockOf(partition)
    for (const { dot } of record.versions) invariant(clock.has(dot), 'a held dot is in the partition clock')
  }
}

const NO_VERSIONS: readonly Version[] = []

/** Neither is the version here, nor a word of what it gave way to. */
function lacks(
  record: KeyRecord | undefined,
  clock: DotSet,
  version: Version,
  conflict: Conflict,
  spentBeforeMs: number,
): boolean {
  const [held] = record?.versions ?? NO_VERSIONS
  // In `lww` each of two homes may have let go what the other holds. Else whoever has a record is right: an older disk may be the peer's.
  if (record && conflict !== 'lww') return false
  // A tombstone or expired version that was received and is gone was purged here, and `held` came after that.
  if (held) return compareByStamp(version, held) > 0 && (isLive(version, spentBeforeMs) || !clock.has(version.dot))
  return isLive(version, spentBeforeMs) && !(record && contextOf(record, clock).has(version.dot))
}

/** In `lww`: the peer purged the tombstone or expired version held here, and then accepted a write with a smaller timestamp. */
function isPurgedAtPeer(record: KeyRecord | undefined, view: View, peerClock: DotSet, spentBeforeMs: number): boolean {
  const [held] = record?.versions ?? NO_VERSIONS
  const [theirs] = view.versions
  if (!held || !theirs || isLive(held, spentBeforeMs)) return false
  return peerClock.has(held.dot) && compareByStamp(theirs, held) < 0
}

function bringsContent({ versions }: View): boolean {
  return versions.some(({ content }) => content !== null)
}

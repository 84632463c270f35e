// One node's copy of its partitions: merges views into records, persists them with the partition clock, answers what it knows.
// It never mints a dot, never talks to peers, and does not know who asks. Invariants: a change is one log entry (record and clock
// together); nothing is acknowledged or told before the bytes that it rests on are as durable as its bucket promises.

import { Split } from '../core/bytes.ts'
import { IDEMPOTENCY_WINDOW_MS, tombstonesSince } from '../core/causality/attempts.ts'
import type { Dot } from '../core/causality/dot.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { hybridFromMs, type HybridClock, msFromHybrid } from '../core/causality/hybrid-clock.ts'
import {
  contextOf,
  decodeRecord,
  EMPTY_RECORD,
  splitRecord,
  isEmptyRecord,
  type KeyRecord,
  leftToClock,
  type Merged,
  mergeIntoRecord,
  unstrip,
  keyStateOf,
} from '../core/causality/record.ts'
import { expiryOf } from '../core/causality/steady-record.ts'
import { compareByTimestamp, isLive, type Version } from '../core/causality/version.ts'
import type { Conflict, KeyState } from '../core/causality/key-state.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import { invariant } from '../errors.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import { MERGED_BYTES_MAX } from '../storage/hint-store.ts'
import type { MemtableEntry } from '../storage/memtable.ts'
import type { Lsn, Storage } from '../storage/storage.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import type { PartitionIndexes } from './partition-index.ts'
import { SyncWaits } from './sync-waits.ts'
import { type Pruned, pruneRecord } from './pruning.ts'
import { outgrowsFrames, reasonToRefuse, type ReplicaLimits } from './write-limits.ts'
import { type PriorState, priorStateOf, type Written, writtenOf } from './written.ts'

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
  readonly returnContext: boolean
  /** Who brings it is leaving, and stays until it is taken: while he does, nobody can come who has room. */
  readonly isFinalHandoff?: boolean
}

export type WriteResult = Written | { readonly type: 'refused'; readonly reason: RefusalReason }

/** What this replica knows of a key; `keyState` is null where it has no record. */
export interface LocalRead {
  readonly keyState: KeyState | null
  readonly bootstrapping: boolean
  /** See `BootstrapState.predatesMove`. */
  readonly predatesMove: boolean
}

export class Replica {
  readonly #storage: Storage
  readonly #indexes: PartitionIndexes
  readonly #bootstrap: BootstrapState
  readonly #hybrid: HybridClock
  readonly #clock: Clock
  readonly #limits: ReplicaLimits
  readonly #peakTimeMs: () => number
  /** For the log: whoever tells what was found here waits for it. */
  readonly waits: SyncWaits
  #served = 0

  constructor(deps: {
    storage: Storage
    indexes: PartitionIndexes
    bootstrap: BootstrapState
    hybrid: HybridClock
    clock: Clock
    limits: ReplicaLimits
    /** The latest wall time that this node has believed; later than its clock after a step back. */
    peakTimeMs?: () => number
  }) {
    this.#storage = deps.storage
    this.#indexes = deps.indexes
    this.#bootstrap = deps.bootstrap
    this.#hybrid = deps.hybrid
    this.#clock = deps.clock
    this.#limits = deps.limits
    this.#peakTimeMs = deps.peakTimeMs ?? (() => 0)
    this.waits = new SyncWaits(deps.storage, deps.clock)
  }

  /** Reads and clients' writes so far: by these whoever heals sees that he is not alone. */
  get served(): number {
    return this.#served
  }

  isBootstrapping(partition: PartitionId): boolean {
    return this.#bootstrap.isBootstrapping(partition)
  }

  /** What was held of it is being removed. */
  isLeaving(partition: PartitionId): boolean {
    return this.#bootstrap.leaving.has(partition)
  }

  /** Merges a view (causality rule: union of causally closed sets) and answers when it is as durable as asked. */
  write(name: KeyName, keyState: KeyState, options: WriteOptions): WriteResult | Promise<WriteResult> {
    const entry = this.#entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const clock = this.#storage.clockOf(name.partition)
    const merged = mergeIntoRecord(before, clock, this.#withoutOldTokens(keyState), options.conflict)
    const wallMs = this.#clock.now()
    const time = this.#hybrid.read(wallMs)
    const nowMs = msFromHybrid(time)
    if (options.intent === 'client') {
      this.#served++
      const reason = reasonToRefuse(this.#limits, this.#storage.isFull, { before, merged, keyState }, { wallMs, time })
      if (reason) return { type: 'refused', reason }
    } else if (options.intent === 'handoff') {
      if (outgrowsFrames(this.#limits, before, merged)) return { type: 'refused', reason: 'too-many-siblings' }
      // Who stands in for full homes must not fill them all the same.
      if (merged.stored && this.#storage.isFull && bringsContent(keyState) && !options.isFinalHandoff)
        return { type: 'refused', reason: 'storage-full' }
    }
    let lsn = merged.changed ? this.#commit(name, entry, before, merged) : (entry?.lsn ?? this.#storage.lastLsn)
    // Behind the record, which keeps them in its past until it is tended: a crash between the two leaves nothing claimed that is not here.
    if (options.mergedAway?.isEmpty === false) lsn = this.joinClock(name.partition, options.mergedAway)
    // Said before the wait: after it the record may be another one.
    const result = writtenOf(
      { before, merged, keyState, clock, nowMs, bootstrapping: this.isBootstrapping(name.partition) },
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
  besideHeld(held: KeyState, keyState: KeyState, conflict: Conflict): PriorState | RefusalReason {
    const before: KeyRecord = { ...EMPTY_RECORD, versions: held.versions, tokenTombstones: held.tokenTombstones }
    const merged = mergeIntoRecord(before, held.seen, keyState, conflict)
    const wallMs = this.#clock.now()
    const time = this.#hybrid.read(wallMs)
    const reason = reasonToRefuse(this.#limits, this.#storage.isFull, { before, merged, keyState }, { wallMs, time })
    return reason ?? priorStateOf({ before, merged, keyState, nowMs: msFromHybrid(time) })
  }

  /** What this replica knows of a key, once that is synced (a crash must not take back what was told) within the budget. */
  localRead(name: KeyName, durable: boolean, budgetMs?: number): LocalRead | Promise<LocalRead> {
    this.#served++
    // A copy: values travel on while others are written.
    const entry = this.#storage.memtable.get(name.partition, name.bucket, name.key)
    const bootstrapping = this.isBootstrapping(name.partition)
    if (!entry) return { keyState: null, bootstrapping, predatesMove: false }
    // The view is taken first and told later: it can only have become older.
    const keyState = keyStateOf(decodeRecord(entry.bytes), this.#storage.clockOf(name.partition))
    const localRead = { keyState, bootstrapping, predatesMove: this.#bootstrap.predatesMove(entry.lsn) }
    return durable && entry.lsn > this.#storage.syncedLsn
      ? this.waits.synced(entry.lsn, localRead, budgetMs)
      : localRead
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
  mergeSynced(name: KeyName, keyState: KeyState, peerClock: DotSet | undefined, conflict: Conflict): Merged {
    const entry = this.#entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const clock = this.#storage.clockOf(name.partition)
    const merged = mergeIntoRecord(before, clock, this.#withoutOldTokens(keyState), conflict, peerClock)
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
  reconcile(name: KeyName, keyState: KeyState, peerClock: DotSet, conflict: Conflict, bootstrapping: boolean): boolean {
    if (bootstrapping) return this.mergeSynced(name, keyState, peerClock, conflict).changed
    const entry = this.#entry(name)
    const record = entry && decodeRecord(entry.bytes)
    // A value that expired and was purged before the clocks stepped back must not be mistaken for a lost one.
    const nowMs = Math.max(this.#nowMs(), this.#peakTimeMs())
    if (record && keyState.versions.length === 0) {
      const isHeld = record.versions.some((version) => isLive(version, nowMs))
      // An empty view changes nothing then; a stub's says what was superseded there.
      return this.mergeSynced(name, keyState, isHeld ? undefined : peerClock, conflict).changed
    }
    const clock = this.#storage.clockOf(name.partition)
    // Expired versions may have been collected here a little earlier than there.
    const spentBeforeMs = nowMs + 2 * this.#limits.clockBoundMs
    const isPurgedThere = conflict === 'lww' && isPurgedAtPeer(record, keyState, peerClock, spentBeforeMs)
    const isLost = keyState.versions.some((version) => isMissing(record, clock, version, conflict, spentBeforeMs))
    if (isLost || isPurgedThere) {
      if (!clock.isSubsetOf(peerClock)) return false
      const kept = record && isPurgedThere ? { ...record, versions: NO_VERSIONS, past: DotSet.empty() } : record
      const merged = mergeIntoRecord(kept, clock.subtract(keyState.seen), keyState, conflict)
      this.#commit(name, entry, record, merged)
      return true
    }
    if (record) return this.mergeSynced(name, keyState, undefined, conflict).changed
    return this.#learnTokenTombstones(name, keyState, conflict)
  }

  /**
   * Both have collected the write, but here its tag was not known: attempts of it that are still to come must die here too. But no word
   * on versions that have not come here yet.
   */
  #learnTokenTombstones(name: KeyName, keyState: KeyState, conflict: Conflict): boolean {
    const { tokenTombstones } = this.#withoutOldTokens(keyState)
    const clock = this.#storage.clockOf(name.partition)
    if (tokenTombstones.length === 0 || !keyState.versions.every(({ dot }) => clock.has(dot))) return false
    return this.mergeSynced(name, { versions: NO_VERSIONS, seen: keyState.seen, tokenTombstones }, undefined, conflict)
      .changed
  }

  /** The end of a full exchange: every record that differed was merged, so the peer's clock holds here too. */
  joinClock(partition: PartitionId, clock: DotSet): Lsn {
    if (clock.isSubsetOf(this.#storage.clockOf(partition))) return this.#storage.lastLsn
    return this.#storage.joinClock(partition, clock)
  }

  // ── upkeep ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** See `pruning.ts`. */
  prune(
    entry: MemtableEntry,
    partition: PartitionId,
    stable: DotSet,
    spentBeforeMs: number,
    forgetTokensBeforeMs: number,
  ): Pruned {
    const record = decodeRecord(entry.bytes)
    const clock = this.#storage.clockOf(partition)
    const { next, ...pruned } = pruneRecord(record, clock, stable, spentBeforeMs, forgetTokensBeforeMs)
    if (next !== record) this.#put({ partition, bucket: entry.bucket, key: entry.key }, entry, record, next, [])
    return pruned
  }

  /**
   * After damage: the clock may claim dots whose records are lost. Every kept record first says by itself all that it had seen,
   * then the clock shrinks to the dots of the kept versions, and everything is filled anew.
   */
  async rebuildAfterCorruption(syncId: string): Promise<void> {
    for (const partition of this.#storage.partitions()) {
      const before = this.#storage.clockOf(partition).clone()
      const kept = DotSet.empty()
      for (const { bytes } of this.#storage.memtable.scan(partition, null))
        for (const { dot } of decodeRecord(bytes).versions) kept.add(dot)
      this.#storage.rebuild(partition, kept, ({ bytes, lsn }) => {
        const record = unstrip(decodeRecord(bytes), this.#storage.clockFor(partition, lsn, before))
        return isEmptyRecord(record) ? null : splitRecord(record)
      })
      this.#indexes.forget(partition)
      // Whoever watches over this node must see that it lives.
      await sleep(this.#clock, 0)
    }
    await this.#bootstrap.begin(syncId)
    await this.#storage.quarantineDone()
  }

  /** Its bytes are good until the next change. */
  #entry(name: KeyName): MemtableEntry | undefined {
    return this.#storage.memtable.peek(name.partition, name.bucket, name.key)
  }

  /** Homes forget a tag at different moments: whoever took it back from one that still has it would hand it on, and so for ever. */
  #withoutOldTokens(keyState: KeyState): KeyState {
    if (keyState.tokenTombstones.length === 0) return keyState
    const tokenTombstones = tombstonesSince(
      keyState.tokenTombstones,
      hybridFromMs(this.#nowMs() - IDEMPOTENCY_WINDOW_MS),
    )
    return tokenTombstones === keyState.tokenTombstones ? keyState : { ...keyState, tokenTombstones }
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
    this.#checkPrimary(partition, after)
    return lsn
  }

  /** dots(S) ⊆ K: what is held was received. */
  #checkPrimary(partition: PartitionId, record: KeyRecord | null): void {
    if (!record) return
    const clock = this.#storage.clockOf(partition)
    for (const { dot } of record.versions) invariant(clock.has(dot), 'a held dot is in the partition clock')
  }
}

const NO_VERSIONS: readonly Version[] = []

/** Neither is the version here, nor a word of what it gave way to. */
function isMissing(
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
  if (held) return compareByTimestamp(version, held) > 0 && (isLive(version, spentBeforeMs) || !clock.has(version.dot))
  return isLive(version, spentBeforeMs) && !(record && contextOf(record, clock).has(version.dot))
}

/** In `lww`: the peer purged the tombstone or expired version held here, and then accepted a write with a smaller timestamp. */
function isPurgedAtPeer(
  record: KeyRecord | undefined,
  keyState: KeyState,
  peerClock: DotSet,
  spentBeforeMs: number,
): boolean {
  const [held] = record?.versions ?? NO_VERSIONS
  const [theirs] = keyState.versions
  if (!held || !theirs || isLive(held, spentBeforeMs)) return false
  return peerClock.has(held.dot) && compareByTimestamp(theirs, held) < 0
}

function bringsContent({ versions }: KeyState): boolean {
  return versions.some(({ content }) => content !== null)
}

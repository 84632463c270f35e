// One node's copy of its partitions. It merges incoming key states into records, persists them with the partition
// clock, and answers reads. It never allocates dots or contacts peers.
//
// Invariants: a record and its clock change in a single WAL entry, and nothing is acknowledged or returned before it is
// as durable as its bucket promises.

import { isCopy } from '../../core/atomic/register.ts'
import { Split, TAIL_BYTES_MIN } from '../../core/bytes.ts'
import { IDEMPOTENCY_WINDOW_MS, tombstonesSince } from '../../core/causality/attempts.ts'
import type { Dot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { hybridFromMs, type HybridClock, type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import {
  EMPTY_RECORD,
  isEmptyRecord,
  type KeyRecord,
  contextFromClock,
  type Merged,
  mergeIntoRecord,
  keyStateOf,
} from '../../core/causality/record.ts'
import { decodeRecord, splitRecord } from '../../core/causality/record-encoding.ts'
import { unstrip } from '../../core/causality/record-pruning.ts'
import { expiryOf } from '../../core/causality/steady-record.ts'
import { isReferenced, refOf } from '../../core/causality/value-ref.ts'
import { greatestTimestamp, isLive, type Version } from '../../core/causality/version.ts'
import { type Conflict, EMPTY_KEY_STATE, holds, type KeyState } from '../../core/causality/key-state.ts'
import { keyStateDigest } from '../../core/causality/key-state-digest.ts'
import { type ConflictMode, MERGE_POLICIES } from '../../core/causality/merge-policy.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import { invariant, QuorateError } from '../../errors.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import { MERGED_BYTES_MAX } from '../storage/hint-store.ts'
import type { MemtableEntry } from '../storage/memtable.ts'
import { hasRefs } from '../storage/references.ts'
import type { Lsn, Storage } from '../storage/storage.ts'
import type { Shortage } from '../storage/storage-space.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import { mergeFitsOnDisk } from './disk-room.ts'
import type { CacheBucket } from './eviction/cache-bucket.ts'
import { Evictor } from './eviction/evictor.ts'
import { mergeFitsInMemory } from './memory-room.ts'
import type { PartitionIndexes } from './partition-index.ts'
import { ReplyHolds } from './reply-holds.ts'
import { SyncWaits } from './sync-waits.ts'
import { isOnlyStripped, type PruneCriteria, type Pruned, pruneRecord, stripRecord } from './pruning.ts'
import { PurgeHorizon } from './purge-horizon.ts'
import { isLostHere, isPurgedAtPeer, mayBePurgedBy } from './reconciliation.ts'
import { onlyRemoves } from './removals.ts'
import {
  bringsValue,
  loggedBytesOf,
  outgrowsFrames,
  type Proposed,
  reasonToRefuse,
  recordsExpiry,
  type ReplicaLimits,
  storedBytesOf,
} from './write-limits.ts'
import { type PriorState, priorStateOf, type Written, writtenOf } from './written.ts'

export interface WriteOptions {
  /**
   * Limits apply to client writes. Repair and handoff bypass most of them, because the write may already be
   * acknowledged. No write bypasses the disk's reserve or the memory budget.
   */
  readonly intent: 'client' | 'repair' | 'handoff'
  readonly relaxesLimits?: boolean | undefined
  readonly conflict: Conflict
  /** The bucket's mode, where it is not the same as its merge rule. */
  readonly mode?: ConflictMode
  /** Resolve only after the fsync. */
  readonly durable: boolean
  /** How long to wait for the fsync before rejecting with `timeout`. Unlimited if omitted. */
  readonly budgetMs?: number
  /**
   * Dots of writes that were superseded while held as a hint (storage/hint-store.ts). All are in the key state's
   * `seen`.
   */
  readonly mergedAway?: DotSet | undefined
  /** Whether the caller needs this replica's context. A caller that is itself a primary does not. */
  readonly returnContext: boolean
  /**
   * The sender is leaving the cluster, and no node can join to add capacity until it has left. So its hint may use the
   * room that a full storage keeps for repair.
   */
  readonly isFinalHandoff?: boolean
  /** Set for the writes of a batch, which are all checked against the same moment. */
  readonly momentOfBatch?: Moment | undefined
}

/** The time and storage state against which a client's write is checked. A batch reads them once. */
export interface Moment {
  readonly wallMs: number
  readonly time: HybridTime
  readonly isFull: boolean
  /** `StorageSpace.diskRoomBytes`. Each write subtracts from it. */
  diskRoomBytes: number
}

/** How much of a full storage's room a record from a sync may use. */
export interface SyncRoom {
  /** Whether the record may use the part of the disk's reserve that is kept for removals. */
  readonly mayUseReserve?: boolean
  /** See `MemoryBudget.hasRoomForRepair`. */
  readonly tombstoneBytes?: number
}

export type Refused = { readonly type: 'refused'; readonly reason: RefusalReason }
export type WriteResult = Written | Refused

/** What this replica knows of a key; `keyState` is null where it has no record. */
export interface LocalRead {
  readonly keyState: KeyState | null
  readonly bootstrapping: boolean
  /** See `BootstrapState.predatesMove`. */
  readonly predatesMove: boolean
  /** Where there is no record: the partition's eviction mark, if it has one. */
  readonly evictedUpTo?: HybridTime | undefined
}

/** See `Replica.peek`. */
export type Peeked = LocalRead | Promise<LocalRead | null> | true | null

export interface PeekOptions {
  readonly durable: boolean
  /** Whether values are copied. If not, they are valid only until the next change. */
  readonly copies: boolean
  /** Whether the key state includes `seen`. If not, it must not be merged or sent. */
  readonly withSeen: boolean
  /** Set for an atomic bucket, where only an acceptor's vote is an answer, and a mere copy of a register is not. */
  readonly ofVotes: boolean
  /** How many more bytes of values may be loaded from disk. `peek` subtracts from it. */
  loadBytesLeft: number
}

/** Limits what a read does for values on disk. */
export interface LoadOptions {
  /** The digest of the caller's key state. If the local one matches, its values are not loaded and must not be used. */
  readonly expectDigest?: string | null
  /** The caller is repairing its own copy, so a damaged value is not fetched from other replicas. */
  readonly ownCopyOnly?: boolean
}

export class Replica {
  readonly #storage: Storage
  readonly #indexes: PartitionIndexes
  readonly #bootstrap: BootstrapState
  readonly #hybrid: HybridClock
  readonly #clock: Clock
  readonly #limits: ReplicaLimits
  readonly #peakTimeMs: () => number
  readonly #isClockOff: () => boolean
  readonly #purgeHorizon: PurgeHorizon
  /** Callers wait here for the WAL fsync before they report anything read from this replica. */
  readonly waits: SyncWaits
  /** They wait here too if they report on an atomic bucket. */
  readonly holds: ReplyHolds = new ReplyHolds()
  readonly evictor: Evictor
  #served = 0

  constructor(deps: {
    storage: Storage
    indexes: PartitionIndexes
    bootstrap: BootstrapState
    hybrid: HybridClock
    clock: Clock
    limits: ReplicaLimits
    /** The latest wall-clock time that this node has trusted. It is ahead of the clock after a backward step. */
    peakTimeMs?: () => number
    /** Whether this node's wall clock disagrees with its peers'. */
    isClockOff?: () => boolean
  }) {
    this.#storage = deps.storage
    this.#indexes = deps.indexes
    this.#bootstrap = deps.bootstrap
    this.#hybrid = deps.hybrid
    this.#clock = deps.clock
    this.#limits = deps.limits
    this.#peakTimeMs = deps.peakTimeMs ?? (() => 0)
    this.#isClockOff = deps.isClockOff ?? (() => false)
    this.#purgeHorizon = new PurgeHorizon(deps.storage)
    this.waits = new SyncWaits(deps.storage, deps.clock)
    this.evictor = new Evictor({ ...deps, partitions: deps.indexes.partitions, nowMs: () => this.#nowMs() })
  }

  /**
   * The number of reads and client writes so far, where one with a large value counts several times. Repair watches it
   * to tell how busy clients keep this node.
   */
  get served(): number {
    return this.#served
  }

  /** Counts a client's request that does not go through `write` or `localRead`. */
  noteServed(): void {
    this.#served++
  }

  isBootstrapping(partition: PartitionId): boolean {
    return this.#bootstrap.isBootstrapping(partition)
  }

  /** Whether the partition is being dropped from this node. */
  isLeaving(partition: PartitionId): boolean {
    return this.#bootstrap.leaving.has(partition)
  }

  moment(): Moment {
    const wallMs = this.#clock.now()
    const { isFull, diskRoomBytes } = this.#storage.space
    return { wallMs, time: this.#hybrid.read(wallMs), isFull, diskRoomBytes }
  }

  /**
   * Merges a key state into the key's record, and returns once the result is as durable as requested. In a batch it
   * returns at once, and the caller runs `whenWritten` for the whole batch before it acknowledges anything.
   */
  write(name: KeyName, keyState: KeyState, options: WriteOptions): WriteResult | Promise<WriteResult> {
    invariant(!this.isLeaving(name.partition), 'a partition that is being dropped takes no write')
    const cache = this.#prepareFor(name, keyState, options.intent)
    const entry = this.#entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const partitionClock = this.#storage.clockOf(name.partition)
    const merged = this.#merge(name, before, partitionClock, keyState, options.conflict, cache)

    const moment = options.momentOfBatch ?? this.moment()
    const evictedUpTo = cache?.marks.timestampOf(name.partition)
    const proposed = { before, merged, keyState, evictedUpTo, relaxesLimits: options.relaxesLimits }
    const reason = this.#whyNotWrite(proposed, moment, options, cache)
    if (reason !== null) {
      invariant(options.intent !== 'client' || merged.stored, "a client's write that is already known is never refused")
      return { type: 'refused', reason }
    }

    // A write that changes nothing still waits for the earlier change that it repeats.
    let lsn = entry?.lsn ?? this.#storage.lastLsn
    if (merged.changed) lsn = this.#commit(name, entry, before, merged, cache)
    // `#commit` has logged the write's own dots with the record. A hint may also bring the dots of writes that were
    // overwritten inside it. They follow in a second entry, so that after a crash between the two, the clock claims
    // nothing that the record does not cover.
    if (options.mergedAway && !options.mergedAway.isEmpty) lsn = this.joinClock(name.partition, options.mergedAway)

    // Build the result before waiting for the fsync, because the record may change meanwhile.
    const nowMs = msFromHybrid(moment.time)
    const bootstrapping = this.isBootstrapping(name.partition)
    const durable = options.durable && this.#storage.durable
    const result = writtenOf(
      { before, merged, keyState, clock: partitionClock, nowMs, bootstrapping },
      { returnContext: options.returnContext, durable },
    )
    const callerAwaitsSync = options.momentOfBatch !== undefined
    return callerAwaitsSync ? result : this.whenWritten(name.bucket, lsn, result, options)
  }

  /**
   * Does the work of caches and of values on disk that must precede a merge, because it can change the key's record.
   * Returns the key's bucket if that has eviction.
   */
  #prepareFor(name: KeyName, keyState: KeyState, intent: WriteOptions['intent']): CacheBucket | undefined {
    const cache = this.evictor.of(name.bucket)
    this.evictor.makeRoom(cache, name.key, keyState)
    // Another node's copy of a version may replace a value that is damaged here.
    if (intent !== 'client') this.#storage.values?.restore(name, keyState.versions)
    return cache
  }

  /** Computes the merge by the bucket's rule, and does not store it. `peerClock` is given in a full sync. */
  #merge(
    { partition }: KeyName,
    before: KeyRecord | undefined,
    partitionClock: DotSet,
    keyState: KeyState,
    conflict: Conflict,
    cache: CacheBucket | undefined,
    peerClock?: DotSet,
  ): Merged {
    const arriving = this.#withoutOldTokens(keyState)
    if (cache === undefined) return mergeIntoRecord(before, partitionClock, arriving, conflict, peerClock)
    return cache.merge(partition, before, arriving, peerClock)
  }

  /** Checks a write against the room that binds every writer, and then against the limits of its intent. */
  #whyNotWrite(
    proposed: Proposed,
    moment: Moment,
    options: WriteOptions,
    cache: CacheBucket | undefined,
  ): RefusalReason | null {
    const { before, merged } = proposed
    const loggedBytes = loggedBytesOf(merged.record?.versions)
    moment.diskRoomBytes -= loggedBytes
    const isShortOfRoom = moment.isFull || moment.diskRoomBytes < 0
    // Recognizing a removal may decode the value, so it is done only where the answer matters.
    const isRemoval = isShortOfRoom && onlyRemoves(proposed, options.mode ?? options.conflict)
    const isRetry = options.intent === 'client' && !merged.stored
    if (isShortOfRoom && !isRetry && !mergeFitsOnDisk(this.#storage.space, before, merged, isRemoval))
      return 'storage-full'
    const isOverQuota = moment.isFull && !isRemoval
    const needsMemory = isOverQuota && options.intent !== 'client' && cache === undefined
    if (needsMemory && !mergeFitsInMemory(this.#storage.space, before, merged, isRemoval)) return 'storage-full'

    switch (options.intent) {
      case 'client':
        this.#served += 1 + extraRequestsFor(loggedBytes)
        return this.#whyNotClientWrite(proposed, moment, isOverQuota)
      case 'repair':
        return this.#whyNotRepair(proposed)
      case 'handoff':
        return this.#whyNotHandoff(proposed, options, isOverQuota)
    }
  }

  #whyNotClientWrite(proposed: Proposed, moment: Moment, isOverQuota: boolean): RefusalReason | null {
    const reason = reasonToRefuse(this.#limits, isOverQuota, proposed, moment)
    if (reason !== 'clock-ahead' || !this.#isClockOff()) return reason
    // A replica whose wall clock is wrong cannot judge timestamps, so only the other limits apply.
    return reasonToRefuse(this.#limits, isOverQuota, proposed, { wallMs: Infinity, time: moment.time })
  }

  #whyNotRepair(proposed: Proposed): RefusalReason | null {
    // On a full disk, do not record a read's expiry: later reads of the key would wait for that change to be durable.
    return recordsExpiry(proposed) && this.#isDiskFull() ? 'storage-full' : null
  }

  #whyNotHandoff({ before, merged }: Proposed, options: WriteOptions, isOverQuota: boolean): RefusalReason | null {
    if (outgrowsFrames(this.#limits, before, merged)) return 'too-many-siblings'
    // Hinted handoff must not bypass the storage quota of a full primary.
    if (merged.stored && isOverQuota && !options.isFinalHandoff) return 'storage-full'
    return null
  }

  /** Returns `result` once the changes to a bucket up to `lsn` may be acknowledged. */
  whenWritten<T>(
    bucket: string,
    lsn: Lsn,
    result: T,
    options: Pick<WriteOptions, 'durable' | 'budgetMs'>,
  ): T | Promise<T> {
    const spillLag = options.durable ? this.#storage.space.spillLag : null
    // Writers wait while checkpoints or value files have fallen behind. `lag` resolves when they have caught up.
    const lag = spillLag ?? this.#storage.space.checkpointLag
    if (lag)
      return this.waits.until(lag, null, options.budgetMs).then(() => this.waits.synced(lsn, result, options.budgetMs))
    const mustWait = options.durable || this.#isCacheAheadOfDisk(bucket)
    return mustWait && !this.#storage.isSynced(lsn) ? this.waits.synced(lsn, result, options.budgetMs) : result
  }

  /** A cache is slowed down to the pace of the disk instead of being refused. */
  #isCacheAheadOfDisk(bucket: string): boolean {
    return this.evictor.of(bucket) !== undefined && this.#storage.space.isBacklogged
  }

  /** The size limit for a hint that grows by merging. A hint must fit in one message. */
  get hintBytesMax(): number {
    return Math.max(MERGED_BYTES_MAX, this.#limits.siblingBytesMax)
  }

  /**
   * Checks a client's write against the hint `held` for its key, with a primary's limits. Returns the refusal or the
   * prior state.
   */
  checkAgainstHint(
    held: KeyState,
    keyState: KeyState,
    conflict: Conflict,
    relaxesLimits?: boolean,
  ): PriorState | RefusalReason {
    const before: KeyRecord = { ...EMPTY_RECORD, versions: held.versions, tokenTombstones: held.tokenTombstones }
    const merged = mergeIntoRecord(before, held.seen, keyState, conflict)
    const moment = this.moment()
    const reason = this.#whyNotClientWrite({ before, merged, keyState, relaxesLimits }, moment, moment.isFull)
    return reason ?? priorStateOf({ before, merged, keyState, nowMs: this.#nowMs() })
  }

  /** Whether the disk and the key's bucket have room for a hint, and if not, the reason to refuse it. */
  whyNoHint(name: KeyName, keyState: KeyState): RefusalReason | null {
    const isRemoval = !bringsValue(keyState)
    const replacesHint = isRemoval && this.#storage.hints.get(name).length > 0
    const heldBytes = replacesHint ? 0 : null
    if (!this.#storage.space.fitsOnDisk(loggedBytesOf(keyState.versions), heldBytes, isRemoval)) return 'storage-full'
    return this.evictor.hasRoomForHint(name, keyState) ? null : 'hints-full'
  }

  #isDiskFull(): boolean {
    if (!this.#storage.space.isFull) return false
    const { disk, log } = this.#storage.status.capacity.exceeded
    return disk || log
  }

  /** Reads a key. If `durable`, waits for the record's fsync, so that a crash cannot undo what was returned. */
  localRead(
    name: KeyName,
    durable: boolean,
    budgetMs?: number,
    load: LoadOptions = {},
  ): LocalRead | Promise<LocalRead> {
    // Use `get`, which copies: the value may still be in use after later writes.
    const entry = this.#storage.memtable.get(name.partition, name.bucket, name.key)
    // Take the key state before waiting, so that it includes nothing written after `entry.lsn`.
    const localRead = this.#readOf(name, entry, this.#recordRead(name, entry))
    const mustWait = entry !== undefined && durable && entry.lsn > this.#storage.syncedLsn
    const synced = mustWait ? this.waits.synced(entry.lsn, localRead, budgetMs) : localRead
    const hasValuesInFiles = entry !== undefined && hasRefs(entry.bytes)
    return hasValuesInFiles ? this.#withValuesFromFiles(name, localRead, synced, load) : synced
  }

  /** `synced` gives `localRead` once it is durable. A caller that has the same state already needs no values. */
  #withValuesFromFiles(
    name: KeyName,
    localRead: LocalRead,
    synced: LocalRead | Promise<LocalRead>,
    load: LoadOptions,
  ): LocalRead | Promise<LocalRead> {
    const { keyState } = localRead
    if (!keyState) return synced
    if (load.expectDigest && load.expectDigest === keyStateDigest(keyState)) return synced
    const recourse = load.ownCopyOnly ? 'none' : 'conclusive'
    const loading = this.#storage.load(name, keyState.versions, recourse)
    return Promise.all([loading, synced]).then(([versions]) => ({ ...localRead, keyState: { ...keyState, versions } }))
  }

  /**
   * A fast `localRead`. Returns null if the read would have to wait for the WAL or a peer, or if its answer needs a
   * flag such as `bootstrapping`. Returns true if the record has only the `expected` version, or has values on disk and
   * the `expected` digest.
   */
  peek(name: KeyName, how: PeekOptions, expected: Dot | string | null): Peeked {
    const entry = how.copies ? this.#storage.memtable.get(name.partition, name.bucket, name.key) : this.#entry(name)
    if (this.isBootstrapping(name.partition)) return null
    if (entry && how.durable && entry.lsn > this.#storage.syncedLsn) return null
    if (entry && this.#bootstrap.predatesMove(entry.lsn)) return null

    const record = this.#recordRead(name, entry)
    if (record === undefined) return this.#readOf(name, entry, record)
    const { versions, tokenTombstones } = record
    const isOnDisk = entry !== undefined && hasRefs(entry.bytes)
    if (how.ofVotes && (isOnDisk || !isOwnVote(versions))) return null

    const hasOnlyOneVersion = versions.length === 1 && tokenTombstones.length === 0
    const expectsDot = expected !== null && typeof expected === 'object'
    if (hasOnlyOneVersion && expectsDot && holds(versions, expected)) return true
    if (isOnDisk) return this.#peekOnDisk(name, how, expected)
    if (how.withSeen) return this.#readOf(name, entry, record)
    const keyState = { versions, seen: EMPTY_KEY_STATE.seen, tokenTombstones }
    return { keyState, bootstrapping: false, predatesMove: false, evictedUpTo: undefined }
  }

  #peekOnDisk(name: KeyName, how: PeekOptions, expected: Dot | string | null): Peeked {
    const entry = this.#storage.memtable.get(name.partition, name.bucket, name.key) as MemtableEntry
    const read = this.#readOf(name, entry, decodeRecord(entry.bytes))
    const keyState = read.keyState as KeyState
    if (typeof expected === 'string' && expected === keyStateDigest(keyState)) return true
    const bytes = keyState.versions.reduce((sum, version) => sum + (refOf(version)?.length ?? 0), 0)
    if (bytes >= TAIL_BYTES_MIN) return null
    how.loadBytesLeft -= bytes
    if (how.loadBytesLeft < 0) return null
    return this.#storage.load(name, keyState.versions, 'none').then(
      (versions) => (versions.some(isReferenced) ? null : { ...read, keyState: { ...keyState, versions } }),
      (error: unknown) => (error instanceof QuorateError ? null : Promise.reject(error)),
    )
  }

  /** Decodes the record for a read, and counts that read. */
  #recordRead({ bucket }: KeyName, entry: MemtableEntry | undefined): KeyRecord | undefined {
    this.#served += 1 + extraRequestsFor(entry?.bytes.length ?? 0)
    const record = entry && decodeRecord(entry.bytes)
    const cache = this.evictor.of(bucket)
    if (cache !== undefined) this.#noteCacheRead(cache, entry, record?.versions[0])
    return record
  }

  #noteCacheRead(cache: CacheBucket, entry: MemtableEntry | undefined, version: Version | undefined): void {
    if (version && isLive(version, this.#nowMs())) cache.reads.hits++
    else cache.reads.misses++
    if (entry && version?.content) this.evictor.noteUse(cache, entry.hash.hi)
  }

  #readOf({ partition, bucket }: KeyName, entry: MemtableEntry | undefined, record: KeyRecord | undefined): LocalRead {
    const bootstrapping = this.isBootstrapping(partition)
    if (!entry || !record) {
      const evictedUpTo = this.evictor.of(bucket)?.marks.timestampOf(partition) || undefined
      return { keyState: null, bootstrapping, predatesMove: false, evictedUpTo }
    }
    const keyState = keyStateOf(record, this.#storage.clockOf(partition))
    return { keyState, bootstrapping, predatesMove: this.#bootstrap.predatesMove(entry.lsn), evictedUpTo: undefined }
  }

  /**
   * An upper bound on the timestamps of all writes of the key that this replica has received: that of the stored
   * version, or else the eviction mark. Valid only with eviction, since other buckets purge tombstones without a trace.
   */
  latestTimestamp(name: KeyName): HybridTime {
    const entry = this.#entry(name)
    if (entry) return greatestTimestamp(decodeRecord(entry.bytes).versions)
    return this.evictor.of(name.bucket)?.marks.timestampOf(name.partition) ?? 0
  }

  /**
   * The part of `context` that this replica has not seen for the key, whether as a stored, superseded or purged
   * version. Dots of retired actors never count as missing: every primary had all their writes before they were
   * retired.
   */
  missing(name: KeyName, context: DotSet): DotSet {
    const entry = this.#entry(name)
    const rest = context.subtract(this.#storage.clockOf(name.partition)).open()
    if (rest.isEmpty || !entry) return rest
    const record = decodeRecord(entry.bytes)
    return rest.subtract(record.past).subtract(DotSet.of(...record.versions.map((v) => v.dot)))
  }

  // ── anti-entropy sync ────────────────────────────────────────────────────────────────────────────────────────────

  /** Returns a copy of the partition clock once all of its dots are durable. Only such a clock may be sent to peers. */
  async syncedClock(partition: PartitionId): Promise<DotSet> {
    const partitionClock = this.#storage.clockOf(partition).clone()
    await this.#storage.synced(this.#storage.lastLsn)
    return partitionClock
  }

  /**
   * Merges one record from an anti-entropy sync. `peerClock` is the peer's partition clock at the time of its snapshot.
   * Returns what is short, and leaves the record as it is, if there is no room for the result.
   */
  mergeSynced(
    name: KeyName,
    keyState: KeyState,
    peerClock: DotSet | undefined,
    conflict: Conflict,
    { mayUseReserve = !bringsValue(keyState), tombstoneBytes }: SyncRoom = {},
  ): Merged | Shortage {
    const { space } = this.#storage
    const cache = this.#prepareFor(name, keyState, 'repair')
    const entry = this.#entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const partitionClock = this.#storage.clockOf(name.partition)
    const merged = this.#merge(name, before, partitionClock, keyState, conflict, cache, peerClock)
    const isFromFullSync = peerClock !== undefined
    if (!mergeFitsOnDisk(space, before, merged, mayUseReserve, isFromFullSync)) return 'disk'
    // A peer may hold any number of tombstones, and those of keys that this replica lacks free nothing here.
    const isRemoval = before !== undefined && !bringsValue(keyState)
    // A cache has made room for the record by evicting others.
    if (cache === undefined && !mergeFitsInMemory(space, before, merged, isRemoval, tombstoneBytes)) return 'memory'
    if (merged.changed) this.#commit(name, entry, before, merged, cache)
    return merged
  }

  /**
   * Stores a packed record unchanged (`repair/packed-records.ts`); `bytes` is its encoding. Returns false, and changes
   * nothing, if this replica knows the key or one of its dots, if the bucket evicts, or if room is short.
   */
  storeIfNew({ partition, bucket, key }: KeyName, record: KeyRecord, bytes: Buffer): boolean {
    const storage = this.#storage
    const partitionClock = storage.clockOf(partition)
    const dots = record.versions.map(({ dot }) => dot)
    if (storage.memtable.has(partition, bucket, key) || dots.some((dot) => partitionClock.has(dot))) return false
    if (this.evictor.of(bucket) !== undefined || bytes.length > storage.space.diskRoomBytes) return false
    this.evictor.makeRoom(undefined, key, record)
    if (!storage.space.hasMemoryForRepair()) return false
    storage.putRecord(partition, bucket, key, bytes, dots)
    const position = { bucket, key, hash: keyHash(bucket, key) }
    this.#indexes.update(partition, position, EMPTY_RECORD, record, expiryOf(bytes, 0))
    return true
  }

  /**
   * Stores an acceptor's vote in place of `before`, the record of the `entry` that the caller has just looked up.
   * Returns null, and leaves the record as it is, if there is no room.
   */
  storeVote(
    name: KeyName,
    entry: MemtableEntry | undefined,
    before: KeyRecord | undefined,
    vote: KeyState,
    isRemoval: boolean,
  ): Merged | null {
    this.#served += extraRequestsFor(loggedBytesOf(vote.versions))
    const merged = mergeIntoRecord(before, this.#storage.clockOf(name.partition), vote, 'lww')
    const { space } = this.#storage
    if (!mergeFitsOnDisk(space, before, merged, isRemoval)) return null
    if (!mergeFitsInMemory(space, before, merged, isRemoval)) return null
    if (merged.changed) this.#commit(name, entry, before, merged, undefined)
    return merged
  }

  /**
   * Reconciles one record in a Merkle leaf that differs from a complete peer's, regardless of the clocks. `keyState` is
   * empty if the peer has no record. Returns whether the local record changed, or what is short.
   *
   * A bootstrapping replica trusts the peer fully. Between complete replicas with equal clocks, one side may hold a
   * live version of which the other has no trace. That means corruption or, in `lww`, a late write (see "Not proved" in
   * the causality README), so the version is restored and never dropped. The exception is a local clock that has moved
   * ahead of the peer's: the version may have been deleted and purged since.
   */
  reconcile(
    name: KeyName,
    keyState: KeyState,
    peerClock: DotSet,
    conflict: Conflict,
    bootstrapping: boolean,
  ): boolean | Shortage {
    if (this.evictor.of(name.bucket)) return false
    if (bootstrapping) return isChangedBy(this.mergeSynced(name, keyState, peerClock, conflict))
    const entry = this.#entry(name)
    const record = entry && decodeRecord(entry.bytes)
    // A value that expired and was purged before the wall clocks stepped back must not be mistaken for a lost one.
    const nowMs = Math.max(this.#nowMs(), this.#peakTimeMs(), this.#purgeHorizon.ms)
    const skewMs = 2 * this.#limits.clockBoundMs
    // If this node's wall clock is known to be wrong, it cannot tell which timestamps are in the future.
    const futureMs = this.#isClockOff() ? Infinity : this.#nowMs() + skewMs
    if (record && keyState.versions.length === 0) {
      const mayAllBePurged = record.versions.every(mayBePurgedBy(nowMs, futureMs))
      // If a live version is held, omit the peer's clock, so that only what the peer's stub explicitly superseded is
      // dropped.
      if (!mayAllBePurged) return isChangedBy(this.mergeSynced(name, keyState, undefined, conflict))
      this.#purgeHorizon.advance(record.versions, nowMs)
      return isChangedBy(this.mergeSynced(name, keyState, peerClock, conflict))
    }

    const partitionClock = this.#storage.clockOf(name.partition)
    // This replica may have purged an expired version slightly before the peer, so allow for clock skew.
    const mayBePurged = mayBePurgedBy(nowMs + skewMs, futureMs)
    const isPurgedThere =
      MERGE_POLICIES[conflict].ordersByTimestamp && isPurgedAtPeer(record, keyState, peerClock, mayBePurged)
    const isLost = keyState.versions.some((version) =>
      isLostHere(record, partitionClock, version, conflict, mayBePurged),
    )
    if (!isLost && !isPurgedThere) {
      if (record) return isChangedBy(this.mergeSynced(name, keyState, undefined, conflict))
      return this.#learnTokenTombstones(name, keyState, conflict)
    }

    const isAheadOfPeer = !partitionClock.isSubsetOf(peerClock)
    if (isAheadOfPeer) return false
    const kept = record && isPurgedThere ? { ...record, versions: NO_VERSIONS, past: DotSet.empty() } : record
    // The clock covers the peer's versions, so the merge would refuse them as superseded if it saw the whole clock.
    const clockWithoutKey = partitionClock.subtract(keyState.seen)
    const merged = mergeIntoRecord(kept, clockWithoutKey, keyState, conflict)
    if (!mergeFitsOnDisk(this.#storage.space, record, merged)) return 'disk'
    if (!mergeFitsInMemory(this.#storage.space, record, merged, false)) return 'memory'
    this.#commit(name, entry, record, merged, undefined)
    return true
  }

  /**
   * Adopts the peer's token tombstones for a write that this replica has already purged, so that late attempts of it
   * are dropped here too. Does nothing if the peer has versions that this replica has not received yet.
   */
  #learnTokenTombstones(name: KeyName, keyState: KeyState, conflict: Conflict): boolean {
    const { tokenTombstones } = this.#withoutOldTokens(keyState)
    const partitionClock = this.#storage.clockOf(name.partition)
    if (tokenTombstones.length === 0 || !keyState.versions.every(({ dot }) => partitionClock.has(dot))) return false
    const stub = { versions: NO_VERSIONS, seen: keyState.seen, tokenTombstones }
    return isChangedBy(this.mergeSynced(name, stub, undefined, conflict)) === true
  }

  /** Ends a full sync by adopting the peer's clock. This is valid only after every differing record has been merged. */
  joinClock(partition: PartitionId, dots: DotSet): Lsn {
    if (dots.isSubsetOf(this.#storage.clockOf(partition))) return this.#storage.lastLsn
    return this.#storage.joinClock(partition, dots)
  }

  // ── maintenance ────────────────────────────────────────────────────────────────────────────────────────────

  /** See `pruning.ts`. */
  prune(entry: MemtableEntry, partition: PartitionId, criteria: PruneCriteria): Pruned {
    const record = decodeRecord(entry.bytes)
    const partitionClock = this.#storage.clockOf(partition)
    const isCache = this.evictor.of(entry.bucket) !== undefined
    const pruned = isCache
      ? stripRecord(record, partitionClock, criteria)
      : pruneRecord(record, partitionClock, criteria)
    const { next } = pruned
    if (next === record) return pruned
    if (next && isOnlyStripped(record, next)) {
      this.#storage.replaceUnlogged(partition, entry, splitRecord(next))
      return pruned
    }
    // A rewrite that frees little would take more of the disk's last space than it gives back.
    if (next && this.#storage.space.isReserveSpent && storedBytesOf(record) < 2 * storedBytesOf(next))
      return { purged: 0, isWaiting: true, againAtMs: -Infinity }
    if (pruned.purged > 0) this.#purgeHorizon.advance(record.versions, criteria.purgeBeforeMs)
    // Nothing waits for a purge, so its WAL entry goes with the next write.
    const isDeferred = true
    this.#put({ partition, bucket: entry.bucket, key: entry.key }, entry, record, next, [], isDeferred)
    return pruned
  }

  /** Removes a record of a deleted bucket. The partition clock keeps its dots. */
  remove(partition: PartitionId, entry: MemtableEntry): void {
    this.#put({ partition, bucket: entry.bucket, key: entry.key }, entry, decodeRecord(entry.bytes), null, [])
  }

  /**
   * Resets the partition clocks after corruption, because they may claim dots whose records were lost. Each surviving
   * record first gets back the causal history that it had left to the clock. The clock then shrinks to the dots of the
   * surviving versions, and every partition is marked as bootstrapping.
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
      // Yield, so that the node keeps answering liveness checks.
      await sleep(this.#clock, 0)
    }
    await this.#bootstrap.begin(syncId)
    await this.#storage.quarantineDone()
  }

  /** The entry's bytes are not copied, and are valid only until the next change. */
  #entry(name: KeyName): MemtableEntry | undefined {
    return this.#storage.memtable.peek(name.partition, name.bucket, name.key)
  }

  /**
   * Drops expired token tombstones. Replicas forget them at different moments and would otherwise pass them back and
   * forth forever.
   */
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

  #commit(
    name: KeyName,
    entry: MemtableEntry | undefined,
    before: KeyRecord | undefined,
    merged: Merged,
    cache: CacheBucket | undefined,
  ): Lsn {
    const { record, received, stored } = merged
    const lsn = this.#put(name, entry, before ?? EMPTY_RECORD, record, received)
    if (record && stored) cache?.noteStored(name.partition, keyHash(name.bucket, name.key).hi, record, before)
    return lsn
  }

  #put(
    name: KeyName,
    entry: MemtableEntry | undefined,
    before: KeyRecord,
    after: KeyRecord | null,
    received: readonly Dot[],
    isDeferred = false,
  ): Lsn {
    const bytes = after && splitRecord(after)
    const dueAtMs = pruningDueAtMsOf(bytes)
    const { partition, bucket, key } = name
    const partitionClock = this.#storage.clockOf(partition)
    // A key's first record has no causal history that is implied by the clock.
    const seen = entry && after && this.#storage.durable ? contextFromClock(after, partitionClock) : null
    const lsn = this.#storage.putRecord(partition, bucket, key, bytes, received, seen, isDeferred)
    if (entry || after) {
      const position = entry ?? { bucket, key, hash: keyHash(bucket, key) }
      this.#indexes.update(partition, position, before, after, dueAtMs)
    }
    for (const { dot } of after?.versions ?? NO_VERSIONS)
      invariant(partitionClock.has(dot) || holds(before.versions, dot), 'a newly stored dot is in the partition clock')
    return lsn
  }
}

const NO_VERSIONS: readonly Version[] = []

function isChangedBy(result: Merged | Shortage): boolean | Shortage {
  return typeof result === 'string' ? result : result.changed
}

/** Whether an atomic key's versions are at most one, which this acceptor voted for and did not merely copy. */
function isOwnVote(versions: readonly Version[]): boolean {
  return versions.length <= 1 && !versions.some(({ content }) => content && isCopy(content.bytes))
}

/** When tombstone GC must next visit a record with this encoding. `bytes` is null for a removed record. */
function pruningDueAtMsOf(bytes: Buffer | Split | null): number {
  if (bytes === null) return Infinity
  return expiryOf(bytes instanceof Split ? bytes.head : bytes, 0)
}

/** Moving this many bytes of a value takes about as long as a small request. */
const REQUEST_BYTES = 16 << 10

function extraRequestsFor(valueBytes: number): number {
  return Math.floor(valueBytes / REQUEST_BYTES)
}

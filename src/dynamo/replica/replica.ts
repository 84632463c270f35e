// One node's copy of its partitions. It merges incoming key states into records, persists them with the partition
// clock, and answers reads. It never allocates dots or coordinates a request.
//
// Invariant: nothing is acknowledged or returned before it is as durable as its bucket promises.

import { TAIL_BYTES_MIN } from '../../core/bytes.ts'
import type { Dot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { type KeyRecord, type Merged, mergeIntoRecord, keyStateOf } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced, refOf } from '../../core/causality/value-ref.ts'
import { greatestTimestamp, isLive, type Version } from '../../core/causality/version.ts'
import { EMPTY_KEY_STATE, holds, type KeyState } from '../../core/causality/key-state.ts'
import { keyStateDigest } from '../../core/causality/key-state-digest.ts'
import type { KeyName, PartitionId } from '../../core/ring/partition.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { invariant, QuorateError } from '../../errors.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { MemtableEntry } from '../storage/memtable/memtable.ts'
import { hasRefs } from '../storage/memtable/references.ts'
import type { Lsn, Storage } from '../storage/storage.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import { mergeFitsOnDisk } from './disk-room.ts'
import type { CacheBucket } from './eviction/cache-bucket.ts'
import { Evictor } from './eviction/evictor.ts'
import { Maintenance } from './maintenance.ts'
import { mergeFitsInMemory } from './memory-room.ts'
import type { ReplicaDeps } from './parts.ts'
import { purgedBySender } from './pruning.ts'
import { PurgeHorizon } from './purge-horizon.ts'
import { Records } from './records.ts'
import { ReplicaSync } from './replica-sync.ts'
import { ReplyHolds } from './reply-holds.ts'
import { SyncWaits } from './sync-waits.ts'
import { Turns } from './turns.ts'
import { type CheckOptions, type Moment, WriteChecks } from './write-checks.ts'
import { loggedBytesOf } from './write-limits.ts'
import { type Written, writtenOf } from './write-reply.ts'

export interface WriteOptions extends CheckOptions {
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
  /** The time and the free room, read once for all writes of a batch. If it is set, the caller awaits the fsync. */
  readonly momentOfBatch?: Moment | undefined
}

export type Refused = { readonly type: 'refused'; readonly reason: RefusalReason }
export type WriteResult = Written | Refused

/** What this replica knows of a key; `keyState` is null where it has no record. */
export interface LocalRead {
  readonly keyState: KeyState | null
  readonly bootstrapping: boolean
  /** See `BootstrapState.predatesMove`. */
  readonly predatesMove: boolean
  /** The timestamp of the partition's eviction mark. Set only if there is such a mark and the key has no record. */
  readonly evictedUpTo?: HybridTime | undefined
}

/**
 * The result of `Replica.peek`.
 * - `as-expected`: the record has only the expected version, or has values on disk and the expected digest.
 * - `needs-full-read`: only `localRead` can answer, as when the read has to wait for the WAL or a peer, or its answer
 *   needs a flag such as `bootstrapping`.
 */
export type Peeked = LocalRead | LoadingRead | 'as-expected' | 'needs-full-read'

/** A read whose values are being loaded from disk. */
export type LoadingRead = Promise<LocalRead | 'needs-full-read'>

export interface PeekOptions {
  /** Whether the record must be synced to disk before it is returned. */
  readonly durable: boolean
  /** Whether values are copied. If not, they are valid only until the next change. */
  readonly copies: boolean
  /** Whether the key state includes `seen`. If not, it must not be merged or sent. */
  readonly withSeen: boolean
  /**
   * Whether this is a Paxos read of an atomic key. Only the acceptor's own vote answers it, not a register copied by
   * repair.
   */
  readonly isPaxosRead: boolean
  /** How many more bytes of values may be loaded from disk. `peek` subtracts from it. */
  loadBytesLeft: number
}

/** Limits what a read does for values on disk. */
export interface LoadOptions {
  /** The digest of the caller's key state. If the local one matches, its values are not loaded and must not be used. */
  readonly expectDigest?: string | null
  /** If set, a damaged value is not fetched from other replicas, because the caller is repairing its own copy. */
  readonly ownCopyOnly?: boolean | undefined
}

export class Replica {
  readonly formats: ValueFormats
  readonly checks: WriteChecks
  readonly sync: ReplicaSync
  readonly maintenance: Maintenance
  /** Callers wait here for the WAL fsync before they report anything read from this replica. */
  readonly waits: SyncWaits
  /** Delays the replies about atomic buckets while a snapshot is being taken. */
  readonly holds: ReplyHolds = new ReplyHolds()
  readonly turns: Turns
  readonly evictor: Evictor
  /** Called before a write, such as a read repair, removes versions that another replica has purged. */
  onAdoptedPurge: ((name: KeyName, dots: DotSet) => void) | null = null
  /**
   * The number of reads and client writes so far, where one with a large value counts several times. Repair watches it
   * to tell how busy clients keep this node.
   */
  served = 0
  readonly #storage: Storage
  readonly #records: Records
  readonly #bootstrap: BootstrapState
  readonly #nowMs: () => number

  constructor(deps: ReplicaDeps) {
    const { storage, formats, indexes, bootstrap, hybrid, clock, limits } = deps
    const nowMs = (): number => msFromHybrid(hybrid.read(clock.now()))
    const onClientWrite = (loggedBytes: number): void => {
      this.served += 1 + extraRequestsFor(loggedBytes)
    }
    const purgeHorizon = new PurgeHorizon(storage)
    const evictor = new Evictor({ ...deps, partitions: indexes.partitions, nowMs })
    const turns = new Turns(clock, limits.clockBoundMs)
    const { attempts } = turns
    const records = new Records({ storage, indexes, evictor, attempts, nowMs })
    const parts = { ...deps, records, evictor, attempts, purgeHorizon, nowMs, onClientWrite }
    this.formats = formats
    this.checks = new WriteChecks(parts)
    this.sync = new ReplicaSync(parts)
    this.maintenance = new Maintenance(parts)
    this.waits = new SyncWaits(storage, clock)
    this.turns = turns
    this.evictor = evictor
    this.#storage = storage
    this.#records = records
    this.#bootstrap = bootstrap
    this.#nowMs = nowMs
  }

  /** Counts a client's request that does not go through `write` or `localRead`. */
  noteServed(): void {
    this.served++
  }

  isBootstrapping(partition: PartitionId): boolean {
    return this.#bootstrap.isBootstrapping(partition)
  }

  /** Whether the partition is being dropped from this node. */
  isLeaving(partition: PartitionId): boolean {
    return this.#bootstrap.leaving.has(partition)
  }

  // ── writes ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Merges a key state into the key's record, and returns once the result is as durable as requested. In a batch it
   * returns at once, and the caller runs `whenWritten` for the whole batch before it acknowledges anything.
   */
  write(name: KeyName, keyState: KeyState, options: WriteOptions): WriteResult | Promise<WriteResult> {
    invariant(!this.isLeaving(name.partition), 'a partition that is being dropped takes no write')
    const cache = this.#records.prepareFor(name, keyState, options.intent)
    const entry = this.#records.entry(name)
    const before = entry ? decodeRecord(entry.bytes) : undefined
    const partitionClock = this.#storage.clockOf(name.partition)
    const merged = this.#records.merge(name, before, partitionClock, keyState, options.conflict, cache)

    const moment = options.momentOfBatch ?? this.checks.moment()
    const evictedUpTo = cache?.marks.timestampOf(name.partition)
    const proposed = { before, merged, keyState, evictedUpTo, relaxesLimits: options.relaxesLimits }
    const reason = this.checks.whyNotWrite(proposed, moment, options, cache)
    if (reason !== null) {
      invariant(options.intent !== 'client' || merged.stored, "a client's write that is already known is never refused")
      return { type: 'refused', reason }
    }

    const purged = purgedBySender(before, merged)
    if (purged !== null) this.onAdoptedPurge?.(name, purged)

    // A write that changes nothing still waits for the earlier change that it repeats.
    let lsn = entry?.lsn ?? this.#storage.lastLsn
    if (merged.changed) lsn = this.#records.commit(name, entry, before, merged, cache)
    // The hints for one key merge, so a write can be overwritten before it is delivered, and only its dot arrives. Such
    // dots are logged after the record, so that a crash between the two leaves no clock that claims too much.
    if (options.mergedAway && !options.mergedAway.isEmpty) lsn = this.sync.joinClock(name.partition, options.mergedAway)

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

  /** Returns `result` once the changes to a bucket up to `lsn` may be acknowledged. */
  whenWritten<T>(
    bucket: string,
    lsn: Lsn,
    result: T,
    options: Pick<WriteOptions, 'durable' | 'budgetMs'>,
  ): T | Promise<T> {
    const lag = this.#lagOfStorage(options.durable)
    if (lag)
      return this.waits.until(lag, null, options.budgetMs).then(() => this.waits.synced(lsn, result, options.budgetMs))
    const mustWait = options.durable || this.#isCacheAheadOfDisk(bucket)
    return mustWait && !this.#storage.isSynced(lsn) ? this.waits.synced(lsn, result, options.budgetMs) : result
  }

  /**
   * Returns a promise that writers must await while checkpoints or value files have fallen behind, and otherwise null.
   */
  #lagOfStorage(durable: boolean): Promise<void> | null {
    const { space } = this.#storage
    const spillLag = durable ? space.spillLag : null
    return spillLag ?? space.checkpointLag
  }

  /**
   * Whether the bucket is a cache and the WAL is backlogged. Its writes then wait for the disk instead of being
   * refused.
   */
  #isCacheAheadOfDisk(bucket: string): boolean {
    return this.evictor.of(bucket) !== undefined && this.#storage.space.isBacklogged
  }

  // ── reads ──────────────────────────────────────────────────────────────────────────────────────────────────────────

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
    const read = this.#readOf(name, entry, this.#recordRead(name, entry))
    const isUnsynced = entry !== undefined && durable && entry.lsn > this.#storage.syncedLsn
    const mustWait = isUnsynced && this.#storage.writeObstacle === null
    // If the record cannot become durable, the reply is flagged as bootstrapping, so that only a salvage read uses it.
    const localRead = isUnsynced && !mustWait ? { ...read, bootstrapping: true } : read
    const synced = mustWait ? this.waits.synced(entry.lsn, localRead, budgetMs) : localRead
    const hasValuesInFiles = entry !== undefined && hasRefs(entry.bytes)
    return hasValuesInFiles ? this.#withValuesFromFiles(name, localRead, synced, load) : synced
  }

  /**
   * Loads a read's values from their files, unless the caller already has the same key state. `synced` resolves with
   * `localRead` once that is durable.
   */
  #withValuesFromFiles(
    name: KeyName,
    localRead: LocalRead,
    synced: LocalRead | Promise<LocalRead>,
    load: LoadOptions,
  ): LocalRead | Promise<LocalRead> {
    const { keyState } = localRead
    if (!keyState) return synced
    if (load.expectDigest && load.expectDigest === keyStateDigest(keyState)) return synced
    const damagePolicy = load.ownCopyOnly ? 'none' : 'conclusive'
    const loading = this.#storage.load(name, keyState.versions, damagePolicy)
    return Promise.all([loading, synced]).then(([versions]) => ({ ...localRead, keyState: { ...keyState, versions } }))
  }

  /** Decodes the record for a read, and counts that read. */
  #recordRead({ bucket }: KeyName, entry: MemtableEntry | undefined): KeyRecord | undefined {
    this.served += 1 + extraRequestsFor(entry?.bytes.length ?? 0)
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

  // ── beyond the paper: caches, contexts of reads, fast reads and Paxos ──────────────────────────────────────────────

  /**
   * An upper bound on the timestamps of all writes of the key that this replica has received: that of the stored
   * version, or else the eviction mark. Valid only with eviction, since other buckets purge tombstones without a trace.
   */
  latestTimestamp(name: KeyName): HybridTime {
    const entry = this.#records.entry(name)
    if (entry) return greatestTimestamp(decodeRecord(entry.bytes).versions)
    return this.evictor.of(name.bucket)?.marks.timestampOf(name.partition) ?? 0
  }

  /**
   * The part of `context` that this replica has not seen for the key, whether as a stored, superseded or purged
   * version. Dots of retired actors never count as missing: every primary had all their writes before they were
   * retired.
   */
  missing(name: KeyName, context: DotSet): DotSet {
    const entry = this.#records.entry(name)
    const rest = context.subtract(this.#storage.clockOf(name.partition)).open()
    if (rest.isEmpty || !entry) return rest
    const record = decodeRecord(entry.bytes)
    return rest.subtract(record.past).subtract(DotSet.of(...record.versions.map((v) => v.dot)))
  }

  /**
   * Reads a key for the fast path (`coordinator/read/fast-read.ts`). Unlike `localRead`, it never waits for an fsync,
   * and leaves every unusual case to that method. `expected` describes the copy that the coordinator already has: the
   * dot of its only version, or else its digest. If this replica has the same, no value needs to be loaded or sent.
   */
  peek(name: KeyName, how: PeekOptions, expected: Dot | string | null): Peeked {
    const entry = how.copies
      ? this.#storage.memtable.get(name.partition, name.bucket, name.key)
      : this.#records.entry(name)

    // 1. Give up if the answer would need a flag, or the record is not durable yet.
    if (this.isBootstrapping(name.partition)) return 'needs-full-read'
    if (entry && how.durable && entry.lsn > this.#storage.syncedLsn) return 'needs-full-read'
    if (entry && this.#bootstrap.predatesMove(entry.lsn)) return 'needs-full-read'

    // 2. Decode the record. A Paxos read can use only this acceptor's own vote, and only from memory.
    const record = this.#recordRead(name, entry)
    if (record === undefined) return this.#readOf(name, entry, record)
    const { versions, tokenTombstones } = record
    const isOnDisk = entry !== undefined && hasRefs(entry.bytes)
    if (how.isPaxosRead && (isOnDisk || !isOwnVote(this.formats, versions))) return 'needs-full-read'

    // 3. Confirm the coordinator's copy, or return this one.
    const hasOnlyOneVersion = versions.length === 1 && tokenTombstones.length === 0
    const expectsDot = expected !== null && typeof expected === 'object'
    if (hasOnlyOneVersion && expectsDot && holds(versions, expected)) return 'as-expected'
    if (isOnDisk) return this.#peekOnDisk(name, how, expected)
    if (how.withSeen) return this.#readOf(name, entry, record)
    const keyState = { versions, seen: EMPTY_KEY_STATE.seen, tokenTombstones }
    return { keyState, bootstrapping: false, predatesMove: false, evictedUpTo: undefined }
  }

  /** The rest of `peek` for a record with values in files. A large or damaged value is left to `localRead`. */
  #peekOnDisk(name: KeyName, how: PeekOptions, expected: Dot | string | null): Peeked {
    const entry = this.#storage.memtable.get(name.partition, name.bucket, name.key) as MemtableEntry
    const read = this.#readOf(name, entry, decodeRecord(entry.bytes))
    const keyState = read.keyState as KeyState
    if (typeof expected === 'string' && expected === keyStateDigest(keyState)) return 'as-expected'
    const bytes = keyState.versions.reduce((sum, version) => sum + (refOf(version)?.length ?? 0), 0)
    if (bytes >= TAIL_BYTES_MIN) return 'needs-full-read'
    how.loadBytesLeft -= bytes
    if (how.loadBytesLeft < 0) return 'needs-full-read'
    return this.#storage.load(name, keyState.versions, 'none').then(
      (versions) =>
        versions.some(isReferenced) ? 'needs-full-read' : { ...read, keyState: { ...keyState, versions } },
      (error: unknown) => (error instanceof QuorateError ? 'needs-full-read' : Promise.reject(error)),
    )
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
    this.served += extraRequestsFor(loggedBytesOf(vote.versions))
    const merged = mergeIntoRecord(before, this.#storage.clockOf(name.partition), vote, 'lww')
    const { space } = this.#storage
    if (!mergeFitsOnDisk(space, this.formats, before, merged, isRemoval)) return null
    if (!mergeFitsInMemory(space, this.formats, before, merged, isRemoval)) return null
    if (merged.changed) this.#records.commit(name, entry, before, merged, undefined)
    return merged
  }
}

/** Whether an atomic key has no version, or a single one that this acceptor voted for and did not merely copy. */
function isOwnVote(formats: ValueFormats, versions: readonly Version[]): boolean {
  return versions.length <= 1 && !versions.some(({ content }) => content && formats.isCopy(content.bytes))
}

/** Moving this many bytes of a value takes about as long as a small request. */
const REQUEST_BYTES = 16 << 10

function extraRequestsFor(valueBytes: number): number {
  return Math.floor(valueBytes / REQUEST_BYTES)
}

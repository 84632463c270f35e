// Lists one replica's keys of a bucket in some of its partitions, in (hash, key) order. Each key has a digest, so that
// the coordinator can tell whether the replicas agree. The scan passes over other buckets in the index, tests
// the prefix on raw bytes, and yields to the event loop. An ordered bucket's index serves ranges in key order, and
// finds the keys of a rare prefix. On request, a count for each partition takes the place of its keys, or the
// keys come with their values (`scan-lines.ts`), or a folder is listed only up to its first live key.
//
// Invariant: the member table and the bucket's settings were those of the request throughout the scan. Otherwise a
// partition may have been dropped meanwhile, or the keys may be in other partitions, and either would look empty.

import { type HybridClock, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { folderOf } from '../../core/key-order.ts'
import { hash64FromHex, hexOf } from '../../core/hash64.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { firstHashOf, keyHash } from '../../core/ring/key-hash.ts'
import { includesPartition, type PartitionId, partitionOf } from '../../core/ring/partition.ts'
import { LoopSlice } from '../../support/loop-slice.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type {
  KeyRange,
  ListedKey,
  ListPosition,
  PartitionCount,
  ScanReply,
  ScanRequest,
} from '../../support/protocol/listing-messages.ts'
import {
  comparePositions,
  type MemtableEntry,
  type RecordTest,
  type ScanPosition,
} from '../storage/memtable/memtable.ts'
import type { KeyIterator, SortedKeys } from '../storage/memtable/sorted-keys.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import { KeyCounter } from './key-counter.ts'
import type { KeyIndexes } from './key-indexes.ts'
import { listedKeyOfEntry, livenessOf } from './listed-key.ts'
import type { ReplicaService } from './replica-service.ts'
import type { Refused } from './replica.ts'
import { ScanLines, type ScanLinesDeps } from './scan-lines.ts'

export interface ListDeps extends ScanLinesDeps {
  readonly bootstrap: Pick<BootstrapState, 'isBootstrapping' | 'bootstrappingAmong'>
  readonly service: Pick<ReplicaService, 'isResyncing' | 'synced'>
  readonly clusterView: () => ClusterView
  readonly keyIndexes: KeyIndexes
  readonly hybrid: HybridClock
  readonly clock: Clock
}

export type ScanResult = ScanReply | Refused

/** A scan yields after it has examined this many records, which takes a few milliseconds. */
export const RECORDS_PER_SLICE = 32_768
/** Decoding a record takes as long as examining this many. */
const DECODING_WEIGHT = 10
/** A scan starts no further partition after this share of its budget, so that a large listing makes progress. */
const BUDGET_SHARE = 1 / 4

/** The most keys that one request takes from an index, without a pause. */
const INDEXED_KEYS_MAX = 2048
const INDEX_POLL_MS = 20
/** Sorts after every key, because 0xff never occurs in UTF-8. */
const ABOVE_ALL = Buffer.of(0xff)
const EVERY_KEY: KeyRange = { start: '', end: null, isDescending: false }

/** Lists one page of keys. Resolves once the listed state is durable. */
export async function listKeys(deps: ListDeps, request: ScanRequest, budgetMs: number): Promise<ScanResult> {
  if (request.range) return await listRange(deps, request, request.range, budgetMs)
  const scan = new HashOrderScan(deps, request, budgetMs)
  const steps = scan.run()
  while (!steps.next().done) await scan.pause()
  if (scan.refusal !== null) return scan.refusal
  if (scan.lines !== null) await scan.lines.loadFromDisk(() => scan.leftMs > budgetMs / 2)
  return await deps.service.synced(request.bucket, scan.reply, scan.leftMs, request.salvage)
}

/** One page of a listing in (hash, key) order. Its generators yield wherever the caller must await `pause`. */
class HashOrderScan {
  /** Adds the values to the listed keys. Null if the request asks for no values. */
  readonly lines: ScanLines | null
  /** Set if the member table or the bucket's settings have differed from the request's at any time. */
  refusal: Refused | null
  readonly #deps: ListDeps
  readonly #request: ScanRequest
  readonly #budgetMs: number
  readonly #startedAt: number
  readonly #ring: ClusterView['ring']
  readonly #settings: BucketSettings
  readonly #nowMs: number
  readonly #prefix: Buffer
  /** The records with the prefix, if an index has found them all. The partitions are then not scanned. */
  readonly #indexed: Map<PartitionId, MemtableEntry[]> | null

  readonly #keys: ListedKey[] = []
  readonly #counts: PartitionCount[] = []
  readonly #bootstrapping: PartitionId[] = []
  readonly #resyncing: PartitionId[] = []
  /** Where the page ends, if that is before the end of the requested partitions. */
  #end: ListPosition | null = null
  readonly #slice: LoopSlice
  #isLate = false

  constructor(deps: ListDeps, request: ScanRequest, budgetMs: number) {
    const { clusterView, hybrid, clock } = deps
    this.#deps = deps
    this.#slice = new LoopSlice(deps.clock, RECORDS_PER_SLICE)
    this.#request = request
    this.#budgetMs = budgetMs
    this.#startedAt = clock.monotonic()
    const { ring, settingsOf } = clusterView()
    this.#ring = ring
    this.#settings = settingsOf(request.bucket).settings
    this.#nowMs = msFromHybrid(hybrid.read(clock.now()))
    this.lines = request.linesOf ? new ScanLines(deps, request, this.#settings.conflict, this.#nowMs) : null
    this.#prefix = Buffer.from(request.prefix)
    this.refusal = refusalOf(clusterView(), request)
    this.#indexed = this.refusal === null ? fewWithPrefix(deps, request) : null
  }

  get reply(): ScanReply {
    return {
      type: 'scan',
      keys: this.#keys,
      end: this.#end,
      bootstrapping: this.#bootstrapping,
      resyncing: this.#resyncing,
      ...(this.#request.wantsCounts && { counts: this.#counts }),
    }
  }

  /** What is left of the request's time budget. */
  get leftMs(): number {
    return Math.max(0, this.#budgetMs - (this.#deps.clock.monotonic() - this.#startedAt))
  }

  async pause(): Promise<void> {
    const { clock, clusterView } = this.#deps
    await this.#slice.next()
    this.refusal ??= refusalOf(clusterView(), this.#request)
    this.#isLate = clock.monotonic() - this.#startedAt > this.#budgetMs * BUDGET_SHARE
  }

  *run(): Generator<void> {
    const { bucket, partitions, wantsCounts } = this.#request
    let start = startOf(this.#request)
    for (const partition of partitions) {
      if (this.#end !== null || this.refusal !== null) return
      if (this.#isLate) {
        const firstHash = firstHashOf(partitionOf(partition), this.#ring.partitions)
        this.#end = { hash: hexOf(firstHash), key: '' }
        return
      }
      const isListed = this.#noteState(partition)
      if (isListed && this.#deps.memtable.mayHold(partition, bucket)) {
        yield* wantsCounts ? this.#countPartition(partition, start) : this.#listPartition(partition, start)
        if (this.#slice.isOver) yield
      }
      // Only the first partition can have been listed in part already.
      start = null
    }
  }

  /** Notes whether the partition is bootstrapping or resyncing, and returns whether its keys belong in the reply. */
  #noteState(partition: PartitionId): boolean {
    const { bootstrap, service } = this.#deps
    if (bootstrap.isBootstrapping(partition)) {
      this.#bootstrapping.push(partition)
      if (!this.#request.salvage) return false
    }
    if (service.isResyncing(partition, this.#settings)) this.#resyncing.push(partition)
    return true
  }

  *#listPartition(partition: PartitionId, start: ScanPosition | null): Generator<void> {
    const { limit } = this.#request
    for (const entry of this.#candidates(partition, start)) {
      if (entry !== null && (start === null || comparePositions(entry, start) > 0)) {
        const last = this.#keys.at(-1)
        const isPageFull = last !== undefined && (this.#keys.length >= limit || this.lines?.isFull === true)
        if (isPageFull) {
          this.#end = { hash: last.hash, key: last.key }
          break
        }
        const key = this.lines
          ? this.lines.list(partition, entry)
          : listedKeyOfEntry(this.#deps.formats, entry, this.#nowMs)
        if (key !== null) this.#keys.push(key)
      }
      if (this.#slice.isOver) yield
    }
  }

  *#countPartition(partition: PartitionId, start: ScanPosition | null): Generator<void> {
    const counter = new KeyCounter()
    const needsDecoding: RecordTest = (buffer, at, bytes, bucket, keyAt, hash, hasTail) => {
      if (!this.#isWanted(buffer, at, bytes, bucket, keyAt, hash, hasTail)) return false
      const isCounted = counter.addIfOneValue(hash, buffer, at, this.#nowMs)
      return !isCounted
    }
    for (const entry of this.#deps.memtable.scanBucket(partition, this.#request.bucket, needsDecoding, start)) {
      if (entry !== null) {
        const record = decodeRecord(entry.bytes)
        counter.add(entry.hash.hi, record, livenessOf(this.#deps.formats, record, this.#nowMs))
        this.#slice.charge(DECODING_WEIGHT)
      }
      if (this.#slice.isOver) yield
    }
    if (!counter.isEmpty) this.#counts.push(counter.finish(partition))
  }

  /** The partition's records with the bucket and prefix, in order. A scan also yields null wherever it may pause. */
  #candidates(partition: PartitionId, start: ScanPosition | null): Iterable<MemtableEntry | null> {
    if (this.#indexed !== null) return this.#indexed.get(partition) ?? []
    return this.#deps.memtable.scanBucket(partition, this.#request.bucket, this.#isWanted, start)
  }

  readonly #isWanted: RecordTest = (buffer, recordAt, _bytes, bucket, keyAt) => {
    this.#slice.charge(1)
    const prefix = this.#prefix
    if (bucket !== this.#request.bucket || recordAt - keyAt < prefix.length) return false
    for (let i = 0; i < prefix.length; i++) if (buffer[keyAt + i] !== prefix[i]) return false
    return true
  }
}

/** The position after which a page begins, or null for the first page. */
function startOf({ bucket, after }: ScanRequest): ScanPosition | null {
  if (!after) return null
  const hash = hash64FromHex(after.hash)
  return hash ? { hash, key: after.key, bucket } : null
}

/** The records with the prefix, by partition and in scan order. Null without an index, or if there are too many. */
function fewWithPrefix(deps: ListDeps, { bucket, prefix }: ScanRequest): Map<PartitionId, MemtableEntry[]> | null {
  if (prefix === '') return null
  const index = deps.keyIndexes.of(bucket)
  if (!index) return null
  const keys = keysIn(index, prefix, EVERY_KEY, '').take(INDEXED_KEYS_MAX).toArray()
  if (keys.length === INDEXED_KEYS_MAX) return null

  const { ring, settingsOf } = deps.clusterView()
  const partitionOfKey = (key: string): PartitionId => ring.partitionIdOf(bucket, key, settingsOf(bucket).settings.n)
  const entries = keys.flatMap((key) => deps.memtable.peek(partitionOfKey(key), bucket, key) ?? [])
  return Map.groupBy(entries.sort(comparePositions), ({ key }) => partitionOfKey(key))
}

/** The keys that follow `after` in the range's order, or all keys in the range if `after` is empty. */
function keysIn(
  index: SortedKeys,
  prefix: string,
  { start, end, isDescending }: KeyRange,
  after: string,
  omitsDeleted = false,
): KeyIterator {
  // The greatest of the lower bounds is inclusive, and the least of the upper bounds is exclusive.
  const lower = [Buffer.from(prefix), Buffer.from(start)]
  const upper = [Buffer.concat([Buffer.from(prefix), ABOVE_ALL])]
  if (end !== null) upper.push(Buffer.from(end))
  if (after !== '' && isDescending) upper.push(Buffer.from(after))
  if (after !== '' && !isDescending) lower.push(Buffer.from(`${after}\0`))
  const from = lower.reduce((a, b) => (a.compare(b) >= 0 ? a : b))
  const to = upper.reduce((a, b) => (a.compare(b) <= 0 ? a : b))
  return index.range(from, to, isDescending, omitsDeleted)
}

/** The bound at which a range leaves a folder. */
function boundOf(folder: string, { isDescending }: KeyRange): Buffer {
  return isDescending ? Buffer.from(folder) : Buffer.concat([Buffer.from(folder), ABOVE_ALL])
}

/** Lists a range of an ordered bucket. If the bucket's index is being built, waits for it while the budget lasts. */
async function listRange(deps: ListDeps, request: ScanRequest, range: KeyRange, budgetMs: number): Promise<ScanResult> {
  const { service, clusterView, keyIndexes, clock } = deps
  const deadlineAt = clock.monotonic() + budgetMs
  while (keyIndexes.of(request.bucket) === null && clock.monotonic() + 2 * INDEX_POLL_MS < deadlineAt)
    await sleep(clock, INDEX_POLL_MS)

  const index = keyIndexes.of(request.bucket)
  const refusal = refusalOf(clusterView(), request)
  if (refusal !== null) return refusal
  // The index is still being built.
  if (index === null) return { type: 'refused', reason: 'not-serving' }
  // The bucket is not ordered.
  if (index === undefined) return { type: 'refused', reason: 'stale-settings' }

  const reply = pageOfRange(deps, request, range, index)
  return await service.synced(request.bucket, reply, Math.max(0, deadlineAt - clock.monotonic()), request.salvage)
}

/** Reads one page in key order. The index has the keys of all partitions, so those of the others are passed over. */
function pageOfRange(deps: ListDeps, request: ScanRequest, range: KeyRange, index: SortedKeys): ScanReply {
  const { memtable, bootstrap, service, clusterView, hybrid, clock } = deps
  const { bucket, prefix, after, limit, folders } = request
  const { ring, settingsOf } = clusterView()
  const { settings } = settingsOf(bucket)
  const nowMs = msFromHybrid(hybrid.read(clock.now()))
  const partitions = request.partitions.length > 0 ? request.partitions : ring.partitionIds(settings.n)
  const bootstrapping = bootstrap.bootstrappingAmong(partitions)
  const leavesOut = bootstrapping.length > 0 && !request.salvage
  const wanted = leavesOut ? partitions.filter((partition) => !bootstrap.isBootstrapping(partition)) : partitions
  const resyncing = settings.durability === 'memory' ? wanted.filter((id) => service.isResyncing(id, settings)) : []

  if (wanted.length === 0) return { type: 'scan', keys: [], end: null, bootstrapping, resyncing }

  const grouping = { prefix, delimiter: folders?.delimiter }
  const candidates = keysIn(index, prefix, range, after?.key ?? '', request.omitsDeleted)
  let next = candidates.next().value
  const keys: ListedKey[] = []
  const skips: string[] = []
  let end: ListPosition | null = null
  let keyCount = 0
  let folderCount = 0
  let lastExamined = ''
  for (let examined = 0; next !== undefined; examined++) {
    const isPageFull = keyCount >= limit || keyCount + folderCount >= (folders?.limit ?? Infinity)
    if ((isPageFull && examined > 0) || examined === INDEXED_KEYS_MAX) {
      end = { hash: hexOf(keyHash(bucket, lastExamined)), key: lastExamined }
      break
    }
    const key = next
    next = candidates.next().value
    lastExamined = key
    const partition = ring.partitionIdOf(bucket, key, settings.n)
    const isWanted = includesPartition(wanted, partitionOf(partition))
    const folder = folderOf(key, grouping)
    // A live key of any partition ends its folder. The search for a wanted one would take longer in a larger folder.
    if (!isWanted && folder === null) continue
    const entry = memtable.peek(partition, bucket, key)
    const listed = entry && listedKeyOfEntry(deps.formats, entry, nowMs)
    if (!listed) continue
    if (isWanted) keys.push(listed)
    if (folder === null || listed.live !== true) {
      if (isWanted) keyCount++
      continue
    }
    folderCount++
    if (next?.startsWith(folder)) {
      skips.push(key)
      next = candidates.next(boundOf(folder, range)).value
    }
  }
  return { type: 'scan', keys, end, bootstrapping, resyncing, ...(skips.length > 0 && { skips }) }
}

export function refusalOf(
  view: ClusterView,
  { bucket, membersDigest, settingsVersion }: Pick<ScanRequest, 'bucket' | 'membersDigest' | 'settingsVersion'>,
): Refused | null {
  if (membersDigest !== view.membersDigest) return { type: 'refused', reason: 'stale-members' }
  return settingsVersion === view.settingsOf(bucket).version ? null : { type: 'refused', reason: 'stale-settings' }
}

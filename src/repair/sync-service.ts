// The responding side of an anti-entropy sync: compares digests, sends the records that the peer's clock lacks, and
// serves Merkle tree nodes. It changes nothing, apart from recording the clock that the peer reports.
//
// Invariant: the partition clock is sent once, on the first page. It is durable and was copied before any record was
// read, so the records cover at least what the clock claims.

import { asCopies } from '../core/atomic/register.ts'
import { ByteReader, ByteWriter, kept } from '../core/bytes.ts'
import type { DotSet } from '../core/causality/dot-set.ts'
import { decodeDotSet, encodeDotSet } from '../core/causality/dot-set-bytes.ts'
import { contextOf, decodeRecord, type KeyRecord, keyStateOf } from '../core/causality/record.ts'
import { encodeKeyState } from '../core/causality/key-state.ts'
import { steadyDotAt } from '../core/causality/steady-record.ts'
import { isReferenced, valueLengthOf } from '../core/causality/value-ref.ts'
import { type Hash64, hash64FromHex, hexOf } from '../core/hash64.ts'
import { type ClusterView, NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import { childDigests } from '../core/merkle/diff.ts'
import { EVERY_HASH } from '../core/ring/key-hash.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import { QuorateError, reportIfBug } from '../errors.ts'
import type {
  CompareReply,
  CompareRequest,
  SyncReply,
  SyncRequest,
  TreeReply,
  TreeRequest,
} from '../protocol/messages.ts'
import type { Sender } from '../protocol/peer-requests.ts'
import { WATCH_LEVEL } from '../protocol/watch-messages.ts'
import type { PartitionIndexes } from '../replica/partition-index.ts'
import type { PurgeFloors } from '../replica/purge-floors.ts'
import { type RecordTest, type ScanPosition, SIFTED } from '../storage/memtable.ts'
import { encodeMarks, type Marks, marksMissedBy, type EvictedWritesDeps } from './evicted-writes.ts'
import { differing, digestOf, entriesFor, packPartitions, unpackEntries } from './sync-digests.ts'
import type { ReportedClocks } from './reported-clocks.ts'
import { buildTree, TimeSlicer, WORK } from './throttle.ts'

export interface SyncServiceDeps extends EvictedWritesDeps {
  readonly indexes: PartitionIndexes
  readonly reported: ReportedClocks
  readonly floors?: PurgeFloors
}

type SyncedRecord = SyncReply['records'][number]
type Requester = Pick<Sender, 'name' | 'storage'>

export class SyncService {
  readonly #deps: SyncServiceDeps
  readonly #levelOf: (member: string) => number

  constructor(deps: SyncServiceDeps, levelOf: (member: string) => number = () => Infinity) {
    this.#deps = deps
    this.#levelOf = levelOf
  }

  async compare(from: Requester, request: CompareRequest, budgetMs?: number): Promise<CompareReply> {
    const { storage, replica } = this.#deps
    // The peer takes "equal" as proof of what this replica holds, so a bootstrapping partition is always reported as
    // different.
    const bootstrapping: PartitionId[] = []
    const mine = await entriesFor(from.name, this.#clusterViewWith(from), this.#deps, (partition) => {
      if (replica.isBootstrapping(partition)) bootstrapping.push(partition)
    })
    await replica.waits.synced(storage.lastLsn, null, budgetMs)
    if (request.entries === null) {
      return {
        type: 'compare',
        equal: bootstrapping.length === 0 && digestOf(mine) === request.digest,
        differing: null,
      }
    }
    const mismatched = new Set([...differing(mine, unpackEntries(request.entries)), ...bootstrapping])
    return {
      type: 'compare',
      equal: mismatched.size === 0,
      differing: packPartitions([...mismatched].sort((a, b) => a - b)),
    }
  }

  async sync(from: Requester, request: SyncRequest, budgetMs?: number): Promise<SyncReply> {
    const { storage, replica, indexes, reported } = this.#deps
    const { partition } = request
    this.#checkShared(partition, from)
    await buildTree(indexes, partition, new TimeSlicer(this.#deps.clock))
    this.#checkShared(partition, from)
    const theirs = decodeDotSet(request.clock)
    const bootstrapping = replica.isBootstrapping(partition)
    const isFirst = request.cursor === null
    if (isFirst) {
      if (request.bootstrapping) reported.retract(partition, from.name)
      else reported.report(partition, from.name, from.storage, theirs)
    }
    const clock = storage.clockOf(partition).clone()
    const root = indexes.tree(partition).rootHex
    const leaves = request.leaves && new Set(request.leaves)
    // Only a peer that is bootstrapping itself merges records from a bootstrapping replica.
    const skipsRecords = bootstrapping && !request.bootstrapping
    const missed = (): Marks =>
      leaves || bootstrapping || this.#levelOf(from.name) < 1
        ? new Map()
        : marksMissedBy(replica.evictor, partition, theirs, !request.bootstrapping)
    // Send all records of these buckets, because the peer drops those that it does not receive (`evicted-writes.ts`).
    const inDoubt = missed()
    // Under write load most syncs find nothing to send, so nearly all records are passed over without being decoded.
    const mayBeWanted: RecordTest = (buffer, at, _bytes, bucket, _keyAt, hi) => {
      if (leaves) return leaves.has(indexes.leafOf({ hi, lo: 0 })) && indexes.isInTrees(bucket)
      const dot = steadyDotAt(buffer, at)
      return dot === null || !theirs.has(dot) || inDoubt.has(bucket)
    }
    const isWanted = (record: KeyRecord, live: DotSet, bucket: string): boolean =>
      leaves !== null || inDoubt.has(bucket) || peerIsMissing(record, live, theirs, request.bootstrapping)
    const page = skipsRecords ? { records: [], next: null } : await this.#page(request, mayBeWanted, isWanted)
    // Taken after the scan, so that the marks cover the records that were evicted before it reached them.
    const marks = page.next === null ? missed() : null
    const floors = this.#levelOf(from.name) < WATCH_LEVEL ? undefined : this.#deps.floors?.encode(partition)
    await replica.waits.synced(storage.lastLsn, null, budgetMs)
    return {
      type: 'exchange',
      syncId: request.syncId,
      records: page.records,
      next: page.next,
      clock: isFirst ? encodeDotSet(clock) : null,
      root: isFirst ? root : null,
      bootstrapping,
      ...(marks?.size ? { evicted: encodeMarks(marks) } : {}),
      ...(floors && { floors }),
    }
  }

  tree(from: Requester, request: TreeRequest): TreeReply {
    this.#checkShared(request.partition, from)
    return {
      type: 'tree',
      digests: childDigests(this.#deps.indexes.tree(request.partition), request.level, request.nodes),
    }
  }

  async #page(
    { partition, cursor, bytesMax }: SyncRequest,
    mayBeWanted: RecordTest,
    isWanted: (record: KeyRecord, clock: DotSet, bucket: string) => boolean,
  ): Promise<Pick<SyncReply, 'records' | 'next'>> {
    const { storage, clusterView } = this.#deps
    const turns = new TimeSlicer(this.#deps.clock)
    const records: (SyncedRecord | Promise<SyncedRecord>)[] = []
    let next: Buffer | null = null
    let bytes = 0
    for (const entry of storage.memtable.scanMatching(
      partition,
      EVERY_HASH,
      mayBeWanted,
      cursor && decodeCursor(cursor),
    )) {
      if (entry === null) {
        if (turns.isOver(WORK.passedOver * SIFTED)) await turns.next()
        continue
      }
      const record = decodeRecord(entry.bytes)
      // Fetch the clock for each record. A record is only meaningful with the current clock, which may change while the
      // scan yields.
      const clock = storage.clockOf(partition)
      if (isWanted(record, clock, entry.bucket) && clusterView()?.settingsOf(entry.bucket).isDeleted !== true) {
        const held = keyStateOf(record, clock)
        const inForce = clusterView()?.settingsOf(entry.bucket)
        const isAtomic = inForce?.settings.conflict === 'atomic' && inForce.version !== NOT_FINALIZED
        const { bucket, key } = entry
        if (held.versions.some(isReferenced)) {
          // A value that no replica supplies is sent as lost. Leaving it out would present it as deleted. During a
          // membership change the sync waits for every primary instead, because one may be about to drop the last copy.
          // It must not wait for a later version: a bootstrapping replica shares its own only after this sync.
          const recourse = clusterView()?.ring.pending ? 'exhaustive' : 'best-effort'
          const loading = storage.load({ partition, bucket, key }, decodeRecord(kept(entry.bytes)).versions, recourse)
          const loaded = loading.then((versions) => ({ bucket, key, keyState: encodeKeyState({ ...held, versions }) }))
          loaded.catch(reportIfBug)
          records.push(loaded)
          bytes += held.versions.reduce((sum, { content }) => sum + valueLengthOf(content), entry.bytes.length)
        } else {
          const keyState = encodeKeyState(isAtomic ? asCopies(held) : held)
          records.push({ bucket, key, keyState })
          bytes += keyState.length
        }
        if ((bytes += key.length) >= bytesMax) {
          next = encodeCursor(entry)
          break
        }
      }
      // Yield only here, never between reading a record and reading its clock.
      if (turns.isOver(WORK.record)) await turns.next()
    }
    return { records: await Promise.all(records.map((one) => Promise.resolve(one))), next }
  }

  /**
   * Returns the cluster view, provided that it lists the requester's storage for that member. This node then refuses
   * writes built on the member's previous storage. Otherwise an acknowledgement from that storage could form a quorum
   * for a write that this snapshot does not include.
   */
  #clusterViewWith(from: Requester): ClusterView {
    const clusterView = this.#deps.clusterView()
    if (clusterView?.storageOf(from.name) !== from.storage) {
      throw new QuorateError('refused', `${from.name} is not a member, or is known here with another storage`)
    }
    return clusterView
  }

  #checkShared(partition: PartitionId, from: Requester): void {
    const { ring, self } = this.#clusterViewWith(from)
    if (!ring.isPrimary(partition, self) || !ring.isPrimary(partition, from.name)) {
      throw new QuorateError('refused', `partition ${partition} is not shared with ${from.name}`)
    }
  }
}

/**
 * Whether a peer with the clock `theirs` needs this record.
 *
 * A dot can enter the clock without leaving a version, if a token tombstone rejected it. Only the record knows what
 * that write superseded, so it must reach the peer before the clocks are joined. Clocks say nothing about token
 * tombstones: a bootstrapping peer is sent the records that hold nothing else, and the Merkle trees find any remaining
 * difference once both sides are complete.
 */
function peerIsMissing(record: KeyRecord, clock: DotSet, theirs: DotSet, bootstrapping: boolean): boolean {
  if (record.versions.some((version) => !theirs.has(version.dot))) return true
  if (record.versions.length > 0 && record.tokenTombstones.length === 0) return false
  const context = contextOf(record, clock)
  return (bootstrapping && context.isEmpty) || !context.isSubsetOf(theirs)
}

function encodeCursor(position: ScanPosition): Buffer {
  const writer = new ByteWriter(64)
  writer.hex(hexOf(position.hash), 8)
  writer.text(position.key)
  writer.text(position.bucket)
  return writer.finish()
}

function decodeCursor(bytes: Uint8Array): ScanPosition {
  const reader = new ByteReader(bytes)
  const hash = hash64FromHex(reader.hex(8)) as Hash64
  const position = { hash, key: reader.text(), bucket: reader.text() }
  reader.end()
  return position
}

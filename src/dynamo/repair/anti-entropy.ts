// The requesting side of an anti-entropy sync: pulls what this node lacks from one peer at a time. Digests show which
// partitions differ, and partition clocks show which records to send. Merkle trees find the differences that clocks
// cannot: records lost to corruption, and obsolete versions that a bootstrapping replica accepted. A full sync ends by
// joining the peer's clock into the local one.
//
// Invariant: the clocks are joined only after every record in the peer's snapshot that the local clock lacked has been
// merged and the writes that the peer has evicted are accounted for, and never if the peer is bootstrapping.
//
// On a full disk a sync skips the records that do not fit, and so joins no clock. It still merges the deletes, which
// are what frees the space. Tombstones that take space are purged only once their partition is synced completely, so
// the last room goes to one partition at a time. Spread over many, it would complete none.

import { MalformedBytes } from '../../core/bytes.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { decodeDotSet, encodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import { type Conflict, EMPTY_KEY_STATE, decodeKeyState } from '../../core/causality/key-state.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { beginDiff, continueDiff } from '../../core/merkle/diff.ts'
import { idOf, type KeyName, type PartitionId, replicationOf } from '../../core/ring/partition.ts'
import { QuorateError, reportIfBug } from '../../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { SyncReply, ReplyOf, Request } from '../../support/protocol/messages.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import type { FinishedRound } from '../replica/resync-state.ts'
import { EvictedWrites } from './evicted-writes.ts'
import { DiskSkips, mergePage, type SyncInProgress } from './page-merge.ts'
import { digestOf, entriesFor, packEntries, unpackPartitions } from './sync-digests.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import type { RebuildTracker } from './rebuild-tracker.ts'
import { RepairThrottle, buildTree, TimeSlicer, WORK } from './throttle.ts'

export interface AntiEntropyDeps extends SyncServiceDeps {
  readonly peers: Peers
  readonly bootstrap: BootstrapState
  readonly rebuildTracker: RebuildTracker
  readonly budgetMs: number
  /** The size limit for the records in one page. It also bounds the peer's work per request. */
  readonly pageBytes: number
  /** While this node bootstraps, receives a peer's highest ballot before any partition is synced with that peer. */
  readonly onBallotFloor?: (ballot: number) => void
}

export interface RoundOutcome extends FinishedRound {
  readonly differing: number
  readonly keysMerged: number
}

/** A round on a full disk fetches records only to skip them, so the next one waits this many times its duration. */
const FULL_PAUSE_RATIO = 4
/** Each sync waits for the network and for both disks, and holds one page of records in memory. */
const CONCURRENT_SYNCS = 3
/** About what one request of a sync costs both nodes, apart from its records. */
export const REQUEST_MS = 0.5
/**
 * Under a load of writes most partitions differ in every round, and only by writes that are in flight. Their syncs bring
 * nothing, so they are charged more, and take a smaller share of a busy node than a rebuild does.
 */
const ROUTINE_SYNC_MS = 2.5

export class AntiEntropy {
  readonly #deps: AntiEntropyDeps
  readonly #rebuildTracker: RebuildTracker
  readonly #throttle: RepairThrottle
  /** Peers with which the last round found a difference. Under write load, every round does. */
  readonly #differed = new Set<string>()
  /**
   * For each peer, the `syncDigest` of the last successful round in which neither side was bootstrapping. Used for
   * actor retirement.
   */
  readonly #syncedIn = new Map<string, string>()
  readonly #syncedAt = new Map<string, number>()
  /** Whether the current round found a partition bootstrapping on either side. */
  #isPartial = false
  /** What the current round has skipped for lack of disk space. */
  #skips = new DiskSkips()
  /** For each peer whose last round skipped records, the time until which a full disk postpones the next. */
  readonly #pausedUntil = new Map<string, number>()

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
    this.#rebuildTracker = deps.rebuildTracker
    this.#throttle = new RepairThrottle(deps)
  }

  /** Whether a member holds records that this node needs and has no disk space for. */
  get lacksSpace(): boolean {
    return this.#skips.partitions.size > 0 || this.#pausedUntil.keys().some((peer) => this.#deps.peers.reachable(peer))
  }

  /** The monotonic time at which the last successful round with this peer began. */
  syncedAt(peer: string): number {
    return this.#syncedAt.get(peer) ?? -Infinity
  }

  /** Runs one round with one peer. Rejects with a `QuorateError` if a request fails or the disk has no room. */
  async round(peer: string): Promise<RoundOutcome> {
    const { bootstrap, clock, storage } = this.#deps
    this.#rebuildTracker.resetIfRestarted()
    const { syncDigest, membersDigest } = this.#clusterView()
    const startedAt = clock.monotonic()
    if (startedAt < (this.#pausedUntil.get(peer) ?? -Infinity) && storage.space.isFull) throw noSpaceError()
    this.#throttle.notePeerLoad(0)
    this.#skips = new DiskSkips()
    this.#isPartial = bootstrap.isActive
    const partitions = await this.#differingWith(peer)
    const keysMerged = await this.#syncAll(peer, partitions)
    if (this.#skips.partitions.size > 0) {
      this.#pausedUntil.set(peer, clock.monotonic() + FULL_PAUSE_RATIO * (clock.monotonic() - startedAt))
      throw noSpaceError()
    }
    this.#pausedUntil.delete(peer)
    this.#syncedAt.set(peer, startedAt)
    if (!this.#isPartial && this.#clusterView().syncDigest === syncDigest) this.#syncedIn.set(peer, syncDigest)
    await this.#rebuildTracker.noteCompared(peer)
    return { differing: partitions.length, keysMerged, startedAt, membersDigest, isWhole: !this.#isPartial }
  }

  /** Replaces a round when there is no other member. The local data is then complete by definition. */
  async singleNodeRound(): Promise<void> {
    this.#rebuildTracker.resetIfRestarted()
    await this.#rebuildTracker.complete()
  }

  /**
   * Whether a complete round has succeeded with every other member under `syncDigest`, so that this node has all they
   * had then.
   */
  hasSyncedWithAll(syncDigest: string): boolean {
    const { ring, self } = this.#clusterView()
    return ring.members.every((member) => member === self || this.#syncedIn.get(member) === syncDigest)
  }

  async #differingWith(peer: string): Promise<PartitionId[]> {
    const { storage, reported, replica } = this.#deps
    const clusterView = this.#clusterView()
    const { syncDigest } = clusterView
    const startedAtMs = this.#deps.clock.now()
    const clocks = new Map<PartitionId, DotSet>()
    const entries = await entriesFor(peer, clusterView, this.#deps, (partition, clock) => {
      clocks.set(partition, clock.clone())
    })
    await storage.synced(storage.lastLsn)
    const theirStorage = clusterView.storageOf(peer) ?? ''
    // An equal digest proves that the peer has the same clock, which is as good as a report from a sync.
    const noteEqual = (mismatched: ReadonlySet<PartitionId>): void => {
      for (const [partition, clock] of clocks) {
        if (mismatched.has(partition) || replica.isBootstrapping(partition)) continue
        reported.reportPulled(partition, peer, theirStorage, clock, startedAtMs)
      }
    }
    // Try a single digest first. It costs the peer as much as the per-partition comparison, so it only pays if nothing
    // differs.
    if (!this.#deps.bootstrap.isActive && !this.#differed.has(peer)) {
      const short = await this.#ask(peer, { type: 'compare', digest: digestOf(entries), entries: null, syncDigest })
      if (short.equal) {
        noteEqual(new Set())
        return []
      }
    }
    const packed = packEntries(entries)
    const long = await this.#ask(peer, { type: 'compare', digest: digestOf(entries), entries: packed, syncDigest })
    if (long.ballot !== undefined && this.#deps.bootstrap.isActive) this.#deps.onBallotFloor?.(long.ballot)
    const mismatched = new Set(long.differing ? unpackPartitions(long.differing) : [])
    if (mismatched.size > 0) this.#differed.add(peer)
    else this.#differed.delete(peer)
    // With equal clocks and trees a sync would transfer nothing (causality README, rule 8). Only a complete peer
    // reports "equal".
    for (const partition of entries.keys())
      if (replica.isBootstrapping(partition) && !mismatched.has(partition))
        this.#rebuildTracker.note(peer, partition, 'done')
    // Also sync partitions that only a third replica holds data for: the rebuild needs to know whether this peer is
    // complete.
    for (const partition of this.#rebuildTracker.partitions)
      if (replica.isBootstrapping(partition) && !entries.has(partition)) mismatched.add(partition)
    noteEqual(mismatched)
    // A peer that is still receiving a partition has nothing for a complete replica. Syncing hundreds of them would
    // cost a round trip each, and delay the acknowledgement that other members are waiting for.
    for (const partition of mismatched) {
      if (replica.isBootstrapping(partition) || !clusterView.ring.isArriving(partition, peer)) continue
      reported.retract(partition, peer)
      mismatched.delete(partition)
    }
    const { leaving } = this.#deps.bootstrap
    const inReach = (member: string): boolean => this.#deps.peers.reachable(member)
    return [...mismatched]
      .filter(
        (partition) =>
          !replica.isBootstrapping(partition) || !this.#rebuildTracker.shouldPostpone(partition, peer, inReach),
      )
      .filter((partition) => !leaving.has(partition))
      .filter(
        (partition) =>
          clusterView.ring.isPrimary(partition, clusterView.self) && clusterView.ring.isPrimary(partition, peer),
      )
      .sort((a, b) => a - b)
  }

  /** Syncs the partitions, a few at a time. After a failure, rejects once all running syncs have ended. */
  async #syncAll(peer: string, partitions: readonly PartitionId[]): Promise<number> {
    let merged = 0
    const left = [...partitions].reverse()
    const worker = async (): Promise<void> => {
      try {
        for (let partition = left.pop(); partition !== undefined; partition = left.pop()) {
          const count = await this.#sync(peer, partition)
          merged += count
        }
      } catch (error) {
        // Only the first worker's error reaches the caller.
        if (!(error instanceof MalformedBytes)) reportIfBug(error)
        // The remaining syncs would fail too: the peer is unreachable or the members have changed.
        left.length = 0
        throw error
      }
    }
    const ends = await Promise.allSettled(Array.from({ length: CONCURRENT_SYNCS }, worker))
    const failed = ends.find((end) => end.status === 'rejected')
    if (failed) throw failed.reason
    return merged
  }

  /** Runs a full sync of one partition from the peer to this node. Returns the number of records merged. */
  async #sync(peer: string, partition: PartitionId): Promise<number> {
    const { replica, storage, reported } = this.#deps
    const bootstrapping = replica.isBootstrapping(partition)
    const copyId = this.#deps.bootstrap.copyIdOf(partition)
    if (!bootstrapping) this.#throttle.charge(ROUTINE_SYNC_MS)
    const mine = await replica.syncedClock(partition)
    const startedAtMs = this.#deps.clock.now()
    const first = await this.#page(peer, partition, mine, null, null)
    if (first.bootstrapping || first.clock === null) {
      this.#isPartial = true
      reported.retract(partition, peer)
      if (!bootstrapping) return 0
      // Take the peer's records even if complete replicas exist, because it may hold the only copy of a write that it
      // accepted while bootstrapping. The peer counts as synced only after that.
      const taken = await this.#takeKeyStates(peer, partition, copyId, mine, first)
      if (this.#skips.partitions.has(partition)) return taken
      this.#rebuildTracker.note(peer, partition, 'bootstrapping')
      if (this.#rebuildTracker.noReplicaIsComplete(partition)) this.#rebuildTracker.note(peer, partition, 'taken')
      return taken
    }
    const theirs = decodeDotSet(first.clock)
    const evicted = new EvictedWrites(this.#deps, partition, () => this.#assertStillOwned(partition, copyId))
    let merged = 0
    for (let page = first; ; page = await this.#nextPage(peer, partition, mine, page.next, null)) {
      merged += await this.#merge(partition, copyId, page, { clock: theirs, evicted })
      if (this.#skips.partitions.has(partition) && (page.next === null || storage.memtable.count(partition) === 0))
        return merged
      if (page.evicted) merged += await evicted.invalidate(page.evicted)
      if (page.next === null) break
    }
    this.#assertStillOwned(partition, copyId)
    // Join the clocks before the tree walk. Versions that the peer has superseded are then refused, so none can arrive
    // behind the walk.
    const joined = replica.joinClock(partition, theirs)
    // Walk the trees if they differ despite equal clocks, or if this replica may have accepted obsolete versions while
    // bootstrapping.
    await buildTree(this.#deps.indexes, partition, new TimeSlicer(this.#deps.clock))
    this.#assertStillOwned(partition, copyId)
    const sameClock = storage.clockOf(partition).equals(theirs)
    if (first.root !== this.#deps.indexes.tree(partition).rootHex && (bootstrapping || sameClock)) {
      merged += await this.#walk(peer, partition, copyId, first.root ?? '', bootstrapping)
    }
    if (this.#skips.partitions.has(partition)) return merged
    await storage.synced(joined)
    reported.reportPulled(partition, peer, this.#clusterView().storageOf(peer) ?? '', theirs, startedAtMs)
    if (bootstrapping) this.#rebuildTracker.note(peer, partition, 'done')
    return merged
  }

  /** `from` is what is known of a complete peer. */
  #merge(
    partition: PartitionId,
    copyId: string,
    page: SyncReply,
    from?: { readonly clock: DotSet; readonly evicted: EvictedWrites },
  ): Promise<number> {
    const isBootstrapping = this.#deps.replica.isBootstrapping(partition)
    const sync: SyncInProgress = {
      partition,
      peerClock: from?.clock,
      throttle: this.#throttle,
      skips: this.#skips,
      assertStillOwned: () => this.#assertStillOwned(partition, copyId),
      noteReceived: ({ bucket, key }, bytes, isPacked) => {
        if (isBootstrapping) this.#rebuildTracker.progress.noteRecord(bytes, isPacked)
        from?.evicted.noteSent(bucket, key)
      },
      belongs: (name) => this.#belongs(name),
      conflictOf: (bucket) => this.#conflict(bucket),
    }
    return mergePage(this.#deps, sync, page)
  }

  /**
   * Aborts the sync if a membership change has taken the partition from this node. That includes a partition that was
   * dropped and has returned: the peer omitted records that this node had at the start and no longer has.
   */
  #assertStillOwned(partition: PartitionId, copyId: string): void {
    const { ring, self } = this.#clusterView()
    const { bootstrap } = this.#deps
    if (
      !ring.isPrimary(partition, self) ||
      bootstrap.leaving.has(partition) ||
      bootstrap.copyIdOf(partition) !== copyId
    )
      throw new QuorateError('refused', `partition ${partition} was moved off this node during the sync`)
  }

  /**
   * Rejects a key of a deleted bucket, and a peer's misplaced key. `ReplicaService` assumes that every stored key is in
   * its correct partition.
   */
  #belongs({ partition, bucket, key }: KeyName): boolean {
    const { ring, settingsOf } = this.#clusterView()
    return !settingsOf(bucket).isDeleted && ring.partitionIdOf(bucket, key, replicationOf(partition)) === partition
  }

  /**
   * Finds the Merkle leaves that differ and reconciles every record in them, including records that only this node has.
   */
  async #walk(
    peer: string,
    partition: PartitionId,
    copyId: string,
    theirRoot: string,
    bootstrapping: boolean,
  ): Promise<number> {
    const { indexes, replica, storage } = this.#deps
    const tree = indexes.tree(partition)
    let step = beginDiff(tree, theirRoot)
    while (step.type === 'ask') {
      const reply = await this.#ask(peer, { type: 'tree', partition, level: step.level, nodes: step.nodes })
      step = continueDiff(tree, step, reply.digests)
    }
    if (step.leaves.length === 0) return 0
    const mine = await replica.syncedClock(partition)
    let page = await this.#page(peer, partition, mine, null, step.leaves)
    if (page.bootstrapping || page.clock === null) throw peerLostError(peer)
    const theirs = decodeDotSet(page.clock)
    const sent = new Set<string>()
    let changed = 0
    for (;;) {
      this.#assertStillOwned(partition, copyId)
      for (const { bucket, key, keyState } of page.records) {
        sent.add(idOf({ bucket, key }))
        const name = { partition, bucket, key }
        if (!this.#belongs(name)) continue
        const isChanged = replica.reconcile(
          name,
          decodeKeyState(keyState),
          theirs,
          this.#conflict(bucket),
          bootstrapping,
        )
        if (isChanged === undefined) this.#skips.partitions.add(partition)
        else if (isChanged) changed++
      }
      if (page.next === null) break
      page = await this.#nextPage(peer, partition, mine, page.next, step.leaves)
    }
    const leaves = new Set(step.leaves)
    const turns = new TimeSlicer(this.#deps.clock)
    for (const entry of storage.memtable.scan(partition, null)) {
      if (turns.isOver(WORK.record)) {
        this.#throttle.noteWork(turns.sliceMs)
        await turns.next()
        this.#assertStillOwned(partition, copyId)
      }
      if (!leaves.has(indexes.leafOf(entry.hash)) || sent.has(idOf(entry))) continue
      const name = { partition, bucket: entry.bucket, key: entry.key }
      if (!this.#belongs(name)) continue
      if (replica.reconcile(name, EMPTY_KEY_STATE, theirs, this.#conflict(entry.bucket), bootstrapping)) changed++
    }
    this.#throttle.noteWork(turns.sliceMs)
    return changed
  }

  /** Merges the records of a bootstrapping peer, without using or joining its clock. */
  async #takeKeyStates(
    peer: string,
    partition: PartitionId,
    copyId: string,
    mine: DotSet,
    first: SyncReply,
  ): Promise<number> {
    let merged = await this.#merge(partition, copyId, first)
    for (let page = first; page.next !== null;) {
      page = await this.#page(peer, partition, mine, page.next, null)
      merged += await this.#merge(partition, copyId, page)
    }
    return merged
  }

  async #page(
    peer: string,
    partition: PartitionId,
    mine: DotSet,
    cursor: Uint8Array | null,
    leaves: readonly number[] | null,
  ): Promise<SyncReply> {
    const { clock, pageBytes, replica, storage } = this.#deps
    this.#rebuildTracker.progress.sample(clock.monotonic())
    await this.#throttle.next()
    // Full memory does not stop repair, so it must not outrun the disk.
    if (storage.space.spillLag) await storage.space.spillLag
    if (storage.space.checkpointLag) await storage.space.checkpointLag
    if (storage.space.isBacklogged) await storage.synced(storage.lastLsn)
    const syncId = `${this.#rebuildTracker.syncId}.${partition}`
    const bootstrapping = replica.isBootstrapping(partition)
    const reply = await this.#ask(peer, {
      type: 'exchange',
      partition,
      clock: encodeDotSet(mine),
      bootstrapping,
      syncId,
      cursor,
      bytesMax: pageBytes,
      leaves,
      syncDigest: this.#clusterView().syncDigest,
    })
    if (reply.syncId !== syncId)
      throw new QuorateError('protocol', 'the sync reply has a different sync id than the request')
    this.#throttle.notePeerLoad((reply.load?.percent ?? 0) / 100)
    // Adopt the peer's purge floors before its records, because the page omits what the peer has purged.
    if (reply.floors) this.#deps.floors?.merge(partition, reply.floors)
    return reply
  }

  /**
   * Fetches the next page from a peer that was complete on the first one. Fails if the peer has lost its data since,
   * because its empty page would look like the end of the sync, and its clock would be joined without the records.
   */
  async #nextPage(
    peer: string,
    partition: PartitionId,
    clock: DotSet,
    cursor: Uint8Array,
    leaves: readonly number[] | null,
  ): Promise<SyncReply> {
    const page = await this.#page(peer, partition, clock, cursor, leaves)
    if (page.bootstrapping) throw peerLostError(peer)
    return page
  }

  async #ask<R extends Extract<Request, { type: 'compare' | 'exchange' | 'tree' }>>(
    peer: string,
    request: R,
  ): Promise<ReplyOf[R['type']]> {
    const { peers, budgetMs } = this.#deps
    this.#throttle.charge(REQUEST_MS)
    const { reply, storage } = await peers.request(peer, request, { budgetMs })
    if (reply.type === 'refused') throw new QuorateError('refused', `${peer} refused: ${reply.reason}`)
    if (storage !== this.#clusterView().storageOf(peer))
      throw new QuorateError('refused', `the storage of ${peer} was replaced during the sync`)
    return reply
  }

  #conflict(bucket: string): Conflict {
    return policyOf(this.#clusterView().settingsOf(bucket).settings).rule
  }

  #clusterView(): ClusterView {
    const clusterView = this.#deps.clusterView()
    if (!clusterView) throw new QuorateError('cluster', 'not part of a cluster yet')
    return clusterView
  }
}

function noSpaceError(): QuorateError {
  return new QuorateError(
    'storage-full',
    'this node has no disk space for the records that it lacks; free space or delete data',
  )
}

function peerLostError(peer: string): QuorateError {
  return new QuorateError('refused', `${peer} has lost its data during the sync and is bootstrapping`)
}

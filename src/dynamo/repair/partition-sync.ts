// Syncs one partition from a peer to this node. A sync has three steps:
//
// 1. It merges the peer's records that the local partition clock lacks, page by page.
// 2. It joins the peer's clock into the local one.
// 3. It walks the Merkle trees, if they differ although the clocks are equal or if this replica is bootstrapping. They
//    find the differences that clocks cannot: records lost to corruption, and obsolete versions that a bootstrapping
//    replica accepted. While either replica is purging, most rounds compare only the values that no purge removes
//    (`root-choice.ts`).
//
// Invariants: this node joins the peer's clock only after it has merged every record that it lacked, and has accounted
// for the writes that the peer has evicted. It never joins the clock of a bootstrapping peer.
//
// While the disk or memory is full, a sync skips the records that do not fit, and so joins no clock. It still merges the
// deletes, which are what frees the room. A partition's tombstones can be purged only after it has synced completely, so
// a nearly full node uses its remaining space to finish one partition before it starts another (`page-merge.ts`).

import type { DotSet } from '../../core/causality/dot-set.ts'
import { decodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import { type Conflict, decodeKeyState, EMPTY_KEY_STATE, type KeyState } from '../../core/causality/key-state.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { hexOf } from '../../core/hash64.ts'
import { beginDiff, continueDiff } from '../../core/merkle/diff.ts'
import { idOf, type KeyName, type PartitionId, replicationOf } from '../../core/ring/partition.ts'
import { invariant, QuorateError } from '../../errors.ts'
import type { SyncReply } from '../../support/protocol/repair-messages.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import { EvictedWrites } from './evicted-writes.ts'
import { mergePage, type Skips, type SyncInProgress } from './page-merge.ts'
import type { RebuildTracker } from './rebuild-tracker.ts'
import type { RootChoice } from './root-choice.ts'
import { type PageQuery, peerLostDataError, requireClusterView, type SyncRequests } from './sync-requests.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { buildTree, type RepairThrottle, TimeSlicer, WORK } from './throttle.ts'

export interface PartitionSyncDeps extends SyncServiceDeps {
  readonly bootstrap: BootstrapState
  readonly rebuildTracker: RebuildTracker
  readonly roots: RootChoice
}

/**
 * How much of the peer's data a round has covered. During a round it only moves down this list.
 * - `complete`: neither side was bootstrapping.
 * - `bootstrapping`: this node was bootstrapping, and perhaps the peer too, but the peer withheld nothing.
 * - `partial`: the peer withheld the records of a partition that is bootstrapping there and complete here.
 */
export type RoundCoverage = 'complete' | 'bootstrapping' | 'partial'

/** The state that the partition syncs of one round share. */
export interface AntiEntropyRound {
  readonly requests: SyncRequests
  readonly throttle: RepairThrottle
  /** What the round has skipped for lack of room. */
  readonly skips: Skips
  coverage: RoundCoverage
  /** The number of cache records that were dropped because the peer may have evicted a later write. */
  invalidated: number
  /** Receives each walk that has repaired a complete replica. */
  readonly noteWalk: (partition: PartitionId, walk: TreeWalk) => void
}

/** What a walk of two Merkle trees has compared and found. */
export interface TreeWalk {
  readonly peer: string
  /** The tree nodes that differed, for each level below the root. */
  readonly differing: readonly (readonly number[])[]
  /** The number of digests compared, including the root. */
  readonly digests: number
  /** The number of records that the peer sent. */
  readonly records: number
  /** The number of local records in which a live value was added or removed. */
  readonly repaired: number
}

/** What a sync knows of a peer that is not bootstrapping. */
interface CompletePeer {
  readonly clock: DotSet
  readonly evicted: EvictedWrites
}

/**
 * The extra cost charged to the throttle for syncing a complete partition. Under write load most partitions differ in
 * every round, but only by writes in flight. Such syncs repair nothing, so they get a smaller share of a busy node than
 * a rebuild.
 */
const ROUTINE_SYNC_MS = 2.5

export class PartitionSync {
  readonly #deps: PartitionSyncDeps
  readonly #round: AntiEntropyRound
  readonly #partition: PartitionId
  /** Whether the local replica was bootstrapping when the sync began. */
  readonly #wasBootstrapping: boolean
  /** Identifies the local copy of the partition with which the sync began. */
  readonly #copyId: string

  constructor(deps: PartitionSyncDeps, round: AntiEntropyRound, partition: PartitionId) {
    this.#deps = deps
    this.#round = round
    this.#partition = partition
    this.#wasBootstrapping = deps.replica.isBootstrapping(partition)
    this.#copyId = deps.bootstrap.copyIdOf(partition)
  }

  async run(): Promise<void> {
    const { replica, storage, indexes, clock, roots } = this.#deps
    const { requests, throttle } = this.#round
    const partition = this.#partition
    if (!this.#wasBootstrapping) throttle.charge(ROUTINE_SYNC_MS)
    // This node sends its clock. The peer answers with its own clock, its Merkle root, and the first page of the records
    // whose dots this node lacks.
    const query = { partition, clock: await replica.sync.durableClock(partition), leaves: null }
    const startedAtMs = clock.now()
    const first = await requests.page(query)

    // A peer that is bootstrapping has no clock to join, so the three steps do not apply.
    if (first.bootstrapping || first.clock === null) return this.#syncWithBootstrappingPeer(query, first)

    // 1. Merge the peer's records.
    const theirs = decodeDotSet(first.clock)
    const evicted = new EvictedWrites(this.#deps, partition, () => this.#assertStillOwned())
    let page = first
    for (;;) {
      await this.#merge(page, { clock: theirs, evicted })
      // After a skip, later pages matter only for their deletes, and those free nothing in an empty partition.
      if (this.#hasSkipped && (page.next === null || storage.memtable.count(partition) === 0)) return
      const invalidated = page.evicted ? await evicted.invalidate(page.evicted) : 0
      this.#round.invalidated += invalidated
      if (page.next === null) break
      page = await requests.nextPageOfCompletePeer(query, page.next)
    }

    // 2. Join the clocks. Versions that the peer has superseded are refused from then on, so none can reappear in a
    // leaf that step 3 has already checked.
    this.#assertStillOwned()
    invariant(!this.#hasSkipped, "a peer's clock is joined only if none of its records was skipped")
    const joinedLsn = replica.sync.joinClock(partition, theirs)

    // 3. Walk the trees.
    await buildTree(indexes, partition, new TimeSlicer(clock))
    this.#assertStillOwned()
    invariant(theirs.isSubsetOf(storage.clockOf(partition)), 'the clock of one copy of a partition only grows')
    const tree = indexes.tree(partition)
    if (first.root === tree.rootHex) roots.noteFullComparison(partition, tree, requests.peer)
    else if (this.#needsTreeWalk(first.root, theirs)) await this.#walkTrees(first.root ?? '')
    if (this.#hasSkipped) return

    await storage.synced(joinedLsn)
    this.#noteDone(theirs, startedAtMs)
  }

  /** Whether a record of the partition did not fit. */
  get #hasSkipped(): boolean {
    return this.#round.skips.partitions.has(this.#partition)
  }

  #noteDone(peerClock: DotSet, startedAtMs: number): void {
    const { reported, rebuildTracker } = this.#deps
    const { peer } = this.#round.requests
    const theirStorage = requireClusterView(this.#deps).storageOf(peer) ?? ''
    reported.reportPulled(this.#partition, peer, theirStorage, peerClock, startedAtMs)
    if (this.#wasBootstrapping) rebuildTracker.note(peer, this.#partition, 'done')
  }

  /** Merges one page of the peer's records. `from` is absent if the peer is bootstrapping. */
  #merge(page: SyncReply, from?: CompletePeer): Promise<void> {
    const { replica, rebuildTracker } = this.#deps
    const isBootstrapping = replica.isBootstrapping(this.#partition)
    const sync: SyncInProgress = {
      partition: this.#partition,
      peerClock: from?.clock,
      throttle: this.#round.throttle,
      skips: this.#round.skips,
      assertStillOwned: () => this.#assertStillOwned(),
      noteReceived: ({ bucket, key }, bytes, isPacked) => {
        if (isBootstrapping) rebuildTracker.progress.noteRecord(bytes, isPacked)
        from?.evicted.noteSent(bucket, key)
      },
      belongs: (name) => this.#belongs(name),
      conflictOf: (bucket) => this.#conflictOf(bucket),
    }
    return mergePage(this.#deps, sync, page)
  }

  /** Merges the records of a bootstrapping peer, without using or joining its clock. */
  async #syncWithBootstrappingPeer(query: PageQuery, first: SyncReply): Promise<void> {
    // Tombstone GC must no longer rely on a clock that the peer reported earlier.
    this.#deps.reported.retract(this.#partition, this.#round.requests.peer)
    if (!this.#wasBootstrapping) {
      this.#round.coverage = 'partial'
      return
    }
    if (this.#round.coverage === 'complete') this.#round.coverage = 'bootstrapping'

    // This replica is bootstrapping too. It merges the peer's records even if complete replicas exist, because the peer
    // may hold the only copy of a write that it accepted while bootstrapping.
    let page = first
    await this.#merge(page)
    while (page.next !== null) {
      page = await this.#round.requests.page(query, page.next)
      await this.#merge(page)
    }
    if (!this.#hasSkipped) this.#noteBootstrappingPeerMerged()
  }

  /**
   * Records a finished sync with a bootstrapping peer. If no replica is complete, the bootstrap ends once the records
   * of all replicas are merged.
   */
  #noteBootstrappingPeerMerged(): void {
    const { rebuildTracker } = this.#deps
    const { peer } = this.#round.requests
    rebuildTracker.note(peer, this.#partition, 'bootstrapping')
    if (rebuildTracker.noReplicaIsComplete(this.#partition)) rebuildTracker.note(peer, this.#partition, 'merged')
  }

  /**
   * Whether to walk the trees, given that the peer's root differs from this replica's full root. Different roots are
   * normal while the clocks differ, but a bootstrapping replica always walks, because it may have accepted obsolete
   * versions.
   */
  #needsTreeWalk(theirRoot: string | null, theirs: DotSet): boolean {
    const { storage, indexes, roots } = this.#deps
    if (this.#wasBootstrapping) return true
    if (!storage.clockOf(this.#partition).equals(theirs)) return false
    const tree = indexes.tree(this.#partition)
    if (theirRoot !== hexOf(tree.permanentRoot)) return true
    return roots.isFullComparisonDue(this.#partition, tree, this.#round.requests.peer)
  }

  /**
   * Finds the Merkle leaves that differ and reconciles every record in them, including records that only this node has.
   */
  async #walkTrees(theirRoot: string): Promise<void> {
    const { indexes, replica, storage, clock, roots } = this.#deps
    const { requests, throttle } = this.#round
    const partition = this.#partition

    const tree = indexes.tree(partition)
    const differing: (readonly number[])[] = []
    let digests = 1
    let step = beginDiff(tree, theirRoot)
    while (step.type === 'ask') {
      const reply = await requests.ask({ type: 'tree', partition, level: step.level, nodes: step.nodes })
      step = continueDiff(tree, step, reply.digests)
      differing.push(step.type === 'ask' ? step.nodes : step.leaves)
      digests += reply.digests.length
    }
    if (step.leaves.length === 0) return roots.noteFullComparison(partition, tree, requests.peer)

    // Reconcile the peer's records in those leaves.
    const query = { partition, clock: await replica.sync.durableClock(partition), leaves: step.leaves }
    let page = await requests.page(query)
    if (page.bootstrapping || page.clock === null) throw peerLostDataError(requests.peer)
    const theirs = decodeDotSet(page.clock)
    const sent = new Set<string>()
    let repaired = this.#reconcilePage(page, theirs, sent)
    while (page.next !== null) {
      page = await requests.nextPageOfCompletePeer(query, page.next)
      repaired += this.#reconcilePage(page, theirs, sent)
    }

    // Reconcile the local records in those leaves that the peer did not send.
    const leaves = new Set(step.leaves)
    const slicer = new TimeSlicer(clock)
    for (const entry of storage.memtable.scan(partition, null)) {
      if (slicer.isOver(WORK.record)) {
        throttle.noteWork(slicer.sliceMs)
        await slicer.next()
        this.#assertStillOwned()
      }
      if (!leaves.has(indexes.leafOf(entry.hash)) || sent.has(idOf(entry))) continue
      const name = { partition, bucket: entry.bucket, key: entry.key }
      if (this.#belongs(name) && this.#reconcile(name, EMPTY_KEY_STATE, theirs)) repaired++
    }
    throttle.noteWork(slicer.sliceMs)
    const walk = { peer: requests.peer, differing, digests, records: sent.size, repaired }
    if (repaired > 0 && !this.#wasBootstrapping) this.#round.noteWalk(partition, walk)
    // A lost version is not restored while the local clock is ahead, so such a walk must be repeated.
    const isConclusive = !this.#hasSkipped && storage.clockOf(partition).isSubsetOf(theirs)
    if (isConclusive) roots.noteFullComparison(partition, tree, requests.peer)
  }

  /**
   * Reconciles the records of one page. Returns the number of repaired records, and adds the ids of the page's keys to
   * `sent`.
   */
  #reconcilePage(page: SyncReply, theirs: DotSet, sent: Set<string>): number {
    this.#assertStillOwned()
    let repaired = 0
    for (const { bucket, key, keyState } of page.records) {
      sent.add(idOf({ bucket, key }))
      const name = { partition: this.#partition, bucket, key }
      if (this.#belongs(name) && this.#reconcile(name, decodeKeyState(keyState), theirs)) repaired++
    }
    return repaired
  }

  /** Reconciles one record, and returns whether that repaired it. A record that does not fit counts as skipped. */
  #reconcile(name: KeyName, keyState: KeyState, theirs: DotSet): boolean {
    const conflict = this.#conflictOf(name.bucket)
    const { sync } = this.#deps.replica
    const repairedBefore = sync.repaired
    const result = sync.reconcile(name, keyState, theirs, conflict, this.#wasBootstrapping)
    if (typeof result === 'string') this.#round.skips.add(this.#partition, result)
    return sync.repaired > repairedBefore
  }

  /**
   * Aborts the sync if a membership change has taken the partition from this node. That includes a partition that was
   * dropped and has returned: the peer omitted records that this node had at the start and no longer has.
   */
  #assertStillOwned(): void {
    const { bootstrap } = this.#deps
    const { ring, self } = requireClusterView(this.#deps)
    const partition = this.#partition
    const isOwned = ring.isPrimary(partition, self) && !bootstrap.leaving.has(partition)
    if (isOwned && bootstrap.copyIdOf(partition) === this.#copyId) return
    throw new QuorateError('refused', `partition ${partition} was moved off this node during the sync`)
  }

  /**
   * Whether this replica should store the key: false if its bucket is deleted, or if the peer has it in the wrong
   * partition. `ReplicaService` assumes that every stored key is in its correct partition.
   */
  #belongs({ partition, bucket, key }: KeyName): boolean {
    const { ring, settingsOf } = requireClusterView(this.#deps)
    return !settingsOf(bucket).isDeleted && ring.partitionIdOf(bucket, key, replicationOf(partition)) === partition
  }

  #conflictOf(bucket: string): Conflict {
    return policyOf(requireClusterView(this.#deps).settingsOf(bucket).settings).rule
  }
}

// Pulls from the other homes what this node lacks, pair by pair: digests say which partitions differ, clocks say which records travel,
// Merkle trees find what clocks cannot (damage; a filling storage's strays), and at the end of a full exchange the clocks join.
// Invariant: clocks join only after every record was merged here that the peer had at its snapshot and that this clock lacked; and never
// with a filling peer's.

import type { DotSet } from '../core/causality/dot-set.ts'
import { decodeDotSet, encodeDotSet } from '../core/causality/dot-set-bytes.ts'
import { EMPTY_KEY_STATE, decodeKeyState } from '../core/causality/key-state.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { beginDiff, continueDiff } from '../core/merkle/diff.ts'
import { type PartitionId, replicationOf } from '../core/ring/partition.ts'
import { QuorateError } from '../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { SyncReply, ReplyOf, Request } from '../protocol/messages.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import type { KeyName } from '../replica/replica.ts'
import { digestOf, entriesFor, packEntries, unpackPartitions } from './sync-digests.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import type { RebuildTracker } from './rebuild-tracker.ts'
import { RepairThrottle, treeMade, TimeSlicer, WORK } from './throttle.ts'

export interface AntiEntropyDeps extends SyncServiceDeps {
  readonly peers: Peers
  readonly bootstrap: BootstrapState
  readonly rebuildTracker: RebuildTracker
  readonly budgetMs: number
  /** Bytes of records on one page; also what bounds a peer's work for one question. */
  readonly pageBytes: number
  /** From this part of its time on (0..1) in work of its own, it exchanges one partition at a time beside clients. */
  readonly ownShareMax: number
}

export interface RoundOutcome {
  readonly differing: number
  readonly keysMerged: number
}

export class AntiEntropy {
  readonly #deps: AntiEntropyDeps
  readonly #rebuildTracker: RebuildTracker
  readonly #throttle: RepairThrottle
  /** Peers that the last round found something different with: under load every round does. */
  readonly #differed = new Set<string>()
  /** What was agreed on when a round with each peer last went through, with both sides complete: see `core/membership/actor-epochs.ts`. */
  readonly #syncedIn = new Map<string, string>()
  /** In the current round some partition was filling, here or there. */
  #isPartial = false

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
    this.#rebuildTracker = deps.rebuildTracker
    this.#throttle = new RepairThrottle(deps, { ownShareMax: deps.ownShareMax })
  }

  /** One round with one peer. Rejects with a `QuorateError` when the peer cannot be asked. */
  async round(peer: string): Promise<RoundOutcome> {
    const { bootstrap } = this.#deps
    this.#rebuildTracker.resetIfRestarted()
    const { syncDigest } = this.#clusterView()
    this.#isPartial = bootstrap.isActive
    const partitions = await this.#differingWith(peer)
    const keysMerged = await this.#syncAll(peer, partitions)
    if (!this.#isPartial && this.#clusterView().syncDigest === syncDigest) this.#syncedIn.set(peer, syncDigest)
    await this.#rebuildTracker.noteCompared(peer)
    return { differing: partitions.length, keysMerged }
  }

  /** In place of a round where there is no other member: then everything is here. */
  async roundAlone(): Promise<void> {
    this.#rebuildTracker.resetIfRestarted()
    await this.#rebuildTracker.complete()
  }

  /** All that any complete home had, at some time since this was agreed on, is here. */
  hasSyncedWithAll(syncDigest: string): boolean {
    const { ring, self } = this.#clusterView()
    return ring.members.every((member) => member === self || this.#syncedIn.get(member) === syncDigest)
  }

  async #differingWith(peer: string): Promise<PartitionId[]> {
    const { storage, reported, replica } = this.#deps
    const clusterView = this.#clusterView()
    const { syncDigest } = clusterView
    const clocks = new Map<PartitionId, DotSet>()
    const entries = await entriesFor(peer, clusterView, this.#deps, (partition, clock) => {
      clocks.set(partition, clock.clone())
    })
    await storage.synced(storage.lastLsn)
    const theirStorage = clusterView.storageOf(peer) ?? ''
    // An equal entry is as good as an exchange: the peer has said that its clock is this one.
    const noteEqual = (unlike: ReadonlySet<PartitionId>): void => {
      for (const [partition, clock] of clocks) {
        if (unlike.has(partition) || replica.isBootstrapping(partition)) continue
        reported.report(partition, peer, theirStorage, clock)
      }
    }
    // The short question costs the peer as much as the long one, and saves that only where all is equal.
    if (!this.#deps.bootstrap.isActive && !this.#differed.has(peer)) {
      const short = await this.#ask(peer, { type: 'compare', digest: digestOf(entries), entries: null, syncDigest })
      if (short.equal) {
        noteEqual(new Set())
        return []
      }
    }
    const packed = packEntries(entries)
    const long = await this.#ask(peer, { type: 'compare', digest: digestOf(entries), entries: packed, syncDigest })
    const unlike = new Set(long.differing ? unpackPartitions(long.differing) : [])
    if (unlike.size > 0) this.#differed.add(peer)
    else this.#differed.delete(peer)
    // With equal clocks and trees an exchange has nothing to bring (causality: rule 8), and only a complete peer says "equal".
    for (const partition of entries.keys())
      if (replica.isBootstrapping(partition) && !unlike.has(partition))
        this.#rebuildTracker.note(peer, partition, 'done')
    // What a third home was asked about, and both sides here hold nothing of: is this peer complete, or filling too? That must be heard.
    for (const partition of this.#rebuildTracker.partitions)
      if (replica.isBootstrapping(partition) && !entries.has(partition)) unlike.add(partition)
    noteEqual(unlike)
    // Who is only being given a partition has nothing for a home that is complete. To ask it for each of hundreds takes as many round
    // trips, and holds up the word that the others wait for.
    for (const partition of unlike) {
      if (replica.isBootstrapping(partition) || !clusterView.ring.isArriving(partition, peer)) continue
      reported.retract(partition, peer)
      unlike.delete(partition)
    }
    const { leaving } = this.#deps.bootstrap
    const inReach = (member: string): boolean => this.#deps.peers.reachable(member)
    return [...unlike]
      .filter(
        (partition) =>
          !replica.isBootstrapping(partition) || !this.#rebuildTracker.comesLater(partition, peer, inReach),
      )
      .filter((partition) => !leaving.has(partition))
      .filter(
        (partition) =>
          clusterView.ring.isPrimary(partition, clusterView.self) && clusterView.ring.isPrimary(partition, peer),
      )
      .sort((a, b) => a - b)
  }

  /** As many at once as clients leave room for. Rejects when none is under way any more. */
  async #syncAll(peer: string, partitions: readonly PartitionId[]): Promise<number> {
    this.#throttle.begin()
    let merged = 0
    const left = [...partitions].reverse()
    let isOutdated = false
    const worker = async (atOnce: number): Promise<void> => {
      try {
        for (let partition = left.pop(); partition !== undefined; partition = left.pop()) {
          const count = await this.#sync(peer, partition)
          merged += count
          isOutdated ||= this.#throttle.atOnce !== atOnce
          if (isOutdated) return
        }
      } catch (error) {
        // Where one has failed, the others would: this peer is away, or members have changed.
        left.length = 0
        throw error
      }
    }
    do {
      isOutdated = false
      const atOnce = this.#throttle.grant()
      const ends = await Promise.allSettled(left.slice(0, atOnce).map(() => worker(atOnce)))
      const failed = ends.find((end) => end.status === 'rejected')
      if (failed) throw failed.reason
    } while (left.length > 0)
    return merged
  }

  /** A full exchange of one partition, peer → here. Returns how many records were merged. */
  async #sync(peer: string, partition: PartitionId): Promise<number> {
    const { replica, storage, reported } = this.#deps
    const bootstrapping = replica.isBootstrapping(partition)
    const stay = this.#deps.bootstrap.stayOf(partition)
    const mine = await replica.syncedClock(partition)
    const first = await this.#page(peer, partition, mine, null, null)
    if (first.bootstrapping || first.clock === null) {
      this.#isPartial = true
      reported.retract(partition, peer)
      if (!bootstrapping) return 0
      // Also beside complete peers: what it took while it was filling may be here and there alone. Before that is here, it was not heard.
      const taken = await this.#takeKeyStates(peer, partition, stay, mine, first)
      this.#rebuildTracker.note(peer, partition, 'bootstrapping')
      if (this.#rebuildTracker.noReplicaIsComplete(partition)) this.#rebuildTracker.note(peer, partition, 'taken')
      return taken
    }
    const theirs = decodeDotSet(first.clock)
    let merged = await this.#merge(partition, stay, first, theirs)
    for (let page = first; page.next !== null;) {
      page = await this.#nextPage(peer, partition, mine, page.next, null)
      merged += await this.#merge(partition, stay, page, theirs)
    }
    this.#mustBeHere(partition, stay)
    // Before the walk: from here on what the peer has superseded is refused at the door, so no stray slips in behind the walk's back.
    const joined = replica.joinClock(partition, theirs)
    // Equal clocks with unequal trees, or a storage that has taken strays while it knew nothing: the tree tells where.
    await treeMade(this.#deps.indexes, partition, new TimeSlicer(this.#deps.clock))
    this.#mustBeHere(partition, stay)
    const sameClock = storage.clockOf(partition).equals(theirs)
    if (first.root !== this.#deps.indexes.tree(partition).rootHex && (bootstrapping || sameClock)) {
      merged += await this.#walk(peer, partition, stay, first.root ?? '', bootstrapping)
    }
    await storage.synced(joined)
    reported.report(partition, peer, this.#clusterView().storageOf(peer) ?? '', theirs)
    if (bootstrapping) this.#rebuildTracker.note(peer, partition, 'done')
    return merged
  }

  async #merge(partition: PartitionId, stay: string, page: SyncReply, theirs: DotSet | undefined): Promise<number> {
    const { clock } = this.#deps
    const from = clock.monotonic()
    const turns = new TimeSlicer(clock)
    const isBootstrapping = this.#deps.replica.isBootstrapping(partition)
    let merged = 0
    this.#mustBeHere(partition, stay)
    for (const { bucket, key, keyState } of page.records) {
      const name = { partition, bucket, key }
      if (isBootstrapping) this.#rebuildTracker.progress.noteRecord(key.length + keyState.length)
      if (turns.isOver(WORK.merged)) {
        await turns.next()
        this.#mustBeHere(partition, stay)
      }
      if (!this.#belongs(name)) continue
      if (this.#deps.replica.mergeSynced(name, decodeKeyState(keyState), theirs, this.#conflict(bucket)).changed)
        merged++
    }
    this.#throttle.noteWork(clock.monotonic() - from)
    return merged
  }

  /**
   * Members may have come or gone since the peer was asked, and what was here may be on its way out; or it is gone, and to come back: then
   * what the peer left out, because it was here, is not.
   */
  #mustBeHere(partition: PartitionId, stay: string): void {
    const { ring, self } = this.#clusterView()
    const { bootstrap } = this.#deps
    if (!ring.isPrimary(partition, self) || bootstrap.leaving.has(partition) || bootstrap.stayOf(partition) !== stay)
      throw new QuorateError('refused', `partition ${partition} is not here any more`)
  }

  /** What is stored in a partition is taken for its own by the replica's door: a peer's stray key must not get there. */
  #belongs({ partition, bucket, key }: KeyName): boolean {
    return this.#deps.clusterView()?.ring.partitionIdOf(bucket, key, replicationOf(partition)) === partition
  }

  /** Finds the leaves that differ and settles every record in them, those that only this side has included. */
  async #walk(
    peer: string,
    partition: PartitionId,
    stay: string,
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
    if (page.bootstrapping || page.clock === null) throw lostBy(peer)
    const theirs = decodeDotSet(page.clock)
    const sent = new Set<string>()
    let changed = 0
    for (;;) {
      this.#mustBeHere(partition, stay)
      for (const { bucket, key, keyState } of page.records) {
        sent.add(nameOf(bucket, key))
        const name = { partition, bucket, key }
        if (!this.#belongs(name)) continue
        if (replica.reconcile(name, decodeKeyState(keyState), theirs, this.#conflict(bucket), bootstrapping)) changed++
      }
      if (page.next === null) break
      page = await this.#nextPage(peer, partition, mine, page.next, step.leaves)
    }
    const leaves = new Set(step.leaves)
    const turns = new TimeSlicer(this.#deps.clock)
    for (const entry of storage.memtable.scan(partition, null)) {
      if (turns.isOver(WORK.record)) {
        await turns.next()
        this.#mustBeHere(partition, stay)
      }
      if (!leaves.has(indexes.leafOf(entry.hash)) || sent.has(nameOf(entry.bucket, entry.key))) continue
      const name = { partition, bucket: entry.bucket, key: entry.key }
      if (replica.reconcile(name, EMPTY_KEY_STATE, theirs, this.#conflict(entry.bucket), bootstrapping)) changed++
    }
    return changed
  }

  /** From a peer that is filling only views are taken, never its clock. */
  async #takeKeyStates(
    peer: string,
    partition: PartitionId,
    stay: string,
    mine: DotSet,
    first: SyncReply,
  ): Promise<number> {
    let merged = await this.#merge(partition, stay, first, undefined)
    for (let page = first; page.next !== null;) {
      page = await this.#page(peer, partition, mine, page.next, null)
      merged += await this.#merge(partition, stay, page, undefined)
    }
    return merged
  }

  // ── asking ───────────────────────────────────────────────────────────────────────────────────────────────────────

  async #page(
    peer: string,
    partition: PartitionId,
    clock: DotSet,
    cursor: Uint8Array | null,
    leaves: readonly number[] | null,
  ): Promise<SyncReply> {
    const { pageBytes, replica } = this.#deps
    await this.#throttle.next()
    const syncId = `${this.#rebuildTracker.syncId}.${partition}`
    const bootstrapping = replica.isBootstrapping(partition)
    const reply = await this.#ask(peer, {
      type: 'exchange',
      partition,
      clock: encodeDotSet(clock),
      bootstrapping,
      syncId,
      cursor,
      bytesMax: pageBytes,
      leaves,
      syncDigest: this.#clusterView().syncDigest,
    })
    if (reply.syncId !== syncId) throw new QuorateError('protocol', 'an exchange answered for another epoch')
    return reply
  }

  /**
   * Of a complete peer. It may have lost its storage since the first one: then it has no more to send, and what it said that it had, it has not
   * given.
   */
  async #nextPage(
    peer: string,
    partition: PartitionId,
    clock: DotSet,
    cursor: Uint8Array,
    leaves: readonly number[] | null,
  ): Promise<SyncReply> {
    const page = await this.#page(peer, partition, clock, cursor, leaves)
    if (page.bootstrapping) throw lostBy(peer)
    return page
  }

  async #ask<R extends Extract<Request, { type: 'compare' | 'exchange' | 'tree' }>>(
    peer: string,
    request: R,
  ): Promise<ReplyOf[R['type']]> {
    const { peers, budgetMs } = this.#deps
    const { reply, storage } = await peers.request(peer, request, { budgetMs })
    if (reply.type === 'refused') throw new QuorateError('refused', `${peer} refused: ${reply.reason}`)
    if (storage !== this.#clusterView().storageOf(peer))
      throw new QuorateError('refused', `${peer} has another storage now`)
    return reply
  }

  #conflict(bucket: string): 'siblings' | 'lww' {
    return this.#clusterView().settingsOf(bucket).settings.conflict
  }

  #clusterView(): ClusterView {
    const clusterView = this.#deps.clusterView()
    if (!clusterView) throw new QuorateError('cluster', 'not part of a cluster yet')
    return clusterView
  }
}

function nameOf(bucket: string, key: string): string {
  return `${bucket.length}:${bucket}${key}`
}

function lostBy(peer: string): QuorateError {
  return new QuorateError('refused', `${peer} has lost what it was about to send`)
}

// The requesting side of anti-entropy: pulls what this node lacks from one peer at a time. A round compares digests to
// find the partitions that differ (`digest-comparison.ts`), and then syncs each of them (`partition-sync.ts`). This file
// runs the rounds and remembers what they have proved.

import { MalformedBytes } from '../../core/bytes.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { QuorateError, reportIfBug } from '../../errors.ts'
import type { FinishedRound } from '../replica/resync-state.ts'
import type { Shortage } from '../storage/storage-space.ts'
import { DigestComparison, type DigestComparisonDeps } from './digest-comparison.ts'
import { Skips } from './page-merge.ts'
import { PartitionSync, type AntiEntropyRound, type RoundCoverage, type TreeWalk } from './partition-sync.ts'
import { requireClusterView, SyncRequests, type SyncRequestsDeps } from './sync-requests.ts'
import { RepairThrottle } from './throttle.ts'

export interface AntiEntropyDeps extends SyncRequestsDeps, DigestComparisonDeps {}

export interface RoundOutcome extends FinishedRound {
  readonly differing: number
  /** The number of keys in which a live value was added or removed. */
  readonly keysMerged: number
}

/** The backoff after a round that skipped records for lack of disk space or memory. */
interface SpaceBackoff {
  readonly shortage: Shortage
  /** The monotonic time until which the next round is postponed, unless there is room earlier. */
  readonly until: number
}

/** The backoff as a multiple of the round's duration. A round on a full node fetches records only to skip them. */
const BACKOFF_RATIO = 4
/**
 * How many partitions are synced at once. Each sync waits for the network and for both disks, and holds one page of
 * records in memory.
 */
const CONCURRENT_SYNCS = 3

export class AntiEntropy {
  /** The number of keys repaired by all rounds, including rounds that then failed. */
  keysRepaired = 0
  /** For each partition, the latest Merkle tree walk that repaired it outside a bootstrap. Dev mode shows these. */
  readonly treeWalks: Map<PartitionId, TreeWalk> = new Map()
  readonly #deps: AntiEntropyDeps
  readonly #throttle: RepairThrottle
  readonly #comparison: DigestComparison
  /**
   * For each peer, the `syncDigest` of the last successful round in which neither side was bootstrapping. Used for
   * actor retirement.
   */
  readonly #syncedDigests = new Map<string, string>()
  /** For each peer, the start time of the last successful round in which it withheld nothing. */
  readonly #syncedAt = new Map<string, number>()
  /** What the latest round has skipped for lack of room. */
  #skips = new Skips()
  /** The backoff for each peer whose last round skipped records. */
  readonly #backoffs = new Map<string, SpaceBackoff>()

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
    this.#throttle = new RepairThrottle(deps)
    this.#comparison = new DigestComparison(deps)
  }

  /** The resource (disk or memory) whose shortage makes this node skip its peers' records, or null if there is none. */
  get shortage(): Shortage | null {
    const waiting = this.#backoffs.entries().find(([peer]) => this.#deps.peers.reachable(peer))
    return this.#skips.shortage ?? waiting?.[1].shortage ?? null
  }

  /**
   * Returns the monotonic start time of the last round in which the peer withheld nothing. This node has everything
   * that the peer held then, in the partitions that both serve.
   */
  syncedAt(peer: string): number {
    return this.#syncedAt.get(peer) ?? -Infinity
  }

  /**
   * Runs one round with one peer. Rejects with a `QuorateError` if a request fails or a record has no room. The caller
   * runs one round at a time.
   */
  async round(peer: string): Promise<RoundOutcome> {
    const { rebuildTracker, clock, replica } = this.#deps
    rebuildTracker.resetIfRestarted()
    const { syncDigest, membersDigest } = requireClusterView(this.#deps)
    const startedAt = clock.monotonic()
    this.#refuseIfWaitingForSpace(peer, startedAt)

    const round = this.#beginRound(peer)
    const partitions = await this.#comparison.partitionsToSync(round.requests)
    const repairedBefore = replica.sync.repaired
    let keysMerged: number
    try {
      await this.#syncAll(round, partitions)
    } finally {
      keysMerged = replica.sync.repaired - repairedBefore + round.invalidated
      this.keysRepaired += keysMerged
    }

    const { shortage } = round.skips
    if (shortage !== null) {
      const now = clock.monotonic()
      this.#backoffs.set(peer, { shortage, until: now + BACKOFF_RATIO * (now - startedAt) })
      // A round that lacked memory still counts towards a membership change, but one that lacked disk space does not.
      // Moving partitions takes disk space even on a node that gives them up, so a full disk blocks the whole change.
      if (shortage === 'memory') await rebuildTracker.noteCompared(peer, round.skips.partitions)
      throw noRoomError(shortage)
    }

    const { coverage } = round
    this.#recordSuccess(peer, coverage, startedAt, syncDigest)
    if (this.#countsForRebuild(peer, coverage)) await rebuildTracker.noteCompared(peer)
    return { differing: partitions.length, keysMerged, startedAt, membersDigest, isComplete: coverage === 'complete' }
  }

  #beginRound(peer: string): AntiEntropyRound {
    this.#throttle.notePeerLoad(0)
    this.#skips = new Skips()
    return {
      requests: new SyncRequests(this.#deps, this.#throttle, peer),
      throttle: this.#throttle,
      skips: this.#skips,
      coverage: this.#deps.bootstrap.isActive ? 'bootstrapping' : 'complete',
      invalidated: 0,
      noteWalk: (partition, walk) => this.treeWalks.set(partition, walk),
    }
  }

  /** Records what a successful round has proved. `syncDigest` is the digest with which the round began. */
  #recordSuccess(peer: string, coverage: RoundCoverage, startedAt: number, syncDigest: string): void {
    this.#backoffs.delete(peer)
    if (coverage !== 'partial') this.#syncedAt.set(peer, startedAt)
    if (coverage === 'complete' && requireClusterView(this.#deps).syncDigest === syncDigest)
      this.#syncedDigests.set(peer, syncDigest)
  }

  /**
   * Whether a successful round counts towards a rebuild or a membership change. A partial round with a member that is
   * being removed does not: that member hands nothing over, so a member that stays must pull all its records. The
   * removed member withholds some for as long as it is rebuilding.
   */
  #countsForRebuild(peer: string, coverage: RoundCoverage): boolean {
    const { participants, self } = requireClusterView(this.#deps)
    const isPeerBeingRemoved = participants.includes(self) && !participants.includes(peer)
    return coverage !== 'partial' || !isPeerBeingRemoved
  }

  #refuseIfWaitingForSpace(peer: string, now: number): void {
    for (const [member, { shortage }] of this.#backoffs)
      if (!this.#isStillShort(shortage)) this.#backoffs.delete(member)
    const wait = this.#backoffs.get(peer)
    if (wait !== undefined && now < wait.until) throw noRoomError(wait.shortage)
  }

  /**
   * Whether the shortage persists. Memory does not count as full while a cache has even one record to evict, so this
   * also compares the live data with the budget.
   */
  #isStillShort(shortage: Shortage): boolean {
    const { space } = this.#deps.storage
    return space.isFull || (shortage === 'memory' && space.spareBytes < 0)
  }

  /** Replaces a round when there is no other member. The local data is then complete by definition. */
  async singleNodeRound(): Promise<void> {
    this.#deps.rebuildTracker.resetIfRestarted()
    await this.#deps.rebuildTracker.complete()
  }

  /**
   * Whether a complete round has succeeded with every other member under `syncDigest`, so that this node has all they
   * had then.
   */
  hasSyncedWithAll(syncDigest: string): boolean {
    const { ring, self } = requireClusterView(this.#deps)
    return ring.members.every((member) => member === self || this.#syncedDigests.get(member) === syncDigest)
  }

  /** Syncs the partitions, a few at a time. After a failure, rejects once all running syncs have ended. */
  async #syncAll(round: AntiEntropyRound, partitions: readonly PartitionId[]): Promise<void> {
    const left = [...partitions].reverse()
    const worker = async (): Promise<void> => {
      try {
        for (let partition = left.pop(); partition !== undefined; partition = left.pop())
          await new PartitionSync(this.#deps, round, partition).run()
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
  }
}

const NO_ROOM: Readonly<Record<Shortage, string>> = {
  disk: 'this node has no disk space for the records that it lacks; free space or delete data',
  memory: 'this node has no memory for the records that it lacks; raise its memory budget or delete data',
}

function noRoomError(shortage: Shortage): QuorateError {
  return new QuorateError('storage-full', NO_ROOM[shortage])
}

// The requesting side of anti-entropy: pulls what this node lacks from one peer at a time. A round compares digests to
// find the partitions that differ (`digest-comparison.ts`), and then syncs each of them (`partition-sync.ts`). This file
// runs the rounds and remembers what they have proved.

import { MalformedBytes } from '../../core/bytes.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { QuorateError, reportIfBug } from '../../errors.ts'
import type { FinishedRound } from '../replica/resync-state.ts'
import { DigestComparison, type DigestComparisonDeps } from './digest-comparison.ts'
import { DiskSkips } from './page-merge.ts'
import { PartitionSync, type PartitionSyncDeps, type Round } from './partition-sync.ts'
import { requireClusterView, SyncRequests, type SyncRequestsDeps } from './sync-requests.ts'
import { RepairThrottle } from './throttle.ts'

export interface AntiEntropyDeps extends SyncRequestsDeps, DigestComparisonDeps, PartitionSyncDeps {}

export interface RoundOutcome extends FinishedRound {
  readonly differing: number
  readonly keysMerged: number
}

/** A round on a full disk fetches records only to skip them, so the next one waits this many times its duration. */
const FULL_PAUSE_RATIO = 4
/** Each sync waits for the network and for both disks, and holds one page of records in memory. */
const CONCURRENT_SYNCS = 3

export class AntiEntropy {
  readonly #deps: AntiEntropyDeps
  readonly #throttle: RepairThrottle
  readonly #comparison: DigestComparison
  /**
   * For each peer, the `syncDigest` of the last successful round in which neither side was bootstrapping. Used for
   * actor retirement.
   */
  readonly #syncedIn = new Map<string, string>()
  readonly #syncedAt = new Map<string, number>()
  /** What the latest round has skipped for lack of disk space. */
  #skips = new DiskSkips()
  /** For each peer whose last round skipped records, the time until which a full disk postpones the next. */
  readonly #pausedUntil = new Map<string, number>()

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
    this.#throttle = new RepairThrottle(deps)
    this.#comparison = new DigestComparison(deps)
  }

  /** Whether a member holds records that this node needs and has no disk space for. */
  get lacksSpace(): boolean {
    return this.#skips.partitions.size > 0 || this.#pausedUntil.keys().some((peer) => this.#deps.peers.reachable(peer))
  }

  /** The monotonic time at which the last successful round with this peer began. */
  syncedAt(peer: string): number {
    return this.#syncedAt.get(peer) ?? -Infinity
  }

  /**
   * Runs one round with one peer. Rejects with a `QuorateError` if a request fails or the disk has no room. The caller
   * runs one round at a time.
   */
  async round(peer: string): Promise<RoundOutcome> {
    const { bootstrap, rebuildTracker, clock, storage } = this.#deps
    rebuildTracker.resetIfRestarted()
    const { syncDigest, membersDigest } = requireClusterView(this.#deps)
    const startedAt = clock.monotonic()
    const isPaused = startedAt < (this.#pausedUntil.get(peer) ?? -Infinity)
    if (isPaused && storage.space.isFull) throw noSpaceError()

    this.#throttle.notePeerLoad(0)
    this.#skips = new DiskSkips()
    const round: Round = {
      requests: new SyncRequests(this.#deps, this.#throttle, peer),
      throttle: this.#throttle,
      skips: this.#skips,
      isPartial: bootstrap.isActive,
    }
    const partitions = await this.#comparison.partitionsToSync(round.requests)
    const keysMerged = await this.#syncAll(round, partitions)
    if (round.skips.partitions.size > 0) {
      this.#pausedUntil.set(peer, clock.monotonic() + FULL_PAUSE_RATIO * (clock.monotonic() - startedAt))
      throw noSpaceError()
    }

    this.#pausedUntil.delete(peer)
    this.#syncedAt.set(peer, startedAt)
    const isWhole = !round.isPartial
    if (isWhole && requireClusterView(this.#deps).syncDigest === syncDigest) this.#syncedIn.set(peer, syncDigest)
    await rebuildTracker.noteCompared(peer)
    return { differing: partitions.length, keysMerged, startedAt, membersDigest, isWhole }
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
    return ring.members.every((member) => member === self || this.#syncedIn.get(member) === syncDigest)
  }

  /** Syncs the partitions, a few at a time. After a failure, rejects once all running syncs have ended. */
  async #syncAll(round: Round, partitions: readonly PartitionId[]): Promise<number> {
    let merged = 0
    const left = [...partitions].reverse()
    const worker = async (): Promise<void> => {
      try {
        for (let partition = left.pop(); partition !== undefined; partition = left.pop()) {
          // `merged += await` would read the total before the wait, and lose what other workers add meanwhile.
          const count = await new PartitionSync(this.#deps, round, partition).run()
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
}

function noSpaceError(): QuorateError {
  return new QuorateError(
    'storage-full',
    'this node has no disk space for the records that it lacks; free space or delete data',
  )
}

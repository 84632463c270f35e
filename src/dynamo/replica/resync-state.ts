// Tracks whether this replica may lack writes that it has acknowledged. Buckets with `memory` durability acknowledge
// before the fsync, so after an unclean shutdown their quorums no longer overlap on this node. The replica is then
// resyncing: it still serves those buckets, but counts towards no strict receipt in them.
//
// A lost write is on another primary replica, so a partition is safe again after an anti-entropy round with each of
// them. One more case needs time: a write that this node acknowledged before the crash may reach its other replica only
// after that round. So an operation is strict only if it took at most `VOLATILE_QUORUM_MS_MAX`, and a round counts only
// if it began at least that long after the restart.
//
// The catalog key `resyncing` carries the state across a clean shutdown.

import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { VOLATILE_QUORUM_MS_MAX } from '../../core/quorum/guarantee.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { Storage } from '../storage/storage.ts'

const MARKER = 'resyncing'

export interface ResyncStateDeps {
  readonly storage: Pick<Storage, 'recovery' | 'catalog' | 'setCatalog'>
  readonly clusterView: () => ClusterView
  readonly onSynced: () => void
  /** The monotonic time at which this node began to start. */
  readonly startedAt: number
}

/** An anti-entropy round that has ended without an error. */
export interface FinishedRound {
  /** The monotonic time at which the round began. */
  readonly startedAt: number
  readonly membersDigest: string
  /** Whether the round synced every shared partition, with neither side bootstrapping. */
  readonly isComplete: boolean
}

export class ResyncState {
  readonly #deps: ResyncStateDeps
  /** The round that counts for each peer. It proves nothing once a storage or the ring layout has changed. */
  readonly #rounds = new Map<string, FinishedRound>()
  #isActive: boolean

  constructor(deps: ResyncStateDeps) {
    this.#deps = deps
    const { storage } = deps
    const isMarked = storage.catalog(MARKER) !== undefined
    this.#isActive = isMarked || !(storage.recovery.isNew || storage.recovery.wasClean)
    if (this.#isActive && !isMarked) storage.setCatalog(MARKER, Buffer.alloc(0))
  }

  /** Whether some partition may be resyncing. */
  get isActive(): boolean {
    return this.#isActive
  }

  isResyncing(partition: PartitionId): boolean {
    return this.#isActive && this.#awaitedAmong(this.#deps.clusterView().ring.primaries(partition)).length > 0
  }

  /** The members with which this node still has to sync. */
  get awaited(): readonly string[] {
    return this.#isActive ? this.#awaitedAmong(this.#deps.clusterView().ring.members) : []
  }

  /** The awaited members with which no round has finished yet, not even a partial one. */
  get untried(): readonly string[] {
    return this.awaited.filter((member) => this.#roundWith(member) === undefined)
  }

  noteRound(peer: string, round: FinishedRound): void {
    if (!this.#isActive || round.startedAt < this.#deps.startedAt + VOLATILE_QUORUM_MS_MAX) return
    if (!this.#roundWith(peer)?.isComplete) this.#rounds.set(peer, round)
    this.finishIfSynced()
  }

  finishIfSynced(): void {
    if (!this.#isActive || this.awaited.length > 0) return
    // The removal follows the synced records in the WAL, so it is never durable without them.
    this.#deps.storage.setCatalog(MARKER, null)
    this.#isActive = false
    this.#deps.onSynced()
  }

  #roundWith(member: string): FinishedRound | undefined {
    const round = this.#rounds.get(member)
    return round?.membersDigest === this.#deps.clusterView().membersDigest ? round : undefined
  }

  #awaitedAmong(members: readonly string[]): string[] {
    const { self, participants } = this.#deps.clusterView()
    return members.filter((one) => one !== self && participants.includes(one) && !this.#roundWith(one)?.isComplete)
  }
}

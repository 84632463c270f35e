// Finds the partitions that a bootstrap is about to complete without an intact source, because their replicas were
// damaged, have lost their disks or were removed by force. It records them in cluster/disks/loss-table.ts.
//
// A damaged node cannot decide that alone. An empty or new replica may take its records and complete first, and would
// then be mistaken for an intact source. So every bootstrapping node checks while it knows of damage. Nor do the
// results of syncs suffice, because a partition that has lost all its records is never synced.
//
// A lost disk is recorded by its own member, and a removal by every member that stays. No membership change reaches its
// cutover without those members. A partition that a new replica had received by then is not lost.
//
// Invariant: the first replica that completes a lost partition has stored the loss on all members that are linked to
// it.

import { type LossCause, reportsLoss } from '../../core/loss-causes.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { type PartitionId, partitionId } from '../../core/ring/partition.ts'
import { askPeer, type Peers } from '../link/peers.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'

export interface SourceCheckDeps {
  readonly storage: { readonly durable: boolean }
  readonly bootstrap: BootstrapState
  readonly clusterView: () => ClusterView
  readonly peers: Peers
  readonly budgetMs: number
  /** `awaited` lists the members that are being removed, but with which the bootstrap still syncs. */
  readonly removedMembers: { readonly awaited: readonly string[] }
  readonly handovers: { isHandedOver(partition: PartitionId): boolean }
  readonly buckets: {
    readonly settingsInUse: readonly BucketSettings[]
    /** Exchanges bucket tables with the members, and resolves with those that did not answer. */
    readonly peers: { exchangeTables(members: readonly string[]): Promise<readonly string[]> }
  }
  readonly losses: {
    readonly isDamaged: boolean
    readonly hasNewDisk: boolean
    record(cause: LossCause, member: string, storage: string, partitions: readonly PartitionId[]): void
  }
  readonly lossGossip: { readonly damaged: Map<string, string>; spread(): Promise<boolean> }
}

/** Whether the peer was complete when this node synced the partition with it; undefined if no such sync has ended. */
export type WasComplete = (partition: PartitionId, peer: string) => boolean | undefined

/** The partitions whose last copy was lost through one member's damage, lost disk or removal. */
interface Finding {
  readonly cause: LossCause
  readonly member: string
  readonly partitions: readonly PartitionId[]
}

export class SourceCheck {
  readonly #deps: SourceCheckDeps
  /** Whether each peer was rebuilding at the end of the latest round with it. */
  readonly #wasRebuilding = new Map<string, boolean>()

  constructor(deps: SourceCheckDeps) {
    this.#deps = deps
  }

  /** Whether the check needs to know if this peer is rebuilding too. */
  mustAsk(peer: string): boolean {
    const { losses, clusterView } = this.#deps
    return this.#damaged.length > 0 || (losses.hasNewDisk && clusterView().participants.includes(peer))
  }

  get #damaged(): readonly string[] {
    const { clusterView, losses, lossGossip } = this.#deps
    const { ring, self, storageOf } = clusterView()
    return ring.members.filter((member) =>
      member === self ? losses.isDamaged : (lossGossip.damaged.get(member) ?? '') === storageOf(member),
    )
  }

  reset(): void {
    this.#wasRebuilding.clear()
  }

  hasAsked(peer: string): boolean {
    return this.#wasRebuilding.has(peer)
  }

  /**
   * Asks whether the peer is rebuilding. Also fetches its bucket table, because this node may have lost some settings.
   * Call it after a full round with the peer.
   */
  async ask(peer: string): Promise<void> {
    const { peers, buckets, lossGossip, budgetMs } = this.#deps
    this.#wasRebuilding.delete(peer)
    const [answer, unanswered] = await Promise.all([
      askPeer(peers, peer, { type: 'probe', member: peer }, budgetMs),
      buckets.peers.exchangeTables([peer]),
    ])
    if (answer === null || unanswered.length > 0) return
    const isRebuilding = answer.reply.bootstrapping
    this.#wasRebuilding.set(peer, isRebuilding)
    if (!isRebuilding && lossGossip.damaged.get(peer) === answer.storage) lossGossip.damaged.delete(peer)
  }

  /**
   * Records the lost partitions and sends them to the other members. Returns null if nothing is lost. Resolves with
   * false if a linked member has not stored the losses; no partition may complete until it has.
   */
  recordLosses(wasComplete: WasComplete): Promise<boolean> | null {
    const { clusterView, losses, lossGossip } = this.#deps
    const findings = [...this.#lostToDamage(wasComplete), ...this.#lostWithDisk(wasComplete), ...this.#lostByRemoval()]
    const found = findings.filter(({ partitions }) => partitions.length > 0)
    for (const { cause, member, partitions } of found)
      losses.record(cause, member, clusterView().storageOf(member) ?? member, partitions)
    return found.length > 0 ? lossGossip.spread() : null
  }

  #lostToDamage(wasComplete: WasComplete): Finding[] {
    const { clusterView, bootstrap } = this.#deps
    const { ring, self } = clusterView()
    const isLost = (partition: PartitionId): boolean =>
      ring.isPrimary(partition, self) &&
      bootstrap.isBootstrapping(partition) &&
      !ring.primaries(partition).some((peer) => this.#mayBeSource(partition, peer, wasComplete))
    return this.#damaged.map((member) => this.#find('damage', member, isLost))
  }

  /**
   * Finds the partitions that were lost with this node's previous disk. A partition with a damaged replica is
   * attributed to that damage instead, because the damaged files may still restore it.
   */
  #lostWithDisk(wasComplete: WasComplete): Finding[] {
    const { clusterView, bootstrap, losses } = this.#deps
    if (!losses.hasNewDisk) return []
    const damaged = this.#damaged
    const isLost = (partition: PartitionId): boolean =>
      bootstrap.hasLostState(partition) &&
      !this.#holdersOf(partition).some(
        (peer) => damaged.includes(peer) || this.#mayBeSource(partition, peer, wasComplete),
      )
    return [this.#find('lost-disk', clusterView().self, isLost)]
  }

  #lostByRemoval(): Finding[] {
    const { clusterView, storage } = this.#deps
    const { ring, self, participants } = clusterView()
    if (!storage.durable || !participants.includes(self)) return []
    const removedByForce = ring.members.filter((member) => !this.#isAwaited(member))
    const isLost = (partition: PartitionId): boolean =>
      this.#holdersOf(partition).every((peer) => removedByForce.includes(peer))
    return removedByForce.map((member) => this.#find('removal', member, isLost))
  }

  /**
   * Finds the member's partitions that satisfy `isLost`, for each N of a bucket that reports losses with this cause.
   */
  #find(cause: LossCause, member: string, isLost: (partition: PartitionId) => boolean): Finding {
    const { clusterView, buckets, handovers } = this.#deps
    const { ring } = clusterView()
    const factors = new Set(buckets.settingsInUse.filter((settings) => reportsLoss(settings, cause)).map(({ n }) => n))
    const partitions = [...factors]
      .flatMap((n) => ring.ownedPartitions(member, n).map((index) => partitionId(index, n)))
      .filter(
        (partition) => !ring.isArriving(partition, member) && isLost(partition) && !handovers.isHandedOver(partition),
      )
    return { cause, member, partitions }
  }

  /** The primaries, without those that are still receiving the partition from the others. */
  #holdersOf(partition: PartitionId): readonly string[] {
    const { ring } = this.#deps.clusterView()
    return ring.primaries(partition).filter((member) => !ring.isArriving(partition, member))
  }

  /** Whether the bootstrap waits for a sync with the member. */
  #isAwaited(member: string): boolean {
    const { clusterView, removedMembers } = this.#deps
    return clusterView().participants.includes(member) || removedMembers.awaited.includes(member)
  }

  #mayBeSource(partition: PartitionId, peer: string, wasComplete: WasComplete): boolean {
    const { ring, self } = this.#deps.clusterView()
    if (peer === self) return false
    const synced = wasComplete(partition, peer)
    if (synced !== undefined) return synced
    if (!this.hasAsked(peer)) return this.#isAwaited(peer)
    // The peer holds no data of the partition. That proves the partition empty only if the peer is neither rebuilding
    // nor still receiving it.
    return this.#wasRebuilding.get(peer) === false && !ring.isArriving(partition, peer)
  }
}

// Finds the partitions that a bootstrap is about to complete without an intact source, although one of their replicas
// was damaged. They may lack keys, so they are recorded as lost (cluster/disks/loss-table.ts).
//
// The damaged node cannot decide that alone. An empty or new replica may take its records and complete first, and would
// then pass for an intact source. So every bootstrapping node checks while it knows of damage. Nor do the results of
// syncs suffice, because a partition that has lost all its records is never synced.
//
// Invariant: the first replica that completes a lost partition has stored the loss on all members that are linked to it.

import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { type PartitionId, partitionId } from '../../core/ring/partition.ts'
import { reportIfBug } from '../../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'

export interface SourceCheckDeps {
  readonly bootstrap: BootstrapState
  readonly clusterView: () => ClusterView
  readonly peers: Peers
  readonly budgetMs: number
  /** `awaited` are being removed, but the bootstrap still syncs with them. */
  readonly removedMembers: { readonly awaited: readonly string[] }
  readonly buckets: {
    readonly settingsInUse: readonly BucketSettings[]
    /** Resolves with the members that have not answered. */
    exchangeTables(members: readonly string[]): Promise<readonly string[]>
  }
  readonly losses: {
    readonly isDamaged: boolean
    record(member: string, id: string, partitions: readonly PartitionId[]): void
  }
  readonly lossGossip: { readonly damaged: Map<string, string>; spread(): Promise<boolean> }
}

/** Whether the peer was complete when this node synced the partition with it; undefined if no such sync has ended. */
export type WasComplete = (partition: PartitionId, peer: string) => boolean | undefined

export class SourceCheck {
  readonly #deps: SourceCheckDeps
  /** Whether each peer was rebuilding at the end of the latest round with it. */
  readonly #wasRebuilding = new Map<string, boolean>()

  constructor(deps: SourceCheckDeps) {
    this.#deps = deps
  }

  /** Whether some member is rebuilding after damage. */
  get isNeeded(): boolean {
    return this.#damaged.length > 0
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

  /** Call after a full round with the peer. It fetches the buckets too, because the damage may have taken some. */
  async ask(peer: string): Promise<void> {
    const { peers, buckets, lossGossip, budgetMs } = this.#deps
    this.#wasRebuilding.delete(peer)
    const [answer, silent] = await Promise.all([
      peers.request(peer, { type: 'probe', member: peer }, { budgetMs }).catch(reportIfBug),
      buckets.exchangeTables([peer]),
    ])
    if (answer?.reply.type !== 'probe' || silent.length > 0) return
    const isRebuilding = answer.reply.bootstrapping
    this.#wasRebuilding.set(peer, isRebuilding)
    if (!isRebuilding && lossGossip.damaged.get(peer) === answer.storage) lossGossip.damaged.delete(peer)
  }

  /** Resolves with false if a linked member has not stored the losses, so that no partition may complete yet. */
  async recordLosses(wasComplete: WasComplete): Promise<boolean> {
    const { clusterView, losses, lossGossip } = this.#deps
    const { ring, storageOf } = clusterView()
    const withoutSource = this.#bootstrapping.filter((partition) => this.#lacksSource(partition, wasComplete))
    let isAnyLost = false
    for (const member of this.#damaged) {
      const lost = withoutSource.filter((id) => ring.isPrimary(id, member) && !ring.isArriving(id, member))
      if (lost.length === 0) continue
      losses.record(member, storageOf(member) ?? '', lost)
      isAnyLost = true
    }
    return isAnyLost ? lossGossip.spread() : true
  }

  /** This node's bootstrapping partitions that may have held a key of a bucket that is not a cache. */
  get #bootstrapping(): PartitionId[] {
    const { clusterView, buckets, bootstrap } = this.#deps
    const { ring, self } = clusterView()
    const factors = new Set(buckets.settingsInUse.filter(({ eviction }) => !eviction).map(({ n }) => n))
    return [...factors]
      .flatMap((n) => ring.ownedPartitions(self, n).map((index) => partitionId(index, n)))
      .filter((partition) => bootstrap.isBootstrapping(partition))
  }

  #lacksSource(partition: PartitionId, wasComplete: WasComplete): boolean {
    const { ring, self, participants } = this.#deps.clusterView()
    const awaited = [...participants, ...this.#deps.removedMembers.awaited]
    const mayBeSource = (peer: string): boolean => {
      const synced = wasComplete(partition, peer)
      if (synced !== undefined) return synced
      if (!this.hasAsked(peer)) return awaited.includes(peer)
      // The peer has nothing of the partition. That proves it empty only if the peer has had it all along.
      return this.#wasRebuilding.get(peer) === false && !ring.isArriving(partition, peer)
    }
    return !ring.primaries(partition).some((primary) => primary !== self && mayBeSource(primary))
  }
}

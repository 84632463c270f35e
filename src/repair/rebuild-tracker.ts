// When a partition that is being filled is complete: what became of it with each other home, since the fill began. Knows nothing of how it
// is exchanged. Invariant: complete means exchanged with every other complete home; where there is none, with every other home.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import type { Storage } from '../storage/storage.ts'
import { BootstrapProgress } from './bootstrap-progress.ts'

/** `done`: exchanged with it. `bootstrap`: it is not complete itself. `taken`: nor is any other, so what it has was taken. */
type Status = 'done' | 'bootstrapping' | 'taken'

export interface RebuildTrackerDeps {
  readonly storage: Storage
  readonly bootstrap: BootstrapState
  readonly clusterView: () => ClusterView
  /** It could serve now, with the time that all others have. Who comes is not to hold data before. */
  readonly isClockRight: () => boolean
  /** While members come or go: this node has all that it is to hold then. */
  readonly onHasAllData: (membersDigest: string) => Promise<void>
}

export class RebuildTracker {
  readonly #deps: RebuildTrackerDeps
  #syncId = ''
  readonly #statuses = new Map<PartitionId, Map<string, Status>>()
  /** Peers whose every partition was compared, by the storage that they had. */
  readonly #compared = new Map<string, string>()
  readonly progress: BootstrapProgress = new BootstrapProgress()

  constructor(deps: RebuildTrackerDeps) {
    this.#deps = deps
  }

  /** Ties an exchange to the fill that it was begun in. */
  get syncId(): string {
    return this.#syncId
  }

  /** Partitions of which some home has said something. */
  get partitions(): Iterable<PartitionId> {
    return this.#statuses.keys()
  }

  /** What was noted of an earlier fill proves nothing in this one. */
  resetIfRestarted(): void {
    const { bootstrap } = this.#deps
    if (bootstrap.syncId === this.#syncId) return
    this.#syncId = bootstrap.syncId
    this.#statuses.clear()
    this.#compared.clear()
    if (bootstrap.isActive) this.progress.begin()
  }

  note(peer: string, partition: PartitionId, status: Status): void {
    this.#of(partition).set(peer, status)
  }

  #of(partition: PartitionId): Map<string, Status> {
    let known = this.#statuses.get(partition)
    if (!known) this.#statuses.set(partition, (known = new Map<string, Status>()))
    return known
  }

  /** Every partition was compared with this peer, and completes what can be. */
  async noteCompared(peer: string): Promise<void> {
    const { bootstrap, clusterView } = this.#deps
    // What was asked of a peer before it knew who comes or goes proves nothing.
    if (!bootstrap.isActive || bootstrap.syncId !== this.#syncId) return
    this.#compared.set(peer, clusterView().storageOf(peer) ?? '')
    await this.complete()
  }

  /**
   * Whoever is being given the partition as well has only parts of it, and would give them twice: with what they supersede, which only a home
   * that held it all the time can say, they come again from there. So that one is heard first, as long as it is `inReach`.
   */
  comesLater(partition: PartitionId, peer: string, inReach: (member: string) => boolean): boolean {
    const { ring } = this.#deps.clusterView()
    if (!ring.isArriving(partition, peer)) return false
    // From now on everybody is asked about it: perhaps nobody else has anything of it.
    const heard = this.#of(partition)
    return this.#others(partition).some(
      (primary) => !ring.isArriving(partition, primary) && !heard.has(primary) && inReach(primary),
    )
  }

  /** Every other home has said that it is filling as well: what the homes had together is all there is. */
  noReplicaIsComplete(partition: PartitionId): boolean {
    return this.#others(partition).every((primary) => {
      const status = this.#statuses.get(partition)?.get(primary)
      return status === 'bootstrapping' || status === 'taken'
    })
  }

  /** Ends the fill where nothing is left to come. */
  async complete(): Promise<void> {
    const { bootstrap, isClockRight, onHasAllData } = this.#deps
    if (!bootstrap.isActive) return
    // Marked side by side: one sync for all of them, where one after the other would take a sync each.
    const markers: Promise<void>[] = []
    for (const [partition, statuses] of this.#statuses) {
      if (!bootstrap.isBootstrapping(partition)) continue
      const others = this.#others(partition).map((primary) => statuses.get(primary))
      const isStable = others.includes('done')
        ? others.every((status) => status !== undefined)
        : others.every((status) => status === 'taken')
      if (!isStable) continue
      markers.push(bootstrap.complete(partition))
      this.progress.noteComplete(partition)
    }
    await Promise.all(markers)
    const clusterView = this.#deps.clusterView()
    const { ring, self, participants } = clusterView
    const peers = ring.members.filter((member) => member !== self && participants.includes(member))
    if (!peers.every((peer) => this.#compared.get(peer) === clusterView.storageOf(peer))) return
    // What comes back while it is being removed is complete only after that.
    const isRemoving = [...bootstrap.leaving].some((partition) => ring.isPrimary(partition, self))
    if (this.openPartitions > 0 || isRemoving || bootstrap.syncId !== this.#syncId) return
    if (clusterView.isStreaming && !isClockRight()) return
    await bootstrap.finish()
    this.progress.end()
    if (clusterView.isStreaming) await onHasAllData(clusterView.membersDigest)
  }

  /** How many of this node's partitions somebody is known to hold something of, and are not complete here. */
  get openPartitions(): number {
    const { bootstrap, storage, clusterView } = this.#deps
    if (!bootstrap.isActive) return 0
    const { ring, self } = clusterView()
    const inUse = new Set([...this.#statuses.keys(), ...storage.partitions()])
    return [...inUse].filter(
      (partition) =>
        ring.isPrimary(partition, self) && bootstrap.isBootstrapping(partition) && this.#others(partition).length > 0,
    ).length
  }

  #others(partition: PartitionId): readonly string[] {
    const { ring, self, participants } = this.#deps.clusterView()
    return ring.primaries(partition).filter((primary) => primary !== self && participants.includes(primary))
  }
}

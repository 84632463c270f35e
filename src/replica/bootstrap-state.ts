// Which partitions of this storage are complete. A storage that came under a known name (or lost bytes to damage) knows that it lacks
// what its predecessor had, and so does whoever is to be a home from the next roster on: such a partition takes writes and counts in no read
// until repair has made it complete. Invariant: the marks of a storage are durable before they are acted on; a partition never goes back to
// complete without an exchange.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { Lsn, Storage } from '../storage/storage.ts'

const ALL = 'filling'
const DONE = 'filled/'
const LEAVING = 'leaving/'

export class BootstrapState {
  readonly #storage: Storage
  #all: boolean
  /** Ties exchanges to this fill: an answer asked for before it began proves nothing. */
  #syncId: string
  readonly #done = new Set<PartitionId>()
  readonly #clusterView: () => ClusterView | null
  /** Since members come or go: what has come by now, and for which changes. */
  readonly #arrived = new Set<PartitionId>()
  #arrivedFor = ''
  /** The changes for which everything has come. */
  #hasAllDataOf = ''
  /** The last change here before this node first heard of the transition; none where that was before its start. */
  #lastBeforeMove: Lsn = -1

  /** How many partitions were removed from here since the start, and how often each. */
  #drops = 0
  readonly #dropped = new Map<PartitionId, number>()

  /** Partitions that are being removed from here: for nobody to ask or to write to until they are gone. */
  readonly leaving: Set<PartitionId> = new Set()

  constructor(storage: Storage, clusterView: () => ClusterView | null = () => null) {
    this.#storage = storage
    this.#clusterView = clusterView
    const marker = storage.catalog(ALL)
    this.#all = marker !== undefined
    this.#syncId = marker === undefined ? '' : Buffer.from(marker).toString('latin1')
    for (const name of storage.catalogNames(DONE)) this.#done.add(Number(name.slice(DONE.length)))
    for (const name of storage.catalogNames(LEAVING)) this.leaving.add(Number(name.slice(LEAVING.length)))
  }

  /** Before anything of it goes. */
  async leave(partition: PartitionId): Promise<void> {
    this.leaving.add(partition)
    await this.#storage.synced(this.#storage.setCatalog(`${LEAVING}${partition}`, Buffer.alloc(0)))
  }

  /** All of it is gone. It may be to come back: then what was found equal before proves nothing. */
  left(partition: PartitionId): void {
    this.#storage.setCatalog(`${LEAVING}${partition}`, null)
    this.leaving.delete(partition)
    this.#arrived.delete(partition)
    this.#drops++
    this.#dropped.set(partition, 1 + (this.#dropped.get(partition) ?? 0))
  }

  /** Stays as long as what is here of the partition does. */
  stayOf(partition: PartitionId): string {
    return `${this.#syncId}/${this.#dropped.get(partition) ?? 0}`
  }

  /** From now on every partition must be filled anew. Returns when that is durable. */
  async begin(syncId: string): Promise<void> {
    this.#all = true
    this.#syncId = syncId
    this.#done.clear()
    for (const name of this.#storage.catalogNames(DONE)) this.#storage.setCatalog(name, null)
    await this.#storage.synced(this.#storage.setCatalog(ALL, Buffer.from(syncId, 'latin1')))
  }

  /** The current fill: another one for a new storage, with every change of members, and after something was removed. */
  get syncId(): string {
    return `${this.#syncId}/${this.#streamingDigest}/${this.#drops}`
  }

  /** The digest of the members that come or go; '' where none do. */
  get #streamingDigest(): string {
    const clusterView = this.#clusterView()
    return clusterView?.isStreaming ? clusterView.membersDigest : ''
  }

  /** The storage lacks what was here before it; that members come and go is no such lack. */
  get isOfStorage(): boolean {
    return this.#all
  }

  get isActive(): boolean {
    const streamingDigest = this.#streamingDigest
    return this.#all || (streamingDigest !== '' && streamingDigest !== this.#hasAllDataOf)
  }

  isBootstrapping(partition: PartitionId): boolean {
    return (this.#all && !this.#done.has(partition)) || this.leaving.has(partition) || this.#isArriving(partition)
  }

  #isArriving(partition: PartitionId): boolean {
    const clusterView = this.#clusterView()
    if (!clusterView?.isStreaming || !clusterView.ring.isArriving(partition, clusterView.self)) return false
    return this.#arrivedFor !== clusterView.membersDigest || !this.#arrived.has(partition)
  }

  /** A transition has begun, and nothing was served under it yet. Not for changes that are added: a set without them may still be agreed on. */
  noteTransition(): void {
    // A storage that lost something may have lost that it had heard of it before.
    this.#lastBeforeMove = this.#all ? -1 : this.#storage.lastLsn
  }

  /**
   * Whether what was written here with this change is sure to come to the new homes before anybody reads there: none of them has all before it has
   * exchanged with this node, and none can have done so before this node heard of the transition.
   */
  predatesMove(lsn: Lsn): boolean {
    const clusterView = this.#clusterView()
    if (clusterView?.ring.pending?.isRead !== false) return false
    return lsn <= this.#lastBeforeMove && clusterView.participants.includes(clusterView.self)
  }

  /** Durable when the returned promise resolves; counted as complete only then. */
  async complete(partition: PartitionId): Promise<void> {
    const streamingDigest = this.#streamingDigest
    if (this.#all && !this.#done.has(partition)) {
      await this.#storage.synced(this.#storage.setCatalog(`${DONE}${partition}`, Buffer.alloc(0)))
      this.#done.add(partition)
    }
    if (streamingDigest !== this.#streamingDigest) return
    if (this.#arrivedFor !== streamingDigest) this.#arrived.clear()
    this.#arrivedFor = streamingDigest
    // Not written down: after a restart the clocks say that there is little to ask for.
    this.#arrived.add(partition)
  }

  /** Every partition that this node is a home of is complete: the marks are no longer needed. */
  async finish(): Promise<void> {
    this.#hasAllDataOf = this.#streamingDigest
    if (!this.#all) return
    this.#all = false
    const lsn = this.#storage.setCatalog(ALL, null)
    for (const name of this.#storage.catalogNames(DONE)) this.#storage.setCatalog(name, null)
    this.#done.clear()
    await this.#storage.synced(lsn)
  }
}

// Tracks which local partitions are bootstrapping. A partition bootstraps when this node's storage is new under a known
// name or lost data to corruption, or when a membership change makes the node a new primary replica for it. It accepts
// writes but counts in no read until repair completes it.
//
// The catalog keys are part of the disk format: `filling` says that the whole storage is bootstrapping,
// `filled/<partition>` that one partition is complete, and `leaving/<partition>` that one is being dropped.
//
// Invariants: these markers are durable before they are acted on, and a partition becomes complete only through an
// anti-entropy sync.

import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { Lsn, Storage } from '../storage/storage.ts'

const ALL = 'filling'
const DONE = 'filled/'
const LEAVING = 'leaving/'

export class BootstrapState {
  readonly #storage: Storage
  #isWholeStorage: boolean
  /** Identifies the latest bootstrap of the whole storage. It is the value of the `filling` marker. */
  #rebuildId: string
  readonly #done = new Set<PartitionId>()
  readonly #clusterView: () => ClusterView | null
  /** The partitions received during streaming. `#arrivedFor` is the members digest of that membership change. */
  readonly #arrived = new Set<PartitionId>()
  #arrivedFor = ''
  /** The members digest of the membership change for which all partitions have been received. */
  #hasAllDataOf = ''
  /**
   * The last LSN before this node learned of the current membership change, or -1 if it learned of it before this
   * process started.
   */
  #lastBeforeMove: Lsn = -1

  /** The number of partition drops since startup, in total and per partition. */
  #drops = 0
  readonly #dropped = new Map<PartitionId, number>()

  /** Partitions that are being dropped from this node. They accept no reads or writes. */
  readonly leaving: Set<PartitionId> = new Set()

  constructor(storage: Storage, clusterView: () => ClusterView | null = () => null) {
    this.#storage = storage
    this.#clusterView = clusterView
    const marker = storage.catalog(ALL)
    this.#isWholeStorage = marker !== undefined
    this.#rebuildId = marker === undefined ? '' : Buffer.from(marker).toString('latin1')
    for (const name of storage.catalogNames(DONE)) this.#done.add(Number(name.slice(DONE.length)))
    for (const name of storage.catalogNames(LEAVING)) this.leaving.add(Number(name.slice(LEAVING.length)))
  }

  /** Durably marks a partition as being dropped. Must complete before any of its records is removed. */
  async leave(partition: PartitionId): Promise<void> {
    this.leaving.add(partition)
    await this.#storage.synced(this.#storage.setCatalog(`${LEAVING}${partition}`, Buffer.alloc(0)))
  }

  /**
   * Records that a partition is fully dropped. It may return to this node, so earlier sync results for it are
   * invalidated.
   */
  left(partition: PartitionId): void {
    this.#storage.setCatalog(`${LEAVING}${partition}`, null)
    this.leaving.delete(partition)
    this.#arrived.delete(partition)
    this.#drops++
    this.#dropped.set(partition, 1 + (this.#dropped.get(partition) ?? 0))
  }

  /** An id that changes whenever the local copy of the partition is dropped or starts bootstrapping again. */
  copyIdOf(partition: PartitionId): string {
    return `${this.#rebuildId}/${this.#dropped.get(partition) ?? 0}`
  }

  /** Marks every partition as bootstrapping, and resolves when that is durable. */
  async begin(rebuildId: string): Promise<void> {
    this.#isWholeStorage = true
    this.#rebuildId = rebuildId
    this.#done.clear()
    for (const name of this.#storage.catalogNames(DONE)) this.#storage.setCatalog(name, null)
    await this.#storage.synced(this.#storage.setCatalog(ALL, Buffer.from(rebuildId, 'latin1')))
  }

  /**
   * The id that a bootstrap's sync requests carry. It changes with a new storage, a membership change or a dropped
   * partition, and a sync that was requested under an earlier id must not complete a partition.
   */
  get syncId(): string {
    return `${this.#rebuildId}/${this.#streamingDigest}/${this.#drops}`
  }

  /** The members digest while a membership change is streaming, otherwise ''. */
  get #streamingDigest(): string {
    const clusterView = this.#clusterView()
    return clusterView?.isStreaming ? clusterView.membersDigest : ''
  }

  /** Whether the whole storage is bootstrapping, as opposed to only the partitions gained in a membership change. */
  get isWholeStorage(): boolean {
    return this.#isWholeStorage
  }

  get isActive(): boolean {
    const streamingDigest = this.#streamingDigest
    return this.#isWholeStorage || (streamingDigest !== '' && streamingDigest !== this.#hasAllDataOf)
  }

  isBootstrapping(partition: PartitionId): boolean {
    return this.hasLostState(partition) || this.leaving.has(partition) || this.#isArriving(partition)
  }

  bootstrappingAmong(partitions: readonly PartitionId[]): readonly PartitionId[] {
    const mayHaveAny = this.#isWholeStorage || this.leaving.size > 0 || this.#clusterView()?.isStreaming === true
    return mayHaveAny ? partitions.filter((partition) => this.isBootstrapping(partition)) : []
  }

  /** Whether an earlier storage of this node may have held state of the partition that has not been rebuilt yet. */
  hasLostState(partition: PartitionId): boolean {
    return this.#isWholeStorage && !this.#done.has(partition)
  }

  #isArriving(partition: PartitionId): boolean {
    const clusterView = this.#clusterView()
    if (!clusterView?.isStreaming || !clusterView.ring.isArriving(partition, clusterView.self)) return false
    return this.#arrivedFor !== clusterView.membersDigest || !this.#arrived.has(partition)
  }

  /**
   * Records the LSN that `predatesMove` compares with. Call it when a transition begins, before any request is served
   * under it. Do not call it for changes that are added to a running transition, because the members may still agree on
   * the transition without those changes.
   */
  noteTransition(): void {
    // A storage that lost data may have known about the transition before, so none of its records is sure to predate
    // it.
    this.#lastBeforeMove = this.#isWholeStorage ? -1 : this.#storage.lastLsn
  }

  /**
   * Whether streaming is certain to deliver the record written at `lsn` to the new primaries before they serve reads.
   * Each of them must sync with this node to become complete, and can do so only after this node has learned of the
   * transition.
   */
  predatesMove(lsn: Lsn): boolean {
    const clusterView = this.#clusterView()
    if (clusterView?.ring.pending?.isRead !== false) return false
    return lsn <= this.#lastBeforeMove && clusterView.participants.includes(clusterView.self)
  }

  /** Marks a partition as complete. That takes effect only once the marker is durable. */
  async complete(partition: PartitionId): Promise<void> {
    const streamingDigest = this.#streamingDigest
    if (this.hasLostState(partition)) {
      await this.#storage.synced(this.#storage.setCatalog(`${DONE}${partition}`, Buffer.alloc(0)))
      this.#done.add(partition)
    }
    if (streamingDigest !== this.#streamingDigest) return
    if (this.#arrivedFor !== streamingDigest) this.#arrived.clear()
    this.#arrivedFor = streamingDigest
    // Kept in memory only. After a restart the partition is synced again, which is cheap because the clocks nearly
    // match.
    this.#arrived.add(partition)
  }

  /** Removes the markers, once every partition for which this node is a primary is complete. */
  async finish(): Promise<void> {
    this.#hasAllDataOf = this.#streamingDigest
    if (!this.#isWholeStorage) return
    this.#isWholeStorage = false
    const lsn = this.#storage.setCatalog(ALL, null)
    for (const name of this.#storage.catalogNames(DONE)) this.#storage.setCatalog(name, null)
    this.#done.clear()
    await this.#storage.synced(lsn)
  }
}

// Builds the first layer of a node: the recovered storage and the local replica on top of it.

import { ClusterViewCache } from '../cluster/cluster-view.ts'
import { identityOf, rebuildIdOf } from '../cluster/storage-identity.ts'
import { WritesUnderWay } from '../coordinator/writes-under-way.ts'
import { Filling } from '../replica/filling.ts'
import { PartitionIndexes } from '../replica/partition-index.ts'
import { Replica } from '../replica/replica.ts'
import { Storage } from '../storage/storage.ts'
import type { Lifecycle } from './lifecycle-hooks.ts'
import type { NodeOptions } from './options.ts'

export interface StorageLayer {
  readonly storage: Storage
  /** The identity under which peers know the storage. */
  readonly identity: string
  /** The end of the WAL as recovered, before this process appended anything. */
  readonly recoveredLsn: number
  /** Empty until the control plane knows the cluster. */
  readonly clusterView: ClusterViewCache
  readonly indexes: PartitionIndexes
  readonly filling: Filling
  readonly replica: Replica
  /** Writes coordinated here; they continue after the client has its answer. */
  readonly writes: WritesUnderWay
}

export async function openStorageLayer(options: NodeOptions, lifecycle: Lifecycle): Promise<StorageLayer> {
  const { clock, random, logger, disk, limits, timings, processMemory, collectGarbage } = options
  const storage = await Storage.open({ disk, clock, random, logger, processMemory, collectGarbage, ...limits })
  const recoveredLsn = storage.lastLsn
  storage.onFailed(lifecycle.onStorageFailed)
  const identity = await identityOf(storage, random)
  const clusterView = new ClusterViewCache(options.name)
  // The cluster's partition count overrides the configured one. Merkle trees are only built once it is known.
  const indexes = new PartitionIndexes(
    storage.memtable,
    () => clusterView.table?.terms.partitions ?? options.partitions,
  )
  const filling = new Filling(storage, clusterView.current)
  const replica = new Replica({
    storage,
    indexes,
    filling,
    hybrid: lifecycle.hybrid,
    clock,
    limits: { ...limits, clockBoundMs: timings.clockBoundMs },
    peakTimeMs: () => lifecycle.steadyTime.peakMs,
  })
  const { damaged } = storage.recovery
  if (damaged.length > 0) {
    logger.error({ damaged }, 'stored bytes are damaged: quarantined, and every partition is filled anew')
    await replica.rebuildAfterDamage(rebuildIdOf(identity))
  }
  return { storage, identity, recoveredLsn, clusterView, indexes, filling, replica, writes: new WritesUnderWay() }
}

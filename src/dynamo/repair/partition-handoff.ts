// Cleans up after a membership change: drops partitions for which this node is no longer a primary replica, and
// redirects hints whose target is no longer one. `cutover-proof.ts` has proved before the commit that the new replicas
// hold those partitions.
//
// Invariant: once the drop of a partition has begun, the partition serves no request until the drop ends, even if the
// ring assigns it to this node again. Its clock claims writes whose records are already gone.

import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import { loggedBytesOf } from '../replica/write-limits.ts'
import type { Hint } from '../storage/hint-store.ts'
import type { Storage } from '../storage/storage.ts'
import { isOrphaned } from './orphans.ts'
import type { SetAside } from './set-aside.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { CLEANUP_SHARE_MIN, RepairThrottle, TimeSlicer, WORK } from './throttle.ts'

export interface PartitionHandoffDeps extends SyncServiceDeps {
  readonly bootstrap: BootstrapState
  readonly setAside: SetAside
  readonly peers: Pick<Peers, 'reachable'>
}

const HINT_BYTES = 1 << 20

export class PartitionHandoff {
  readonly #deps: PartitionHandoffDeps
  /** The number of partitions that remain to be dropped. */
  left = 0

  constructor(deps: PartitionHandoffDeps) {
    this.#deps = deps
  }

  /** Brings the local data in line with the ring. There is usually nothing to do. */
  async pass(signal: AbortSignal): Promise<void> {
    const { clusterView, storage, bootstrap, peers } = this.#deps
    const viewAtStart = clusterView()
    // A node that has left keeps its data, which the operator may still want to read.
    if (!viewAtStart || viewAtStart.storageOf(viewAtStart.self) === undefined) return
    const slicer = new TimeSlicer(this.#deps.clock)
    for (const target of storage.hints.targets())
      if (!viewAtStart.participants.includes(target)) await this.#forwardAll(target, viewAtStart, slicer, signal)
    // Check the ring again just before each drop. A partition that returns to this node before then is still intact.
    const isStray = (partition: PartitionId): boolean => {
      if (bootstrap.leaving.has(partition)) return true
      const view = clusterView() ?? viewAtStart
      const { ring, self } = view
      // Treat an unreachable old replica as gone, because it may be removed next.
      return !ring.isPrimary(partition, self) && !isOrphaned(view, partition, (member) => peers.reachable(member))
    }
    const strays = new Set([...bootstrap.leaving, ...storage.partitions().filter(isStray)])
    this.left = strays.size
    const throttle = new RepairThrottle(this.#deps, CLEANUP_SHARE_MIN)
    for (const partition of strays) {
      if (this.#holdsUnsaved(partition)) continue
      if (isStray(partition)) await this.#drop(partition, throttle, signal)
      if (signal.aborted) return
      this.left--
    }
  }

  #holdsUnsaved(partition: PartitionId): boolean {
    const { setAside, storage } = this.#deps
    return setAside.pending.values().some((bucket) => storage.memtable.hashesOf(partition, bucket).length > 0)
  }

  /** Redirects all hints for a target that is no longer a member, or is being removed. */
  async #forwardAll(target: string, clusterView: ClusterView, slicer: TimeSlicer, signal: AbortSignal): Promise<void> {
    const { storage } = this.#deps
    for (;;) {
      const page = storage.hints.next(target, HINT_BYTES)
      if (page.length === 0) return
      for (const hint of page) {
        if (!forward(storage, clusterView, hint)) return
        if (slicer.isOver(WORK.merged)) await slicer.next(signal)
        if (signal.aborted) return
      }
    }
  }

  async #drop(partition: PartitionId, throttle: RepairThrottle, signal: AbortSignal): Promise<void> {
    const { storage, indexes, bootstrap } = this.#deps
    if (!bootstrap.leaving.has(partition)) await bootstrap.leave(partition)
    const slicer = new TimeSlicer(this.#deps.clock)
    for (const { bucket, key } of storage.memtable.scan(partition, null)) {
      invariant(bootstrap.leaving.has(partition), 'a partition loses its records only while it is marked as leaving')
      storage.putRecord(partition, bucket, key, null, [])
      if (slicer.isOver(WORK.removed)) {
        throttle.noteWork(slicer.sliceMs)
        await throttle.next(signal)
        await storage.space.reclaimed()
        await slicer.next(signal)
      }
      if (signal.aborted) return
    }
    storage.forgetClock(partition)
    indexes.forget(partition)
    bootstrap.left(partition)
    throttle.noteWork(slicer.sliceMs)
    await throttle.next(signal)
    await storage.space.reclaimed()
    // Without a disk, nothing else yields between small partitions.
    await slicer.next(signal)
  }
}

/**
 * Delivers a hint with `write`, or redirects it if its target is no longer a primary. Returns true if the hint was
 * delivered or redirected.
 */
export async function deliverToPrimaries(
  { storage, clusterView }: { readonly storage: Storage; readonly clusterView: () => ClusterView },
  hint: Hint,
  write: (primary: string) => Promise<boolean>,
): Promise<boolean> {
  const { partition, target } = hint
  if (!clusterView().ring.isPrimary(partition, target)) return forward(storage, clusterView(), hint)
  if (!(await write(target))) return false
  // If the target is giving up the partition, its successor may have streamed the data before this hint arrived.
  return clusterView().ring.isStaying(partition, target) || forward(storage, clusterView(), hint)
}

/**
 * Requeues a hint for the key's other primaries, which may lack it. Used when the target is no longer a primary, or has
 * accepted the hint but is giving up the partition. Returns false if the original hint is still stored.
 */
function forward(storage: Storage, { ring, participants }: ClusterView, hint: Hint): boolean {
  const { partition, target } = hint
  const hasTargetAccepted = ring.isPrimary(partition, target)
  const needsCopy = (primary: string): boolean => {
    if (primary === target || !participants.includes(primary)) return false
    return !hasTargetAccepted || ring.isStaying(partition, primary)
  }
  const primaries = ring.primaries(partition).filter(needsCopy)
  // The copies count as a removal, because only their delivery frees the space.
  const isRemoval = true
  const bytes = primaries.length * loggedBytesOf(hint.keyState.versions)
  return storage.space.fitsOnDisk(bytes, bytes, isRemoval) && storage.hints.readdress(hint, primaries)
}

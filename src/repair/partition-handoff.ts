// What this node keeps although its place is elsewhere now: partitions that it is no home of any more, and hints for members that are none.
// Decides what goes and in which order. Invariant: a partition whose removal has begun is taken for nobody's until it has ended, whatever
// becomes of the ring meanwhile: its clock claims writes that are gone.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import type { Hint } from '../storage/hint-store.ts'
import type { Storage } from '../storage/storage.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { REST_SHARE, RepairThrottle, TimeSlicer, WORK } from './throttle.ts'

export interface PartitionHandoffDeps extends SyncServiceDeps {
  readonly bootstrap: BootstrapState
}

const HINT_BYTES = 1 << 20

export class PartitionHandoff {
  readonly #deps: PartitionHandoffDeps
  /** Partitions that are to go and are not gone. */
  left = 0

  constructor(deps: PartitionHandoffDeps) {
    this.#deps = deps
  }

  /** Brings what is here into accordance with the ring; nearly always it is. */
  async pass(signal: AbortSignal): Promise<void> {
    const { clusterView, storage, bootstrap } = this.#deps
    const now = clusterView()
    if (!now) return
    const turns = new TimeSlicer(this.#deps.clock)
    for (const target of storage.hints.targets())
      if (!now.participants.includes(target)) await this.#forwardAll(target, now, turns, signal)
    // By what holds when their turn comes: until then what comes back is as good as it was.
    const isStray = (partition: PartitionId): boolean => {
      const { ring, self } = clusterView() ?? now
      return bootstrap.leaving.has(partition) || !ring.isPrimary(partition, self)
    }
    const strays = new Set([...bootstrap.leaving, ...storage.partitions().filter(isStray)])
    this.left = strays.size
    // Small pieces, many of them, and memory that others wait for.
    const throttle = new RepairThrottle(this.#deps, { shareMax: REST_SHARE })
    for (const partition of strays) {
      if (isStray(partition)) await this.#drop(partition, turns, throttle, signal)
      if (signal.aborted) return
      this.left--
    }
  }

  /** Hints for who is no member any more, or is being removed. */
  async #forwardAll(target: string, clusterView: ClusterView, turns: TimeSlicer, signal: AbortSignal): Promise<void> {
    const { storage } = this.#deps
    for (;;) {
      const page = storage.hints.next(target, HINT_BYTES)
      if (page.length === 0) return
      for (const hint of page) {
        if (!forward(storage, clusterView, hint)) return
        if (turns.isOver(WORK.merged)) await turns.next(signal)
        if (signal.aborted) return
      }
    }
  }

  async #drop(partition: PartitionId, turns: TimeSlicer, throttle: RepairThrottle, signal: AbortSignal): Promise<void> {
    const { storage, indexes, bootstrap } = this.#deps
    if (!bootstrap.leaving.has(partition)) await bootstrap.leave(partition)
    for (const { bucket, key } of storage.memtable.scan(partition, null)) {
      storage.putRecord(partition, bucket, key, null, [])
      if (turns.isOver(WORK.removed)) {
        await turns.next(signal)
        await throttle.next(signal)
      }
      if (signal.aborted) return
    }
    storage.forgetClock(partition)
    indexes.forget(partition)
    bootstrap.left(partition)
  }
}

/** True: the hint is where it belongs. `write` brings it to its home, and says whether that took it. */
export async function deliverToPrimaries(
  { storage, clusterView }: { readonly storage: Storage; readonly clusterView: () => ClusterView },
  hint: Hint,
  write: (primary: string) => Promise<boolean>,
): Promise<boolean> {
  const { partition, target } = hint
  if (!clusterView().ring.isPrimary(partition, target)) return forward(storage, clusterView(), hint)
  if (!(await write(target))) return false
  // Whoever takes its place may have asked it for everything before this came.
  return clusterView().ring.isStaying(partition, target) || forward(storage, clusterView(), hint)
}

/**
 * A hint whose target is no home of its key any more, or will soon be none and has taken it, is for those who are: they may lack what it
 * says. False: it is still here.
 */
function forward({ hints }: Storage, { ring, participants }: ClusterView, hint: Hint): boolean {
  const { partition, target } = hint
  const isTaken = ring.isPrimary(partition, target)
  const primaries = ring
    .primaries(partition)
    .filter(
      (primary) =>
        primary !== target && participants.includes(primary) && (!isTaken || ring.isStaying(partition, primary)),
    )
  return hints.handOn(hint, primaries)
}

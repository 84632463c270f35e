// Estimates the effects of losing one node of a planned cluster at peak load: how long the other nodes can keep hints
// for it, how long a restart, a rebuild or a removal takes, and how much data the other nodes take over.

import { effectiveQuorum } from '../../core/quorum/level.ts'
import { DISK_HINT_SHARE_MAX, keysOf, residentBytesOf } from './disk-values.ts'
import { HINT_SHARE_MAX } from './eviction.ts'
import { largestShare, PARTITIONS, waitingItems } from './fleet.ts'
import { HINT_BYTES_MAX, processBudget } from './machine.ts'
import { costFor } from './measured.ts'
import type { CapacityPlan, CapacityQuery } from './plan.ts'

/**
 * The range of a duration, in seconds. `calm` applies under a light load, when repair never pauses. `busy` applies
 * under a heavy load, when repair gets only its minimum share of the time.
 */
export interface Span {
  readonly calm: number
  readonly busy: number
}

export interface NodeLoss {
  /**
   * Time until the other nodes run out of space for hints, after which anti-entropy delivers the rest. Null if they
   * have space for all of the node's data, or if there are no writes.
   */
  readonly hintSeconds: number | null
  /** Time to restart from the node's own disk; null for a memory-only bucket. */
  readonly restartSeconds: number | null
  /** Data to transfer if the node returns with an empty disk or is replaced. */
  readonly rebuildBytes: number
  readonly rebuildSeconds: Span
  /**
   * Further nodes that may fail during the rebuild while every item keeps its quorums. Negative if some items have
   * already lost theirs.
   */
  readonly spareNodes: number
  /** Memory use of the busiest remaining node after the node is removed, as a fraction of its limit. */
  readonly removedShare: number
  readonly removedSeconds: Span
  /**
   * Time until the other nodes fill up with the markers of expired items, which cannot be purged until the node has its
   * data again. Null if none pile up.
   */
  readonly expiredSeconds: number | null
}

/** The overhead that `/v1/hints` counts per hint, in addition to key and value. */
const HINT_HEAD_BYTES = 100
/**
 * How repair paces itself. It gets at least `shareMin` of a node's time, and counts `requestSeconds` for each request.
 * These values mirror those of `repair`, which this module may not import; a test keeps them equal.
 */
export const REPAIR_RATES = { pageBytes: 262_144, pagesAtOnce: 3, shareMin: 0.0625, requestSeconds: 0.0005 }
/** The time that one page of a transfer waits for the network and for both nodes' disks, within one data center. */
const PAGE_WAIT_SECONDS = 0.006

export function lossOfOne({ fleet, demand, limits, cache, diskValues }: CapacityPlan, query: CapacityQuery): NodeLoss {
  const { costModel, isDurable, safety } = query
  const { itemBytes } = demand
  const share = largestShare(fleet)
  const shareAfter = largestShare(fleet, 1)
  const stored = cache?.items ?? demand.items
  const held = share * stored
  const inMemory = diskValues ? keysOf(demand) : demand
  const memory = costFor(costModel.memory, inMemory.itemBytes)
  const copies = Math.min(fleet.copies, fleet.nodes)
  const fillSeconds = (part: number): Span => {
    const items = part * stored
    const bytes = items * itemBytes
    // One primary replica sends each partition, and its last page is not full.
    const pages = bytes / REPAIR_RATES.pageBytes + part * PARTITIONS
    const cpuSeconds = items * costFor(costModel.rebuild, itemBytes) + pages * REPAIR_RATES.requestSeconds
    const waitSeconds = (pages * PAGE_WAIT_SECONDS) / REPAIR_RATES.pagesAtOnce
    const secondsAt = (share: number): number =>
      Math.max(cpuSeconds / share + waitSeconds, bytes / limits.networkBytesPerSecond)
    return { calm: secondsAt(1), busy: secondsAt(REPAIR_RATES.shareMin) }
  }
  const hintBytes = itemBytes + HINT_HEAD_BYTES
  const hintBudget = diskValues
    ? DISK_HINT_SHARE_MAX * processBudget(query.machine)
    : HINT_SHARE_MAX * (cache?.budgetBytes ?? Infinity)
  const hintSpace = (fleet.nodes - 1) * Math.min(HINT_BYTES_MAX, hintBudget)
  const hintBytesPerSecond = demand.writesPerSecond * share * hintBytes
  const hintsRunOut = hintBytesPerSecond > 0 && held * hintBytes > hintSpace
  const one = { ...query, safety: { ...safety, loseNodes: 1, loseZones: 0 }, awaySeconds: 1 }
  const waitingPerSecond = share * waitingItems(fleet, inMemory, one) * memory
  return {
    hintSeconds: hintsRunOut ? hintSpace / hintBytesPerSecond : null,
    restartSeconds: isDurable
      ? held * costFor(costModel.restart, residentBytesOf(demand, diskValues?.share ?? 0))
      : null,
    rebuildBytes: held * itemBytes,
    rebuildSeconds: fillSeconds(share),
    spareNodes: copies - 1 - Math.max(effectiveQuorum(safety.r, copies), effectiveQuorum(safety.w, copies)),
    removedShare: stored === 0 ? 0 : (shareAfter * stored * memory) / limits.memoryBytes,
    removedSeconds: fillSeconds(shareAfter - share),
    expiredSeconds: waitingPerSecond === 0 ? null : Math.max(0, limits.memoryBytes - held * memory) / waitingPerSecond,
  }
}

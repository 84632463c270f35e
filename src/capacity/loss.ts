// What follows when one node of a planned cluster is gone: how long the others can keep what it misses, how long it takes to come back in each
// of the three ways, and what the others take over. Estimates, at the busiest time; decides nothing.

import { effectiveQuorum } from '../core/quorum/level.ts'
import { costFor, largestShare, largestShareWithout, PARTITIONS, waitingItems } from './fleet.ts'
import { HINT_BYTES_MAX } from './machine.ts'
import type { Plan, CapacityQuery } from './plan.ts'
import { ringMembersOf } from './safety.ts'

/** Seconds: at least, and at most where machines are so busy that healing gives way all the time. */
export interface Span {
  readonly calm: number
  readonly busy: number
}

export interface Loss {
  /** Until the others have no room for more hints; then it gets the rest by comparison. Null: they have room for all that it holds. */
  readonly hintSeconds: number | null
  /** It comes back with its disk. Null: nothing is on it. */
  readonly restartSeconds: number | null
  /** It comes back empty, or another in its place. */
  readonly rebuildBytes: number
  readonly rebuildSeconds: Span
  /** So many others may be lost before that is over, and every item keeps its quorums; below 0: some have none as it is. */
  readonly spareNodes: number
  /** It is removed: what the busiest of the others holds then, as a part of what it may; and how long it takes to get there. */
  readonly removedShare: number
  readonly removedSeconds: Span
  /** Until the others are full of items that have expired, and cannot go before it has its data again. Null: nothing expires, or never. */
  readonly expiredSeconds: number | null
}

/** What `/v1/hints` counts for one beside key and value. */
const HINT_HEAD_BYTES = 100
/**
 * How healing gives way while clients ask for anything: behind one page of records, or a few at once, it rests three times as long as they
 * took. On a busy machine it rests longer, and only this is a bound: so many pages cost no more seconds of rest. The figures are those of
 * `repair/throttle.ts`, which core may not know; a test compares them.
 */
export const REPAIR_RATES = { pageBytes: 262_144, pagesAtOnce: 3, restShare: 3, restSecondsMax: 0.3 }

export function lossOfOne({ fleet, demand, load, limits }: Plan, query: CapacityQuery): Loss {
  const { costModel, isDurable, safety } = query
  const { itemBytes } = demand
  const share = largestShare(ringMembersOf(fleet.nodes, fleet.zones), fleet.copies)
  const shareAfter = largestShareWithout(fleet, 1)
  const held = share * demand.items
  const memory = costFor(costModel.memory, itemBytes)
  const copies = Math.min(fleet.copies, fleet.nodes)
  const fillSeconds = (part: number): Span => {
    const items = part * demand.items
    // In its own time, too, healing shares processor and network with requests.
    const work = Math.max(
      (items * costFor(costModel.rebuild, itemBytes)) / Math.max(0.1, 1 - load.cores),
      (items * itemBytes) / limits.networkBytesPerSecond,
    )
    // Every other home is asked about every partition; one of them sends what is in it.
    const pages = (items * itemBytes) / REPAIR_RATES.pageBytes + part * PARTITIONS * (copies - 1)
    const restMost = (pages / REPAIR_RATES.pagesAtOnce) * REPAIR_RATES.restSecondsMax
    return { calm: work + Math.min(REPAIR_RATES.restShare * work, restMost), busy: work + restMost }
  }
  const hintBytes = itemBytes + HINT_HEAD_BYTES
  const hintSpace = (fleet.nodes - 1) * HINT_BYTES_MAX
  const one = { ...query, safety: { ...safety, loseNodes: 1, loseZones: 0 }, awaySeconds: 1 }
  const waitingPerSecond = share * waitingItems(fleet, demand, one) * memory
  return {
    hintSeconds: held * hintBytes <= hintSpace ? null : hintSpace / (demand.writesPerSecond * share * hintBytes),
    restartSeconds: isDurable ? held * costFor(costModel.restart, itemBytes) : null,
    rebuildBytes: held * itemBytes,
    rebuildSeconds: fillSeconds(share),
    spareNodes: copies - 1 - Math.max(effectiveQuorum(safety.r, copies), effectiveQuorum(safety.w, copies)),
    removedShare: (shareAfter * demand.items * memory) / limits.memoryBytes,
    removedSeconds: fillSeconds(shareAfter - share),
    expiredSeconds: waitingPerSecond === 0 ? null : Math.max(0, limits.memoryBytes - held * memory) / waitingPerSecond,
  }
}

// What the busiest node of a cluster comes to under a demand, at the worst of the losses that it is to bear. Decides what each resource is
// needed for; knows no limits. Invariant: with more demand no resource is needed less.
//
//            holds            answers
//   whole    its share        its part of all requests
//   away     its share        that of the absent as well; what expires waits for them
//   removed  the share of the removed as well

import { effectiveQuorum } from '../core/quorum/level.ts'
import { fairShares, type RingMember } from '../core/ring/shares.ts'
import type { Demand } from './demand.ts'
import type { NodeLoad } from './machine.ts'
import type { Cost, CostModel, RequestCost } from './measured.ts'
import { ringMembersOf, type Safety } from './safety.ts'
import { readTraffic, writeTraffic } from './traffic.ts'

export interface Fleet {
  readonly nodes: number
  readonly zones: number
  readonly copies: number
}

export interface FleetParams {
  readonly safety: Safety
  /** False: a bucket that is kept in memory alone. */
  readonly isDurable: boolean
  /** How long who is lost may be away before he is back, replaced or removed. */
  readonly awaySeconds: number
  readonly costModel: CostModel
}

/** Q, as long as nobody wants another. */
export const PARTITIONS = 1024

export function costFor(cost: Cost, bytes: number): number {
  return cost.each + cost.perByte * bytes
}

/** The part of all items that the node with most of them holds. */
export function largestShare(ringMembers: readonly RingMember[], copies: number): number {
  const shares = fairShares(ringMembers, PARTITIONS, Math.min(copies, ringMembers.length))
  return Math.max(...shares.map(({ max }) => max)) / PARTITIONS
}

/** The same after any so many nodes were removed, and their copies have gone to others: in the same zones, as far as zones are left. */
export function largestShareWithout(fleet: Fleet, lost: number): number {
  const sizes = Array.from({ length: fleet.zones }, (_, zone) => Math.ceil((fleet.nodes - zone) / fleet.zones))
  let largest = 0
  for (const left of remainders(sizes, Math.min(lost, fleet.nodes - 1))) {
    const ringMembers = left.flatMap((size, zone) =>
      ringMembersOf(size, 1).map((ringMember) => ({ ...ringMember, zone: `${zone}` })),
    )
    largest = Math.max(largest, largestShare(ringMembers, fleet.copies))
  }
  return largest
}

/** What may be left of zones of these sizes without up to so many nodes; zones are alike but for their size. */
function remainders(sizes: readonly number[], lost: number): readonly (readonly number[])[] {
  let found = new Map([[String(sizes), sizes]])
  const all = new Map(found)
  for (let i = 0; i < lost; i++) {
    const next = [...found.values()].flatMap((left) =>
      left.flatMap((size, zone) => (size === 0 ? [] : [left.with(zone, size - 1).toSorted((a, b) => b - a)])),
    )
    found = new Map(next.map((left) => [String(left), left]))
    for (const [name, left] of found) all.set(name, left)
  }
  return [...all.values()]
}

/** By demand; who holds how much is worked out once. */
export function loadOf(fleet: Fleet, params: FleetParams): (demand: Demand) => NodeLoad {
  const { safety, costModel, isDurable } = params
  const share = largestShare(ringMembersOf(fleet.nodes, fleet.zones), fleet.copies)
  const shareAfter = largestShareWithout(fleet, safety.loseNodes)
  const zoneNodes = Math.ceil(fleet.nodes / fleet.zones)
  const serving = Math.max(1, fleet.nodes - Math.max(safety.loseNodes, safety.loseZones * zoneNodes))
  // Whoever holds more than others has more to do.
  const part = (share * fleet.nodes) / Math.min(fleet.copies, fleet.nodes) / serving
  return (demand) => {
    const { itemBytes } = demand
    const items = Math.max(share * (demand.items + waitingItems(fleet, demand, params)), shareAfter * demand.items)
    return {
      memoryBytes: items * costFor(costModel.memory, itemBytes),
      // Damaged files are kept while all that is live is written anew.
      diskBytes: isDurable ? items * itemBytes * (costModel.diskFactor + 1) : 0,
      diskWritesPerSecond: isDurable
        ? part * demand.writesPerSecond * fleet.copies * itemBytes * costModel.diskWriteFactor
        : 0,
      ...requestLoad(fleet, demand, params, part),
    }
  }
}

/** Nothing that has expired leaves before every home has seen it, those included that are away. */
export function waitingItems(fleet: Fleet, demand: Demand, { safety, awaySeconds }: FleetParams): number {
  const shared = safety.loseZones > 0 ? 1 : (safety.loseNodes * (fleet.copies - 1)) / Math.max(1, fleet.nodes - 1)
  return demand.expiriesPerSecond * awaySeconds * Math.min(1, shared)
}

function requestLoad(
  { nodes, copies }: Fleet,
  { writesPerSecond, readsPerSecond, itemBytes }: Demand,
  { safety, costModel }: FleetParams,
  part: number,
): Pick<NodeLoad, 'cores' | 'networkBytesPerSecond'> {
  const { writeCpu, readCpu, frameBytes, clientBytes } = costModel
  const r = effectiveQuorum(safety.r, copies)
  const path = { nodes, copies, itemBytes }
  const between =
    writesPerSecond * writeTraffic({ ...path, frameBytes: frameBytes.write }) +
    readsPerSecond * readTraffic({ ...path, frameBytes: frameBytes.read }, r)
  const heads = writesPerSecond * clientBytes.write + readsPerSecond * clientBytes.read
  return {
    cores:
      part *
      (writesPerSecond * requestCost(writeCpu, copies, itemBytes) +
        readsPerSecond * requestCost(readCpu, r, itemBytes)),
    // Values of writes come and those of reads go; between nodes whatever goes comes.
    networkBytesPerSecond: part * (Math.max(writesPerSecond, readsPerSecond) * itemBytes + heads + between),
  }
}

function requestCost({ once, copy }: RequestCost, copies: number, bytes: number): number {
  return costFor(once, bytes) + copies * costFor(copy, bytes)
}

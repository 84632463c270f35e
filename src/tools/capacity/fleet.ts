// Estimates the load on the busiest node of a cluster, in the worst of the failures that the cluster must tolerate. The
// limits are in `machine.ts`. Invariant: more demand never brings a resource back within its limit.
//
//   Failed nodes   The busiest node stores                     and serves
//   none           its share                                   its share of the requests
//   down           its share, plus markers of expired items    part of the failed nodes' requests too
//   removed        part of the removed nodes' share too

import { RESULT_WINDOW_MS } from '../../extensions/atomic/model/result-window.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import { fairShares } from '../../core/ring/shares.ts'
import type { Demand } from './demand.ts'
import { DISK_READ_SECONDS, type DiskValues, diskValuesOf, keysOf, residentBytesOf, spaceFor } from './disk-values.ts'
import { cachedItemBytes, type Eviction } from './eviction.ts'
import { type HotKey, hotKeyLoad, type Placement, type RequestLoad } from './hot-key.ts'
import type { NodeLoad } from './machine.ts'
import { costFor, type CostModel, requestCost, requestCostsAt } from './measured.ts'
import { copiesLeft, ringMembersOf, type Safety } from './safety.ts'
import { readTraffic, writeTraffic } from './traffic.ts'

/** The size of a cluster. `copies` is the replication factor, N. */
export interface Fleet {
  readonly nodes: number
  readonly zones: number
  readonly copies: number
}

export interface FleetParams {
  readonly safety: Safety
  /** False for a memory-only bucket. */
  readonly isDurable: boolean
  /** How long a failed node may be down before it returns, is replaced or is removed. */
  readonly awaySeconds: number
  readonly costModel: CostModel
  /** The speed of a core as a multiple of the reference core's; by default 1. `costModel` is already scaled to it. */
  readonly coreSpeed?: number
  /** Absent if the bucket keeps every item. */
  readonly eviction?: Eviction | undefined
  /** When values move to disk; absent if they stay in memory. */
  readonly values?: 'auto' | 'disk' | undefined
  /** Absent if requests are spread over all keys. */
  readonly hotKey?: HotKey | undefined
}

export interface FleetLoad extends NodeLoad {
  /** Null if no value is on disk. */
  readonly diskValues: (DiskValues & { readonly readsPerSecond: number }) | null
}

/** The default number of partitions (Q). */
export const PARTITIONS = 1024

/**
 * The results of `largestShareIn`. A plan tries every size of cluster, and so does each of its alternatives. There is an
 * entry for each way to lose the tolerated nodes from each size, which makes a few thousand at most.
 */
const largestShares = new Map<string, number>()

/** The fraction of all items that the fullest node stores, given the number of nodes in each zone. */
function largestShareIn(sizes: readonly number[], copies: number): number {
  const name = `${copies} in ${String(sizes)}`
  const known = largestShares.get(name)
  if (known !== undefined) return known
  const ringMembers = sizes.flatMap((size, zone) =>
    ringMembersOf(size, 1).map((ringMember) => ({ ...ringMember, zone: `${zone}` })),
  )
  const shares = fairShares(ringMembers, PARTITIONS, Math.min(copies, ringMembers.length))
  const largest = Math.max(...shares.map(({ max }) => max)) / PARTITIONS
  largestShares.set(name, largest)
  return largest
}

/**
 * The fraction of all items that the fullest node stores, after up to `lost` nodes are removed and their replicas have
 * moved to the remaining nodes. Replicas stay spread across the zones that remain.
 */
export function largestShare(fleet: Fleet, lost: number = 0): number {
  const sizes = Array.from({ length: fleet.zones }, (_, zone) => Math.ceil((fleet.nodes - zone) / fleet.zones))
  const remaining = remainders(sizes, Math.min(lost, fleet.nodes - 1))
  return Math.max(...remaining.map((left) => largestShareIn(left, fleet.copies)))
}

/** Every combination of zone sizes that can remain after losing up to `lost` nodes. Zones differ only in size. */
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

export function placementOf({ nodes, zones, copies }: Fleet, safety: Safety): Placement {
  const effective = Math.min(copies, nodes)
  return {
    serving: Math.max(1, nodes - Math.max(safety.loseNodes, safety.loseZones * Math.ceil(nodes / zones))),
    replicasUp: Math.max(1, copiesLeft(ringMembersOf(nodes, zones), copies, safety)),
    copies: effective,
    r: effectiveQuorum(safety.r, effective),
  }
}

/**
 * Returns the load as a function of demand, so that the shares are computed only once. With eviction, the memory load
 * counts only the items that must fit, and the node stores as many as `memoryBytesMax` holds. With values on disk, it
 * counts only the keys.
 */
export function loadOf(
  fleet: Fleet,
  params: FleetParams,
  memoryBytesMax: number = Infinity,
): (demand: Demand) => FleetLoad {
  const { safety, costModel, isDurable, eviction, hotKey, coreSpeed = 1 } = params
  const share = largestShare(fleet)
  const shareAfter = largestShare(fleet, safety.loseNodes)
  const placement = placementOf(fleet, safety)
  // A node's part of the requests is proportional to its share of the data.
  const part = (share * fleet.nodes) / Math.min(fleet.copies, fleet.nodes) / placement.serving
  const itemsOf = (demand: Demand): number => {
    const held = demand.items + expiredItems(demand, params)
    return Math.max(share * (held + waitingItems(fleet, demand, params)), shareAfter * held)
  }
  return (demand) => {
    const { itemBytes } = demand
    const items = itemsOf(demand)
    const onDisk = diskValuesOf(params.values, items, demand, memoryBytesMax, costModel)
    const keys = keysOf(demand)
    const bytesEach = eviction ? cachedItemBytes(costModel, itemBytes) : costFor(costModel.memory, itemBytes)
    const stored = eviction ? Math.min(items, memoryBytesMax / bytesEach) : items
    const readsPerSecond = demand.readsPerSecond * (1 - (hotKey?.readShare ?? 0))
    const hotWrites = demand.writesPerSecond * (hotKey?.writeShare ?? 0)
    const writesPerSecond = demand.writesPerSecond - hotWrites
    const spread = requestLoad(fleet, { ...demand, readsPerSecond, writesPerSecond }, params, part)
    const hot = hotKey && hotKeyLoad(hotKey, demand, placement, costModel, fleet.nodes)
    const diskReads = part * readsPerSecond * onDisk.share
    return {
      diskValues: onDisk.share === 0 ? null : { ...onDisk, readsPerSecond: diskReads },
      memoryBytes:
        onDisk.share > 0
          ? itemsOf(keys) * costFor(costModel.memory, keys.itemBytes)
          : items * bytesEach * (eviction?.fitShareMin ?? 1),
      // Recovery from corruption keeps the corrupt files while it rewrites all live data, which takes one more copy.
      diskBytes: isDurable
        ? stored * residentBytesOf(demand, onDisk.share) * (costModel.diskFactor + 1) + spaceFor(onDisk, memoryBytesMax)
        : 0,
      // Assumes that moving values to disk and compacting them writes as much as checkpointing them would.
      diskWritesPerSecond: isDurable
        ? (part * writesPerSecond * fleet.copies + hotWrites) * itemBytes * costModel.diskWriteFactor
        : 0,
      cores: spread.cores + (hot?.cores ?? 0) + (diskReads * DISK_READ_SECONDS) / coreSpeed,
      networkBytesPerSecond: spread.networkBytesPerSecond + (hot?.networkBytesPerSecond ?? 0),
    }
  }
}

/**
 * The memory that expired items still take while all nodes are up, expressed as a number of whole items. An expired
 * item stays until it is purged. An atomic key that was written with an idempotency key, as the Node client does, then
 * keeps a record for another `RESULT_WINDOW_MS`. The planner knows neither the bucket's mode nor the client, so it
 * counts that record for every item.
 */
function expiredItems(
  { expiriesPerSecond, keyBytes, itemBytes }: Demand,
  { eviction, costModel }: FleetParams,
): number {
  if (eviction) return 0
  const size = costFor(costModel.memory, keyBytes + RESULT_BYTES) / costFor(costModel.memory, itemBytes)
  return expiriesPerSecond * (PURGE_SECONDS + (size * RESULT_WINDOW_MS) / 1000)
}

/** The time from an expiry to the purge, on a busy cluster. */
const PURGE_SECONDS = 30
/** An atomic key's register with one result and no value takes as much memory as a value of this size. */
const RESULT_BYTES = 100

/**
 * The markers of expired items that pile up while nodes are down, as the number of whole items that take as much
 * memory. A marker is purged only after all its primary replicas have seen it. A bucket with eviction does not wait for
 * that.
 */
export function waitingItems(fleet: Fleet, demand: Demand, params: FleetParams): number {
  const { safety, awaySeconds, eviction, costModel } = params
  if (eviction) return 0
  const shared = safety.loseZones > 0 ? 1 : (safety.loseNodes * (fleet.copies - 1)) / Math.max(1, fleet.nodes - 1)
  const size = costFor(costModel.memory, demand.keyBytes + MARKER_BYTES) / costFor(costModel.memory, demand.itemBytes)
  return demand.expiriesPerSecond * awaySeconds * Math.min(1, shared) * Math.min(1, size)
}

/** An expiry marker takes at most as much memory as a value of this size. */
const MARKER_BYTES = 50

function requestLoad(
  { nodes, copies }: Fleet,
  { writesPerSecond, readsPerSecond, itemBytes }: Demand,
  { safety, costModel }: FleetParams,
  part: number,
): RequestLoad {
  const { frameBytes, clientBytes } = costModel
  const { writeCpu, readCpu } = requestCostsAt(costModel, nodes)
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
    // Per direction: written values come in and read values go out, while peer traffic is symmetric.
    networkBytesPerSecond: part * (Math.max(writesPerSecond, readsPerSecond) * itemBytes + heads + between),
  }
}

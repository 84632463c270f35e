// Finds the fewest nodes that carry a load for a given number of months and tolerate the given failures. For an
// existing cluster, it reports whether the nodes suffice and for how long.
// Invariant: a recommended cluster passes the same check that is applied to an existing one.

import { type Demand, demandIn, type UseCase } from './demand.ts'
import { type CacheFit, cacheFitOf } from './eviction.ts'
import { type Fleet, type FleetLoad, largestShare, loadOf, type FleetParams, placementOf } from './fleet.ts'
import { hotKeyRates, type HotKeyRates, hotWriteCost } from './hot-key.ts'
import { limitsOf, type Machine, type NodeLoad } from './machine.ts'
import { copiesFor, ringMembersOf, keepsQuorums } from './safety.ts'

export interface CapacityQuery extends FleetParams {
  readonly useCase: UseCase
  readonly machine: Machine
  /** How many months the cluster must last. */
  readonly months: number
  readonly zones: number
  /** The bucket's N; null to choose the smallest N that tolerates the failures. */
  readonly copies: number | null
  /** Null to find the smallest sufficient number. */
  readonly nodes: number | null
}

export type Resource = keyof NodeLoad

export interface CapacityPlan {
  readonly fleet: Fleet
  /** Peak demand after `months`. The load is for the worst of the tolerated failures. */
  readonly demand: Demand
  readonly load: NodeLoad
  readonly limits: NodeLoad
  /** The resource with the highest use relative to its limit. */
  readonly tightest: Resource
  /** Whether every resource is within its limit. */
  readonly fits: boolean
  /** Whether reads and writes reach their quorums in every tolerated failure. */
  readonly keepsQuorums: boolean
  /** Months until a resource exceeds its limit: 0 if one already does, null if none does within ten years. */
  readonly monthsLeft: number | null
  readonly diskValues: FleetLoad['diskValues']
  /** Null without eviction. */
  readonly cache: CacheFit | null
  /** Null without a hot key. */
  readonly hotKey: HotKeyRates | null
}

/**
 * `no-copies`: no replication factor keeps a quorum through the failures with this many zones. `no-nodes`: even
 * `NODES_MAX` nodes are too few.
 */
export type Answer =
  | { readonly type: 'plan'; readonly plan: CapacityPlan }
  | { readonly type: 'no-copies' | 'no-nodes' }

export const RESOURCES: readonly Resource[] = [
  'memoryBytes',
  'diskBytes',
  'diskWritesPerSecond',
  'cores',
  'networkBytesPerSecond',
]
/** Every node has a link to every other node, and no larger cluster has been tested. */
export const NODES_MAX = 300
const MONTHS_MAX = 120

export function planFor(query: CapacityQuery): Answer {
  const { zones, safety, nodes } = query
  const copies = query.copies ?? copiesFor(zones, safety)
  if (copies === null) return { type: 'no-copies' }
  if (nodes !== null) return { type: 'plan', plan: checked(query, { nodes, zones: Math.min(zones, nodes), copies }) }
  // Zones are of equal size, because the extra nodes of a larger zone would add almost no capacity.
  // Requests cost more in a larger cluster, so a size may fail although a smaller one suffices. Every size is tried.
  for (let inZone = Math.ceil(copies / zones); inZone * zones <= NODES_MAX; inZone++) {
    const fleet = { nodes: inZone * zones, zones, copies }
    // A replication factor that the caller chose may be too small for any cluster. The plan then reports that.
    const isSafe = query.copies !== null || keepsQuorums(ringMembersOf(fleet.nodes, zones), copies, safety)
    if (isSafe && supports(query, fleet)(query.months)) return { type: 'plan', plan: checked(query, fleet) }
  }
  return { type: 'no-nodes' }
}

function checked(query: CapacityQuery, fleet: Fleet): CapacityPlan {
  const demand = demandIn(query.useCase, query.months)
  const { eviction, hotKey, safety, costModel } = query
  const limits = limitsFor(query)
  const { diskValues, ...load } = loadOf(fleet, query, limits.memoryBytes)(demand)
  const { tightest, share } = usage(load, limits)
  return {
    fleet,
    demand,
    load,
    limits,
    diskValues,
    tightest,
    fits: share <= 1,
    keepsQuorums: keepsQuorums(ringMembersOf(fleet.nodes, fleet.zones), fleet.copies, query.safety),
    monthsLeft: monthsLeft(supports(query, fleet)),
    cache: eviction ? cacheFitOf(demand, largestShare(fleet, safety.loseNodes), limits.memoryBytes, costModel) : null,
    hotKey: hotKey ? hotKeyRates(hotKey, demand, placementOf(fleet, safety)) : null,
  }
}

/** The rate at which one key can be written if its replicas do nothing else, in a cluster of any size. */
export function keyWritesPerSecondMax(query: CapacityQuery, copies: number): number {
  const limits = limitsFor(query)
  const each = hotWriteCost(query.useCase.keyBytes + query.useCase.valueBytes, copies, query.costModel)
  return Math.min(limits.cores / each.cores, limits.networkBytesPerSecond / each.networkBytesPerSecond)
}

/** Returns a test of whether every resource is within its limit after a given number of months. */
function supports(query: CapacityQuery, fleet: Fleet): (months: number) => boolean {
  const limits = limitsFor(query)
  const load = loadOf(fleet, query, limits.memoryBytes)
  return (months) => usage(load(demandIn(query.useCase, months)), limits).share <= 1
}

function limitsFor({ machine, useCase, costModel, eviction }: CapacityQuery): NodeLoad {
  const limits = limitsOf(machine, useCase.valueBytes, costModel)
  return { ...limits, memoryBytes: Math.min(limits.memoryBytes, eviction?.maxBytes ?? Infinity) }
}

/** Use of a resource as a fraction of its limit. With a limit of 0, the result is 0 or infinite. */
export function shareOf(load: NodeLoad, limits: NodeLoad, resource: Resource): number {
  return load[resource] === 0 ? 0 : load[resource] / limits[resource]
}

function usage(load: NodeLoad, limits: NodeLoad): { readonly tightest: Resource; readonly share: number } {
  const [tightest = 'memoryBytes'] = RESOURCES.toSorted((a, b) => shareOf(load, limits, b) - shareOf(load, limits, a))
  return { tightest, share: shareOf(load, limits, tightest) }
}

/** The months for which `lasts` holds, rounded down to a tenth. Null if it still holds after `MONTHS_MAX`. */
function monthsLeft(lasts: (months: number) => boolean): number | null {
  if (lasts(MONTHS_MAX)) return null
  let from = 0
  let to = MONTHS_MAX * 10
  while (to - from > 1) {
    const middle = (from + to) >> 1
    if (lasts(middle / 10)) from = middle
    else to = middle
  }
  return from / 10
}

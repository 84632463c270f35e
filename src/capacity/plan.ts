// The question of whoever orders machines, and its answer: the fewest nodes that bear the load for so many months and a loss besides; or,
// for nodes that are there, whether they do, and until when. Invariant: what is recommended bears what was asked for, by the same sums.

import { type Demand, demandIn, type UseCase } from './demand.ts'
import { type Fleet, loadOf, type FleetParams } from './fleet.ts'
import { limitsOf, type Machine, type NodeLoad } from './machine.ts'
import { copiesFor, ringMembersOf, keepsQuorums } from './safety.ts'

export interface CapacityQuery extends FleetParams {
  readonly useCase: UseCase
  readonly machine: Machine
  /** For which it must last. */
  readonly months: number
  readonly zones: number
  /** A bucket's n; null: as many as the losses take. */
  readonly copies: number | null
  /** Null: as few as do. */
  readonly nodes: number | null
}

export type Resource = keyof NodeLoad

export interface Plan {
  readonly fleet: Fleet
  /** At the end of the months, at the busiest time, in the worst of the losses. */
  readonly demand: Demand
  readonly load: NodeLoad
  readonly limits: NodeLoad
  /** What is nearest to its limit, or farthest beyond it. */
  readonly tightest: Resource
  /** Nothing is beyond its limit. */
  readonly fits: boolean
  /** Reads and writes reach their quorums whichever of the losses comes. */
  readonly keepsQuorums: boolean
  /** Until something is beyond its limit; 0: it is now; null: not within ten years. */
  readonly monthsLeft: number | null
}

/** `no-copies`: no number of copies on so many zones keeps a quorum through the losses. `no-nodes`: not with as many as a cluster may have. */
export type Answer = { readonly type: 'plan'; readonly plan: Plan } | { readonly type: 'no-copies' | 'no-nodes' }

export const RESOURCES: readonly Resource[] = [
  'memoryBytes',
  'diskBytes',
  'diskWritesPerSecond',
  'cores',
  'networkBytesPerSecond',
]
/** Every node has a link to every other one: a larger cluster has never been tried. */
export const NODES_MAX = 300
const MONTHS_MAX = 120

export function planFor(query: CapacityQuery): Answer {
  const { zones, safety, nodes } = query
  const copies = query.copies ?? copiesFor(zones, safety)
  if (copies === null) return { type: 'no-copies' }
  if (nodes !== null) return { type: 'plan', plan: checked(query, { nodes, zones: Math.min(zones, nodes), copies }) }
  // Zones of equal size: what one has beyond the others would hold next to nothing.
  const fleetOf = (inZone: number): Fleet => ({ nodes: inZone * zones, zones, copies })
  const planOf = (inZone: number): Answer => ({ type: 'plan', plan: checked(query, fleetOf(inZone)) })
  const does = (inZone: number): boolean => {
    const fleet = fleetOf(inZone)
    // Copies that were asked for may be too few for any cluster; then the plan says so.
    const isSafe = query.copies !== null || keepsQuorums(ringMembersOf(fleet.nodes, zones), copies, safety)
    return isSafe && supports(query, fleet)(query.months)
  }
  let enough = Math.ceil(copies / zones)
  // Where most nodes have a copy of everything values travel little, and with a node more each may have more to send: one by one.
  for (; enough * zones < 2 * copies; enough++) if (does(enough)) return planOf(enough)
  // From there on each has less to do the more there are: by doubling, and then by halving.
  const most = Math.floor(NODES_MAX / zones)
  let tooFew = enough - 1
  while (!does(enough)) {
    if (enough >= most) return { type: 'no-nodes' }
    tooFew = enough
    enough = Math.min(2 * enough, most)
  }
  while (enough - tooFew > 1) {
    const middle = (tooFew + enough) >> 1
    if (does(middle)) enough = middle
    else tooFew = middle
  }
  return planOf(enough)
}

function checked(query: CapacityQuery, fleet: Fleet): Plan {
  const demand = demandIn(query.useCase, query.months)
  const load = loadOf(fleet, query)(demand)
  const limits = limitsFor(query)
  const { tightest, share } = usage(load, limits)
  return {
    ...{ fleet, demand, load, limits, tightest, fits: share <= 1 },
    keepsQuorums: keepsQuorums(ringMembersOf(fleet.nodes, fleet.zones), fleet.copies, query.safety),
    monthsLeft: monthsLeft(supports(query, fleet)),
  }
}

/** Whether nothing is beyond its limit after so many months. */
function supports(query: CapacityQuery, fleet: Fleet): (months: number) => boolean {
  const load = loadOf(fleet, query)
  const limits = limitsFor(query)
  return (months) => usage(load(demandIn(query.useCase, months)), limits).share <= 1
}

function limitsFor({ machine, useCase, costModel }: CapacityQuery): NodeLoad {
  return limitsOf(machine, useCase.valueBytes, costModel)
}

/** How much of a resource is taken; of nothing, nothing or everything is. */
export function shareOf(load: NodeLoad, limits: NodeLoad, resource: Resource): number {
  return load[resource] === 0 ? 0 : load[resource] / limits[resource]
}

function usage(load: NodeLoad, limits: NodeLoad): { readonly tightest: Resource; readonly share: number } {
  const [tightest = 'memoryBytes'] = RESOURCES.toSorted((a, b) => shareOf(load, limits, b) - shareOf(load, limits, a))
  return { tightest, share: shareOf(load, limits, tightest) }
}

/** To a tenth, downwards. */
function monthsLeft(lasts: (months: number) => boolean): number | null {
  if (lasts(MONTHS_MAX)) return null
  let [from, to] = [0, MONTHS_MAX * 10]
  while (to - from > 1) {
    const middle = (from + to) >> 1
    if (lasts(middle / 10)) from = middle
    else to = middle
  }
  return from / 10
}

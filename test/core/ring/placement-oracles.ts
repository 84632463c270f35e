// The optimum that any placement could reach: the best balance, and the fewest replicas that must move. Both are
// computed as network flows, independently of the placement algorithm.

import { type RingMember, zoneBounds } from '../../../src/core/ring/shares.ts'
import { FlowNetwork } from './flow.ts'

interface Loads {
  readonly min: number
  readonly max: number
}

/** The reward for meeting a lower bound. It exceeds the cost of all moves together, so lower bounds take priority. */
const WANTED = 1e6

/**
 * The fewest new replicas needed so that every partition has `n` primaries spread over the zones and every member's
 * load is within its bounds. Returns null if that is impossible. `before` has the current primaries of each partition.
 */
export function leastMoves(
  ringMembers: readonly RingMember[],
  n: number,
  loads: readonly Loads[],
  before: readonly ReadonlySet<string>[],
): number | null {
  const network = new FlowNetwork()
  const [source, sink] = [network.node(), network.node()]
  const bounds = zoneBounds(ringMembers, n)
  let wanted = 0
  const bounded = (from: number, to: number, { min, max }: Loads): void => {
    wanted += min
    network.edge(from, to, min, -WANTED)
    network.edge(from, to, max - min, 0)
  }
  const members = ringMembers.map(() => network.node())
  for (const [index, member] of members.entries()) bounded(member, sink, loads[index] as Loads)
  for (const primaries of before) {
    const partition = network.node()
    network.edge(source, partition, n, 0)
    const zones = new Map([...bounds.keys()].map((zone) => [zone, network.node()]))
    for (const [zone, node] of zones) bounded(partition, node, bounds.get(zone) as Loads)
    for (const [index, { name, zone }] of ringMembers.entries())
      network.edge(zones.get(zone) as number, members[index] as number, 1, primaries.has(name) ? 0 : 1)
  }
  const { amount, cost } = network.run(source, sink)
  const moves = cost + wanted * WANTED
  return amount === n * before.length && moves < WANTED ? moves : null
}

/** The smallest L such that some placement gives no member more than L partitions per unit of weight. */
export function attainableShare(ringMembers: readonly RingMember[], partitions: number, n: number): number {
  const noPrimaries = Array.from({ length: partitions }, () => new Set<string>())
  const isEnough = (share: number): boolean => {
    const loads = ringMembers.map(({ weight }) => ({ min: 0, max: Math.min(partitions, Math.floor(share * weight)) }))
    return leastMoves(ringMembers, n, loads, noPrimaries) !== null
  }
  const candidates = [
    ...new Set(
      ringMembers.flatMap(({ weight }) => Array.from({ length: partitions }, (_, load) => (load + 1) / weight)),
    ),
  ].sort((a, b) => a - b)
  let [below, above] = [-1, candidates.length - 1]
  while (above - below > 1) {
    const middle = (below + above) >> 1
    if (isEnough((candidates[middle] as number) + 1e-9)) above = middle
    else below = middle
  }
  return candidates[above] as number
}

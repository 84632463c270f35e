// Checks the order of the preference lists (core/membership/order-switch.ts). Clients would notice a disagreement only
// if two commands on one key of a cache happened to meet it, so these checks read the nodes' state.

import { LEVEL_OF } from '../../../core/feature-levels.ts'
import type { Host } from '../../simulated-cluster.ts'
import type { World } from '../../world.ts'

export function lacksBalancedOrder({ attributes }: Host): boolean {
  return (attributes.featureLevel ?? Infinity) < LEVEL_OF.balancedOrder
}

/** No node uses the balanced order beside an older member, and only such a member causes a second switch. */
export function checkPrimaryOrder({ cluster, violations }: World): void {
  const hadOtherRelease = [...cluster.everyHost].some(({ attributes }) => attributes.featureLevel !== undefined)
  for (const { name, node } of cluster.hosts) {
    const { membership, links, featureLevels } = node?.components ?? {}
    if (!membership?.table || !links || !featureLevels) continue
    const { orderSwitches } = membership.table.transitions
    if (orderSwitches > 1 && !hadOtherRelease)
      violations.add('G12', `${name} has switched the order of primaries ${orderSwitches} times`)
    if (!membership.ring?.hasBalancedOrder) continue
    for (const peer of membership.table.names)
      if (peer !== name && links.reachable(peer) && !featureLevels.advertises(peer, 'balancedOrder'))
        violations.add('G12', `${name} uses the balanced order, which its peer ${peer} lacks`)
  }
}

/** Describes why the order is not final yet, or returns null. All members must be running. */
export function findUnsettledOrder({ cluster }: World): string | null {
  const hasOlderMember = cluster.hosts.some(lacksBalancedOrder)
  const versions = new Set<number>()
  for (const { name, node } of cluster.hosts) {
    const { membership, buckets } = node?.components ?? {}
    const ring = membership?.ring
    if (!ring || !buckets) continue
    versions.add(ring.version)
    if (!hasOlderMember && !ring.hasBalancedOrder && buckets.replicationFactors.some((n) => ring.isSkewed(n)))
      return `${name} still has a skewed order of primaries`
  }
  return versions.size > 1 ? `the members have the ring versions ${[...versions].join(', ')}` : null
}

// Computes how many replicas are needed for reads and writes to reach their quorums whichever nodes or zones fail. It
// uses the same zone and quorum rules as the ring.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import { REPLICAS_MAX } from '../../core/ring/partition.ts'
import { type RingMember, zoneBounds } from '../../core/ring/shares.ts'

export interface Safety {
  /** Number of nodes that may be down at once. */
  readonly loseNodes: number
  /** Number of whole zones that may be down at once, as an alternative to `loseNodes`. */
  readonly loseZones: number
  readonly r: Level
  readonly w: Level
}

/** Members of equal weight, spread across the zones as evenly as possible. */
export function ringMembersOf(nodes: number, zones: number): readonly RingMember[] {
  return Array.from({ length: nodes }, (_, index) => ({
    name: `node-${index}`,
    weight: 1,
    zone: `zone-${index % zones}`,
  }))
}

/** The fewest copies of an item that survive, whichever nodes or zones fail. */
export function copiesLeft(ringMembers: readonly RingMember[], copies: number, safety: Safety): number {
  const { loseNodes, loseZones } = safety
  const effective = Math.min(copies, ringMembers.length)
  const bounds = [...zoneBounds(ringMembers, effective).values()].sort((a, b) => b.max - a.max || b.min - a.min)
  const lost = bounds.slice(0, loseZones).reduce((sum, { max }) => sum + max, 0)
  const kept = bounds.slice(loseZones).reduce((sum, { min }) => sum + min, 0)
  return Math.max(0, Math.min(effective - loseNodes, Math.max(effective - lost, kept)))
}

export function keepsQuorums(ringMembers: readonly RingMember[], copies: number, safety: Safety): boolean {
  const effective = Math.min(copies, ringMembers.length)
  const wanted = Math.max(effectiveQuorum(safety.r, effective), effectiveQuorum(safety.w, effective))
  return copiesLeft(ringMembers, copies, safety) >= wanted
}

/** The fewest copies that tolerate the failures with this many zones and unlimited nodes; null if no number does. */
export function copiesFor(zones: number, safety: Safety): number | null {
  const asked = [safety.r, safety.w].filter((level) => typeof level === 'number')
  for (let copies = Math.max(1, ...asked); copies <= REPLICAS_MAX; copies++) {
    if (keepsQuorums(ringMembersOf(zones * REPLICAS_MAX, zones), copies, safety)) return copies
  }
  return null
}

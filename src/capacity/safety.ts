// How many copies it takes to bear a loss: reads and writes still reach their quorum whichever nodes, or zones, are gone. Decides by the
// same zones and quorums as the ring. Knows nothing of sizes.

import type { Level } from '../core/membership/bucket-settings.ts'
import { effectiveQuorum } from '../core/quorum/level.ts'
import { REPLICAS_MAX } from '../core/ring/partition.ts'
import { type RingMember, zoneBounds } from '../core/ring/shares.ts'

export interface Safety {
  /** Any so many nodes may be gone at once. */
  readonly loseNodes: number
  /** Or any so many whole zones. */
  readonly loseZones: number
  readonly r: Level
  readonly w: Level
}

/** Equal nodes, spread over the zones as evenly as can be. */
export function ringMembersOf(nodes: number, zones: number): readonly RingMember[] {
  return Array.from({ length: nodes }, (_, index) => ({
    name: `node-${index}`,
    weight: 1,
    zone: `zone-${index % zones}`,
  }))
}

/** Of the copies of an item those that are left at least, whichever nodes are gone, or whichever zones. */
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

/** The fewest copies that bear the loss on so many zones, with as many nodes as one likes; null: none do. */
export function copiesFor(zones: number, safety: Safety): number | null {
  const asked = [safety.r, safety.w].filter((level) => typeof level === 'number')
  for (let copies = Math.max(1, ...asked); copies <= REPLICAS_MAX; copies++) {
    if (keepsQuorums(ringMembersOf(zones * REPLICAS_MAX, zones), copies, safety)) return copies
  }
  return null
}

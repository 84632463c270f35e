// Computes fair shares: how many partitions each member should hold for its weight, and how many replicas of one
// partition each zone may have. A placement with whole numbers between `min` and `max` always exists, because one with
// the exact fractional shares does (integrality of flows).

import { invariant } from '../../errors.ts'

/** A member that holds data. */
export interface RingMember {
  readonly name: string
  /** Relative to the others: twice the weight, twice the data. Above 0. */
  readonly weight: number
  /** The member's failure domain; '' if not set. */
  readonly zone: string
}

/** An inclusive range. */
export interface ShareBounds {
  readonly min: number
  readonly max: number
}

/**
 * How many of a partition's n replicas each zone may hold. Replicas are spread as evenly as the zone sizes allow, so
 * losing a zone loses as few copies as possible. `n` must not exceed the number of members.
 */
export function zoneBounds(ringMembers: readonly RingMember[], n: number): ReadonlyMap<string, ShareBounds> {
  const sizes = new Map<string, number>()
  for (const { zone } of ringMembers) sizes.set(zone, (sizes.get(zone) ?? 0) + 1)
  const placedAt = (level: number): number => sizes.values().reduce((sum, size) => sum + Math.min(size, level), 0)
  let level = 0
  while (level < n && placedAt(level + 1) <= n) level++
  const isExact = placedAt(level) === n
  return new Map(
    [...sizes].map(([zone, size]) => [
      zone,
      { min: Math.min(size, level), max: Math.min(size, isExact ? level : level + 1) },
    ]),
  )
}

/**
 * For each member, how many of the Q partitions it should hold. Shares follow the weights, except that no member holds
 * a partition twice and every zone stays within its bounds. The other members share any excess.
 */
export function fairShares(ringMembers: readonly RingMember[], partitions: number, n: number): readonly ShareBounds[] {
  invariant(n <= ringMembers.length, `${n} replicas on ${ringMembers.length} ring members`)
  const zones = zoneBounds(ringMembers, n)
  const members = Map.groupBy(ringMembers, ({ zone }) => zone)
  const shareAt = (weight: number, level: number): number => Math.min(partitions, weight * level)
  const zoneAt = (zone: string, level: number): number =>
    (members.get(zone) ?? []).reduce((sum, { weight }) => sum + shareAt(weight, level), 0)
  const boundedAt = (zone: string, level: number): number => {
    const { min, max } = zones.get(zone) as ShareBounds
    return Math.min(max * partitions, Math.max(min * partitions, zoneAt(zone, level)))
  }
  const level = levelOf(partitions, n * partitions, (at) =>
    zones.keys().reduce((sum, zone) => sum + boundedAt(zone, at), 0),
  )
  const levels = new Map(
    zones.keys().map((zone) => {
      const share = boundedAt(zone, level)
      return [zone, share === zoneAt(zone, level) ? level : levelOf(partitions, share, (at) => zoneAt(zone, at))]
    }),
  )
  return ringMembers.map(({ weight, zone }) => {
    const share = shareAt(weight, levels.get(zone) as number)
    return { min: Math.floor(share + ROUNDING), max: Math.ceil(share - ROUNDING) }
  })
}

/** An upper bound on the floating-point error of these sums, for up to 65,536 partitions. */
const ROUNDING = 1e-4
const HALVINGS = 100

/** Bisects for the level at which the increasing `sumAt` reaches `sum`. IEEE arithmetic makes this deterministic. */
function levelOf(partitions: number, sum: number, sumAt: (level: number) => number): number {
  let below = 0
  let above = partitions
  while (sumAt(above) < sum - ROUNDING) above *= 2
  for (let i = 0; i < HALVINGS; i++) {
    const middle = (below + above) / 2
    if (sumAt(middle) < sum) below = middle
    else above = middle
  }
  return above
}

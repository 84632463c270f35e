// What would be fair: how many partitions each member should hold by its weight, and how many homes of one partition each zone may have.
// Pure arithmetic on a roster. Invariant: whole numbers between `min` and `max` always exist that add up and can be placed, since the
// exact shares between them can (integrality of flows).

import { invariant } from '../../errors.ts'

/** Somebody who holds data. */
export interface RingMember {
  readonly name: string
  /** Relative to the others: twice the weight, twice the data. Above 0. */
  readonly weight: number
  /** What fails together; '' where nobody said. */
  readonly zone: string
}

/** Both ends included. */
export interface Bounds {
  readonly min: number
  readonly max: number
}

/**
 * By zone: how many of the n homes of each partition may lie in it. As evenly as the zones' sizes allow, so n homes lie in as many
 * zones as there are, and the loss of one takes as few copies as possible. `n` is at most the number of holders.
 */
export function zoneBounds(ringMembers: readonly RingMember[], n: number): ReadonlyMap<string, Bounds> {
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
 * By holder: how many of the Q partitions it should be a home of. By weight, but nobody holds a partition twice, and no zone more or
 * less than its bounds; what one cannot take is shared by the others.
 */
export function fairShares(ringMembers: readonly RingMember[], partitions: number, n: number): readonly Bounds[] {
  invariant(n <= ringMembers.length, `${n} homes of ${ringMembers.length} holders`)
  const zones = zoneBounds(ringMembers, n)
  const members = Map.groupBy(ringMembers, ({ zone }) => zone)
  const shareAt = (weight: number, level: number): number => Math.min(partitions, weight * level)
  const zoneAt = (zone: string, level: number): number =>
    (members.get(zone) ?? []).reduce((sum, { weight }) => sum + shareAt(weight, level), 0)
  const boundedAt = (zone: string, level: number): number => {
    const { min, max } = zones.get(zone) as Bounds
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

/** Sums of doubles are this exact at least, at 65,536 partitions. */
const ROUNDING = 1e-4
const HALVINGS = 100

/** Where `sumAt`, which grows with the level, reaches the sum. The same steps on every machine: doubles are exact about that. */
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

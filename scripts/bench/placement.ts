// The placement benchmark: measures the balance and zone spread of placement, how many replicas a membership change
// moves, and the time to compute it. Balance and moves are compared with the optimum from a network-flow solver.

import { placementOf, type RingLayout } from '../../src/core/ring/placement.ts'
import type { Primaries } from '../../src/core/ring/rebalance.ts'
import { fairShares, type RingMember } from '../../src/core/ring/shares.ts'
import { tableOf } from './parts/report.ts'
import { attainableShare, leastMoves } from './placement/oracles.ts'

const Q = 1024
const N = 3

function layout(size: number, zones: number, weights: number): RingLayout {
  const ringMembers = Array.from({ length: size }, (_, i) => ({
    name: `node-${i}`,
    weight: 1 + (i % weights),
    // Dividing by `weights` keeps a node's zone independent of its weight.
    zone: `zone-${Math.floor(i / weights) % zones}`,
  }))
  return { ringMembers }
}

function namesOf(primaries: Primaries, { ringMembers }: RingLayout): ReadonlySet<string>[] {
  return primaries.map((members) => new Set(Array.from(members, (member) => (ringMembers[member] as RingMember).name)))
}

/** Formats the smallest number of zones that any partition's primaries span, and the largest possible number. */
function zonesOf(primaries: readonly ReadonlySet<string>[], { ringMembers }: RingLayout): string {
  const zones = new Map(ringMembers.map(({ name, zone }) => [name, zone]))
  const counts = primaries.map((names) => new Set([...names].map((name) => zones.get(name))).size)
  return `${Math.min(...counts)} of ${Math.min(N, new Set(zones.values()).size)}`
}

interface Change {
  readonly moved: string
  readonly ms: number
}

function change(before: RingLayout, after: RingLayout): Change {
  const then = namesOf(placementOf([before], Q, N), before)
  const began = performance.now()
  const primaries = placementOf([before, after], Q, N)
  const ms = performance.now() - began
  const now = namesOf(primaries, after)
  const moved = now.reduce((sum, names, at) => sum + names.difference(then[at] as Set<string>).size, 0)
  const n = Math.min(N, after.ringMembers.length)
  return { moved: `${moved} of ${leastMoves(after.ringMembers, n, fairShares(after.ringMembers, Q, n), then)}`, ms }
}

const CHANGES = ['one joins', 'size doubles', 'one leaves', 'weight +1']
const HEAD = ['nodes', 'zones', 'weights', 'largest share', 'attainable', 'fewest zones', ...CHANGES, 'max ms']
const rows: string[][] = []
for (const size of [3, 5, 10, 30, 100]) {
  for (const [zones, weights] of [
    [1, 1],
    [3, 1],
    [4, 4],
  ] as const) {
    const now = layout(size, zones, weights)
    const primaries = namesOf(placementOf([now], Q, N), now)
    const shares = now.ringMembers.map(
      ({ name, weight }) => primaries.filter((names) => names.has(name)).length / weight,
    )
    const heavier = now.ringMembers.map((ringMember, i) =>
      i === 0 ? { ...ringMember, weight: ringMember.weight + 1 } : ringMember,
    )
    const changes = [
      change(now, layout(size + 1, zones, weights)),
      change(now, layout(2 * size, zones, weights)),
      change(now, { ringMembers: now.ringMembers.slice(1) }),
      change(now, { ringMembers: heavier }),
    ]
    rows.push([
      String(size),
      String(zones),
      weights === 1 ? 'equal' : `1 to ${weights}`,
      Math.max(...shares).toFixed(1),
      attainableShare(now.ringMembers, Q, N).toFixed(1),
      zonesOf(primaries, now),
      ...changes.map(({ moved }) => moved),
      Math.max(...changes.map(({ ms }) => ms)).toFixed(0),
    ])
  }
}
const LEGEND = [
  `Q = ${Q}, N = ${N}. Shares are partitions per unit of weight. "fewest zones" is the worst partition's zone count, of the possible count.`,
  'Each change shows the replicas moved, of the minimum that must move.',
]
process.stdout.write(`${LEGEND.join('\n')}\n${tableOf(HEAD, rows)}\n`)

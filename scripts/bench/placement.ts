// `npm run bench -- placement`: how even placement is, how far it spreads over zones, how much a change moves, and what it takes to
// compute, beside the best that can be had. For shares and moves flows say what that is.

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
    // Not in step with the weights.
    zone: `zone-${Math.floor(i / weights) % zones}`,
  }))
  return { ringMembers }
}

function namesOf(primaries: Primaries, { ringMembers }: RingLayout): ReadonlySet<string>[] {
  return primaries.map((members) => new Set(Array.from(members, (member) => (ringMembers[member] as RingMember).name)))
}

/** Different zones among the homes of a partition, where they are fewest, and as many as there can be. */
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

const CHANGES = ['a node joins', 'as many join', 'one leaves', 'weighs more']
const HEAD = ['nodes', 'zones', 'weights', 'largest share', 'attainable', 'fewest zones', ...CHANGES, 'ms at most']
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
  `Q = ${Q}, N = ${N}; shares in partitions for each unit of weight; zones of the partition whose homes are in the fewest, of as many as`,
  'can be; homes that move, of the fewest that must',
]
process.stdout.write(`${LEGEND.join('\n')}\n${tableOf(HEAD, rows)}\n`)

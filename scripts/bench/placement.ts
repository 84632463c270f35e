// `npm run bench -- placement`: how even placement is, how far it spreads over zones, how much a change moves, and what it takes to
// compute, beside the best that can be had. For shares and moves flows say what that is.

import { placementOf, type Roster } from '../../src/core/ring/placement.ts'
import type { Homes } from '../../src/core/ring/rebalance.ts'
import { fairShares, type Holder } from '../../src/core/ring/shares.ts'
import { tableOf } from './parts/report.ts'
import { attainableShare, leastMoves } from './placement/oracles.ts'

const Q = 1024
const N = 3

function roster(size: number, zones: number, weights: number): Roster {
  const holders = Array.from({ length: size }, (_, i) => ({
    name: `node-${i}`,
    weight: 1 + (i % weights),
    // Not in step with the weights.
    zone: `zone-${Math.floor(i / weights) % zones}`,
  }))
  return { holders }
}

function namesOf(homes: Homes, { holders }: Roster): ReadonlySet<string>[] {
  return homes.map((members) => new Set(Array.from(members, (member) => (holders[member] as Holder).name)))
}

/** Different zones among the homes of a partition, where they are fewest, and as many as there can be. */
function zonesOf(homes: readonly ReadonlySet<string>[], { holders }: Roster): string {
  const zones = new Map(holders.map(({ name, zone }) => [name, zone]))
  const counts = homes.map((names) => new Set([...names].map((name) => zones.get(name))).size)
  return `${Math.min(...counts)} of ${Math.min(N, new Set(zones.values()).size)}`
}

interface Change {
  readonly moved: string
  readonly ms: number
}

function change(before: Roster, after: Roster): Change {
  const then = namesOf(placementOf([before], Q, N), before)
  const began = performance.now()
  const homes = placementOf([before, after], Q, N)
  const ms = performance.now() - began
  const now = namesOf(homes, after)
  const moved = now.reduce((sum, names, at) => sum + names.difference(then[at] as Set<string>).size, 0)
  const n = Math.min(N, after.holders.length)
  return { moved: `${moved} of ${leastMoves(after.holders, n, fairShares(after.holders, Q, n), then)}`, ms }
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
    const now = roster(size, zones, weights)
    const homes = namesOf(placementOf([now], Q, N), now)
    const shares = now.holders.map(({ name, weight }) => homes.filter((names) => names.has(name)).length / weight)
    const heavier = now.holders.map((holder, i) => (i === 0 ? { ...holder, weight: holder.weight + 1 } : holder))
    const changes = [
      change(now, roster(size + 1, zones, weights)),
      change(now, roster(2 * size, zones, weights)),
      change(now, { holders: now.holders.slice(1) }),
      change(now, { holders: heavier }),
    ]
    rows.push([
      String(size),
      String(zones),
      weights === 1 ? 'equal' : `1 to ${weights}`,
      Math.max(...shares).toFixed(1),
      attainableShare(now.holders, Q, N).toFixed(1),
      zonesOf(homes, now),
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

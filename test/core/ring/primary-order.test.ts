import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { partitionId } from '../../../src/core/ring/partition.ts'
import type { RingLayout } from '../../../src/core/ring/placement.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import { histories, named } from './layouts.ts'

const Q = 1024

const listsOf = (ring: Ring, n: number): (readonly string[])[] =>
  Array.from({ length: ring.partitions }, (_, partition) => ring.primaries(partitionId(partition, n)))

/** How often each member has this place in the lists. */
const countsAt = (ring: Ring, n: number, place: number): number[] => {
  const lists = listsOf(ring, n)
  return ring.members.map((member) => lists.filter((list) => list[place] === member).length)
}

const balanced = (history: readonly RingLayout[], partitions = Q): Ring => new Ring(history, partitions, null, 1)

/** The ring that a cluster with this history ends up with. */
function settled(history: readonly RingLayout[], n: number): Ring {
  const placed = new Ring(history, Q)
  return placed.isSkewed(n) ? balanced(history) : placed
}

const grownTo = (count: number): RingLayout[] => Array.from({ length: count }, (_, i) => named(i + 1))

/** Histories that start with one or two of their initial members, or with all. */
const anyHistory = fc.tuple(histories(8), fc.constantFrom(0, 1, 2)).map(([history, founders]) => {
  const ringMembers = history[0]!.ringMembers.slice(0, founders)
  return founders === 0 ? history : [{ ringMembers }, ...history]
})

test('after any history, each member is first in its share of the partitions that it holds', async () => {
  await fc.assert(
    fc.property(anyHistory, fc.integer({ min: 1, max: 5 }), (history, n) => {
      const ring = settled(history, n)
      const first = countsAt(ring, n, 0)
      for (const [i, member] of ring.members.entries()) {
        const share = ring.ownedPartitions(member, n).length / ring.effectiveN(n)
        const unswitchedMax =
          history.length > 1 ? Math.max(0.15 * share, 3) : Math.max(0.3 * share, 3 * Math.sqrt(share))
        expect(Math.abs(first[i]! - share)).toBeLessThanOrEqual(Math.max(2, ring.hasBalancedOrder ? 0 : unswitchedMax))
      }
    }),
    { numRuns: 30 },
  )
})

test('the balanced order keeps the replicas of every partition, also during a change', async () => {
  await fc.assert(
    fc.property(anyHistory, fc.integer({ min: 1, max: 5 }), fc.boolean(), (history, n, isRead) => {
      fc.pre(history.length > 1)
      const [placed, reordered] = [0, 1].map((switches) => {
        const ring = new Ring(history.slice(0, -1), 64, { layout: history.at(-1)!, isRead }, switches)
        return Array.from({ length: 64 }, (_, partition) => {
          const id = partitionId(partition, n)
          const { readers, others } = ring.quorumsOf(id)
          return [readers.toSorted(), others?.toSorted(), ring.fallbacks(id)]
        })
      })
      expect(reordered).toEqual(placed)
    }),
    { numRuns: 50 },
  )
})

test('in a cluster that has grown from one member, first and second places are even at every size', () => {
  for (let count = 2; count <= 12; count++) {
    const ring = settled(grownTo(count), 3)
    expect(Math.max(...countsAt(ring, 3, 0)) / (Q / count)).toBeLessThan(1.02)
    expect(Math.max(...countsAt(ring, 3, 1)) / (Q / count)).toBeLessThan(1.3)
  }
})

test('a ring is skewed if it has had fewer members than n, and not if it has only grown from n', () => {
  expect(new Ring([named(3), named(2), named(3)], Q).isSkewed(3)).toBe(true)
  expect(new Ring([named(3), named(4), named(5)], Q).isSkewed(3)).toBe(false)
  expect(new Ring([named(3), named(4), named(5)], Q).isSkewed(5)).toBe(true)
  expect(new Ring([named(1)], Q, { layout: named(3), isRead: false }).isSkewed(3)).toBe(true)
})

test('a new cluster keeps its order, which is even enough', () => {
  for (let count = 1; count <= 12; count++) {
    const ring = new Ring([named(count)], Q)
    expect(ring.isSkewed(3)).toBe(false)
    expect(Math.max(...countsAt(ring, 3, 0)) / (Q / count)).toBeLessThan(1.25)
  }
})

test('a new cluster is skewed if its zones and weights have biased the order', () => {
  const attributes = [
    ['c', 4],
    ['b', 1],
    ['b', 2],
    ['a', 4],
    ['a', 2],
    ['b', 1],
    ['a', 2],
  ] as const
  const ringMembers = attributes.map(([zone, weight], i) => ({ name: `node-${i}`, zone, weight }))
  expect(new Ring([{ ringMembers }], Q).isSkewed(4)).toBe(true)
})

test('a join changes the first primary of few partitions besides those that move', () => {
  const [before, after] = [listsOf(balanced(grownTo(7)), 3), listsOf(balanced(grownTo(8)), 3)]
  const unmoved = [...before.keys()].filter((partition) => !after[partition]!.includes('node-7'))
  const changed = unmoved.filter((partition) => before[partition]![0] !== after[partition]![0])
  expect(changed.length / unmoved.length).toBeLessThan(0.15)
})

test('each switch raises the version, and the second restores the order of placement', () => {
  const rings = [0, 1, 2].map((switches) => new Ring(grownTo(3), Q, null, switches))
  expect(rings.map(({ version, layoutCount }) => [version, layoutCount])).toEqual([
    [3, 3],
    [4, 3],
    [5, 3],
  ])
  expect(listsOf(rings[2]!, 3)).toEqual(listsOf(rings[0]!, 3))
})

test('the balanced order is the same in every release', () => {
  const lists = listsOf(balanced(grownTo(5), 16), 3)
  expect(lists.map((list) => list.map((name) => name.at(-1)).join('')).join(' ')).toMatchInlineSnapshot(
    `"134 301 120 324 143 421 234 214 241 032 310 023 023 401 403 210"`,
  )
})

// Placement, judged by flows that know nothing of how it goes about it: nobody has much more than he must, hardly anything moves that need
// not, and the zones are as many as can be.

import fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { attainableShare, leastMoves } from '../../../scripts/bench/placement/oracles.ts'
import { placementBytes, placementOf, type RingLayout } from '../../../src/core/ring/placement.ts'
import { fairShares } from '../../../src/core/ring/shares.ts'
import { histories, loadOf, named, namesOf } from './layouts.ts'

const Q = 64

/** The seventh of these comes to another zone, where homes are too many then: it matters who of them goes. */
const anotherZone = ['aaaabaabaaba', 'aaaabaaaaaba'].map((zones) => ({
  ringMembers: [3, 1, 1, 2, 2, 4, 1, 1, 2, 3, 1, 3].map((weight, i) => ({
    name: `node-${i}`,
    weight,
    zone: zones[i] ?? '',
  })),
}))

describe('whatever the members are, and however they change', () => {
  const cases = fc.tuple(histories(100), fc.integer({ min: 1, max: 5 }))

  test('every partition has n homes, in as many zones as there are', () => {
    fc.assert(
      fc.property(cases, ([history, n]) => {
        const { ringMembers } = history.at(-1) as RingLayout
        const zones = new Map(ringMembers.map(({ name, zone }) => [name, zone]))
        for (const primaries of namesOf(placementOf(history, Q, n), history.at(-1) as RingLayout)) {
          expect(primaries.size).toBe(Math.min(n, ringMembers.length))
          const inZones = new Set([...primaries].map((name) => zones.get(name)))
          expect(inZones.size).toBe(Math.min(n, new Set(zones.values()).size))
        }
      }),
      { numRuns: 200 },
    )
  })

  test('the largest share is the attainable one, or one partition above it', () => {
    fc.assert(
      fc.property(cases, ([history, n]) => {
        const { ringMembers } = history.at(-1) as RingLayout
        const primaries = namesOf(placementOf(history, Q, n), history.at(-1) as RingLayout)
        const share = attainableShare(ringMembers, Q, Math.min(n, ringMembers.length))
        for (const { name, weight } of ringMembers)
          expect(loadOf(name, primaries)).toBeLessThanOrEqual(
            Math.max(1.02 * share * weight, Math.ceil(share * weight) + 1),
          )
      }),
      { numRuns: 60 },
    )
  })

  test('a change moves a tenth more than the least at most, or one partition', () => {
    fc.assert(
      fc.property(cases, ([history, n]) => {
        fc.pre(history.length > 1)
        const { ringMembers, successors } = history.at(-1) as RingLayout
        const replacements = new Map([...(successors ?? [])].map(([replacement, left]) => [left, replacement]))
        const before = namesOf(placementOf(history.slice(0, -1), Q, n), history.at(-2) as RingLayout).map(
          (names) => new Set([...names].map((name) => replacements.get(name) ?? name)),
        )
        const after = namesOf(placementOf(history, Q, n), history.at(-1) as RingLayout)
        const moved = after.reduce((sum, names, at) => sum + names.difference(before[at] as Set<string>).size, 0)
        const effective = Math.min(n, ringMembers.length)
        const min = leastMoves(ringMembers, effective, fairShares(ringMembers, Q, effective), before) as number
        expect(moved).toBeLessThanOrEqual(Math.max(1.1 * min, min + 1))
      }),
      { numRuns: 200, examples: [[[anotherZone, 2]]] },
    )
  })
})

test('who takes the place of another takes his partitions, and nothing else moves', () => {
  const before = named(7)
  const ringMembers = before.ringMembers.map((ringMember) =>
    ringMember.name === 'node-3' ? { ...ringMember, name: 'new' } : ringMember,
  )
  const after = { ringMembers, successors: new Map([['new', 'node-3']]) }
  expect(placementOf([before, after], 1024, 3)).toEqual(placementOf([before], 1024, 3))
})

test('a dead member’s partners are all the others, about as often', () => {
  for (const size of [5, 8, 12]) {
    const primaries = placementOf([named(size)], 1024, 3)
    const mean = (3 * 1024 * 2) / size / (size - 1)
    for (let dead = 0; dead < size; dead++) {
      const shared = Array.from({ length: size }, () => 0)
      for (const members of primaries) if (members.includes(dead)) for (const member of members) shared[member]! += 1
      const others = shared.filter((_, member) => member !== dead)
      expect(Math.max(...others)).toBeLessThan(mean * 1.4)
      expect(Math.min(...others)).toBeGreaterThan(mean * 0.6)
    }
  }
})

test('placement is part of the format: the same on every node and in every version', () => {
  let hash = 0
  const history = [
    named(5),
    named(7),
    named(6),
    { ringMembers: named(6).ringMembers.map((one, i) => ({ ...one, weight: 1 + (i % 2) })) },
  ]
  for (const primaries of placementOf(history, 1024, 3))
    for (const member of primaries) hash = (Math.imul(hash, 31) + member) >>> 0
  expect(hash).toBe(1_084_011_408)
})

test('a later process goes on from what an earlier one has computed', async () => {
  const history = Array.from({ length: 30 }, (_, i) => named(5 + (i % 3)))
  const before = placementOf(history, Q, 3)
  const bytes = placementBytes(history, Q, 3)
  vi.resetModules()
  const later = await import('../../../src/core/ring/placement.ts')
  // Nothing is computed again: it takes the word of the bytes, whatever they say.
  later.rememberPlacement(Buffer.from(bytes).fill(0, bytes.length - 6), Q)
  expect(later.placementOf(history, Q, 3).at(-1)).toEqual([0, 0, 0])
  later.rememberPlacement(bytes, Q)
  expect(later.placementOf(history, Q, 3)).toEqual(before)
  const next = [...history, named(9)]
  expect(later.placementOf(next, Q, 3)).toEqual(placementOf(next, Q, 3))
})

// Found by seed 194, which gave two histories: a newcomer was taught only what the member's process happened to have computed lately.
test('what is handed on does not depend on what was asked before', () => {
  const history = [named(4), named(7), named(6)]
  const unasked = placementBytes(history, Q, 2)
  placementOf(history, Q, 2)
  expect(placementBytes(history, Q, 2)).toEqual(unasked)
})

test('nobody holds data twice', () => {
  expect(() => placementOf([{ ringMembers: [...named(2).ringMembers, ...named(1).ringMembers] }], 16, 1)).toThrow(
    'twice',
  )
})

// Found by fuzzing: the way through a long history pushed out what was known of other replication factors, each time.
test('placements of all replication factors are remembered side by side, however long the history', () => {
  const history = Array.from({ length: 80 }, (_, i) => ({ ringMembers: [{ name: 'alone', weight: 1 + i, zone: '' }] }))
  const first = placementOf(history, 8, 1)
  for (let n = 2; n <= 15; n++) placementOf(history, 8, n)
  expect(placementOf(history, 8, 1)).toBe(first)
})

// Checks placement against independent flow computations: loads and moves are close to the optimum, and replicas span
// as many zones as possible.

import * as fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { attainableShare, leastMoves } from './placement-oracles.ts'
import { placementBytes, placementOf, type RingLayout } from '../../../src/core/ring/placement.ts'
import { fairShares } from '../../../src/core/ring/shares.ts'
import { histories, loadOf, named, namesOf } from './layouts.ts'

const Q = 64

/** The seventh member changes zone, which overfills that zone. The result depends on which replica is dropped. */
const anotherZone = ['aaaabaabaaba', 'aaaabaaaaaba'].map((zones) => ({
  ringMembers: [3, 1, 1, 2, 2, 4, 1, 1, 2, 3, 1, 3].map((weight, i) => ({
    name: `node-${i}`,
    weight,
    zone: zones[i] ?? '',
  })),
}))

describe('for any members and any changes', () => {
  const cases = fc.tuple(histories(100), fc.integer({ min: 1, max: 5 }))

  test('every partition has n primary replicas, in as many zones as possible', async () => {
    await fc.assert(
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

  test('the largest share is within 2 % or one partition of the optimum', async () => {
    await fc.assert(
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

  test('a change moves at most 10 % or one partition more than the minimum', async () => {
    await fc.assert(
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

test("a replacement takes over its predecessor's partitions, and nothing else moves", () => {
  const before = named(7)
  const ringMembers = before.ringMembers.map((ringMember) =>
    ringMember.name === 'node-3' ? { ...ringMember, name: 'new' } : ringMember,
  )
  const after = { ringMembers, successors: new Map([['new', 'node-3']]) }
  expect(placementOf([before, after], 1024, 3)).toEqual(placementOf([before], 1024, 3))
})

test('each member shares about equally many partitions with every other member', () => {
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

test('a new process continues from an encoded placement', async () => {
  const history = Array.from({ length: 30 }, (_, i) => named(5 + (i % 3)))
  const before = placementOf(history, Q, 3)
  const bytes = placementBytes(history, Q, 3)
  vi.resetModules()
  const later = await import('../../../src/core/ring/placement.ts')
  const lastWith = (primaries: number[]): readonly number[] | undefined => {
    later.rememberPlacement(Buffer.concat([bytes.subarray(0, -6), Buffer.from(Uint16Array.from(primaries).buffer)]), Q)
    return later.placementOf(history, Q, 3).at(-1)
  }
  // A possible placement is trusted, and an impossible one is recomputed.
  expect(lastWith([2, 1, 0])).toEqual([2, 1, 0])
  expect(lastWith([0, 0, 0])).toEqual(before.at(-1))
  expect(lastWith([0, 1, 999])).toEqual(before.at(-1))
  later.rememberPlacement(bytes, Q)
  expect(later.placementOf(history, Q, 3)).toEqual(before)
  const next = [...history, named(9)]
  expect(later.placementOf(next, Q, 3)).toEqual(placementOf(next, Q, 3))
})

// A joining node must receive the same bytes, whatever the admitting member has cached.
test('the encoded placement does not depend on the cache', () => {
  const history = [named(4), named(7), named(6)]
  const unasked = placementBytes(history, Q, 2)
  placementOf(history, Q, 2)
  expect(placementBytes(history, Q, 2)).toEqual(unasked)
})

test('a layout with a duplicate member is rejected', () => {
  expect(() => placementOf([{ ringMembers: [...named(2).ringMembers, ...named(1).ringMembers] }], 16, 1)).toThrow(
    'twice',
  )
})

// Computing a long history must not evict the placements of other replication factors.
test('placements of all replication factors stay cached, however long the history', () => {
  const history = Array.from({ length: 80 }, (_, i) => ({ ringMembers: [{ name: 'alone', weight: 1 + i, zone: '' }] }))
  const first = placementOf(history, 8, 1)
  for (let n = 2; n <= 15; n++) placementOf(history, 8, n)
  expect(placementOf(history, 8, 1)).toBe(first)
})

import { expect, test } from 'vitest'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { Ring } from '../../../src/core/ring/ring.ts'

const ring = Ring.ofInitialLayout(['e', 'd', 'c', 'b', 'a'], 1024)

test('the order in which founders are named does not matter', () => {
  const other = Ring.ofInitialLayout(['a', 'c', 'b', 'e', 'd'], 1024)
  for (let partition = 0; partition < 1024; partition++) {
    const id = partitionId(partition, 3)
    expect([other.primaries(id), other.fallbacks(id)]).toEqual([ring.primaries(id), ring.fallbacks(id)])
  }
})

test('everybody is a home or a fallback', () => {
  const id = ring.partitionIdOf('bucket', 'key', 3)
  expect(ring.primaries(id)).toHaveLength(3)
  expect([...ring.primaries(id), ...ring.fallbacks(id)].toSorted()).toEqual(['a', 'b', 'c', 'd', 'e'])
  expect(ring.primaries(id)).toBe(ring.primaries(id))
  expect(ring.members).toEqual(['a', 'b', 'c', 'd', 'e'])
  expect(ring.version).toBe(1)
})

test('all share what a missing home leaves', () => {
  for (const dead of ring.members) {
    const left = ring.ownedPartitions(dead, 3).map((partition) => ring.fallbacks(partitionId(partition, 3))[0])
    for (const other of ring.members.filter((member) => member !== dead)) {
      const taken = left.filter((fallback) => fallback === other).length
      expect(taken).toBeGreaterThan(left.length / 4 / 2)
      expect(taken).toBeLessThan((left.length / 4) * 1.6)
    }
  }
})

test('has no more homes than members', () => {
  expect(ring.effectiveN(7)).toBe(5)
  expect(ring.effectiveN(3)).toBe(3)
  expect(ring.primaries(partitionId(0, 7))).toHaveLength(5)
  expect(ring.fallbacks(partitionId(0, 7))).toEqual([])
})

test('tells what a member owns', () => {
  const owned = ring.ownedPartitions('c', 3)
  expect(Math.abs(owned.length - (3 * 1024) / 5)).toBeLessThanOrEqual(1)
  for (let partition = 0; partition < 1024; partition++)
    expect(ring.isPrimary(partitionId(partition, 3), 'c')).toBe(owned.includes(partition))
  expect(ring.ownedPartitions('nobody', 3)).toEqual([])
})

test('refuses a Q that is no power of two', () => {
  expect(() => Ring.ofInitialLayout(['a'], 1000)).toThrow('power of two')
  expect(() => ring.primaries(partitionId(1024, 3))).toThrow('partition 1024')
})

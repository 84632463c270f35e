import { expect, test } from 'vitest'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { Ring } from '../../../src/core/ring/ring.ts'

const ring = Ring.ofInitialLayout(['e', 'd', 'c', 'b', 'a'], 1024)

test('the order of the initial members does not matter', () => {
  const other = Ring.ofInitialLayout(['a', 'c', 'b', 'e', 'd'], 1024)
  for (let partition = 0; partition < 1024; partition++) {
    const id = partitionId(partition, 3)
    expect([other.primaries(id), other.fallbacks(id)]).toEqual([ring.primaries(id), ring.fallbacks(id)])
  }
})

test('every member is a primary replica or a fallback', () => {
  const id = ring.partitionIdOf('bucket', 'key', 3)
  expect(ring.primaries(id)).toHaveLength(3)
  expect([...ring.primaries(id), ...ring.fallbacks(id)].toSorted()).toEqual(['a', 'b', 'c', 'd', 'e'])
  expect(ring.primaries(id)).toBe(ring.primaries(id))
  expect(ring.members).toEqual(['a', 'b', 'c', 'd', 'e'])
  expect(ring.version).toBe(1)
})

test('the fallback load of a failed member is spread across all others', () => {
  for (const dead of ring.members) {
    const left = ring.ownedPartitions(dead, 3).map((partition) => ring.fallbacks(partitionId(partition, 3))[0])
    for (const other of ring.members.filter((member) => member !== dead)) {
      const taken = left.filter((fallback) => fallback === other).length
      expect(taken).toBeGreaterThan(left.length / 4 / 2)
      expect(taken).toBeLessThan((left.length / 4) * 1.6)
    }
  }
})

test('a partition has no more primary replicas than the ring has members', () => {
  expect(ring.effectiveN(7)).toBe(5)
  expect(ring.effectiveN(3)).toBe(3)
  expect(ring.primaries(partitionId(0, 7))).toHaveLength(5)
  expect(ring.fallbacks(partitionId(0, 7))).toEqual([])
})

test('ownedPartitions lists the partitions of a member', () => {
  const owned = ring.ownedPartitions('c', 3)
  expect(Math.abs(owned.length - (3 * 1024) / 5)).toBeLessThanOrEqual(1)
  for (let partition = 0; partition < 1024; partition++)
    expect(ring.isPrimary(partitionId(partition, 3), 'c')).toBe(owned.includes(partition))
  expect(ring.ownedPartitions('nobody', 3)).toEqual([])
})

test('a Q that is not a power of two, or a partition beyond Q, is rejected', () => {
  expect(() => Ring.ofInitialLayout(['a'], 1000)).toThrow('power of two')
  expect(() => ring.primaries(partitionId(1024, 3))).toThrow('partition 1024')
})

// Garbage gets memory only while large values are stored, and only what the budget can spare.

import { expect, test } from 'vitest'
import { GarbageAllowance } from '../../../src/dynamo/storage/space/garbage-allowance.ts'
import { CLOCK, openStorage } from './fixture.ts'
import { CrashDisk } from './crash-disk.ts'

const MIB = 1 << 20

test('a node that stores few large values gets no allowance, however many it holds', () => {
  const allowance = new GarbageAllowance(1000 * MIB)
  for (let second = 0; second < 30; second++)
    expect(allowance.next(1000 * second, (500 + second / 2) * MIB, 600 * MIB)).toBe(0)
})

test('the allowance begins with large writes, and ends ten seconds after them', () => {
  const allowance = new GarbageAllowance(1000 * MIB)
  allowance.next(0, 0, 200 * MIB)
  const seen = [1000, 11_000, 12_000].map((now) => allowance.next(now, 5 * MIB, 200 * MIB) / MIB)
  expect(seen).toEqual([550, 550, 0])
})

test('the allowance shrinks as the process fills, and never leads beyond the budget', () => {
  const allowance = new GarbageAllowance(1000 * MIB)
  allowance.next(0, 0, 0)
  const seen = [700, 740, 950, 990, 1100].map(
    (residentMib, at) => allowance.next(1000 * (at + 1), 10 * MIB * (at + 1), residentMib * MIB) / MIB,
  )
  expect(seen).toEqual([50, 25, 25, 10, 0])
})

test.each([
  [1000, false],
  [10_000, true],
  [100_000, true],
])('a storage that is busy with records of %i bytes allows garbage: %s', async (bytes, isAllowed) => {
  let now = 0
  let allowedBytes = -1
  const storage = await openStorage(new CrashDisk(), {
    clock: { ...CLOCK, monotonic: () => now },
    processMemory: () => ({ resident: 100 * MIB, heap: 30 * MIB, buffers: 0 }),
    allowGarbage: (allowance) => (allowedBytes = allowance),
  })
  for (let stored = 0; stored < 3 * MIB; stored += bytes) storage.putRecord(16, 'b', 'k', Buffer.alloc(bytes), [])
  now += 2000
  await storage.synced(storage.lastLsn)
  expect(allowedBytes > 0).toBe(isAllowed)
  await storage.close()
})

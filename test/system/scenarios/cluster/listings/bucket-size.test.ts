// The estimate of a bucket's keys and size, with every member and without some.

import { expect, test } from 'vitest'
import type { BucketSize } from '../../../../../src/support/schemas/status.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from '../scenario.ts'

const sizeOf = ({ cluster }: Scenario, through: Host, bucket = 'kitchen'): Promise<BucketSize> =>
  cluster.time.runToCompletion(nodeOf(through).status.bucketSize(bucket))

test('a small bucket is counted exactly through every member, without its deleted keys', async () => {
  const s = await Scenario.begin()
  await s.write(s.r0, 'x'.repeat(10_000), { w: 'all' })
  await s.write(s.r0, 'gone', { w: 'all' }, 'cup')
  await s.delete(s.r0, 'cup')
  for (const host of s.cluster.hosts) {
    const { keys, bytes, unreported } = await sizeOf(s, host)
    expect([keys, Math.floor((bytes ?? 0) / 1000), unreported]).toEqual([1, 10, []])
  }
  expect(await sizeOf(s, s.f, 'other')).toEqual({ keys: 0, bytes: 0, unreported: [] })
})

test('the other members stand in for those that are down', async () => {
  const s = await Scenario.begin({ partitions: 64 })
  for (let key = 0; key < 300; key++) await s.write(s.r0, 'tea', {}, String(key))
  await s.kill(s.r1, s.r2)
  const { keys, unreported } = await sizeOf(s, s.f)
  expect(Math.abs((keys ?? 0) - 300)).toBeLessThan(30)
  expect(unreported.toSorted()).toEqual([s.r1.name, s.r2.name].toSorted())
})

// Tests that a run with quotas and standbys reaches every refusal, and that a quota does not make writes late.

import { expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../src/core/membership/bucket-settings.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { hasQuotas, SMALL_QUOTA_BYTES } from '../../src/simulator/plans/quota-plan.ts'
import { basePlanOf, type SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import { runSeed } from '../../src/simulator/run.ts'

const BUCKET = {
  name: 'limited',
  settings: { ...DEFAULT_BUCKET, quotaBytes: SMALL_QUOTA_BYTES },
  keys: ['a', 'b', 'c', 'd'],
}
const PLAN: SeedPlan = {
  ...basePlanOf(1),
  nodes: 3,
  partitions: 8,
  buckets: [BUCKET],
  strategies: ['careful', 'blind', 'latest', 'mirror'],
  faults: ['standby', 'standby', 'quota'],
  meanFaultIntervalMs: 700,
  meanFaultDurationMs: 300,
  meanThinkMs: 40,
  valueBytesMax: SMALL_QUOTA_BYTES,
  bytesMax: 1 << 26,
}

test('about a sixth of the later seeds have quotas, standbys and a mirror', () => {
  const seeds = Array.from({ length: 640 }, (_, i) => i + 1).filter(hasQuotas)
  expect(seeds[0]).toBeGreaterThan(40)
  expect(seeds.length).toBeGreaterThan(60)
  for (const { faults, strategies } of seeds.map(planOf))
    expect([...faults, ...strategies]).toEqual(expect.arrayContaining(['quota', 'standby', 'mirror']))
})

test('a run reaches every refusal, and violates nothing', async () => {
  const { violations, operations, verdicts } = await runSeed(1, { plan: PLAN, activeUntilMs: 5000 })
  expect(violations).toEqual([])
  for (const kind of [
    'put bucket-full',
    'put standby',
    'put not-standby',
    'write of a mirror',
    'delete in a full bucket',
  ])
    expect(Object.keys(operations)).toContain(kind)
  expect(verdicts['G10 refused writes: judged']).toBeGreaterThan(10)
})

test('a write with a short timeout succeeds while a silent member holds up the measurement of its bucket', async () => {
  let outcome: unknown
  await runSeed(1, {
    plan: PLAN,
    isUnwatched: true,
    work: async ({ world: { cluster } }) => {
      const [through, silent] = cluster.hosts
      const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('value') }
      const bucket = 'unmeasured'
      await cluster.time.runToCompletion(through.node.putBucket(bucket, { quotaBytes: SMALL_QUOTA_BYTES }))
      cluster.network.cut(silent.name, through.name)
      const startedAt = cluster.time.now
      const put = through.front.operations.put({ bucket, key: 'a', content, timeoutMs: 120 })
      outcome = { type: (await cluster.time.runToCompletion(put)).type, isInTime: cluster.time.now - startedAt < 120 }
      cluster.network.heal(silent.name, through.name)
    },
  })
  expect(outcome).toEqual({ type: 'stored', isInTime: true })
})

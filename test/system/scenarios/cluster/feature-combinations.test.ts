// Features that are independent on their own, and meet in one bucket or one cluster.

import { expect, test } from 'vitest'
import { type BucketSettings, PRESETS } from '../../../../src/core/membership/bucket-settings.ts'
import type { BucketOutcome } from '../../../../src/server/node/api.ts'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from './atomic/atomic-helpers.ts'
import { KEY, nodeOf, Scenario } from './scenario.ts'

const change = (through: Host, changes: Partial<BucketSettings>): Promise<BucketOutcome> =>
  nodeOf(through).putBucket(BUCKET, changes)

test('coalesced reads of an atomic key ignore a context from before the bucket was configured', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, cluster } = scenario
  const context = await scenario.write(r0, 'old')
  await scenario.delete(r0)
  await scenario.until(() => cluster.hosts.every((host) => scenario.records(host) === 0))
  expect(await cluster.time.runToCompletion(change(r0, PRESETS.locks))).toMatchObject({ type: 'ok' })
  await scenario.put(r0, 'new')
  const reads = Array.from({ length: 8 }, () =>
    nodeOf(r0).coordinator.get({ bucket: BUCKET, key: KEY, timeoutMs: 200, context }),
  )
  const outcomes = await cluster.time.runToCompletion(Promise.all(reads))
  expect(new Set(outcomes.map(({ type }) => type))).toEqual(new Set(['found']))
})

test('two concurrent changes of settings do not give an atomic bucket a local cache', async () => {
  const { r0, cluster } = await Scenario.begin({ nodes: 3 })
  const changes = [change(r0, PRESETS.locks), change(r0, { r: 1, localCacheMs: 1000 })]
  const outcomes = await cluster.time.runToCompletion(Promise.all(changes))
  expect(nodeOf(r0).getBucket(BUCKET).settings).toMatchObject({ conflict: 'atomic', localCacheMs: 0 })
  expect(outcomes).toMatchObject([{ type: 'ok' }, { type: 'contradictory' }])
})

test('an atomic write evicts from a cache that fills the node', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: PRESETS.locks, limits: { bytesMax: 200_000 } })
  const { r0, cluster } = scenario
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('pages', PRESETS.cache))
  for (let i = 0; i < 120; i++) await scenario.put(r0, 'x'.repeat(2000), { bucket: 'pages' }, `page-${i}`)
  for (let i = 0; i < 30; i++)
    expect(await scenario.put(r0, 'x'.repeat(3000), {}, `lock-${i}`)).toMatchObject({ type: 'stored' })
})

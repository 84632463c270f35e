// The settings of a bucket change while a node hears nothing of it: what it then does on the old ones is judged by the new ones.

import { expect, test } from 'vitest'
import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import type { BucketOutcome } from '../../../src/node/api.ts'
import { nodeOf, Scenario } from './scenario.ts'

test('a write that is made under the new settings of its bucket has their W', async () => {
  const scenario = await Scenario.begin({ bucket: { sloppy: false, r: 'all', w: 'one' } })
  const { r0, r1, r2, f, cluster } = scenario
  await scenario.cutOff(f)
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { r: 'quorum', w: 'quorum' }))
  await scenario.kill(r1, r2)
  cluster.network.healAll()
  const outcome = await scenario.put(f, 'v', { timeoutMs: 2000 })
  // Two homes are dead: a quorum of acknowledgements cannot be. What is called strict all the same, strict reads must find.
  const isStrict = outcome.type === 'stored' && outcome.receipt.guarantee === 'strict'
  await scenario.kill(r0, f)
  await scenario.restartAlone(r1)
  await scenario.restartAlone(r2)
  const got = await scenario.get(r1, { timeoutMs: 2000 })
  expect([isStrict, got.type, got.receipt.guarantee]).not.toEqual([true, 'not-found', 'strict'])
})

// No settings change at all: a node whose disk was replaced serves only once it has heard of the buckets' settings.
test('a node that has just been replaced keeps to W and TTL of a bucket', async () => {
  const scenario = await Scenario.begin({ bucket: { sloppy: false, w: 'all', ttlSeconds: 1 } })
  const { r2, r0, f, cluster } = scenario
  await scenario.kill(f)
  f.disk.wipe()
  // What its peers say of settings comes a little after what they say of members.
  for (const host of cluster.hosts) {
    if (host === f) continue
    cluster.network.setDelay(f.name, host.name, 150)
    cluster.network.setDelay(host.name, f.name, 150)
  }
  cluster.start(f)
  await scenario.until(() => f.serving)
  cluster.crash(r2, 'reset', true)
  const outcome = await scenario.put(f, 'v')
  const { required } = outcome.receipt
  await cluster.time.runFor(20_000)
  await scenario.restart(r2)
  const shown = await scenario.shows(r0, { r: 3 })
  // One home is dead: W=all cannot be met; and what was stored has expired.
  expect({ type: outcome.type, required, shown }).toEqual({ type: 'quorum-not-met', required: 3, shown: null })
})

// Found by a review: each node had promised the bucket to itself, refused the other, and both were told that it was settled already.
test('two that configure one bucket at once through two nodes: both succeed, or one hears what the other has settled', async () => {
  const { r0, r1, cluster } = await Scenario.begin()
  const both = (bucket: string, ...changes: readonly Partial<BucketSettings>[]): Promise<BucketOutcome[]> =>
    cluster.time.runToCompletion(
      Promise.all([r0, r1].map((host, i) => nodeOf(host).putBucket(bucket, changes[i] as Partial<BucketSettings>))),
    )
  const alike = await both('carts', { conflict: 'lww' }, { conflict: 'lww' })
  expect(alike.map(({ type }) => type)).toEqual(['ok', 'ok'])
  const unlike = await both('sessions', { conflict: 'lww' }, { n: 2 })
  expect(unlike.map(({ type }) => type).sort()).toEqual(['bucket-fixed', 'ok'])
})

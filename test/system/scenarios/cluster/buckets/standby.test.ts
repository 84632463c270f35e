// A member has missed a change of `standby`. It learns of it from the replicas, and must then refuse the write.

import { expect, test } from 'vitest'
import { BUCKET, KEY, nodeOf, Scenario } from '../scenario.ts'

const CASES = [
  ['siblings', {}],
  ['lww', { context: 'latest' }],
  ['lww', { precondition: { type: 'none' } }],
  ['atomic', {}],
] as const

/** Changes `standby` on all members but `f`, which is no replica of the key. */
async function missedChange(conflict: 'siblings' | 'lww' | 'atomic' | 'counter', standby: boolean): Promise<Scenario> {
  const scenario = await Scenario.begin({ bucket: { conflict, standby: !standby } })
  const { r0, f, cluster } = scenario
  const others = cluster.hosts.filter((host) => host !== f)
  // With this delay, the change reaches the member only after it has admitted the write.
  for (const host of others) cluster.network.setDelay(host.name, f.name, 40)
  void nodeOf(r0).putBucket(BUCKET, { standby })
  await scenario.until(() => others.every((host) => nodeOf(host).getBucket(BUCKET).settings.standby === standby))
  expect(nodeOf(f).getBucket(BUCKET).settings.standby).toBe(!standby)
  return scenario
}

test.for(CASES)('a mirror’s write is refused after a missed failover: %s %j', async ([conflict, options]) => {
  const scenario = await missedChange(conflict, false)
  const outcome = await scenario.put(scenario.f, 'v', { ...options, mirrorEpoch: 1, timeoutMs: 5000 })
  await scenario.cluster.time.runFor(5000)
  expect([outcome.type, await scenario.shows(scenario.r0, { r: 3 })]).toEqual(['not-standby', null])
})

test.for(CASES)('a client’s write is refused in a new standby: %s %j', async ([conflict, options]) => {
  const scenario = await missedChange(conflict, true)
  const outcome = await scenario.put(scenario.f, 'v', { ...options, timeoutMs: 5000 })
  await scenario.cluster.time.runFor(5000)
  expect([outcome.type, await scenario.shows(scenario.r0, { r: 3 })]).toEqual(['standby', null])
})

test('an increment is not forwarded again to a new standby', async () => {
  const scenario = await missedChange('counter', true)
  const increment = nodeOf(scenario.f).coordinator.increment({ bucket: BUCKET, key: KEY, by: 1n, timeoutMs: 5000 })
  expect(await scenario.cluster.time.runToCompletion(increment)).toMatchObject({ type: 'standby' })
  expect(await scenario.shows(scenario.r0, { r: 3 })).toBeNull()
})

test.for(['lww', 'atomic'] as const)('a standby repairs its replicas and expires its keys: %s', async (conflict) => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict, standby: true } })
  const { r0, r2, cluster } = scenario
  await scenario.kill(r2)
  expect(await scenario.put(r0, 'v', { mirrorEpoch: 1, ttlMs: 60_000 })).toMatchObject({ type: 'stored' })
  await scenario.restart(r2)
  await scenario.until(() => scenario.records(r2) === 1)
  await cluster.time.runFor(60_000)
  expect(await scenario.get(r2)).toMatchObject({ type: 'not-found' })
})

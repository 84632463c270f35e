// Members have missed a change of `standby`. One that learns of it from the replicas must refuse the write, and the change
// must say whether those that are cut off can go on writing.

import { expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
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

type Role = 'r0' | 'r1' | 'r2' | 'f' | 'last'
/** The number of nodes, the bucket before the change, the members that are cut off, and whether the writer goes on. */
type Split = readonly [nodes: number, bucket: Partial<BucketSettings>, cutOff: readonly Role[], goesOn: boolean]

const SPLITS: readonly Split[] = [
  [3, { standby: true }, ['r0', 'r1'], true],
  [3, { standby: true }, ['r0'], false],
  [3, { standby: true, w: 'one' }, ['r0'], false],
  [3, { standby: true, w: 'all' }, ['r0', 'r1'], true],
  [3, { standby: true, n: 1 }, ['r0'], true],
  [2, { standby: true }, ['r0'], false],
  [5, { standby: true }, ['r0', 'r1'], true],
  [5, { standby: true, n: 5 }, ['r0', 'r1'], false],
  [3, {}, ['r0', 'r1'], true],
  [3, {}, ['r0'], false],
  [3, { w: 'one' }, ['r0'], true],
  [3, { w: 'all' }, ['r0', 'r1'], false],
  [3, { conflict: 'atomic' }, ['r0', 'r1'], true],
  [3, { conflict: 'atomic' }, ['r0'], false],
  [5, {}, ['r0', 'f'], true],
]

test.for(SPLITS)(
  'a change says whether the other writer goes on: %i nodes, %j, %j cut off',
  async ([nodes, bucket, roles, goesOn]) => {
    const scenario = await Scenario.begin({ nodes, bucket: { conflict: 'lww', ...bucket } })
    const { cluster } = scenario
    const cutOff = roles.map((role) => scenario[role])
    const reached = nodeOf(cluster.hosts.find((host) => !cutOff.includes(host)))
    const change = async (): Promise<boolean | string> => {
      const outcome = await cluster.time.runToCompletion(reached.putBucket(BUCKET, { standby: !bucket.standby }))
      return outcome.type === 'ok' ? outcome.hasOtherWriter === true : outcome.type
    }
    const writer = bucket.standby ? ({ mirrorEpoch: 1, w: 'quorum', sloppy: false } as const) : {}
    const writes = async (): Promise<boolean> => (await scenario.put(scenario.r0, 'v', writer)).type === 'stored'
    await scenario.cutOff(...cutOff)
    expect([await change(), await change(), await writes()]).toEqual([goesOn, goesOn, goesOn])
    await scenario.reunite()
    expect([await change(), await writes()]).toEqual([false, false])
  },
)

test('a change counts the members that have not answered, although they still seem reachable', async () => {
  const { r0, r1, r2, cluster } = await Scenario.begin({ nodes: 3, bucket: { standby: true } })
  for (const host of [r1, r2]) cluster.network.cut(r0.name, host.name)
  const outcome = await cluster.time.runToCompletion(nodeOf(r0).putBucket(BUCKET, { standby: false }))
  expect(outcome).toMatchObject({ type: 'ok', settings: { standby: false }, hasOtherWriter: true })
})

test('a change counts the lower w that an absent member still has', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { w: 'one' } })
  const { r0, r1, cluster } = scenario
  await scenario.cutOff(r0)
  await cluster.time.runToCompletion(nodeOf(r1).putBucket(BUCKET, { w: 'quorum' }))
  const outcome = await cluster.time.runToCompletion(nodeOf(r1).putBucket(BUCKET, { standby: true }))
  expect(outcome).toMatchObject({ hasOtherWriter: true })
  expect(await scenario.put(r0, 'v')).toMatchObject({ type: 'stored' })
})

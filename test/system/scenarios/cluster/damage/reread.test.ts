// A member with peers starts in spite of read errors. Once they have passed, its next start recovers the keys of which
// it had the only copy, and none that were deleted meanwhile.

import { expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { versionsIn } from '../../../../../src/simulator/evidence/stored-values.ts'
import { DamagedCluster } from './damaged-cluster.ts'
import { BUCKET, configure, KEY, nodeOf, Scenario } from '../scenario.ts'

/** The keys have the first host as a replica, and the value `old`. */
async function filled(settings: Partial<BucketSettings>): Promise<[DamagedCluster, string, string, string]> {
  const cluster = await DamagedCluster.begin(3, settings)
  const isOwn = (key: string): boolean =>
    nodeOf(cluster.first).status.place(BUCKET, key).preferenceList.includes('node-0')
  const [a, b, c] = Array.from({ length: 40 }, (_, at) => `key-${at}`).filter(isOwn)
  for (const key of [a, b, c]) await cluster.put(key!, 'old')
  await cluster.pass(2000)
  return [cluster, a!, b!, c!]
}

async function startUnreadable(cluster: DamagedCluster, hosts: readonly Host[], files = /./): Promise<void> {
  for (const { disk } of hosts) disk.failReadsOf((name) => files.test(name))
  await cluster.tryRestart(...hosts)
  for (const { disk } of hosts) disk.failReadsOf(() => false)
}

function expectWhole(cluster: DamagedCluster): void {
  for (const host of cluster.hosts) {
    expect(nodeOf(host).status.cluster().losses).toBeUndefined()
    expect(host.disk.names().filter((name) => name.startsWith('reread-'))).toEqual([])
  }
}

test.each([{ conflict: 'siblings' }, { conflict: 'lww', values: 'disk' }, { conflict: 'atomic' }] as const)(
  'the only copy returns, and later changes stay: $conflict',
  async (settings) => {
    const [cluster, kept, written, deleted] = await filled({ ...settings, n: 1 })
    await startUnreadable(cluster, [cluster.first])
    expect(await cluster.get(kept)).toBe('value-lost')
    await cluster.put(written, 'new')
    await cluster.put(deleted, 'new')
    await cluster.delete(deleted)
    await cluster.pass(30_000)
    for (let start = 0; start < 2; start++) {
      await cluster.restart(cluster.first)
      expect(await cluster.get(kept)).toBe('old')
      expect(await cluster.get(written)).toBe(settings.conflict === 'siblings' ? 'new,old' : 'new')
      expect(await cluster.get(deleted)).toBe('not-found')
      expectWhole(cluster)
    }
  },
)

test.each(['siblings', 'lww', 'atomic'] as const)('the delete of a hidden key lasts: %s', async (conflict) => {
  const [cluster, key] = await filled({ conflict, n: 1 })
  await startUnreadable(cluster, [cluster.first])
  const outcome = await cluster.delete(key)
  await cluster.restart(cluster.first)
  expect([outcome, await cluster.get(key)]).toEqual(['deleted', 'not-found'])
})

test('the unreadable files replace the outdated records that survived', async () => {
  const [cluster, kept, written, deleted] = await filled({ conflict: 'lww', n: 1 })
  await cluster.restart(cluster.first)
  await cluster.put(written, 'hidden')
  await cluster.delete(deleted)
  await cluster.pass(30_000)
  const [file] = [...cluster.first.disk.image()].find(([, bytes]) => Buffer.from(bytes).includes('hidden'))!
  await startUnreadable(cluster, [cluster.first], new RegExp(file))
  expect(await cluster.get(written)).toBe('old')
  await cluster.restart(cluster.first)
  expect([await cluster.get(kept), await cluster.get(written), await cluster.get(deleted)]).toEqual([
    'old',
    'hidden',
    'not-found',
  ])
  expectWhole(cluster)
})

test('a restart during the rebuild keeps a value that is concurrent with a delete', async () => {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: { antiEntropy: false, readRepair: false } })
  const { cluster, r0, r1 } = scenario
  const context = await scenario.write(r0, 'deleted', { w: 3 })
  await scenario.write(r1, 'concurrent', { w: 3 })
  await scenario.kill(r0)
  r0.disk.failReadsOf(() => true)
  await scenario.restart(r0)
  r0.disk.failReadsOf(() => false)
  await cluster.time.runToCompletion(
    nodeOf(r1).coordinator.delete({ bucket: BUCKET, key: KEY, context, timeoutMs: 4000 }),
  )
  await scenario.until(() => scenario.records(r0) === 1)
  await cluster.time.runToCompletion(r0.node!.lifecycle.stop())
  await scenario.kill(r0)
  await scenario.restart(r0)
  const { storage } = r0.node!.components!
  const values = [...versionsIn(storage)].flatMap(({ version: { content } }) =>
    content ? [Buffer.from(content.bytes).toString()] : [],
  )
  expect(values).toEqual(['concurrent'])
})

test('read errors at several starts lose nothing', async () => {
  const [cluster, kept, written] = await filled({ conflict: 'lww', n: 1, values: 'disk' })
  await startUnreadable(cluster, [cluster.first])
  await cluster.put(written, 'new')
  await startUnreadable(cluster, [cluster.first])
  await startUnreadable(cluster, [cluster.first], /^quarantine/)
  expect(await cluster.get(kept)).toBe('value-lost')
  await cluster.restart(cluster.first)
  expect([await cluster.get(kept), await cluster.get(written)]).toEqual(['old', 'new'])
  expectWhole(cluster)
})

test.each([3, null])('read errors on all members at once lose nothing, with expect=%s', async (members) => {
  const [cluster, key] = await filled({ conflict: 'lww', n: 2 })
  for (const host of cluster.hosts) configure(host, { expect: members })
  await startUnreadable(cluster, cluster.hosts)
  await cluster.restart(...cluster.hosts)
  expect(await cluster.get(key)).toBe('old')
  expectWhole(cluster)
})

test.each([1, 3])('old files bring nothing back once the loss is accepted or repaired: n=%i', async (n) => {
  const [cluster, key] = await filled({ n })
  await startUnreadable(cluster, [cluster.first])
  await cluster.time.runToCompletion(nodeOf(cluster.first).acceptLoss())
  await cluster.delete(key)
  await cluster.pass(30_000)
  await cluster.restart(cluster.first)
  expect(await cluster.get(key)).toBe('not-found')
  expectWhole(cluster)
})

test.each(['unreadable', 'rereading'])(
  'a power cut at any change of the directory in the %s start loses nothing',
  async (phase) => {
    for (let cutAt = 1, wasCut = true; wasCut; cutAt++) {
      const [cluster, key] = await filled({ conflict: 'lww', n: 1, values: 'disk' })
      const { first } = cluster
      if (phase === 'rereading') await startUnreadable(cluster, [first])
      await cluster.stop(first)
      first.disk.failReadsOf(() => phase === 'unreadable')
      let changes = 0
      first.disk.afterOperation = (what) => {
        if (/^(rename|sync-directory)/.test(what) && ++changes === cutAt) cluster.crash(first, 'reset', true)
      }
      await cluster.restart(first)
      wasCut = changes >= cutAt
      first.disk.afterOperation = null
      first.disk.failReadsOf(() => false)
      await cluster.restart(first)
      expect(await cluster.get(key), `change ${cutAt}`).toBe('old')
    }
  },
)

// A delete by prefix under faults: it either removes every acknowledged key, or fails and can be run again.

import { expect, test } from 'vitest'
import { PRESETS } from '../../../../../src/core/membership/bucket-settings.ts'
import { ANONYMOUS } from '../../../../../src/server/service/access-control.ts'
import { KvService } from '../../../../../src/server/service/kv-service.ts'
import { deletePrefixPage, type PrefixRequest } from '../../../../../src/server/service/prefix-deletion.ts'
import type { Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { DamagedCluster } from '../damage/damaged-cluster.ts'
import { BUCKET, configure, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const KEYS = Array.from({ length: 130 }, (_, at) => `k${at}`)

/** Returns the count of each page, followed by the type of the failure if there is one. */
async function pagesOf(
  { time }: SimulatedCluster,
  through: Host,
  options: Partial<PrefixRequest> = {},
  onPage?: (page: { hintsPending: boolean }) => Promise<void>,
) {
  const node = nodeOf(through)
  const deps = { service: new KvService(node), node, redisBuckets: new Set<string>(), monotonic: () => time.now }
  const pages: (number | string)[] = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const request: PrefixRequest = { principal: ANONYMOUS, bucket: BUCKET, prefix: 'k', cursor, ...options }
    const page = await time.runToCompletion(deletePrefixPage(deps, request))
    if (page.type !== 'deleted') return [...pages, page.type]
    pages.push(page.deleted)
    await onPage?.(page)
    cursor = page.cursor
  }
  return pages
}

async function leaseRead({ cluster }: Scenario, through: Host, key: string) {
  const options = { bucket: BUCKET, key, timeoutMs: 2000, leaseMs: 30_000 }
  const outcome = await cluster.time.runToCompletion(nodeOf(through).coordinator.leaseRead(options))
  if (!('lease' in outcome)) throw new Error(`the lease read failed with ${outcome.type}`)
  return outcome.lease
}

function begin(bucket: ScenarioOptions['bucket'] = {}): Promise<Scenario> {
  return Scenario.begin({ nodes: 3, bucket, repairOptions: { handoff: false, antiEntropy: false } })
}

test.each([{}, PRESETS.locks, PRESETS.cache])('with %j, one member may be away, but not two', async (bucket) => {
  const s = await begin(bucket)
  await s.cutOff(s.r0)
  await s.write(s.r1, 'missed by r0')
  expect(await pagesOf(s.cluster, s.r0, { r: 1, w: 1 })).toEqual(['quorum-not-met'])
  await s.reunite()
  await s.kill(s.r2)
  expect(await pagesOf(s.cluster, s.r0)).toEqual([1])
  expect([await s.shows(s.r0), await s.shows(s.r1)]).toEqual([null, null])
})

test.each([false, true])('a write with w=1 is not missed (w raised since: %s)', async (isRaised) => {
  const s = await begin({ r: 1, w: 1 })
  await s.cutOff(s.r2)
  await s.write(s.r2, 'only copy')
  if (isRaised) await s.cluster.time.runToCompletion(nodeOf(s.r0).putBucket(BUCKET, { r: 'quorum', w: 'quorum' }))
  expect(await pagesOf(s.cluster, s.r0)).toEqual(['quorum-not-met'])
  await s.reunite()
  expect([await pagesOf(s.cluster, s.r0), await s.shows(s.r2)]).toEqual([[1], null])
})

test('a key that only one replica of a cache holds is counted and deleted', async () => {
  const s = await begin(PRESETS.cache)
  await s.cutOff(s.r2)
  await s.write(s.r2, 'only copy', { w: 1 })
  await s.reunite()
  expect(await pagesOf(s.cluster, s.r0, { isDryRun: true })).toEqual([1])
  expect([await pagesOf(s.cluster, s.r0), await s.shows(s.r2)]).toEqual([[1], null])
})

test.each([0, 60])(
  'a cache with a stale window of %i s loses its negative entries, which are not counted',
  async (staleWhileRevalidateSeconds) => {
    const s = await begin({ ...PRESETS.cache, negativeTtlSeconds: 600, staleWhileRevalidateSeconds })
    await s.cutOff(s.r0)
    for (const key of ['k1', 'k2', 'other']) {
      const { granted } = await leaseRead(s, s.r1, key)
      await s.cluster.time.runToCompletion(
        nodeOf(s.r1).coordinator.delete({ bucket: BUCKET, key, timeoutMs: 2000, lease: granted! }),
      )
    }
    await s.reunite()
    await s.write(s.r0, 'v', {}, 'k3')
    expect(await pagesOf(s.cluster, s.r0, { isDryRun: true })).toEqual([1])
    expect(await leaseRead(s, s.r1, 'k1')).toEqual({ isNegative: true })
    expect((await pagesOf(s.cluster, s.r0, { limit: 1 })).filter((count) => count !== 0)).toEqual([1])
    expect(await leaseRead(s, s.r1, 'k1')).toHaveProperty('granted')
    expect(await leaseRead(s, s.r2, 'k2')).toHaveProperty('granted')
    expect(await leaseRead(s, s.r1, 'other')).toEqual({ isNegative: true })
    // Tombstones are not deleted again, so they fill no page.
    expect(await pagesOf(s.cluster, s.r0, { limit: 1 })).toEqual([0])
  },
)

test('the refresh of a stale value loses its lease', async () => {
  const s = await begin({ ...PRESETS.cache, staleWhileRevalidateSeconds: 60 })
  await s.write(s.r0, 'old', { ttlMs: 100 }, 'k1')
  await s.cluster.time.runFor(200)
  const { granted } = await leaseRead(s, s.r1, 'k1')
  expect(await pagesOf(s.cluster, s.r0)).toEqual([1])
  expect(await s.put(s.r1, 'computed before', { lease: granted! }, 'k1')).toMatchObject({ type: 'lease-lost' })
})

test('with n=1 it stops at a member that is down, and a second run deletes the rest', async () => {
  const s = await begin()
  await s.cluster.time.runToCompletion(nodeOf(s.r0).putBucket('single', { n: 1 }))
  for (const key of KEYS) await s.write(s.r0, 'v', { bucket: 'single' }, key)
  await s.kill(s.r2)
  const first = await pagesOf(s.cluster, s.r0, { bucket: 'single' })
  expect(first.pop()).toBe('quorum-not-met')
  await s.restart(s.r2)
  expect(await pagesOf(s.cluster, s.r0, { bucket: 'single' })).toEqual([KEYS.length - Number(first[0] ?? 0)])
})

test('a replica that may have lost writes in a crash does not count', async () => {
  const s = await begin({ durability: 'memory' })
  await s.cutOff(s.r0)
  await s.write(s.r1, 'on r1 and r2')
  await s.kill(s.r1, s.r2)
  s.cluster.network.healAll()
  await s.restart(s.r1)
  expect(await pagesOf(s.cluster, s.r0)).toEqual(['quorum-not-met'])
})

test('a member that has just fallen silent does not stop it', async () => {
  for (const bucket of [{}, PRESETS.locks, PRESETS.cache]) {
    const s = await begin(bucket)
    await s.write(s.r0, 'v')
    for (const { name } of [s.r0, s.r2]) s.cluster.network.cut(s.r1.name, name)
    expect((await pagesOf(s.cluster, s.r0)).filter((page) => page !== 0)).toEqual([1])
  }
})

test('a page that runs out of time ends early', async () => {
  const s = await begin()
  for (const key of KEYS) await s.write(s.r0, 'v', { w: 'all' }, key)
  for (const host of s.cluster.hosts) configure(host, { dev: true })
  await s.kill(...s.cluster.hosts)
  await s.restart(...s.cluster.hosts)
  for (const host of s.cluster.hosts) nodeOf(host).devLinks!({ cut: [], delayMs: 50, dropRate: 0 })
  const { time } = s.cluster
  const startedAt = time.now
  await pagesOf(s.cluster, s.r0, { isDryRun: true })
  // A batch takes two round trips of 100 ms, which is more than half of what the listing leaves.
  const timeoutMs = Math.ceil(time.now - startedAt) + 380
  expect(await pagesOf(s.cluster, s.r0, { timeoutMs })).toEqual([128, 2])
})

const beginWithHints = (nodes = 3) => Scenario.begin({ nodes, repairOptions: { handoff: true, antiEntropy: false } })

/** Returns `hintsPending` of each page. */
async function hintsOfPages(s: Scenario, options: Partial<PrefixRequest>, afterPage = async () => {}) {
  const flags: boolean[] = []
  await pagesOf(s.cluster, s.r0, options, ({ hintsPending }) => {
    flags.push(hintsPending)
    return afterPage()
  })
  return flags
}

test('it waits for the hints of a member that has returned, and deletes their keys too', async () => {
  const s = await beginWithHints()
  await s.cluster.time.runToCompletion(nodeOf(s.r0).putBucket('single', { n: 1 }))
  for (const host of s.cluster.hosts) configure(host, { dev: true })
  await s.kill(...s.cluster.hosts)
  await s.restart(...s.cluster.hosts)
  const setHandoff = (handoff: boolean) => {
    for (const host of s.cluster.hosts) nodeOf(host).devRepair!.set({ handoff, antiEntropy: false })
  }
  setHandoff(false)
  await s.cutOff(s.r2)
  for (const key of KEYS) await s.write(s.r0, 'v', { bucket: 'single' }, key)
  await s.reunite()
  expect(await hintsOfPages(s, { bucket: 'single', isDryRun: true })).toEqual([true])
  expect(await hintsOfPages(s, { bucket: 'another' })).toEqual([false])
  setHandoff(true)
  expect(await pagesOf(s.cluster, s.r0, { bucket: 'single' })).toEqual([KEYS.length])
})

test('the last page reports the hints that were delivered after the first', async () => {
  const s = await beginWithHints(4)
  await s.cutOff(s.r2)
  for (const key of KEYS) await s.write(s.r1, 'v', {}, key)
  const deliver = async () => {
    await s.reunite()
    expect(await s.cluster.time.runToCompletion(nodeOf(s.r0).status.awaitHints(BUCKET, 60_000))).toBe('none')
  }
  expect(await hintsOfPages(s, { limit: 100 }, deliver)).toEqual([false, true])
})

test('it does not report the hints for an absent member if the cluster has no fallbacks', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  await s.kill(s.r2)
  await s.write(s.r0, 'v', {}, KEYS[0])
  await s.until(() => s.hints(s.r0) > 0)
  expect(await hintsOfPages(s, {})).toEqual([false])
  await s.restart(s.r2)
  await s.untilNoHints()
  expect(await s.shows(s.r2, { r: 'all' }, KEYS[0])).toBeNull()
})

test('it does not report the hints of its own deletes', async () => {
  const s = await beginWithHints(4)
  for (const key of KEYS) await s.write(s.r0, 'v', { w: 'all' }, key)
  await s.cutOff(s.r2)
  expect(await hintsOfPages(s, { limit: 100 })).toEqual([false, false])
  expect(nodeOf(s.r0).status.hints().hints).toBeGreaterThan(0)
})

test('it works on full nodes', async () => {
  const s = await begin()
  await s.write(s.r0, 'v'.repeat(5000), { w: 'all' })
  await s.fill(s.r0, s.r1, s.r2)
  expect((await s.put(s.r0, 'v', {}, 'other')).type).toBe('storage-full')
  expect(await pagesOf(s.cluster, s.r0)).toEqual([1])
})

test('it fails while keys may be in damaged files', async () => {
  const cluster = await DamagedCluster.begin(2, { n: 1 })
  const node = () => nodeOf(cluster.first)
  const [lost, later] = KEYS.filter((key) => node().status.place(BUCKET, key).preferenceList[0] === 'node-0')
  await cluster.put(lost!, 'the only copy')
  await cluster.put(later!, 'later')
  await cluster.corrupt('the only copy')
  await cluster.restart(cluster.first)
  expect(await pagesOf(cluster, cluster.first)).toEqual(['keys-lost'])
  await cluster.time.runToCompletion(node().acceptLoss())
  expect(await pagesOf(cluster, cluster.first)).toEqual([1])
})

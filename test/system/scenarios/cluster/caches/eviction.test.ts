// Buckets with eviction: they stay within their budget, take nothing from other buckets, and show a miss instead of an
// older value (G18), whichever way the older value travels.

import { describe, expect, test } from 'vitest'
import { type BucketSettings, PRESETS } from '../../../../../src/core/membership/bucket-settings.ts'
import { invariant } from '../../../../../src/errors.ts'
import type { CacheBucket } from '../../../../../src/dynamo/replica/eviction/cache-bucket.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { KEY, MIB, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const BUDGET = 40_000
const VALUE = 'v'.repeat(350)
/** About this many keys with `VALUE` fit in `BUDGET`. */
const FITTING = 100
const HOUR_MS = 3_600_000

function begin(bucket: Partial<BucketSettings> = {}, options: ScenarioOptions = {}): Promise<Scenario> {
  const settings = { ...PRESETS.cache, r: 'quorum', durability: 'durable', maxBytes: BUDGET, ...bucket } as const
  return Scenario.begin({ nodes: 3, ...options, bucket: settings })
}

function cacheAt(host: Host): CacheBucket {
  const [cache] = host.node?.components?.replica.evictor.buckets ?? []
  invariant(cache !== undefined, `${host.name} has a bucket with eviction`)
  return cache
}

function evictAll(...hosts: readonly Host[]): void {
  for (const host of hosts) while (cacheAt(host).evict());
}

const keysOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`)

async function writeAll(
  scenario: Scenario,
  keys: readonly string[],
  options: Parameters<Scenario['write']>[2] = {},
): Promise<void> {
  const { serving } = scenario.cluster
  for (const [i, key] of keys.entries()) await scenario.write(serving[i % serving.length] as Host, VALUE, options, key)
}

async function countFound(
  scenario: Scenario,
  through: Host,
  keys: readonly string[],
  options: Parameters<Scenario['get']>[1] = {},
): Promise<number> {
  let found = 0
  for (const key of keys) if (await scenario.shows(through, options, key)) found++
  return found
}

test.each([
  [0, ['live']],
  [3600, ['expired', 'live']],
])('with %i stale seconds, a salvage listing has the keys that only one replica can serve', async (seconds, keys) => {
  const s = await begin({ r: 1, staleWhileRevalidateSeconds: seconds })
  const { time } = s.cluster
  await writeAll(s, ['live', 'deleted'])
  await writeAll(s, ['expired'], { ttlMs: 100 })
  await s.delete(s.r0, 'deleted')
  await time.runFor(500)
  evictAll(s.r0, s.r1)
  const options = { bucket: 'kitchen', prefix: '', limit: 10, cursor: null, timeoutMs: 4000, salvage: true }
  const page = await time.runToCompletion(nodeOf(s.r0).coordinator.list(options))
  expect(page.type === 'page' && page.keys.toSorted()).toEqual(keys)
})

describe('the budget', () => {
  const expectWithinBudget = (hosts: readonly Host[]): void => {
    for (const host of hosts) {
      const storage = host.node?.components?.storage
      expect((storage?.memtable.totalBytes ?? NaN) + (storage?.hints.bytes ?? NaN)).toBeLessThanOrEqual(BUDGET)
      expect(cacheAt(host).bytes).toBeGreaterThan(0.85 * BUDGET)
    }
  }

  test('holds under five times its size, with a replica down and after it returns, and then repair falls silent', async () => {
    const scenario = await begin({ durability: 'memory' })
    const { r0, r1, r2, cluster } = scenario
    await writeAll(scenario, keysOf('a', 5 * FITTING))
    expectWithinBudget([r0, r1, r2])
    await scenario.kill(r2)
    for (const key of keysOf('gone', 2 * FITTING)) expect((await scenario.delete(r0, key)).type).toBe('deleted')
    await writeAll(scenario, keysOf('b', 5 * FITTING))
    expectWithinBudget([r0, r1])
    await scenario.restart(r2)
    await cluster.time.runFor(10_000)
    expectWithinBudget([r0, r1, r2])
    expect(await countFound(scenario, r2, keysOf('b', 5 * FITTING).slice(-FITTING / 2), { r: 1 })).toBe(FITTING / 2)

    // From here on the replicas hold different keys.
    for (let i = 0; i < FITTING / 2; i++) cacheAt(r0).evict()
    const repairs = (): unknown =>
      cluster.hosts.map((host) => [
        scenario.records(host),
        scenario.hints(host),
        host.node?.components?.links.counters.sent.get('request.exchange')?.frames,
      ])
    const before = repairs()
    await cluster.time.runFor(20_000)
    expect(repairs()).toEqual(before)
  })

  test('by default is what other buckets leave, and a growing durable bucket loses nothing', async () => {
    const scenario = await begin({ maxBytes: null }, { limits: { bytesMax: BUDGET } })
    const { r0 } = scenario
    await scenario.cluster.time.runToCompletion(nodeOf(r0).putBucket('orders', { values: 'memory' }))
    await writeAll(scenario, keysOf('a', 5 * FITTING))
    expect(scenario.records(r0)).toBeGreaterThan(0.85 * FITTING)
    const orders = keysOf('order', 0.8 * FITTING)
    await writeAll(scenario, orders, { bucket: 'orders' })
    await writeAll(scenario, keysOf('b', 5 * FITTING))
    expect(scenario.records(r0)).toBeLessThan(0.2 * FITTING)
    expect(await countFound(scenario, r0, orders, { bucket: 'orders', r: 3 })).toBe(orders.length)
  })

  test('does not give way to values that can move to disk', async () => {
    const scenario = await begin({ maxBytes: null }, { limits: { bytesMax: BUDGET, valueFileBytesMin: BUDGET / 10 } })
    const cached = keysOf('a', FITTING / 4)
    await writeAll(scenario, cached)
    await writeAll(scenario, keysOf('order', 1.5 * FITTING), { bucket: 'orders' })
    expect(await countFound(scenario, scenario.r0, cached, {})).toBe(cached.length)
  })

  test('is met without writes after it was lowered, also after a restart', async () => {
    const scenario = await begin()
    const { r0, cluster } = scenario
    await writeAll(scenario, keysOf('a', FITTING))
    await scenario.kill(r0)
    await scenario.restart(r0)
    await cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { maxBytes: BUDGET / 10 }))
    await scenario.until(() => cluster.hosts.every((host) => cacheAt(host).bytes <= BUDGET / 10))
    expect(scenario.records(r0)).toBeGreaterThan(0.08 * FITTING)
  })
})

test('writes that outrun the disk are slowed down instead of piling up', async () => {
  const scenario = await begin({ durability: 'memory', maxBytes: 4 * MIB, n: 1, r: 1, w: 1 })
  const { r0 } = scenario
  const [primary = ''] = nodeOf(r0).status.place('kitchen', KEY).preferenceList
  const host = scenario.cluster.host(primary)
  host.disk.faults = { ...host.disk.faults, meanMs: 200 }
  const value = 'v'.repeat(MIB)
  for (let i = 0; i < 20; i++) {
    await scenario.write(host, value, { timeoutMs: 60_000 })
    expect(host.node?.components?.storage.status.stats.pendingBytes).toBeLessThan(10 * MIB)
  }
})

describe('the choice of keys', () => {
  test('keys that are read through one replica survive a scan on all of them', async () => {
    const scenario = await begin({ r: 1 }, { repairOptions: { readAllRate: 0 } })
    const popular = keysOf('popular', FITTING / 2)
    await writeAll(scenario, popular)
    await countFound(scenario, scenario.r0, popular)
    await writeAll(scenario, keysOf('scan', 5 * FITTING))
    expect(await countFound(scenario, scenario.r1, popular, { r: 3 })).toBe(popular.length)
  })

  test('an expired value stays for the stale window, unless memory is needed', async () => {
    const scenario = await begin({ staleWhileRevalidateSeconds: 30 })
    const { r0, cluster } = scenario
    const [oldest, expiring] = [keysOf('oldest', 0.4 * FITTING), keysOf('expiring', 0.5 * FITTING)]
    await writeAll(scenario, oldest)
    await writeAll(scenario, expiring, { ttlMs: 1000 })
    await cluster.time.runFor(20_000)
    const { bytes } = cacheAt(r0)
    expect(await countFound(scenario, r0, expiring.slice(0, 5))).toBe(0)
    expect([scenario.records(r0), cacheAt(r0).bytes]).toEqual([oldest.length + expiring.length, bytes])
    await writeAll(scenario, keysOf('new', 0.4 * FITTING))
    expect(cacheAt(r0).removals.evicted).toBe(0)
    expect(cacheAt(r0).removals.expired).toBeGreaterThan(0)
    await scenario.until(() => scenario.records(r0) === 0.8 * FITTING)
  })

  test('a delete of a missing key leaves a tombstone for a minute, and needs no other replica to remove it', async () => {
    const scenario = await begin()
    const { r0, r2, cluster } = scenario
    await scenario.kill(r2)
    await scenario.delete(r0)
    await cluster.time.runFor(60_000)
    expect(scenario.records(r0)).toBe(1)
    await scenario.until(() => scenario.records(r0) === 0)
  })
})

describe.each(['overwritten', 'deleted'])('a value that was %s while a replica was down', (change) => {
  /** Only `r2` holds the old value, and the others have evicted what replaced it. */
  async function withOldValue(antiEntropy: boolean): Promise<Scenario> {
    const scenario = await begin({}, { repairOptions: { antiEntropy, handoff: false } })
    const { r0, r1, r2 } = scenario
    await scenario.write(r0, 'old', { w: 3 })
    await scenario.kill(r2)
    await (change === 'deleted' ? scenario.delete(r0) : scenario.write(r0, 'new'))
    evictAll(r0, r1)
    return scenario
  }

  test('is a miss for strict reads, also after the others have restarted', async () => {
    const scenario = await withOldValue(false)
    const { r0, r1, r2 } = scenario
    await scenario.restart(r2)
    expect(await scenario.shows(r2, { r: 1 })).toEqual(['old'])
    expect(await scenario.get(r2)).toMatchObject({ type: 'not-found', receipt: { guarantee: 'strict' } })
    await scenario.write(r0, 'syncs the log', { w: 3 }, 'other')
    await scenario.kill(r0, r1)
    await scenario.restart(r0, r1)
    for (const host of [r0, r1, r2]) expect(await scenario.shows(host, { r: 3 })).toBeNull()
  })

  test('is dropped by anti-entropy', async () => {
    const scenario = await withOldValue(true)
    await scenario.restart(scenario.r2)
    await scenario.until(() => scenario.records(scenario.r2) === 0)
    expect(await scenario.shows(scenario.r2, { r: 1 })).toBeNull()
  })

  test('is not copied to a replica that lost its disk', async () => {
    const scenario = await withOldValue(true)
    const { r0, r1, r2 } = scenario
    await scenario.kill(r0)
    r0.disk.wipe()
    await scenario.cutOff(r1)
    await scenario.restartAlone(r2)
    scenario.cluster.start(r0)
    await scenario.reunite()
    await scenario.untilFull(r0)
    await scenario.kill(r1)
    expect(await scenario.shows(r0)).toBeNull()
  })
})

test('a replica that missed evicted writes keeps the keys that the others still hold', async () => {
  const scenario = await begin({}, { partitions: 1, repairOptions: { handoff: false } })
  const { r0, r2 } = scenario
  const popular = keysOf('popular', FITTING / 2)
  await writeAll(scenario, popular)
  await countFound(scenario, r0, popular, { r: 3 })
  await scenario.cutOff(r2)
  for (const key of keysOf('scan', 3 * FITTING)) await scenario.write(r0, VALUE, {}, key)
  await scenario.reunite()
  await scenario.until(() => cacheAt(r2).marks.of(3) !== null)
  await scenario.cluster.time.runFor(5000)
  expect(await countFound(scenario, r2, popular, { r: 1 })).toBe(popular.length)
})

test('a late hint does not take the place of an evicted value', async () => {
  const scenario = await begin({}, { repairOptions: { antiEntropy: false } })
  const { r0, r1, r2, cluster } = scenario
  await scenario.cutOff(r0)
  await scenario.write(r0, 'old', { w: 1 })
  await scenario.write(r1, 'new')
  evictAll(r1, r2)
  await scenario.until(() => scenario.hints(r0) === 2)
  await scenario.reunite()
  await scenario.until(() => scenario.hints(r0) === 0)
  await cluster.time.runFor(1000)
  expect([scenario.records(r1), scenario.records(r2)]).toEqual([0, 0])
})

test('a read with the context of an evicted value is a miss, even if no reachable replica has seen it', async () => {
  const scenario = await begin()
  const { r0, r1, r2 } = scenario
  const context = await scenario.write(r0, 'v', { w: 3 })
  evictAll(r0, r1, r2)
  expect(await scenario.shows(r1, { context })).toBeNull()
  await scenario.cutOff(r0)
  const unseen = await scenario.write(r0, 'w', { w: 1 })
  expect(await scenario.shows(r1, { context: unseen })).toBeNull()
})

describe('a fresh write is not mistaken for evicted data', () => {
  test('when its coordinator has a slow clock', async () => {
    const clockOf = (host: string) => ({ offsetMs: host === 'node-0' ? -200 : 200, drift: 0 })
    const scenario = await begin({}, { partitions: 1, clockOf })
    const { cluster } = scenario
    const [slow, fast] = cluster.hosts as [Host, Host]
    for (let i = 0; i < 5; i++) {
      await scenario.write(fast, 'evicted', { w: 3 }, 'other')
      evictAll(...cluster.hosts)
      await scenario.write(slow, `v${i}`)
      expect(await scenario.shows(fast, { r: 3 })).toEqual([`v${i}`])
    }
  })

  test.each([undefined, 'latest'] as const)(
    'after the clocks have stepped back, with the context %s',
    async (context) => {
      const scenario = await begin({}, { partitions: 1 })
      const { r0, r1, r2 } = scenario
      await scenario.stepClocks(HOUR_MS)
      // Each replica gets a mark of its own in the future.
      for (const host of [r0, r1, r2]) {
        await scenario.write(r0, 'evicted', { w: 3 }, `evicted at ${host.name}`)
        evictAll(host)
      }
      await scenario.stepClocks(-HOUR_MS)
      await scenario.write(r0, 'fresh', context && { context }, KEY)
      expect(await scenario.shows(r0)).toEqual(['fresh'])
    },
  )
})

test('a deleted bucket takes its eviction marks with it', async () => {
  const scenario = await begin()
  const { r0, cluster } = scenario
  await writeAll(scenario, keysOf('a', 2 * FITTING))
  const marks = (): string[] | undefined => r0.node?.components?.storage.catalogNames('evicted/')
  expect(marks()).toHaveLength(1)
  await cluster.time.runToCompletion(nodeOf(r0).deleteBucket('kitchen'))
  await scenario.until(() => scenario.records(r0) === 0 && marks()?.length === 0)
})

// Whatever writes to a small disk leaves its reserve, so that the node can restart, remove data and catch up.

import { describe, expect, test } from 'vitest'
import { ALL_BUCKETS } from '../../../../../src/core/findings.ts'
import { encodeHash } from '../../../../../src/extensions/key-commands/model/collections.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../../../../../src/simulator/machines/simulated-disk.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { update, valueOf } from '../data-types/data-type-helpers.ts'
import { nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'
import { IS_RELEASE } from '../../../../suites.ts'

const DISK_BYTES = 1 << 20
const VALUE = 'v'.repeat(10_000)
const KEYS = Array.from({ length: 120 }, (_, i) => `k${i}`)
const LIMITS = { partBytes: 64 << 10, syncBytesMax: 32 << 10, handoffBytesMax: 64 << 10 }

const storageOf = (host: Host) => host.node!.components!.storage

function resize(host: Host, capacityBytes = DISK_BYTES): void {
  host.disk.faults = { ...NO_DISK_FAULTS, capacityBytes }
}

/** `r0` has the small disk. */
async function begin(bucket: ScenarioOptions['bucket'], partitions = 32): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes: 3, partitions, bucket, limits: LIMITS })
  resize(scenario.r0)
  await scenario.cluster.time.runFor(2000)
  return scenario
}

async function untilWarned({ cluster, r1 }: Scenario, expected: RegExp): Promise<void> {
  const warnings = async () =>
    (await cluster.time.runToCompletion(nodeOf(r1).status.pollCluster(ALL_BUCKETS))).warnings.join(' ')
  for (let second = 0; second < 30 && !expected.test(await warnings()); second++) await cluster.time.runFor(1000)
  expect(await warnings()).toMatch(expected)
}

if (IS_RELEASE)
  describe('a replica with too small a disk', () => {
    test.each([
      ['deletes', { conflict: 'lww', values: 'disk' }, 32],
      ['deletes', { conflict: 'siblings' }, 8],
      ['deletes', { conflict: 'atomic' }, 32],
      ['deletes', { conflict: 'map' }, 32],
      ['deletes', { conflict: 'lww', eviction: true }, 32],
      ['deletes that it missed', { conflict: 'lww' }, 32],
      ['expiry', { conflict: 'lww', values: 'disk' }, 32],
      ['a clear', { conflict: 'siblings', values: 'disk' }, 32],
    ] as const)('restarts, and catches up after %s in %j', async (remedy, bucket, partitions) => {
      const scenario = await begin(bucket, partitions)
      const { r0, r1, cluster } = scenario
      const isRemoved = (key: string): boolean => !key.endsWith('9')
      for (const [at, key] of KEYS.entries()) {
        const through = cluster.hosts[at % 3]!
        const options = remedy === 'expiry' && isRemoved(key) ? { ttlMs: 20_000 } : {}
        if (bucket.conflict === 'map') await update(scenario, through, { key, set: [['f', `"${VALUE}"`]] })
        else await scenario.write(through, VALUE, options, key)
      }
      await untilWarned(scenario, new RegExp(`${r0.name} has no disk space`))
      const guarantee = bucket.conflict === 'atomic' ? 'linearizable' : 'strict'
      for (const key of KEYS.slice(-20))
        expect(await scenario.get(r0, { r: 2 }, key)).toMatchObject({ type: 'found', receipt: { guarantee } })
      await scenario.kill(r0)
      const isMissed = remedy === 'deletes that it missed'
      if (!isMissed) await scenario.restart(r0)
      if (remedy === 'a clear') await cluster.time.runToCompletion(nodeOf(r0).clearBucket(BUCKET))
      else if (remedy !== 'expiry')
        for (const key of KEYS.filter(isRemoved))
          expect(await scenario.delete(isMissed ? r1 : r0, key)).toMatchObject({ type: 'deleted' })
      if (isMissed) {
        for (const { node } of cluster.serving) node!.components!.storage.hints.dropTarget(r0.name)
        await scenario.restart(r0)
      }
      await scenario.until(() => !storageOf(r0).space.isFull && r0.disk.usedBytes < DISK_BYTES / 2)
      await untilWarned(scenario, /^$/)
      await scenario.until(() => scenario.records(r0) === scenario.records(r1))
      expect(r0.disk.counters.full).toBe(0)
    })

    test('keeps room to rewrite its hints while a member is down', async () => {
      const scenario = await begin({ conflict: 'lww' })
      const { r0, r2 } = scenario
      await scenario.kill(r2)
      for (const key of KEYS) await scenario.write(r0, VALUE, { w: 1 }, key)
      for (const key of KEYS) expect(await scenario.delete(r0, key)).toMatchObject({ type: 'deleted' })
      await scenario.until(() => !storageOf(r0).space.isFull && r0.disk.usedBytes < DISK_BYTES / 2)
      expect(r0.disk.counters.full).toBe(0)
    })

    test.each(IS_RELEASE ? [500, 510, 514, 515, 517, 520] : [515])(
      'is not filled by %i tombstones that are larger than their values',
      async (length) => {
        const scenario = await begin({ conflict: 'lww' })
        const { r0, r1, r2, cluster } = scenario
        resize(r0, DISK_BYTES / 16)
        await cluster.time.runFor(2000)
        const keys = Array.from({ length }, (_, i) => `k${i}`.padEnd(100, '-'))
        for (const key of keys) await scenario.write(r1, 'v', {}, key)
        expect(storageOf(r0).space.isFull).toBe(true)
        for (const key of keys) await scenario.delete(r2, key)
        await scenario.until(() => !storageOf(r0).space.isFull && scenario.records(r0) === 0)
        expect(r0.disk.counters.full).toBe(0)
      },
    )

    test('refuses a value that is larger than its free space', async () => {
      const scenario = await begin({ conflict: 'lww' })
      const { r0, r1 } = scenario
      await scenario.write(r1, 'v'.repeat(DISK_BYTES))
      await untilWarned(scenario, /has no disk space/)
      await scenario.write(r1, 'small', { w: 'all' }, 'other')
      expect(r0.disk.counters.full).toBe(0)
    })

    test.each(['membership change', 'rebuild'])('says that a %s cannot finish, and ends it later', async (change) => {
      const scenario = await Scenario.begin({ nodes: 3, partitions: 32, limits: LIMITS })
      const { r0, r1, cluster } = scenario
      for (const key of KEYS) await scenario.write(r1, VALUE, {}, key)
      if (change === 'rebuild') await scenario.kill(r0)
      const small = change === 'rebuild' ? r0 : cluster.add()
      small.disk.wipe()
      resize(small, DISK_BYTES / 2)
      cluster.start(small)
      await untilWarned(scenario, new RegExp(`${small.name} has no disk space .* ${change} cannot finish`))
      expect((await cluster.time.runToCompletion(nodeOf(r1).status.transfers())).warnings).toHaveLength(1)
      for (const key of KEYS.slice(10)) await scenario.delete(r1, key)
      await scenario.untilFull(small)
      await scenario.until(() => !cluster.isChanging)
      await untilWarned(scenario, /^$/)
      expect(small.disk.counters.full).toBe(0)
    })

    test.each([
      ['memory', 'disk'],
      ['disk', 'memory'],
    ] as const)('moves values from %s to %s only as far as they fit, and says so', async (from, to) => {
      const scenario = await begin({ conflict: 'lww', values: from })
      const { r0, r1, cluster } = scenario
      for (const key of KEYS.slice(0, 60)) await scenario.write(r1, VALUE, { w: 'all' }, key)
      await cluster.time.runFor(5000)
      resize(r0, 0.75 * DISK_BYTES)
      await cluster.time.runFor(2000)
      await cluster.time.runToCompletion(nodeOf(r1).putBucket(BUCKET, { values: to }))
      // The warning may pause while the node frees files and moves the values that fit.
      await cluster.time.runFor(5000)
      await untilWarned(scenario, new RegExp(`${r0.name} has no disk space to move the values of ${BUCKET} to ${to}`))
      // Even now the disk cannot hold the values twice.
      resize(r0)
      await scenario.until(() => storageOf(r0).status.valueStats.values === (to === 'disk' ? 60 : 0))
      await untilWarned(scenario, /^$/)
      expect(r0.disk.counters.full).toBe(0)
    })
  })

describe('full replicas accept a write that only removes', () => {
  const FIELDS = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => name.repeat(1000))

  test.each(['atomic', 'lww'] as const)('a field of a hash in an %s bucket', async (conflict) => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
    const store = (count: number) =>
      scenario.put(scenario.r0, '', { content: encodeHash(new Map(FIELDS.slice(0, count).map((name) => [name, '']))) })
    await store(6)
    await scenario.fill(...scenario.cluster.hosts)
    expect(await store(5)).toMatchObject({ type: 'stored' })
    expect(await store(6)).toMatchObject({ type: 'storage-full' })
  })

  test('an element of a set', async () => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'set' } })
    const { r0 } = scenario
    await update(scenario, r0, { add: [...FIELDS, 'x'] })
    await scenario.fill(...scenario.cluster.hosts)
    expect(await update(scenario, r0, { remove: ['x'], add: ['y'] })).toMatchObject({ type: 'storage-full' })
    await update(scenario, r0, { remove: ['x'], idempotencyKey: 'once' })
    expect(await valueOf(scenario, r0)).toEqual(FIELDS)
  })

  test("a part of a value's lifetime", async () => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
    await scenario.write(scenario.r0, VALUE)
    await scenario.fill(...scenario.cluster.hosts)
    expect(await scenario.touch(scenario.r0, 60_000)).toMatchObject({ type: 'touched' })
    await scenario.write(scenario.r0, VALUE, { ttlMs: 30_000 })
    expect(await scenario.touch(scenario.r0, null)).toMatchObject({ type: 'storage-full' })
  })
})

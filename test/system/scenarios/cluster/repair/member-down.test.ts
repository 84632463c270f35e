// While a minority of the members is down, expired and deleted values give their memory back.

import { describe, expect, test } from 'vitest'
import type { Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { MIB, nodeOf, Scenario } from '../scenario.ts'

const VALUE = 'v'.repeat(1000)
const KEYS = Array.from({ length: 8 }, (_, i) => `key-${i}`)

const BUCKETS = {
  siblings: { conflict: 'siblings' },
  lww: { conflict: 'lww' },
  'lww without fallbacks': { conflict: 'lww', sloppy: false },
  cache: { conflict: 'lww', eviction: true, durability: 'memory' },
  atomic: { conflict: 'atomic' },
  set: { conflict: 'set' },
  map: { conflict: 'map' },
} as const

function bytesOn({ node }: Host): number {
  const storage = node?.components?.storage
  return storage ? storage.memtable.usageOf(BUCKET).bytes + storage.hints.bytesOf(BUCKET) : 0
}

function bytesIn({ hosts }: SimulatedCluster): number {
  return hosts.reduce((sum, host) => sum + bytesOn(host), 0)
}

/** Stores about 10 kB under each key, through changing nodes. */
async function store(scenario: Scenario, conflict: string, ttlMs: number | null): Promise<void> {
  const { serving, time } = scenario.cluster
  const names = Array.from({ length: 10 }, (_, i) => `${i}${VALUE}`)
  for (const [at, key] of KEYS.entries()) {
    const through = serving[at % serving.length]!
    if (conflict !== 'set' && conflict !== 'map') {
      await scenario.write(through, names.join(), { ttlMs, idempotencyKey: key }, key)
      continue
    }
    const change = conflict === 'set' ? { add: names } : { set: names.map((name, i) => [`${i}`, `"${name}"`] as const) }
    for (const edit of [change, { remove: [conflict === 'set' ? names[0]! : '0'] }]) {
      const asked = { bucket: BUCKET, key, timeoutMs: 4000, remove: [], ttlMs, ...edit }
      expect(await time.runToCompletion(nodeOf(through).coordinator.update(asked))).toMatchObject({ type: 'updated' })
    }
  }
}

describe.each([5, 3])('with one of %i nodes down', (nodes) => {
  test.each(Object.entries(BUCKETS))('expired values of a %s bucket are freed', async (_name, bucket) => {
    const scenario = await Scenario.begin({ nodes, bucket })
    const { cluster, r0 } = scenario
    await scenario.kill(r0)
    await store(scenario, bucket.conflict, 10_000)
    const written = bytesIn(cluster)
    expect(written).toBeGreaterThan(2 * KEYS.length * 9000)
    await scenario.until(() => bytesIn(cluster) < written / 20, 20_000)
    await scenario.restart(r0)
    await scenario.untilNoHints()
    for (const key of KEYS) expect(await scenario.shows(r0, { r: 'all' }, key)).toBeNull()
  })

  test.each(Object.entries(BUCKETS))('deleted values of a %s bucket are freed', async (_name, bucket) => {
    const scenario = await Scenario.begin({ nodes, bucket })
    const { cluster, r0 } = scenario
    await scenario.kill(r0)
    await store(scenario, bucket.conflict, null)
    const written = bytesIn(cluster)
    for (const [at, key] of KEYS.entries())
      expect(await scenario.delete(cluster.serving.at(-(at % 2))!, key)).toMatchObject({ type: 'deleted' })
    await scenario.until(() => bytesIn(cluster) < written / 20, 10_000)
    await scenario.restart(r0)
    await scenario.untilNoHints()
    for (const key of KEYS) expect(await scenario.shows(r0, { r: 'all' }, key)).toBeNull()
  })
})

test('deleted values leave the hints of a cache that are at their limit', async () => {
  const scenario = await Scenario.begin({ bucket: { ...BUCKETS.cache, maxBytes: MIB } })
  const { r0, r1, cluster } = scenario
  const keys = Array.from({ length: 48 }, (_, i) => `key-${i}`)
  await scenario.kill(r0)
  for (const key of keys) await scenario.write(r1, 'v'.repeat(10_300), {}, key)
  // Empty values take the room that a tombstone would need.
  for (const key of keys) await scenario.write(r1, '', {}, `-${key}`)
  for (const key of keys) await scenario.delete(r1, key)
  await scenario.until(() => cluster.hosts.every(({ node }) => (node?.status.hints().bytes ?? 0) < 10_000), 30_000)
})

describe('a hint of a value that has no expiry of its own', () => {
  async function hinted(): Promise<Scenario> {
    const scenario = await Scenario.begin({ bucket: BUCKETS['lww without fallbacks'] })
    await scenario.kill(scenario.r0)
    await scenario.write(scenario.f, VALUE)
    await scenario.until(() => bytesOn(scenario.f) > VALUE.length)
    return scenario
  }

  test.each(['a touch', 'a larger value'])('is freed once %s has expired', async (what) => {
    const scenario = await hinted()
    const { r0, r1, cluster } = scenario
    if (what === 'a touch') await scenario.touch(r1, 25_000)
    else await scenario.write(r1, VALUE + VALUE, { ttlMs: 25_000 })
    await scenario.until(() => bytesIn(cluster) < VALUE.length)
    await scenario.restart(r0)
    await scenario.untilNoHints()
    await scenario.until(() => bytesIn(cluster) === 0)
  })
})

describe('an expiry marker', () => {
  const isMarked = (host: Host) => bytesOn(host) > 0 && bytesOn(host) < VALUE.length

  test('is left by nodes that restart while two of five are down, and is purged once they are back', async () => {
    const scenario = await Scenario.begin({ bucket: { conflict: 'lww' } })
    const { r0, r1, r2, f, cluster } = scenario
    await scenario.kill(r0, r1)
    await scenario.write(r2, VALUE, { ttlMs: 3000 })
    await scenario.kill(r2, f)
    await scenario.restart(r2, f)
    await scenario.until(() => isMarked(r2) && isMarked(f), 10_000)
    await scenario.restart(r0, r1)
    await scenario.until(() => bytesIn(cluster) === 0)
  })

  test.each([0, 1])('yields to an acknowledged touch that it missed, after %i earlier ones', async (earlier) => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
    const { r0, r1, r2 } = scenario
    await scenario.write(r0, VALUE, { ttlMs: earlier ? 60_000 : 5000, w: 'all' })
    if (earlier) expect(await scenario.touch(r0, 5000, { w: 'all' })).toMatchObject({ type: 'touched' })
    await scenario.cutOff(r0)
    expect(await scenario.touch(r0, null, { r: 1, w: 1 })).toMatchObject({ type: 'touched' })
    await scenario.until(() => isMarked(r1) && isMarked(r2), 10_000)
    await scenario.reunite()
    await scenario.until(() => !isMarked(r1) && !isMarked(r2))
    expect(await scenario.shows(r1)).toEqual([VALUE])
  })

  test('of a touch that shortened the expiry beats the longer one', async () => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
    const { r0, r1, r2, cluster } = scenario
    await scenario.write(r0, VALUE, { w: 'all' })
    await scenario.kill(r0)
    await scenario.touch(r1, 1000)
    await scenario.until(() => isMarked(r1) && isMarked(r2), 10_000)
    await scenario.restart(r0)
    await scenario.until(() => bytesIn(cluster) === 0)
  })

  test('is never shown as a value after the clocks step back, and is recorded by a strict read', async () => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
    const { r0, r1, r2 } = scenario
    await scenario.write(r0, VALUE, { ttlMs: 3000, w: 'all' })
    await scenario.kill(r0)
    await scenario.until(() => isMarked(r1) && isMarked(r2), 10_000)
    await scenario.stepClocks(-3_600_000)
    expect(await scenario.get(r1)).toMatchObject({ type: 'not-found', receipt: { guarantee: 'strict' } })
    await scenario.restart(r0)
    expect(await scenario.shows(r0)).toBeNull()
  })

  test('replaces each attempt of an idempotent write', async () => {
    const scenario = await Scenario.begin({ bucket: { conflict: 'siblings', sloppy: false } })
    const { r0, r1, r2, cluster } = scenario
    const options = { ttlMs: 60_000, idempotencyKey: 'once', w: 1 }
    await scenario.kill(r0)
    await scenario.cutOff(r1)
    await scenario.write(r1, VALUE, options)
    await cluster.time.runFor(20_000)
    await scenario.write(r2, VALUE, options)
    await scenario.reunite()
    await scenario.until(() => isMarked(r1) && isMarked(r2), 90_000)
  })

  test('waits for the end of the stale window, also in a hint', async () => {
    const bucket = { ...BUCKETS.cache, staleWhileRevalidateSeconds: 20 }
    const scenario = await Scenario.begin({ bucket })
    const { r0, r1, f, cluster } = scenario
    await scenario.kill(r0)
    await scenario.write(r1, VALUE, { ttlMs: 1000 })
    await cluster.time.runFor(19_000)
    expect(Math.min(bytesOn(r1), bytesOn(f))).toBeGreaterThan(VALUE.length)
    await scenario.until(() => bytesOn(r1) === 0 && isMarked(f), 10_000)
  })

  test('is not left by a node that reaches no majority to confirm its clock', async () => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
    const { r0, r1, r2, cluster } = scenario
    await scenario.write(r0, VALUE, { ttlMs: 5000, w: 'all' })
    await scenario.kill(r0, r1, r2)
    await scenario.restart(r0)
    await cluster.time.runFor(15_000)
    expect(bytesOn(r0)).toBeGreaterThan(VALUE.length)
  })
})

// Deleted values stay deleted, whichever nodes were down and whatever arrives late.

import { describe, expect, test, vi } from 'vitest'
import { KEY, nodeOf, Scenario } from '../scenario.ts'

describe('tombstones', () => {
  test('a late hint does not resurrect a value whose tombstone was purged', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f } = scenario
    await scenario.kill(r2)
    await scenario.write(r0, 'boiling')
    await scenario.until(() => scenario.cluster.hosts.some((host) => scenario.hints(host) > 0))
    const keepers = scenario.cluster.hosts.filter((host) => scenario.hints(host) > 0)
    // The fallbacks that hold the hint are down while the primary replicas sync, delete and purge.
    await scenario.kill(...keepers.filter((host) => host !== r0 && host !== r1))
    await scenario.restart(r2)
    await scenario.delete(r1)
    await scenario.until(() => [r0, r1, r2].every((host) => scenario.records(host) === 0))
    await scenario.restart(...keepers.filter((host) => !host.node))
    await scenario.untilNoHints()
    for (const host of [r0, r1, r2, f]) expect(await scenario.shows(host)).toBeNull()
  })

  // A fallback does not know the key, so it cannot establish that there is nothing to delete.
  test('a DELETE without a context fails if R primary replicas are not reachable', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, f, last } = scenario
    await scenario.write(r0, 'boiling')
    await scenario.cutOff(f, last)
    expect(await scenario.delete(f)).toMatchObject({
      type: 'quorum-not-met',
      operation: 'read',
      outcome: 'not-applied',
    })
    expect(await scenario.shows(r1)).toEqual(['boiling'])
    await scenario.reunite()
    expect((await scenario.delete(f)).type).toBe('deleted')
    expect(await scenario.shows(r1, { r: 3 })).toBeNull()
  })

  // The retry must not take the first attempt's tombstone to mean that there is nothing to delete.
  test('a retried DELETE succeeds only once the tombstone has reached W replicas', async () => {
    const scenario = await Scenario.begin({ bucket: { sloppy: false, r: 'one', w: 'all' } })
    const { r0, r2, cluster } = scenario
    await scenario.write(r0, 'boiling')
    cluster.network.setDelay(r0.name, r2.name, 60_000)
    for (const what of ['first', 'again'])
      expect(await scenario.delete(r0), what).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' })
    cluster.network.setDelay(r0.name, r2.name, 0)
    await scenario.until(() => r0.node?.components?.links.reachable(r2.name) === true)
    expect((await scenario.delete(r0)).type).toBe('deleted')
    expect(await scenario.shows(r2)).toBeNull()
  })

  test('a tombstone is kept until every primary replica has it', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    await scenario.write(r0, 'boiling', { w: 3 })
    await scenario.cutOff(r2)
    await scenario.delete(r0)
    // Long enough for many purge passes.
    await scenario.cluster.time.runFor(15_000)
    expect(scenario.records(r0)).toBe(1)
    await scenario.reunite()
    await scenario.cutOff(r0)
    expect(await scenario.shows(r1, { sloppy: false })).toBeNull()
    expect(await scenario.shows(r2, { sloppy: false })).toBeNull()
    await scenario.reunite()
    await scenario.until(() => [r0, r1, r2].every((host) => scenario.records(host) === 0))
    expect(await scenario.shows(r2)).toBeNull()
  })

  test('neither a hint nor a retry resurrects an idempotent write that was deleted and purged', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    await scenario.kill(r2)
    await scenario.write(r0, 'boiling', { idempotencyKey: 'once' })
    const keepers = scenario.cluster.hosts.filter((host) => host !== r0 && host !== r1 && scenario.hints(host) > 0)
    await scenario.kill(...keepers)
    await scenario.restart(r2)
    await scenario.delete(r1)
    await scenario.cluster.time.runFor(10_000)
    await scenario.restart(...keepers)
    await scenario.untilNoHints()
    expect(await scenario.shows(r0)).toBeNull()
    for (const host of [r2, r0, r1]) {
      await scenario.put(host, 'boiling', { idempotencyKey: 'once' })
      expect(await scenario.shows(host)).toBeNull()
    }
  })

  test('an expired value never turns live again, though the clocks disagree', async () => {
    const offsets = [-240, 240, 0, 120, -120]
    const scenario = await Scenario.begin({ clockOf: (host) => ({ offsetMs: offsets[Number(host.slice(-1))] ?? 0 }) })
    const { r0, r1, r2, f } = scenario
    await scenario.write(r0, 'warm', { ttlMs: 800 })
    let expired = false
    for (let i = 0; i < 400; i++) {
      const through = [r0, r1, r2, f][i % 4] ?? r0
      const outcome = await scenario.get(through, { sloppy: false })
      if (outcome.type === 'not-found') expired = true
      else expect(expired && outcome.receipt.guarantee === 'strict', `read ${i}`).toBe(false)
      await scenario.cluster.time.runFor(5)
    }
    expect(expired).toBe(true)
  })
})

test.each(['a DELETE', 'an expired value'])('lww: %s outlasts an older write on cut-off fallbacks', async (what) => {
  const scenario = await Scenario.begin({ bucket: { conflict: 'lww', sloppy: what === 'a DELETE' } })
  const { r0, r1, r2, f, last, cluster } = scenario
  await scenario.write(r0, 'signed in')
  await scenario.cutOff(f, last)
  expect((await scenario.put(f, 'still signed in', { sloppy: true })).receipt.guarantee).toBe('sloppy')
  await cluster.time.runFor(1000)
  if (what === 'a DELETE') await scenario.delete(r0)
  else await scenario.write(r0, 'x'.repeat(5000), { ttlMs: 100 })
  await scenario.kill(r1)
  await scenario.restartAlone(r1)
  await cluster.time.runFor(20_000)
  // The hold keeps no value.
  expect(r0.node!.components!.storage.memtable.usageOf('kitchen').bytes).toBeLessThan(1000)
  // The fallbacks return, but cannot deliver their hints yet.
  const stalled = [f, last].map(({ node }) => vi.spyOn(node!.components!.storage.hints, 'targets').mockReturnValue([]))
  await scenario.reunite()
  await cluster.time.runFor(10_000)
  for (const spy of stalled) spy.mockRestore()
  await scenario.untilNoHints()
  expect(await scenario.shows(r0, { r: 3 })).toBeNull()
  await scenario.until(() => [r0, r1, r2].every((host) => scenario.records(host) === 0))
})

// An older write arrives after the hold has ended. The late hint has a newer timestamp but is already superseded, so it
// must not win.
test('lww: a late hint does not resurrect a deleted value', async () => {
  const scenario = await Scenario.begin({
    nodes: 6,
    bucket: { conflict: 'lww' },
    timings: { tombstoneHoldMsMax: 5000 },
  })
  const { r0, r1, r2, f } = scenario
  const others = scenario.cluster.hosts.filter((h) => ![r0, r1, r2, f].includes(h))
  const [g, h] = others
  await scenario.cutOff(g!, h!)
  await scenario.write(g!, 'w')
  await scenario.kill(r2)
  await scenario.write(f, 'v')
  expect(scenario.hints(f)).toBeGreaterThan(0)
  await scenario.kill(f)
  await scenario.restartAlone(r2)
  expect((await scenario.delete(r1)).type).toBe('deleted')
  await scenario.until(() => [r0, r1, r2].every((x) => scenario.records(x) === 0))
  expect(await scenario.shows(r0, { r: 3 })).toBeNull()
  await scenario.reunite()
  await scenario.until(() => scenario.hints(g!) + scenario.hints(h!) === 0)
  await scenario.cluster.time.runFor(5000)
  await scenario.restart(f)
  await scenario.untilNoHints()
  await scenario.cluster.time.runFor(60_000)
  for (const primary of [r0, r1, r2]) expect(await scenario.shows(primary, { r: 3 })).toEqual(['w'])
})

// The tombstone's timestamp must be from when the request arrived, not from when its read finished.
test('lww: a slow DELETE does not delete a value that was written after it was requested', async () => {
  const scenario = await Scenario.begin({ bucket: { conflict: 'lww' } })
  const { cluster, r0, r1, r2, f } = scenario
  await scenario.write(r0, 'old', { w: 'all' })
  for (const primary of [r0, r1, r2]) cluster.network.setDelay(primary.name, f.name, 200)
  const tombstone = nodeOf(f).coordinator.delete({ bucket: 'kitchen', key: KEY, timeoutMs: 4000 })
  await cluster.time.runFor(100)
  await scenario.write(r0, 'new')
  expect((await cluster.time.runToCompletion(tombstone)).type).toBe('deleted')
  for (const primary of [r0, r1, r2]) expect(await scenario.shows(primary, { r: 3 })).toEqual(['new'])
})

// The value that the expired version replaced is still live on a replica that missed it.
test('a DELETE that finds only an expired version succeeds only once W replicas are up to date', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { r: 'one', w: 'all', sloppy: false } })
  const { r0, r1, r2, cluster } = scenario
  const context = await scenario.write(r0, 'old')
  cluster.network.setDelay(r0.name, r2.name, 60_000)
  expect((await scenario.put(r0, 'short', { context, ttlMs: 500 })).type).toBe('quorum-not-met')
  expect(await scenario.shows(r0)).toBeNull()
  expect((await scenario.delete(r0)).type).toBe('quorum-not-met')
  cluster.network.setDelay(r0.name, r2.name, 0)
  await scenario.until(() => r0.node?.components?.links.reachable(r2.name) === true)
  expect((await scenario.delete(r0)).type).toBe('deleted')
  for (const primary of [r0, r1, r2]) expect(await scenario.shows(primary)).toBeNull()
})

// What was deleted stays deleted, whoever was away and whatever comes late.

import { describe, expect, test } from 'vitest'
import { KEY, nodeOf, Scenario } from './scenario.ts'

describe('deletions', () => {
  test('a late hint does not bring back what was deleted and collected', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f } = scenario
    await scenario.kill(r2)
    await scenario.write(r0, 'boiling')
    await scenario.until(() => scenario.cluster.hosts.some((host) => scenario.hints(host) > 0))
    const keepers = scenario.cluster.hosts.filter((host) => scenario.hints(host) > 0)
    // Whoever holds the hint is away while the homes come together, delete and collect.
    await scenario.kill(...keepers.filter((host) => host !== r0 && host !== r1))
    await scenario.restart(r2)
    await scenario.delete(r1)
    await scenario.until(() => [r0, r1, r2].every((host) => scenario.records(host) === 0))
    await scenario.restart(...keepers.filter((host) => !host.node))
    await scenario.untilNoHints()
    for (const host of [r0, r1, r2, f]) expect(await scenario.shows(host)).toBeNull()
  })

  // A stand-in knows nothing of the key: "nothing to delete" was its word.
  test('a deletion of the latest is refused where R homes cannot be asked', async () => {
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

  // Found by a review: the first attempt's own deletion was taken for "nothing is there".
  test('a deletion that is tried again is told only once it is where it must be', async () => {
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

  test('a deletion is kept until every home has it', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    await scenario.write(r0, 'boiling', { w: 3 })
    await scenario.cutOff(r2)
    await scenario.delete(r0)
    // Many passes of collection.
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

  test('an idempotent write that was deleted and collected is neither brought back by its hint nor by a retry', async () => {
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

// Found by a review: an older write that came after the collection was beaten by the late copy, which every home knew for dead.
test('lww: a late hint of what was deleted does not bring it back', async () => {
  const scenario = await Scenario.begin({ nodes: 6, bucket: { conflict: 'lww' } })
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

// Found by a review: its time was that at which it had read what it stands on.
test('lww: a deletion that is slow deletes nothing that was written after it was asked for', async () => {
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

// Found by a review: what it had replaced was still there for others.
test('a deletion that finds only what has expired is told once that is where it must be', async () => {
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

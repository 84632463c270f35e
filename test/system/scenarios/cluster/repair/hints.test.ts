// Hinted handoff: hints are delivered, even to the node that holds them, and a stale hint does not override the primary
// replicas.

import { describe, expect, test } from 'vitest'
import { invariant } from '../../../../../src/errors.ts'
import { KEY, MIB, nodeOf, Scenario } from '../scenario.ts'

describe('hints', () => {
  // A coordinator keeps a hint for itself if it refuses a write as a primary replica while another replica accepts it.
  test('a node delivers a hint that is addressed to itself', async () => {
    const scenario = await Scenario.begin({
      nodes: 3,
      limits: { siblingsMax: 2 },
      repairOptions: { antiEntropy: false },
    })
    const { r0, r1, r2 } = scenario
    await scenario.write(r0, 'a', { w: 3 })
    await scenario.cutOff(r2)
    await scenario.write(r0, 'b', { sloppy: false })
    // The next write exceeds the sibling limit on r0 and r1, but not on r2.
    await scenario.reunite()
    const outcome = await scenario.put(r0, 'c', { sloppy: false })
    expect(outcome.type).not.toBe('stored')
    await scenario.untilNoHints()
    const shown = await scenario.shows(r1, { r: 3 })
    expect(await scenario.shows(r0, { r: 3 })).toEqual(shown)
  })

  // Without a limit, a hint could outgrow a frame and block the delivery of other hints.
  test('a fallback enforces the same sibling limits as a primary replica, and its hints are delivered', async () => {
    const scenario = await Scenario.begin({ limits: { siblingBytesMax: 4 * MIB, segmentBytesMax: 64 * MIB } })
    const { f, r0, last } = scenario
    await scenario.cutOff(f, last)
    const large = 'x'.repeat(4 * MIB - 1)
    await scenario.write(f, `0${large}`)
    for (let i = 1; i < 6; i++) expect((await scenario.put(f, `${i}${large}`)).type).toBe('too-many-siblings')
    const primaries = (key: string): string => nodeOf(f).status.place('kitchen', key).preferenceList.join()
    let beside = 0
    while (primaries(`${beside}`) !== primaries(KEY)) beside++
    await scenario.write(f, 'small', {}, `${beside}`)
    await scenario.reunite()
    await scenario.untilNoHints()
    expect(await scenario.shows(r0, { r: 3, sloppy: false }, `${beside}`)).toEqual(['small'])
    expect(await scenario.shows(r0, { r: 3, sloppy: false })).toEqual([`0${large}`])
  })

  // The dots of all writes that were merged into a hint must reach the partition clocks. Otherwise the tombstone is
  // never purged, and the key's context grows with every restart.
  test('writes that superseded each other on fallbacks do not prevent a later tombstone from being purged', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f, last } = scenario
    await scenario.cutOff(f, last)
    let context = await scenario.write(f, 'one')
    for (const text of ['two', 'three']) context = await scenario.write(f, text, { context })
    await scenario.reunite()
    await scenario.untilNoHints()
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['three'])
    await scenario.delete(r0)
    await scenario.until(() => [r0, r1, r2].every((host) => scenario.records(host) === 0))
  })

  test('the response to a write that only fallbacks accept reflects the hints that they already hold', async () => {
    const scenario = await Scenario.begin()
    const { f, last } = scenario
    await scenario.cutOff(f, last)
    expect(await scenario.put(f, 'one')).toMatchObject({ created: true, siblings: 1 })
    expect(await scenario.put(f, 'two')).toMatchObject({ created: false, siblings: 2, etag: null })
    expect(await scenario.shows(last)).toEqual(['one', 'two'])
  })

  // A stripped record no longer lists what it superseded, which matters when a sloppy read merges it with a hint.
  test('a stale hint is not returned as a sibling of the version that superseded it', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    const { network, hosts } = scenario.cluster
    await scenario.kill(r2)
    const seen = await scenario.write(r0, 'cold', { w: 3 })
    const keeper = hosts.find((host) => host !== r0 && host !== r1 && scenario.hints(host) > 0)
    invariant(keeper !== undefined, 'a fallback holds the hint')
    await scenario.cutOff(keeper)
    await scenario.restartAlone(r2)
    await scenario.write(r1, 'hot', { context: seen, w: 3, sloppy: false })
    // Wait until every primary replica has synced and stripped its record.
    await scenario.cluster.time.runFor(10_000)
    network.heal(keeper.name, r0.name)
    network.heal(r0.name, keeper.name)
    await scenario.until(() => keeper.node?.components?.links.reachable(r0.name) === true)
    expect(scenario.hints(keeper)).toBe(1)
    expect(await scenario.shows(keeper)).toEqual(['hot'])
    await scenario.reunite()
    await scenario.untilNoHints()
    expect(await scenario.shows(r2)).toEqual(['hot'])
  })
})

test('fallbacks take writes for full primary replicas and deliver them when space is freed', async () => {
  const scenario = await Scenario.begin({ nodes: 7 })
  const { r0, r1, f, cluster } = scenario
  const full = [r0, r1]
  const context = await scenario.write(r0, 'x'.repeat(5000), { w: 3 })
  await scenario.fill(...full)
  expect(full.every(({ node }) => node?.components?.storage.space.isFull)).toBe(true)
  const outcome = await scenario.put(f, 'yes', { context, sloppy: true })
  expect(outcome).toMatchObject({ type: 'stored', receipt: { guarantee: 'sloppy' } })
  cluster.limits = {}
  for (const host of full) await scenario.kill(host)
  for (const host of full) await scenario.restartAlone(host)
  await scenario.reunite()
  await scenario.untilNoHints()
  expect(await scenario.shows(r0, { r: 3 })).toEqual(['yes'])
})

test('hinted handoff does not push full primary replicas over their quota', async () => {
  const scenario = await Scenario.begin({ nodes: 7, limits: { hintBytesMax: 60_000 } })
  const { r0, r1, r2, f, cluster } = scenario
  const full = [r0, r1, r2]
  await scenario.write(f, 'x'.repeat(5000), { w: 3 })
  await scenario.fill(...full)
  const isTheirs = (key: string): boolean =>
    nodeOf(f)
      .status.place('kitchen', key)
      .preferenceList.every((name) => full.some((host) => host.name === name))
  const keys = Array.from({ length: 2000 }, (_, i) => `k${i}`).filter(isTheirs)
  expect(keys.length).toBeGreaterThan(60)
  const outcomes: string[] = []
  for (const key of keys) outcomes.push((await scenario.put(f, 'y'.repeat(5000), {}, key)).type)
  // Writes succeed until the hint quota is exhausted too.
  expect(outcomes[0]).toBe('stored')
  expect(outcomes.at(-1)).toBe('storage-full')
  await cluster.time.runFor(20_000)
  for (const { node } of full) expect(node?.components?.storage.memtable.totalBytes).toBeLessThan(8000)
  expect((await scenario.delete(f)).type).toBe('deleted')
})

test('fallbacks whose storage is full still accept a DELETE', async () => {
  const scenario = await Scenario.begin({ limits: { bytesMax: 200_000, diskValueBytesMin: Infinity } })
  const { r0, r2, f } = scenario
  await scenario.write(r0, 'v', { w: 3 })
  for (let i = 0; i < 60; i++) await scenario.put(f, 'x'.repeat(20_000), {}, `k${i}`)
  expect(scenario.cluster.hosts.every(({ node }) => node?.components?.storage.space.isFull)).toBe(true)
  await scenario.kill(r2)
  const request = { bucket: 'kitchen', key: KEY, timeoutMs: 2000, w: 3 }
  expect((await scenario.cluster.time.runToCompletion(nodeOf(r0).coordinator.delete(request))).type).toBe('deleted')
})

test('expired versions do not count towards the sibling limit, even if they cannot be purged', async () => {
  const scenario = await Scenario.begin({ limits: { siblingsMax: 5 } })
  await scenario.kill(scenario.r2)
  for (let i = 0; i < 15; i++) {
    expect((await scenario.put(scenario.r0, `${i}`, { ttlMs: 100 })).type).toBe('stored')
    await scenario.cluster.time.runFor(2000)
  }
})

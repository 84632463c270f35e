// Disks that are wiped, damaged or replaced at the worst moment: what was acknowledged survives, and nobody counts who does not know.

import { describe, expect, test } from 'vitest'
import { DEFAULT_TIMINGS } from '../../../src/node/options.ts'
import { KEY, nodeOf, Scenario } from './scenario.ts'

describe('lost disks', () => {
  test('a repaired home keeps the siblings that it had', async () => {
    const scenario = await Scenario.begin({ repairOptions: { antiEntropy: false } })
    const { r0, r1, r2 } = scenario
    await scenario.cutOff(r0)
    const seen = await scenario.write(r1, 'first', { sloppy: false })
    await scenario.reunite()
    await scenario.cutOff(r0)
    await scenario.write(r0, 'blind', { w: 1, sloppy: false })
    await scenario.write(r0, 'second', { w: 1, sloppy: false, context: seen })
    await scenario.reunite()
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['blind', 'second'])
    await scenario.untilNoHints()
    await scenario.cutOff(r0)
    expect(await scenario.shows(r1, { sloppy: false })).toEqual(['blind', 'second'])
    expect(await scenario.shows(r2, { sloppy: false })).toEqual(['blind', 'second'])
  })

  test('the acknowledgement of a disk that was wiped meanwhile counts for nothing', async () => {
    const scenario = await Scenario.begin({ nodes: 4 })
    const { r0, r1, r2, f } = scenario
    scenario.cluster.network.cut(f.name, r2.name)
    scenario.cluster.network.cut(r2.name, f.name)
    await scenario.until(() => f.node?.components?.links.reachable(r2.name) === false)
    scenario.cluster.network.setDelay(f.name, r0.name, 400)
    const pending = scenario.beginPut(f, 'tea', { sloppy: false, timeoutMs: 20_000 })
    await scenario.until(() => scenario.records(r1) === 1)
    scenario.cluster.crash(r1, 'reset', true)
    r1.disk.wipe()
    scenario.cluster.start(r1)
    const outcome = await scenario.cluster.time.runToCompletion(pending)
    scenario.cluster.network.setDelay(f.name, r0.name, 0)
    await scenario.until(() => r1.serving)
    await scenario.cutOff(r0)
    if (outcome.type === 'stored' && outcome.receipt.guarantee === 'strict') {
      const read = await scenario.get(r2, { sloppy: false })
      expect(read.type).not.toBe('not-found')
    }
    await scenario.reunite()
    await scenario.untilFull(r1)
    if (outcome.type === 'stored') expect(await scenario.shows(r1)).toEqual(['tea'])
  })

  // Found by a review: each node said so of itself alone.
  test('everybody says of a home with a new disk that it counts for nothing', async () => {
    const scenario = await Scenario.begin({ repairOptions: { antiEntropy: false } })
    const { cluster, r0, r1 } = scenario
    await scenario.write(r0, 'tea', { w: 'all' })
    await scenario.kill(r1)
    r1.disk.wipe()
    await scenario.restart(r1)
    const { members } = await cluster.time.runToCompletion(nodeOf(r0).pollCluster())
    expect(members.filter(({ status }) => status === 'filling').map(({ name }) => name)).toEqual([r1.name])
    const { replicas } = await cluster.time.runToCompletion(nodeOf(r0).pollPlacement('kitchen', KEY))
    expect(replicas.filter(({ state }) => state === 'filling').map(({ node }) => node)).toEqual([r1.name])
  })

  // Found by a review: with the news that the first had taken its place, the second was told that it was replaced, and ended.
  test('two that come back with empty disks at once both take their places', async () => {
    const scenario = await Scenario.begin({ nodes: 5 })
    const { cluster, r0, r1, r2 } = scenario
    await scenario.write(r2, 'tea', { w: 3 })
    await scenario.kill(r0, r1)
    for (const host of [r0, r1]) {
      host.disk.wipe()
      cluster.start(host)
    }
    await scenario.until(() => [r0, r1].every((host) => host.serving || host.fatal !== null))
    expect([r0.fatal, r1.fatal]).toEqual([null, null])
    await scenario.untilFull(r0, r1)
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['tea'])
  })

  test('a filling home counts in no read before it has heard every complete home', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    await scenario.cutOff(r2)
    await scenario.write(r0, 'tea', { sloppy: false })
    await scenario.reunite()
    // The one that has it is cut off before anything heals, the other is wiped: the third knows nothing.
    await scenario.kill(r1)
    r1.disk.wipe()
    await scenario.cutOff(r0)
    scenario.cluster.start(r1)
    await scenario.until(() => r1.serving)
    const read = await scenario.get(r2, { sloppy: false, timeoutMs: 1500 })
    expect(read.type === 'quorum-not-met' || read.type === 'found').toBe(true)
    await scenario.reunite()
    await scenario.untilFull(r1)
    await scenario.cutOff(r0)
    expect(await scenario.shows(r1, { sloppy: false })).toEqual(['tea'])
  })

  test('a damaged log is noticed, filled anew, and takes no good copy away', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1 } = scenario
    const keys = Array.from({ length: 30 }, (_, i) => `cup ${i}`)
    for (const key of keys) await scenario.write(r0, key, {}, key)
    for (const key of keys.slice(0, 10)) await scenario.delete(r0, key)
    await scenario.kill(r1)
    for (let i = 0; i < 3; i++) expect(r1.disk.rotBeforeLastSync()).not.toBeNull()
    await scenario.restart(r1)
    expect(r1.node?.components?.storage.recovery.corrupted.length).toBeGreaterThan(0)
    await scenario.untilFull(r1)
    for (const host of [r1, r0]) {
      for (const key of keys.slice(0, 10)) expect(await scenario.shows(host, {}, key)).toBeNull()
      for (const key of keys.slice(10)) expect(await scenario.shows(host, {}, key)).toEqual([key])
    }
  })
})

// One home is being filled; a write is acknowledged by it and by a second home; the second home's disk is lost. The third was away.
// The filling one has the write. Whoever takes the second one's place must ask it.
test.each(['a', 'b', 'c'])(
  'one lost disk does not take a write that a filling home has from a strict read (%s)',
  async (seed) => {
    const scenario = await Scenario.begin({
      seed,
      repairOptions: { antiEntropy: true, handoff: true, readRepair: true, readAllRate: 0 },
    })
    const { r0, r1, r2 } = scenario
    await scenario.cutOff(r0)
    await scenario.kill(r1)
    r1.disk.wipe()
    await scenario.restartAlone(r1)
    const put = await scenario.put(r2, 'u', { sloppy: false, w: 2 })
    expect(put).toMatchObject({ type: 'stored', receipt: { guarantee: 'strict', hinted: 0 } })
    await scenario.until(() => scenario.cluster.hosts.every((h) => h === r0 || scenario.hints(h) <= 1))
    await scenario.kill(r2)
    r2.disk.wipe()
    await scenario.restartAlone(r2)
    await scenario.cluster.time.runFor(2000)
    expect(r2.node?.components?.bootstrap.isActive).toBe(true)
    scenario.cluster.network.healAll()
    let bad = ''
    await scenario.until(() => r2.node?.components?.bootstrap.isActive === false)
    for (let i = 0; i < 40; i++) {
      const got = await scenario.get(r2, { sloppy: false, r: 2 })
      if (got.type === 'not-found') bad += `${i}:${got.receipt.guarantee} `
      await scenario.cluster.time.runFor(20)
    }
    expect(bad).toBe('')
  },
)

test('how many partitions are still to be filled is told, and falls', async () => {
  const scenario = await Scenario.begin()
  const { r0, r1, cluster } = scenario
  const keys = Array.from({ length: 60 }, (_, i) => `cup ${i}`)
  for (const key of keys) await scenario.write(r0, key, {}, key)
  await scenario.kill(r1)
  r1.disk.wipe()
  await scenario.restartAlone(r1)
  cluster.network.healAll()
  const reported: number[] = []
  await scenario.until(() => {
    const { filling: bootstrapping } = nodeOf(r1).repairStatus()
    if (reported.at(-1) !== bootstrapping) reported.push(bootstrapping)
    return bootstrapping === 0
  })
  // 1 as long as nobody was asked, then all of them, then fewer.
  const fromMost = reported.slice(reported.indexOf(Math.max(...reported)))
  expect(fromMost[0]).toBeGreaterThan(1)
  expect(fromMost).toEqual(fromMost.toSorted((a, b) => b - a))
})

// Found by torture: only a wait for the clock's sake gave the members time to refuse it, and a recovery of a second had used that up.
test.each(['an older copy', 'a twin'])('%s does not serve, however long its recovery takes', async (what) => {
  const scenario = await Scenario.begin({ nodes: 3, timings: DEFAULT_TIMINGS })
  const { cluster, r0, r1 } = scenario
  await scenario.write(r0, 'before', { w: 'all' })
  const backup = r1.disk.syncedImage()
  await scenario.write(r0, 'since', { w: 'all' })
  await cluster.time.runFor(2000)
  const copy = what === 'a twin' ? cluster.cloneOf(r1) : r1
  if (copy === r1) {
    await scenario.kill(r1)
    r1.disk.restore(backup)
  }
  for (const { name } of cluster.hosts) cluster.network.setDelay(copy.name, name, 200)
  cluster.start(copy)
  copy.process?.pause(1500)
  await scenario.until(() => copy.serving || copy.fatal !== null)
  expect(copy.fatal ?? 'it serves').toMatch(/older copy|name-taken/)
})

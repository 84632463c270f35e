// Disks are wiped, corrupted or replaced at the worst moment. Acknowledged writes must survive, and a replica that lost
// data must not count in a quorum.

import { describe, expect, test } from 'vitest'
import { DEFAULT_TIMINGS } from '../../../../../src/server/node/options.ts'
import { KEY, nodeOf, Scenario } from '../scenario.ts'

describe('lost disks', () => {
  test('a repaired replica keeps its siblings', async () => {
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

  test('an acknowledgement from a disk that has since been wiped does not count', async () => {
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

  test('other nodes report a wiped replica as bootstrapping', async () => {
    const scenario = await Scenario.begin({ repairOptions: { antiEntropy: false } })
    const { cluster, r0, r1 } = scenario
    await scenario.write(r0, 'tea', { w: 'all' })
    await scenario.kill(r1)
    r1.disk.wipe()
    await scenario.restart(r1)
    const { members } = await cluster.time.runToCompletion(nodeOf(r0).status.pollCluster())
    expect(members.filter(({ status }) => status === 'filling').map(({ name }) => name)).toEqual([r1.name])
    const { replicas } = await cluster.time.runToCompletion(nodeOf(r0).status.pollPlacement('kitchen', KEY))
    expect(replicas.filter(({ state }) => state === 'filling').map(({ node }) => node)).toEqual([r1.name])
  })

  // The second node must not take the announcement of the first node's new disk to mean that it has been replaced
  // itself.
  test('two nodes that return with empty disks at the same time both rejoin', async () => {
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

  test('a bootstrapping replica counts in no read until it has synced with every complete replica', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    await scenario.cutOff(r2)
    await scenario.write(r0, 'tea', { sloppy: false })
    await scenario.reunite()
    // Of the two replicas with the value, one is wiped and the other is cut off before any repair. The third never had
    // it.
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

  test('a corrupt WAL is detected and the replica is rebuilt without destroying intact copies', async () => {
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

// A bootstrapping replica and a second replica acknowledge a write while the third is unreachable. The second then
// loses its disk, so its rebuild must include the bootstrapping replica, which has the only copy.
test.each(['a', 'b', 'c'])(
  'after one lost disk, strict reads still find a write that only a bootstrapping replica has (%s)',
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

test('the reported number of bootstrapping partitions falls during a rebuild', async () => {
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
    const { filling: bootstrapping } = nodeOf(r1).status.repair()
    if (reported.at(-1) !== bootstrapping) reported.push(bootstrapping)
    return bootstrapping === 0
  })
  // The count is 1 until the first sync, then jumps to its maximum and falls.
  const fromMost = reported.slice(reported.indexOf(Math.max(...reported)))
  expect(fromMost[0]).toBeGreaterThan(1)
  expect(fromMost).toEqual(fromMost.toSorted((a, b) => b - a))
})

// Only peers can detect a stale or cloned directory. The node must wait for their handshakes, even if a slow recovery
// has outlasted its other startup waits.
test.each(['an older copy', 'a clone'])('%s does not serve, however long its recovery takes', async (what) => {
  const scenario = await Scenario.begin({ nodes: 3, timings: DEFAULT_TIMINGS })
  const { cluster, r0, r1 } = scenario
  await scenario.write(r0, 'before', { w: 'all' })
  const backup = r1.disk.syncedImage()
  await scenario.write(r0, 'since', { w: 'all' })
  await cluster.time.runFor(2000)
  const copy = what === 'a clone' ? cluster.cloneOf(r1) : r1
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

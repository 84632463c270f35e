// Once a member has seen that a data directory is an old copy, no restart and no clock admits it.

import { expect, test } from 'vitest'
import { RUNS_MAX } from '../../../../../src/dynamo/cluster/disks/disk-history.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

/** `r2` is down, and `copy` lacks its last write. */
async function begin() {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r2, cluster } = scenario
  await scenario.write(r0, 'old', { w: 'all' })
  await cluster.time.runFor(500)
  const copies = new Map(cluster.hosts.map((host) => [host, host.disk.syncedImage()]))
  await scenario.write(r0, 'new', { w: 'all', context: 'latest' })
  await cluster.time.runFor(500)
  await scenario.kill(r2)
  return { scenario, cluster, copies, copy: copies.get(r2)! }
}

async function expectRefused(scenario: Scenario, host: Host, clockStepMs = 0): Promise<void> {
  scenario.cluster.start(host)
  host.process?.clock.jump(clockStepMs)
  await scenario.until(() => host.serving || host.fatal !== null)
  expect(host.fatal).toMatch(/older copy.*empty none of them.*empty directory/)
}

test('a refused directory refuses itself from then on, also with no peer running', async () => {
  const { scenario, copy } = await begin()
  const { r0, r1, r2 } = scenario
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  await scenario.kill(r0, r1)
  for (let starts = 0; starts < 10; starts++) await expectRefused(scenario, r2)
})

test('a refused directory can still be read under another cluster name', async () => {
  const { scenario, copy } = await begin()
  const { r2 } = scenario
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  configure(r2, { clusterName: 'salvage', join: [] })
  scenario.cluster.start(r2)
  await scenario.until(() => r2.serving)
  expect(await scenario.shows(r2, { r: 'one' })).toEqual(['old'])
})

test.each([-86_400_000, 86_400_000])('a copy is refused although its clock is off by %i ms', async (stepMs) => {
  const { scenario, copy } = await begin()
  scenario.r2.disk.restore(copy)
  await expectRefused(scenario, scenario.r2, stepMs)
})

test('a copy that has run alone many times, and has the longer log by now, is refused', async () => {
  const { scenario, cluster, copy } = await begin()
  const { r2 } = scenario
  r2.disk.restore(copy)
  await scenario.cutOff(r2)
  for (let runs = 0; runs <= RUNS_MAX; runs++) {
    await scenario.kill(r2)
    await scenario.restartAlone(r2)
    await scenario.write(r2, 'alone', { w: 'one' }, `key ${runs}`)
  }
  cluster.network.healAll()
  await scenario.until(() => r2.fatal !== null)
  expect(r2.fatal).toContain('older copy')
})

test('a member that was down during the refusal, and has restarted since, refuses a fresh copy', async () => {
  const { scenario, cluster, copy } = await begin()
  const { r0, r1, r2 } = scenario
  await scenario.kill(r1)
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  await scenario.restart(r1)
  await cluster.time.runFor(500)
  await scenario.kill(r0, r1)
  await scenario.restart(r1)
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
})

test('a copy that an unknowing member has admitted stops when the verdict reaches it', async () => {
  const { scenario, cluster, copy } = await begin()
  const { r0, r1, r2 } = scenario
  await scenario.kill(r1)
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  const { storage } = r0.node!.lifecycle.requireComponents()
  await scenario.until(() => storage.isSynced(storage.lastLsn))
  await scenario.kill(r0)
  r2.disk.restore(copy)
  await scenario.restart(r1, r2)
  cluster.network.cut(r0.name, r2.name)
  cluster.network.cut(r2.name, r0.name)
  cluster.start(r0)
  await scenario.until(() => r2.fatal !== null)
  expect(r2.fatal).toContain('older copy')
})

test('the true directory is admitted after its copy was refused, and the copy stays refused', async () => {
  const { scenario, copy } = await begin()
  const { r0, r1, r2 } = scenario
  const original = r2.disk.syncedImage()
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  r2.disk.restore(original)
  for (let runs = 0; runs < RUNS_MAX + 2; runs++) {
    await scenario.restart(r2)
    expect(await scenario.shows(r2, { r: 'all' })).toEqual(['new'])
    await scenario.kill(r2)
  }
  await scenario.kill(r0, r1)
  await scenario.restart(r0, r1)
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
})

test('after a refusal, all nodes can be restored together', async () => {
  const { scenario, cluster, copies, copy } = await begin()
  const { r0, r1, r2 } = scenario
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  await scenario.kill(r0, r1)
  for (const [host, image] of copies) host.disk.restore(image)
  await scenario.restart(r0, r1, r2)
  await cluster.time.runFor(5000)
  expect(await scenario.shows(r2, { r: 'all' })).toEqual(['old'])
})

const markOf = (host: Host): string => /--pardon (\w+)$/.exec(host.fatal ?? '')![1]!

test('a pardon lifts the mark once the witnesses are gone, and is needed only once', async () => {
  const { scenario, copies, copy } = await begin()
  const { r0, r1, r2 } = scenario
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  const mark = markOf(r2)
  await scenario.kill(r0, r1)
  for (const host of [r0, r1]) host.disk.restore(copies.get(host)!)
  await scenario.restart(r0, r1)
  configure(r2, { pardon: ['another'] })
  await expectRefused(scenario, r2)
  for (const pardon of [[mark], []]) {
    configure(r2, { pardon })
    await scenario.restart(r2)
    expect(await scenario.shows(r2, { r: 'all' })).toEqual(['old'])
    await scenario.kill(r2)
  }
})

test('one witness stops a pardoned copy again, and that pardon does not lift the new mark', async () => {
  const { scenario, copy } = await begin()
  const { r0, r1, r2 } = scenario
  await scenario.kill(r1)
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  configure(r2, { pardon: [markOf(r2)] })
  await expectRefused(scenario, r2)
  await scenario.kill(r0)
  await expectRefused(scenario, r2)
})

test('a forced pardon overrules the members, which then refuse the other directory', async () => {
  const { scenario, cluster, copy } = await begin()
  const { r2 } = scenario
  const other = r2.disk.syncedImage()
  r2.disk.restore(copy)
  await expectRefused(scenario, r2)
  configure(r2, { pardon: [`force:${markOf(r2)}`] })
  for (let runs = 0; runs < 2; runs++) {
    await scenario.restart(r2)
    await cluster.time.runFor(2000)
    expect(r2.fatal).toBeNull()
    await scenario.kill(r2)
  }
  r2.disk.restore(other)
  await expectRefused(scenario, r2)
})

test('the cluster warns of a member that runs twice, but not of one that restarts', async () => {
  const { scenario, cluster } = await begin()
  const { r0, r1 } = scenario
  const warnings = async () => (await cluster.time.runToCompletion(nodeOf(r0).status.pollCluster())).warnings.join()
  cluster.crash(r1, 'silent', true)
  await scenario.restart(r1)
  expect(await warnings()).not.toContain('twice')
  const clone = cluster.add()
  configure(clone, { name: r1.name, join: [] })
  clone.disk.restore(r1.disk.syncedImage())
  cluster.start(clone)
  await scenario.until(() => clone.fatal !== null)
  expect(await warnings()).toContain(`${r1.name} was seen running twice, at ${r1.name}:7481 and ${clone.name}:7481`)
})

test('copies that have found each other no longer call the addresses of their originals', async () => {
  const { scenario, cluster, copies } = await begin()
  const { r0, r1, r2 } = scenario
  await scenario.kill(r0, r1)
  const staging = [r0, r1, r2].map((original) => {
    const host = cluster.add()
    configure(host, { name: original.name, join: ['node-3:7481', 'node-4:7481', 'node-5:7481'] })
    host.disk.restore(copies.get(original)!)
    return host
  })
  for (const host of staging) cluster.start(host)
  await scenario.until(() => staging.every((host) => host.serving))
  await cluster.time.runFor(2000)
  cluster.crash(staging[2]!, 'reset', true)
  configure(r2, { join: [] })
  cluster.start(r2)
  await cluster.time.runFor(10_000)
  expect([r2.serving, r2.fatal]).toEqual([true, null])
})

// Once a member has seen that a data directory is an old copy, no restart and no clock admits it.

import { expect, test } from 'vitest'
import { RUNS_MAX } from '../../../../src/dynamo/cluster/disk-history.ts'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { configure, Scenario } from './scenario.ts'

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
  expect(host.fatal).toMatch(/older copy.*empty directory.*together with all the others/)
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

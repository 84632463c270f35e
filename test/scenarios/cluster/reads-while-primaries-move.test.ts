// What a strict read tells must be found by whoever reads from the new homes later. What was there before the move, the move brings; all
// else the read itself must.

import { expect, test, vi } from 'vitest'
import type { PutOptions } from '../../../src/coordinator/operations.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { Scenario } from './scenario.ts'

const KEYS = Array.from({ length: 20 }, (_, i) => `key ${i}`)

/** Three nodes with a value for each key, and three that join. Nobody is filled, so the change stays under way. */
async function moving(options: Partial<PutOptions> = {}): Promise<{ scenario: Scenario; joiningNode: Host }> {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: { antiEntropy: false, readAllRate: 0 } })
  for (const key of KEYS) await scenario.write(scenario.r0, 'old', { w: 'all', ...options }, key)
  const joiningNode = await join(scenario, 3)
  return { scenario, joiningNode }
}

async function join(scenario: Scenario, count: number): Promise<Host> {
  const { cluster } = scenario
  const joiningNodes = Array.from({ length: count }, () => cluster.add())
  for (const joiningNode of joiningNodes) cluster.start(joiningNode)
  const knowsAll = (host: Host): boolean =>
    host.node?.components?.clusterView().ring.members.length === cluster.hosts.length
  await scenario.until(() => cluster.hosts.every((host) => host.serving && knowsAll(host)))
  await scenario.reunite()
  return joiningNodes[0]!
}

/** How many writes it takes to read every key strictly. */
async function writtenBack(scenario: Scenario, through: Host): Promise<number> {
  const sent = vi.spyOn(through.node!.components!.replicas, 'write')
  for (const key of KEYS)
    expect(await scenario.get(through, {}, key)).toMatchObject({ receipt: { guarantee: 'strict' } })
  const count = sent.mock.calls.length
  sent.mockRestore()
  return count
}

async function overwrite(scenario: Scenario): Promise<void> {
  for (const key of KEYS) await scenario.write(scenario.r0, 'new', { w: 'all' }, key)
}

test('what was there before is sent nowhere', async () => {
  const { scenario, joiningNode } = await moving()
  expect([await writtenBack(scenario, scenario.r0), await writtenBack(scenario, joiningNode)]).toEqual([0, 0])
})

test('what came since is: it may have come behind the exchange, and to old homes alone', async () => {
  const { scenario, joiningNode } = await moving()
  await overwrite(scenario)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
  expect(await writtenBack(scenario, joiningNode)).toBeGreaterThan(0)
})

test('also where the old homes were started again since', async () => {
  const { scenario } = await moving()
  const { r0, r1, r2 } = scenario
  await overwrite(scenario)
  await scenario.kill(r0, r1, r2)
  await scenario.restart(r0, r1, r2)
  expect(await writtenBack(scenario, r0)).toBeGreaterThan(0)
})

test('or a storage was replaced: those who have all do not ask again for that', async () => {
  const { scenario, joiningNode } = await moving()
  await overwrite(scenario)
  await scenario.kill(joiningNode)
  joiningNode.disk.wipe()
  await scenario.restart(joiningNode)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
})

// Found by a review, both.
test('or one more change came: the set without it may be agreed on all the same, and then nobody exchanges anew', async () => {
  const { scenario } = await moving()
  await overwrite(scenario)
  await join(scenario, 1)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
})

test('and so is what has expired: the new homes must know the time, or it would live again there', async () => {
  const { scenario } = await moving({ ttlMs: 30_000 })
  await scenario.cluster.time.runFor(30_000)
  expect(await writtenBack(scenario, scenario.r0)).toBeGreaterThan(0)
})

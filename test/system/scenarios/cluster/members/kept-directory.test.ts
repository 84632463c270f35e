// A node runs on a former member's directory under another cluster name.

import { expect, test, vi } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, configure, nodeOf, Scenario } from '../scenario.ts'

const partsOf = (host: Host) => host.node!.components!

async function startAs(scenario: Scenario, clusterName: string, ...hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    configure(host, { clusterName })
    scenario.cluster.start(host)
  }
  await scenario.until(() => hosts.every((host) => host.serving || host.fatal !== null))
}

function leave({ cluster, r0 }: Scenario): Promise<void> {
  return cluster.time.runToCompletion(partsOf(r0).membership.propose({ type: 'leave', name: r0.name }))
}

test.each(['siblings', 'atomic'] as const)(
  'a member that has left shows its %s keys, and takes no write',
  async (conflict) => {
    const scenario = await Scenario.begin({ bucket: { conflict } })
    const { cluster, r0, r1 } = scenario
    await scenario.write(r0, 'kept')
    await leave(scenario)
    await scenario.until(() => r0.fatal !== null)
    await scenario.delete(r1)

    await startAs(scenario, 'rescue', r0)
    await cluster.time.runFor(10_000)
    expect(await scenario.shows(r0)).toEqual(['kept'])
    expect(await scenario.put(r0, 'new')).toMatchObject({ type: 'not-serving' })
    expect(await nodeOf(r0).clearBucket(BUCKET)).toMatchObject({ type: 'not-serving' })
    expect(nodeOf(r0).clusterId).not.toBe(nodeOf(r1).clusterId)
    expect([partsOf(r0).links.members, (await scenario.get(r1)).type]).toEqual([[], 'not-found'])

    await scenario.kill(r0)
    configure(r0, { clusterName: 'simulated' })
    cluster.start(r0)
    await scenario.until(() => r0.fatal !== null)
    expect(r0.fatal).toMatch(/has left (the|this) cluster/)
  },
)

test('a member that is read in the middle of its leave can still finish it', async () => {
  const scenario = await Scenario.begin({ bucket: { conflict: 'atomic' } })
  const { cluster, r0, r1 } = scenario
  await scenario.write(r0, 'kept')
  // A leaving node withholds its final acknowledgement while it holds hints.
  vi.spyOn(partsOf(r0).storage.hints, 'count', 'get').mockReturnValue(1)
  await leave(scenario)
  await scenario.until(() => !nodeOf(r0).readiness().ready)
  await cluster.time.runFor(2000)
  await scenario.kill(r0)

  await startAs(scenario, 'rescue', r0)
  expect(await scenario.shows(r0)).toEqual(['kept'])
  await scenario.kill(r0)

  await startAs(scenario, 'simulated', r0)
  await scenario.until(() => r0.fatal !== null)
  expect([r0.fatal, await scenario.shows(r1)]).toEqual([expect.stringContaining('has left the cluster'), ['kept']])
})

test('a member that has left drops no partition while it waits to exit', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0 } = scenario
  await scenario.write(r0, 'kept')
  const { membership } = partsOf(r0)
  vi.spyOn(membership, 'noteRevision').mockReturnValue()
  vi.spyOn(membership, 'onGoodbye').mockReturnValue()
  await leave(scenario)
  await scenario.until(() => !membership.belongs)
  await cluster.time.runFor(10_000)
  expect(scenario.records(r0)).toBe(1)
})

test('a member that knows of no departure does not lead clients to the live cluster', async () => {
  const scenario = await Scenario.begin()
  const { r0, r1 } = scenario
  await scenario.write(r0, 'kept', { w: 3 })
  await scenario.kill(r0)
  await startAs(scenario, 'rescue', r0)
  expect(await scenario.shows(r0, { salvage: true })).toEqual(['kept'])
  expect(nodeOf(r0).status.cluster().id).toBe(nodeOf(r0).clusterId)
  expect(nodeOf(r0).clusterId).not.toBe(nodeOf(r1).clusterId)
})

test('a renamed cluster keeps its id, and a member that has left it does not serve again', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0 } = scenario
  const { id } = nodeOf(r0).status.cluster()
  await scenario.kill(...cluster.hosts)
  await startAs(scenario, 'renamed', ...cluster.hosts)
  expect(nodeOf(r0).status.cluster().id).toBe(id)
  await leave(scenario)
  await scenario.until(() => r0.fatal !== null)
  await startAs(scenario, 'renamed', r0)
  expect(r0.fatal).toMatch(/has left (the|this) cluster/)
})

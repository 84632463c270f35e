// Which cluster a node without data enters, when an old cluster still dials its address.

import { describe, expect, test } from 'vitest'
import { DEFAULT_TIMINGS, type NodeOptions } from '../../../../../src/server/node/options.ts'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const { formerPeersWaitMs } = DEFAULT_TIMINGS
const ALONE: Partial<NodeOptions> = { expect: 1, join: [] }
const addressOf = ({ name }: Host): string => `${name}:7481`
const membersAt = (host: Host): readonly string[] | null => host.node?.components?.membership.table?.names ?? null

async function begin(options: ScenarioOptions = {}): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes: 3, secrets: ['secret'], timings: { formerPeersWaitMs }, ...options })
  await scenario.write(scenario.r0, 'old', { w: 3 })
  return scenario
}

async function startEmpty(scenario: Scenario, host: Host, options: Partial<NodeOptions>): Promise<void> {
  if (host.node) await scenario.kill(host)
  host.disk.wipe()
  configure(host, options)
  scenario.cluster.start(host)
}

/** Hosts that start only when a test says so, each with the others as its seeds. */
function addInitialMembers(cluster: SimulatedCluster, first: Host): Host[] {
  const hosts = [first, cluster.add(), cluster.add()]
  for (const host of hosts) configure(host, { expect: 3, join: hosts.filter((other) => other !== host).map(addressOf) })
  return hosts
}

describe('a stranger at the address of a dead member', () => {
  test.each([null, 3])('with seeds that are down and --expect %s keeps waiting', async (count) => {
    const scenario = await begin()
    const { cluster, r0, r1 } = scenario
    await startEmpty(scenario, r0, { name: 'stranger', expect: count, join: [addressOf(cluster.add())] })
    await cluster.time.runFor(20_000)
    expect([r0.fatal, membersAt(r0), membersAt(r1)]).toEqual([null, null, ['node-0', 'node-1', 'node-2']])
  })

  test('without seeds forms a cluster of its own', async () => {
    const scenario = await begin()
    const { cluster, r0, r1 } = scenario
    await startEmpty(scenario, r0, { name: 'stranger', ...ALONE })
    await cluster.time.runFor(20_000)
    expect([membersAt(r0), membersAt(r1)]).toEqual([['stranger'], ['node-0', 'node-1', 'node-2']])
    expect(await scenario.shows(r0)).toBeNull()
  })

  test.each(['addresses', 'a DNS name'])('forms a cluster with its own peers, which are %s', async (kind) => {
    const scenario = await begin()
    const { cluster, r0, r1 } = scenario
    await scenario.kill(r0)
    const hosts = addInitialMembers(cluster, r0)
    if (kind === 'a DNS name') for (const host of hosts) configure(host, { join: ['tasks:7481'] })
    configure(r0, { name: 'stranger' })
    for (const [index, host] of hosts.entries()) {
      const running = hosts.slice(0, index + 1).map(({ name }) => name)
      cluster.network.setName('tasks', running)
      await startEmpty(scenario, host, {})
      await cluster.time.runFor(10_000)
    }
    for (const host of hosts) expect(membersAt(host)).toEqual(['node-3', 'node-4', 'stranger'])
    expect(membersAt(r1)).toEqual(['node-0', 'node-1', 'node-2'])
  })

  test("joins the cluster of its seed, even if it has the dead member's name", async () => {
    const scenario = await begin()
    const { cluster, r0 } = scenario
    const seed = cluster.add()
    await startEmpty(scenario, seed, ALONE)
    await scenario.until(() => seed.serving)
    await startEmpty(scenario, r0, { expect: null, join: [addressOf(seed)] })
    await cluster.time.runFor(20_000)
    expect(membersAt(r0)).toEqual([r0.name, seed.name])
    expect(await scenario.shows(r0)).toBeNull()
  })

  test.each([2, 3])('is no initial member of a cluster that is still forming and expects %i', async (count) => {
    const cluster = new SimulatedCluster({ seed: 1, nodes: count, partitions: 8 })
    const [reused, ...old] = cluster.hosts as [Host, ...Host[]]
    for (const host of old) cluster.start(host)
    const [, peer] = addInitialMembers(cluster, reused)
    configure(reused, { name: 'stranger' })
    for (const host of [reused, peer!]) cluster.start(host)
    await cluster.time.runFor(20_000)
    for (const host of [...old, reused, peer!]) expect([host.fatal, membersAt(host)]).toEqual([null, null])
    expect(nodeOf(old[0]).readiness()).toMatchObject({ reason: expect.stringContaining('does not take') as unknown })
  })
})

describe('a node that belongs here', () => {
  test.each<[string, number[][]]>([
    ['two name each other, and the third names one of them', [[1], [0], [0]]],
    ['all name the first', [[0], [0], [0]]],
    ['each names the next', [[1], [2], [0]]],
  ])('forms a cluster if %s', async (_, seeds) => {
    const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 8, timings: { formerPeersWaitMs } })
    for (const [index, host] of cluster.hosts.entries())
      configure(host, { join: seeds[index]!.map((seed) => addressOf(cluster.hosts[seed]!)) })
    cluster.startAll()
    await cluster.untilServing()
    for (const host of cluster.hosts) expect(membersAt(host)).toHaveLength(3)
  })

  test('joins if only its seed can open connections', async () => {
    const scenario = await begin()
    const { cluster, r0, r1 } = scenario
    const joining = cluster.add()
    // The seed advertises an address that leads nowhere from here, and has the new node among its own seeds.
    cluster.network.setName('outside', [])
    await scenario.kill(r0)
    configure(r0, { advertisedPeerAddress: 'outside:7481' })
    cluster.start(r0)
    await startEmpty(scenario, joining, { join: ['outside:7481'] })
    await scenario.until(() => joining.serving && membersAt(r1)?.length === 4)
    await scenario.reunite()
    await scenario.until(() => r0.serving)
    expect(await scenario.shows(joining)).toEqual(['old'])
  })

  test('is rebuilt after a lost disk, although its only seed is down', async () => {
    const scenario = await begin()
    const { r0, r1 } = scenario
    await startEmpty(scenario, r0, { expect: null, join: [`${r1.name}:9000`] })
    await scenario.untilFull(r0)
    expect(scenario.records(r0)).toBe(1)
  })

  test('that only rejoins stops if no former peer calls, and is rebuilt if one does', async () => {
    const scenario = await begin()
    const { cluster, r0 } = scenario
    await scenario.cutOff(r0)
    await startEmpty(scenario, r0, { ...ALONE, onlyRejoins: true })
    await scenario.until(() => r0.fatal !== null)
    expect([r0.fatal, membersAt(r0)]).toEqual([expect.stringMatching(/--join .* --expect 1/), null])
    cluster.network.healAll()
    await cluster.time.runFor(10_000)
    cluster.start(r0)
    await scenario.untilFull(r0)
    expect(scenario.records(r0)).toBe(1)
  })

  test('replaces a dead member as awaited, although its only seed was that member', async () => {
    const scenario = await begin()
    const { cluster, r0, r1 } = scenario
    await scenario.kill(r0)
    const change = { type: 'remove', name: r0.name, isForced: false, replacement: 'successor' } as const
    await cluster.time.runToCompletion(r1.node!.components!.membership.propose(change))
    await startEmpty(scenario, r0, { name: 'successor', expect: null, join: [addressOf(r0)] })
    await scenario.until(() => r0.serving && membersAt(r1)?.includes('successor') === true)
    expect(await scenario.shows(r0)).toEqual(['old'])
  })
})

describe('a founder that has lost its disk', () => {
  const SEEDS = Array.from({ length: 5 }, (_, seed) => seed)

  test.each(SEEDS)('serves no empty store after a long silence, and is rebuilt (seed %i)', async (seed) => {
    const scenario = await begin({ seed })
    const { cluster, r0, r1 } = scenario
    await scenario.cutOff(r0)
    await scenario.kill(r0)
    await cluster.time.runFor(60_000 + 300 * seed)
    cluster.network.healAll()
    await startEmpty(scenario, r0, ALONE)
    await scenario.until(() => r0.serving)
    expect(nodeOf(r0).clusterId).toBe(nodeOf(r1).clusterId)
    expect(await scenario.shows(r0)).toEqual(['old'])
    await scenario.untilFull(r0)
    expect(scenario.records(r0)).toBe(1)
  })

  test('forms no second cluster with another initial member that has lost its disk too', async () => {
    const scenario = await begin()
    const { cluster, r0, r1, r2 } = scenario
    await scenario.kill(r0, r1)
    await cluster.time.runFor(10_000)
    await startEmpty(scenario, r0, { expect: 2, join: [addressOf(r1)] })
    await startEmpty(scenario, r1, { expect: 2, join: [addressOf(r0)] })
    await scenario.untilFull(r0, r1)
    for (const host of [r0, r1]) expect(nodeOf(host).clusterId).toBe(nodeOf(r2).clusterId)
  })

  test.each([
    [false, 2000],
    [true, 100],
  ])('is waited for at a first start, with dev %s, for less than %i ms', async (dev, limitMs) => {
    const cluster = new SimulatedCluster({ seed: 1, nodes: 1, partitions: 8, timings: DEFAULT_TIMINGS })
    configure(cluster.hosts[0]!, { dev })
    cluster.startAll()
    expect(await cluster.time.runUntilCondition(() => cluster.serving.length === 1, limitMs)).toBe(true)
  })
})

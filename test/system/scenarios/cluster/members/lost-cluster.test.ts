// A node forms a new cluster on an empty disk while its former peers still list it, and stray nodes connect to healthy
// clusters.

import { describe, expect, test } from 'vitest'
import { ESTABLISHED_AFTER_MS } from '../../../../../src/dynamo/cluster/members/lost-cluster.ts'
import type { NodeOptions } from '../../../../../src/server/node/options.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const ALONE: Partial<NodeOptions> = { expect: 1, join: [] }
const addressOf = ({ name }: Host): string => `${name}:7481`
const isReady = (host: Host): boolean => host.node?.readiness().ready === true

async function begin(options: ScenarioOptions = {}): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes: 3, secrets: ['secret'], ...options })
  await scenario.write(scenario.r0, 'old', { w: 3 })
  return scenario
}

/** The hosts lose their disks and form a cluster of their own, out of reach of the others. */
async function formApart(scenario: Scenario, hosts: readonly Host[], options: Partial<NodeOptions>): Promise<void> {
  await scenario.cutOff(...hosts)
  await scenario.kill(...hosts)
  for (const host of hosts) {
    host.disk.wipe()
    configure(host, options)
    scenario.cluster.start(host)
  }
  await scenario.until(() => hosts.every(isReady))
}

describe('a node that has lost its cluster', () => {
  test('stops at the first contact, stays stopped on its directory, and rejoins on an empty one', async () => {
    const scenario = await begin()
    const { cluster, r0, r1, r2 } = scenario
    await formApart(scenario, [r0], ALONE)
    await scenario.write(r0, 'new')
    await scenario.kill(r2)
    const { counters } = r0.node!.components!.links
    cluster.network.healAll()
    await scenario.until(() => !isReady(r0))
    expect([...counters.closed]).toEqual([['wrong-cluster', 1]])
    await scenario.until(() => r0.fatal !== null)
    const reason = r0.fatal
    expect(reason).toContain(`${r1.name} lists it as a member of cluster ${nodeOf(r1).clusterId}`)
    expect(reason).toContain('with 1 key written')
    expect(reason).toContain(`--join ${addressOf(r1)}`)

    await scenario.cutOff(r0)
    r0.disk.powerCut()
    cluster.start(r0)
    await scenario.until(() => r0.fatal !== null || r0.serving)
    expect(r0.fatal).toContain(reason)

    r0.disk.wipe()
    configure(r0, { expect: null, join: [addressOf(r1)] })
    cluster.network.healAll()
    await scenario.restart(r0, r2)
    await scenario.untilFull(r0)
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['old'])
    expect(r1.starts).toBe(1)
  })

  test('keeps the writes that it acknowledged, and serves them under another cluster name', async () => {
    const scenario = await begin()
    const { cluster, r0 } = scenario
    await formApart(scenario, [r0], ALONE)
    await scenario.write(r0, 'new')
    cluster.network.healAll()
    await scenario.until(() => r0.fatal !== null)
    configure(r0, { clusterName: 'rescue' })
    cluster.start(r0)
    await cluster.time.runFor(5000)
    expect(await scenario.shows(r0)).toEqual(['new'])
  })

  test('stops however late the contact comes, even after a restart in between', async () => {
    let offsetMs = 0
    const scenario = await begin({ clockOf: () => ({ offsetMs }) })
    const { cluster, r0, r1, r2 } = scenario
    await scenario.kill(r1, r2)
    await formApart(scenario, [r0], ALONE)
    await scenario.kill(r0)
    offsetMs = 100 * ESTABLISHED_AFTER_MS
    await scenario.restart(r0)
    cluster.start(r1)
    await scenario.until(() => r0.fatal !== null && isReady(r1))
    expect(r0.fatal).toContain('lists it as a member')
  })

  test('stops if only it can open connections', async () => {
    const scenario = await begin()
    const { cluster, r0, r1, r2 } = scenario
    const moved = { peerAddress: `${r0.name}:9000`, advertisedPeerAddress: `${r0.name}:9000` }
    await formApart(scenario, [r0], { ...moved, expect: 1, join: [addressOf(r1)] })
    cluster.network.healAll()
    await scenario.until(() => r0.fatal !== null)
    expect(r0.fatal).toContain('lists it as a member')
    expect([r1, r2].map(isReady)).toEqual([true, true])
  })

  test('stays up without serving if it has no disk', async () => {
    const scenario = await begin({ memory: true })
    const { cluster, r0, r1 } = scenario
    await formApart(scenario, [r0], ALONE)
    await scenario.write(r0, 'new')
    cluster.network.healAll()
    await cluster.time.runFor(10_000)
    expect(nodeOf(r0).readiness()).toEqual({
      ready: false,
      reason: expect.stringContaining('discards 1 key') as unknown,
    })
    expect([(await scenario.get(r0)).type, (await scenario.put(r0, 'refused')).type]).toEqual([
      'not-serving',
      'not-serving',
    ])

    await scenario.kill(r0)
    configure(r0, { expect: null, join: [addressOf(r1)] })
    await scenario.restart(r0)
    expect(await scenario.shows(r0)).toEqual(['old'])
  })

  test('stops together with the other initial members of the new cluster', async () => {
    const scenario = await begin({ nodes: 5 })
    const { cluster, r0, r1, r2, f, last } = scenario
    await formApart(scenario, [r0, f, last], { expect: 3 })
    cluster.network.healAll()
    await scenario.until(() => [r0, f, last].every(({ fatal }) => fatal?.includes('lists it as a member')))
    await cluster.time.runFor(5000)
    expect([r1, r2].map(isReady)).toEqual([true, true])
  })
})

describe('a stray node with the same cluster name', () => {
  async function expectAllToServe({ cluster }: Scenario): Promise<void> {
    cluster.network.healAll()
    await cluster.time.runFor(10_000)
    expect(cluster.hosts.filter((host) => !isReady(host)).map(({ name }) => name)).toEqual([])
  }

  test('stops no node unless it knows the secret', async () => {
    const scenario = await begin()
    await formApart(scenario, [scenario.r0], { ...ALONE, secrets: ['another'] })
    await expectAllToServe(scenario)
  })

  test('stops no cluster that has a member of its name', async () => {
    const scenario = await begin()
    const { cluster, r0 } = scenario
    await scenario.kill(r0)
    const stray = cluster.cloneOf(r0)
    await formApart(scenario, cluster.hosts, {})
    cluster.start(stray)
    await expectAllToServe(scenario)
    expect(isReady(stray)).toBe(true)
  })

  test('stops no cluster that has a member which it does not list', async () => {
    const scenario = await begin()
    const { cluster, r0 } = scenario
    const added = cluster.add()
    await formApart(scenario, [r0, added], { expect: 2 })
    await expectAllToServe(scenario)
  })

  test('stops no established cluster, though it lists all of its members', async () => {
    let offsetMs = 0
    const scenario = await begin({ clockOf: () => ({ offsetMs }) })
    const { cluster, r0, r1, r2 } = scenario
    await formApart(scenario, [r0, r1], { expect: 2 })
    await scenario.write(r0, 'syncs both logs', { w: 2 })
    await scenario.kill(r0, r1, r2)
    offsetMs = ESTABLISHED_AFTER_MS
    cluster.startAll()
    await expectAllToServe(scenario)
  })
})

// Each node's view of which members are reachable. Reachability never changes membership.

import { expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, hears, nodeOf, Scenario } from '../scenario.ts'

const from = (host: Host, other: Host): string | undefined =>
  nodeOf(host)
    .status.cluster()
    .members.find(({ name }) => name === other.name)?.reachableFrom

const revisions = ({ cluster }: Scenario): Set<string | undefined> =>
  new Set(cluster.hosts.map(({ node }) => node?.components?.membership.revision))

test('when one link is cut, each end knows that other nodes still reach its peer', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2 } = scenario
  cluster.network.cut(r0.name, r1.name)
  cluster.network.cut(r1.name, r0.name)
  await scenario.until(() => from(r0, r1) === 'others' && from(r1, r0) === 'others')
  // The state is stable: no node concludes that either of them is down.
  for (let i = 0; i < 50; i++) {
    await cluster.time.runFor(100)
    expect([from(r0, r1), from(r1, r0), from(r2, r0), from(r2, r1)]).toEqual(['others', 'others', 'here', 'here'])
  }
  cluster.network.healAll()
  await scenario.until(() => from(r0, r1) === 'here' && from(r1, r0) === 'here')
})

test('healing the links in dev mode also lets the name of a removed member join again', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1, r2 } = scenario
  for (const host of [r0, r1]) {
    await scenario.kill(host)
    configure(host, { dev: true })
    await scenario.restart(host)
  }
  const setCut = (cut: [string, string][]): void => {
    for (const host of [r0, r1]) nodeOf(host).devLinks!({ cut, delayMs: 0, dropRate: 0 })
  }
  setCut([r0, r1].map(({ name }) => [name, r2.name]))
  await scenario.kill(r2)
  await cluster.time.runToCompletion(
    nodeOf(r0).changeMembers([{ type: 'remove', name: r2.name, isForced: true }], true),
  )
  await scenario.until(() => from(r0, r2) === undefined && from(r1, r2) === undefined)
  setCut([])
  r2.disk.wipe()
  cluster.start(r2)
  await scenario.until(() => r2.serving && !cluster.isChanging && hears(r0, r2) && hears(r1, r2))
})

test('an isolated node is reported as unreachable, reports no other node as down, and returns with its partitions', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f } = scenario
  const before = nodeOf(f).status.ring()
  await scenario.cutOff(r0)
  await scenario.until(() => [r1, r2, f].every((host) => from(host, r0) === 'nowhere'))
  expect([r1, r2, f].map((host) => from(r0, host))).toEqual(['unknown', 'unknown', 'unknown'])
  await cluster.time.runFor(20_000)
  expect(nodeOf(f).status.ring()).toEqual(before)
  cluster.network.healAll()
  await scenario.until(() => [r1, r2, f].every((host) => from(host, r0) === 'here' && from(r0, host) === 'here'))
  await cluster.time.runFor(1000)
  const livenessStates = cluster.hosts.flatMap(({ node }) =>
    cluster.hosts.map(({ name }) => node?.components?.detector.livenessOf(name)),
  )
  expect(new Set(livenessStates)).toEqual(new Set(['alive']))
})

test('a node that pauses for 20 s is detected quickly, is not removed, and reports no other node as down when it resumes', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f } = scenario
  const before = nodeOf(f).status.ring()
  r0.process?.pause(20_000)
  const pausedAt = cluster.time.now
  await scenario.until(() => [r1, r2, f].every((host) => from(host, r0) === 'nowhere'))
  expect(cluster.time.now - pausedAt).toBeLessThan(2000)
  await cluster.time.runFor(20_000)
  await scenario.until(() =>
    cluster.hosts.every((host) => cluster.hosts.every((other) => from(host, other) === 'here')),
  )
  expect(nodeOf(f).status.ring()).toEqual(before)
  expect(revisions(scenario).size).toBe(1)
})

// The member that resumes must not take the new connection for a clone of the node.
test('a restarted node keeps serving when a paused member resumes with a link to its previous process', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1 } = scenario
  r1.process?.pause(8000)
  const awakeAt = cluster.time.now + 8000
  await cluster.time.runFor(300)
  cluster.crash(r0, 'silent', true)
  cluster.start(r0)
  await scenario.until(() => r0.serving)
  expect(cluster.time.now).toBeLessThan(awakeAt)
  const answers = new Set<string>()
  while (cluster.time.now < awakeAt + 500) {
    await cluster.time.runFor(5)
    answers.add(JSON.stringify(nodeOf(r0).readiness()))
  }
  expect([...answers]).toEqual(['{"ready":true}'])
})

test('a membership change spreads by gossip without any full table transfer', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, f } = scenario
  await cluster.time.runFor(1000)
  const wholes = (): number =>
    cluster.hosts.reduce(
      (sum, { node }) => sum + (node?.components?.links.counters.sent.get('request.members')?.frames ?? 0),
      0,
    )
  const before = [wholes(), f.node?.components?.membership.revision]
  await cluster.time.runToCompletion(
    nodeOf(r0).changeMembers([{ type: 'set', name: f.name, weight: 1, zone: 'cellar' }], true),
  )
  await scenario.until(
    () => revisions(scenario).size === 1 && nodeOf(r0).status.ring().members.length > 0 && !cluster.isChanging,
  )
  expect(wholes()).toBe(before[0])
  expect(f.node?.components?.membership.revision).not.toBe(before[1])
})

test('twelve nodes send no more heartbeats each than five, and detect a silent node as quickly', async () => {
  const metrics = []
  for (const nodes of [5, 12]) {
    const { cluster, r0 } = await Scenario.begin({ nodes })
    const heartbeats = (): number =>
      cluster.hosts.reduce(
        (sum, { node }) => sum + (node?.components?.links.counters.sent.get('heartbeat')?.frames ?? 0),
        0,
      )
    await cluster.time.runFor(1000)
    const before = heartbeats()
    await cluster.time.runFor(5000)
    const each = (heartbeats() - before) / nodes
    const from = cluster.time.now
    cluster.crash(r0, 'silent', false)
    const others = cluster.hosts.filter((host) => host !== r0)
    expect(await cluster.time.runUntilCondition(() => others.every((host) => !hears(host, r0)), 5000)).toBe(true)
    metrics.push({ each, missedMs: cluster.time.now - from })
  }
  const [few, many] = metrics
  expect(many!.each / few!.each).toBeCloseTo(1, 1)
  // The failure timeout is 500 ms here.
  expect([few!.missedMs < 700, many!.missedMs < 700]).toEqual([true, true])
})

// Members that cannot reach the original would admit the clone, so the original's refusal must stop it.
test('a clone that starts while the original is cut off exits if it reaches the original', async () => {
  const scenario = await Scenario.begin({ timings: { heartbeatMs: 500, failureTimeoutMs: 2000 } })
  const { cluster, r1 } = scenario
  await scenario.cutOff(r1)
  const copy = cluster.cloneOf(r1)
  cluster.start(copy)
  await scenario.until(() => copy.serving || copy.fatal !== null)
  expect(copy.fatal).toContain('name-taken')
  await scenario.reunite()
  await scenario.write(r1, 'still here', { w: 3 })
})

// Members join, leave and are removed without affecting the clients that read and write.

import { expect, test, vi } from 'vitest'
import type { CausalContext } from '../../../../../src/core/causality/context-token.ts'
import { MemberTable } from '../../../../../src/core/membership/member-table.ts'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import type { Transitions } from '../../../../../src/core/membership/transitions.ts'
import { Ring } from '../../../../../src/core/ring/ring.ts'
import type { MembersOutcome } from '../../../../../src/server/node/api.ts'
import { DEFAULT_TIMINGS } from '../../../../../src/server/node/options.ts'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from '../scenario.ts'

const ringMembersOf = (scenario: Scenario): string[] => [
  ...(scenario.cluster.hosts[0]!.node?.components?.clusterView().ring.members ?? []),
]

const changeAt = (host: Host): Transitions | undefined => host.node?.components?.membership.table?.transitions

test('a fourth node joins three, and takes over its share', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  for (let i = 0; i < 50; i++) await scenario.write(r0, `value ${i}`, {}, `key ${i}`)
  const fourth = cluster.add()
  cluster.start(fourth)
  await scenario.until(() => changeAt(fourth)?.step === 'cutover')
  // During streaming the new node only receives data. No other node has requested a sync from it.
  expect(fourth.node!.components!.links.counters.received.get('request.exchange')).toBe(undefined)
  await scenario.until(
    () => fourth.serving && fourth.node?.components?.membership.table?.transitions.layouts.length === 2,
  )
  expect(ringMembersOf(scenario)).toEqual(['node-0', 'node-1', 'node-2', 'node-3'])
  for (let i = 0; i < 50; i++) {
    expect(await scenario.shows(fourth, {}, `key ${i}`)).toEqual([`value ${i}`])
    expect(await scenario.shows(r1, {}, `key ${i}`)).toEqual([`value ${i}`])
  }
  await scenario.until(() => cluster.hosts.reduce((sum, host) => sum + scenario.records(host), 0) === 150)
  expect(scenario.records(fourth)).toBeGreaterThan(20)
  expect(nodeOf(fourth).status.cluster().members).toHaveLength(4)
  const { change, nodes } = await cluster.time.runToCompletion(nodeOf(r1).status.transfers())
  const { progress } = nodes.find(({ node }) => node === fourth.name)!
  expect([change, progress]).toMatchObject([null, { open: 0, keys: scenario.records(fourth) }])
})

test('a node that is configured with a different partition count adopts that of the cluster', async () => {
  const scenario = await Scenario.begin({ nodes: 4, partitions: 32 })
  const { cluster, r0, r1, r2 } = scenario
  for (let i = 0; i < 50; i++) await scenario.write(r0, `value ${i}`, {}, `key ${i}`)
  // With another member down, the node waits before serving and learns the partition count meanwhile.
  await scenario.kill(r1, r2)
  r1.disk.wipe()
  r1.attributes = { ...r1.attributes, partitions: 8 }
  cluster.start(r1)
  await scenario.until(() => r1.serving)
  cluster.start(r2)
  await scenario.untilFull(r1, r2)
  for (let i = 0; i < 50; i++) expect(await scenario.shows(r1, { r: 'all' }, `key ${i}`)).toEqual([`value ${i}`])
})

// A joining node becomes a primary replica before it serves, and with two of them no fallback is left.
test.each([1, 2])('every write succeeds while two nodes join three (seed %i)', async (seed) => {
  const scenario = await Scenario.begin({ nodes: 3, seed })
  const { cluster, r0 } = scenario
  const joiningNodes = [cluster.add(), cluster.add()]
  for (const joiningNode of joiningNodes) cluster.start(joiningNode)
  const outcomes = new Set<string>()
  for (let i = 0; cluster.isChanging || !joiningNodes.every(({ serving }) => serving); i++)
    outcomes.add((await scenario.put(r0, `${i}`, {}, `key ${i % 100}`)).type)
  expect([...outcomes]).toEqual(['stored'])
})

// The read for earlier attempts must not write the old value back to the new replicas and wait for their disks.
test('during streaming, a write with an idempotency key triggers no write-back', async () => {
  // Without anti-entropy no data is streamed, so the change stays in progress.
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: { antiEntropy: false } })
  const { cluster, r0 } = scenario
  const contexts: CausalContext[] = []
  for (let i = 0; i < 20; i++) contexts.push(await scenario.write(r0, 'old', { w: 'all' }, `key ${i}`))
  for (const joiningNode of [cluster.add(), cluster.add()]) cluster.start(joiningNode)
  await scenario.until(() => cluster.hosts.every((host) => host.serving && changeAt(host)?.changes.length === 2))
  const sent = vi.spyOn(r0.node!.components!.replicas, 'write')
  for (const [i, context] of contexts.entries()) {
    const outcome = await scenario.put(r0, 'new', { context, idempotencyKey: 'once' }, `key ${i}`)
    expect(outcome).toMatchObject({ type: 'stored', receipt: { guarantee: 'strict' } })
  }
  expect(new Set(sent.mock.calls.map(([, , { payload }]) => payload.intent))).toEqual(new Set(['client']))
})

// If the first node joined alone, it would receive data only to hand it on to the others.
test('nodes that start shortly after each other join in one transition', async () => {
  const scenario = await Scenario.begin({ nodes: 3, timings: DEFAULT_TIMINGS })
  const { cluster, r0 } = scenario
  for (let i = 0; i < 3; i++) {
    cluster.start(cluster.add())
    await cluster.time.runFor(600)
  }
  await scenario.until(() => changeAt(r0)?.layouts.at(-1)?.ringMembers.length === 6)
  expect(changeAt(r0)?.layouts.map(({ ringMembers }) => ringMembers.length)).toEqual([3, 6])
})

test('a cluster of one may change its zone, and grow', async () => {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 1, partitions: 8 })
  const [first] = cluster.hosts as [Host]
  cluster.startAll()
  await cluster.untilServing()
  await cluster.time.runToCompletion(
    first.node!.components!.membership.propose({ type: 'set', name: first.name, weight: 1, zone: 'b' }),
  )
  expect(await cluster.time.runUntilCondition(() => layouts(first) === 2, 5000)).toBe(true)
  const second = cluster.add()
  cluster.start(second)
  expect(await cluster.time.runUntilCondition(() => layouts(second) === 3, 5000)).toBe(true)
})

const layouts = (host: Host): number => host.node?.components?.membership.table?.transitions.layouts.length ?? 0

test('a leaving node hands off its data before it exits', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f } = scenario
  for (let i = 0; i < 50; i++) await scenario.write(r0, `value ${i}`, {}, `key ${i}`)
  await cluster.time.runToCompletion(f.node!.components!.membership.propose({ type: 'leave', name: r0.name }))
  await scenario.until(() => layouts(r1) === 2 && r0.fatal !== null)
  expect(r0.fatal).toContain('has left the cluster')
  for (let i = 0; i < 50; i++) expect(await scenario.shows(r2, {}, `key ${i}`)).toEqual([`value ${i}`])
  await scenario.until(() => cluster.hosts.reduce((sum, host) => sum + scenario.records(host), 0) === 150)
})

// Each record should be streamed from one source, not from an old replica and also from a new one.
test('when three of six nodes leave under load, almost no record is transferred twice', async () => {
  const scenario = await Scenario.begin({ nodes: 6, partitions: 32 })
  const { cluster } = scenario
  const [first, , , ...leaving] = cluster.hosts
  const contexts = new Map<number, CausalContext>()
  const overwrite = async (count: number, text: string): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const context = contexts.get(i)
      const options = { idempotencyKey: `${text} of ${i}`, ...(context && { context }) }
      contexts.set(i, await scenario.write(first!, text, options, `key ${i}`))
    }
  }
  for (const text of ['first', 'second']) await overwrite(600, text)
  const lacking = cluster.hosts.slice(0, 3).reduce((sum, host) => sum + 600 - scenario.records(host), 0)
  for (const { name } of leaving)
    await cluster.time.runToCompletion(first!.node!.components!.membership.propose({ type: 'leave', name }))
  for (let i = 0; cluster.hosts.length > 3 || cluster.isChanging; i++) await overwrite(50, `later ${i}`)
  const { nodes } = await cluster.time.runToCompletion(nodeOf(first).status.transfers())
  const moved = nodes.reduce((sum, { progress }) => sum + (progress?.keys ?? 0), 0)
  expect(moved).toBeGreaterThanOrEqual(lacking)
  expect(moved).toBeLessThan(1.05 * lacking)
})

test('a replacement takes over the partitions of a dead node, and no other partitions move', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f } = scenario
  for (let i = 0; i < 50; i++) await scenario.write(r0, `value ${i}`, {}, `key ${i}`)
  const placesOf = (host: Host, of: string): readonly number[] =>
    host.node!.components!.clusterView().ring.ownedPartitions(of, 3)
  const before = [r1, r2, f].map((host) => placesOf(f, host.name))
  const place = placesOf(f, r0.name)
  await scenario.kill(r0)
  const joiningNode = cluster.add()
  const change = { type: 'remove', name: r0.name, isForced: false, replacement: joiningNode.name } as const
  await cluster.time.runToCompletion(f.node!.components!.membership.propose(change))
  await scenario.until(() => nodeOf(r1).status.cluster().replacements.length === 1)
  expect(nodeOf(r1).status.cluster()).toMatchObject({
    change: null,
    replacements: [{ member: r0.name, with: joiningNode.name }],
  })
  cluster.start(joiningNode)
  await scenario.until(() => [f, joiningNode].every((host) => layouts(host) === 2))
  expect(nodeOf(f).status.cluster()).toMatchObject({ change: null, replacements: [] })
  expect(placesOf(f, joiningNode.name)).toEqual(place)
  expect([r1, r2, f].map((host) => placesOf(f, host.name))).toEqual(before)
  for (let i = 0; i < 50; i++) expect(await scenario.shows(joiningNode, {}, `key ${i}`)).toEqual([`value ${i}`])
})

test('a hint for a leaving node reaches its replacement, even after streaming has finished', async () => {
  // Hints are delivered only on request, and no periodic anti-entropy sync runs.
  const scenario = await Scenario.begin({
    nodes: 4,
    bucket: { n: 1, r: 1, w: 1 },
    repairOptions: { handoff: false },
    timings: { antiEntropyIntervalMs: 600_000 },
  })
  const { cluster, r0, f } = scenario
  await scenario.kill(r0)
  await scenario.write(f, 'late')
  await scenario.restart(r0)
  const replacement = cluster.add()
  const busy = vi.spyOn(r0.node!.components!.storage.hints, 'count', 'get').mockReturnValue(1)
  await cluster.time.runToCompletion(
    f.node!.components!.membership.propose({ type: 'leave', name: r0.name, replacement: replacement.name }),
  )
  cluster.start(replacement)
  await scenario.until(() => changeAt(replacement)?.step === 'cutover')
  const holder = cluster.hosts.find((host) => scenario.hints(host) > 0)
  await cluster.time.runToCompletion(nodeOf(holder).repairNow())
  expect(scenario.records(r0)).toBe(1)
  busy.mockRestore()
  await scenario.until(() => layouts(replacement) === 2 && r0.fatal !== null)
  await cluster.time.runToCompletion(nodeOf(holder).repairNow())
  expect(await scenario.shows(replacement)).toEqual(['late'])
})

test('a leaving node that crashes after persisting its final acknowledgement sends it when it restarts', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, f } = scenario
  const { storage, membership } = r0.node!.components!
  // A leaving node withholds its final acknowledgement while it holds hints.
  const busy = vi.spyOn(storage.hints, 'count', 'get').mockReturnValue(1)
  await cluster.time.runToCompletion(f.node!.components!.membership.propose({ type: 'leave', name: r0.name }))
  await scenario.until(() => changeAt(r1)?.step === 'cutover' && changeAt(r1)?.waitingFor.join() === r0.name)
  const write = storage.setCatalog.bind(storage)
  storage.setCatalog = (name, bytes) => {
    const lsn = write(name, bytes)
    const isFinalAck = name === 'members' && bytes !== null && !MemberTable.decode(bytes).names.includes(r0.name)
    if (isFinalAck && membership.belongs) void storage.synced(lsn).then(() => cluster.crash(r0, 'reset', false))
    return lsn
  }
  busy.mockRestore()
  await scenario.until(() => r0.node === null)
  expect(r0.fatal).toBe(null)
  expect(changeAt(r1)?.waitingFor).toEqual([r0.name])
  cluster.start(r0)
  await scenario.until(() => layouts(r1) === 2 && r0.fatal !== null)
  expect(r0.fatal).toMatch(/has left (the|this) cluster/)
  // The leave is complete, so another start fails at once.
  cluster.start(r0)
  await scenario.until(() => r0.fatal !== null)
  expect(r0.fatal).toContain('with an empty directory it may join again')
})

test('a dead node is removed while two nodes join', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f } = scenario
  for (let i = 0; i < 50; i++) await scenario.write(r0, `value ${i}`, {}, `key ${i}`)
  await scenario.kill(r0)
  const joiningNodes = [cluster.add(), cluster.add()]
  for (const host of joiningNodes) cluster.start(host)
  await cluster.time.runToCompletion(
    f.node!.components!.membership.propose({ type: 'remove', name: r0.name, isForced: false }),
  )
  await scenario.until(() =>
    joiningNodes.every(
      (host) => host.serving && f.node?.components?.clusterView().ring.isPrimary(3, host.name) !== undefined,
    ),
  )
  await scenario.until(() =>
    [r1, ...joiningNodes].every((host) => host.node?.components?.clusterView().ring.members.length === 6),
  )
  await scenario.until(() => [r1, ...joiningNodes].every((host) => !host.node?.components?.clusterView().ring.pending))
  for (let i = 0; i < 50; i++) expect(await scenario.shows(joiningNodes[0]!, {}, `key ${i}`)).toEqual([`value ${i}`])
  await scenario.until(
    () => [r1, r2, f, scenario.last, ...joiningNodes].reduce((sum, host) => sum + scenario.records(host), 0) === 150,
  )
})

// An invalid name in the member table would make it undecodable for the other members.
test('a change with an invalid replacement, zone or member name is refused', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const ask = (change: Change): Promise<MembersOutcome> =>
    cluster.time.runToCompletion(nodeOf(r0).changeMembers([change], true))
  for (const replacement of ['10.0.0.5:7481', 'node 6', r1.name])
    expect(await ask({ type: 'leave', name: r1.name, replacement })).toMatchObject({
      type: 'bad-change',
      name: r1.name,
    })
  const zone = '🚀'.repeat(40)
  expect(await ask({ type: 'set', name: r1.name, weight: 1, zone })).toMatchObject({ type: 'bad-change' })
  expect(await ask({ type: 'leave', name: 'no such one!' })).toMatchObject({ type: 'unknown-member' })
  expect(changeAt(r0)?.step).toBe('committed')
})

test('the last of several consecutive changes to one member wins', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const attributes = (): object | undefined => {
    const { weight, zone } =
      nodeOf(r0)
        .status.cluster()
        .members.find(({ name }) => name === r1.name) ?? {}
    return { weight, zone }
  }
  for (const [weight, zone] of [
    [2, 'a'],
    [1, 'a'],
    [3, 'b'],
    [1, 'b'],
  ] as const) {
    await cluster.time.runToCompletion(nodeOf(r0).changeMembers([{ type: 'set', name: r1.name, weight, zone }], true))
    expect(attributes()).toEqual({ weight, zone })
  }
  await scenario.until(() => layouts(r0) === 5 && !cluster.isChanging)
  expect(attributes()).toEqual({ weight: 1, zone: 'b' })
})

test('removing a member that holds the only copies needs force, even if most buckets have more replicas', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, f } = scenario
  const remove = (isForced: boolean): Promise<MembersOutcome> =>
    cluster.time.runToCompletion(nodeOf(r0).changeMembers([{ type: 'remove', name: f.name, isForced }], isForced))
  expect(await remove(false)).toMatchObject({ type: 'ok', plan: { quorumsAtRisk: 0 } })
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('alone', { n: 1 }))
  const planned = await remove(false)
  expect(planned.type === 'ok' && planned.plan.quorumsAtRisk).toBeGreaterThan(0)
  expect(planned).toMatchObject({ plan: { replicationFactors: [1, 3], away: [f.name] } })
  const { changeMembers } = nodeOf(r0)
  const unforced = changeMembers.call(nodeOf(r0), [{ type: 'remove', name: f.name, isForced: false }], true)
  expect(await cluster.time.runToCompletion(unforced)).toMatchObject({ type: 'quorum-at-risk' })
})

// With W = 1, a member may hold the only copy of an acknowledged write.
test('with a W = 1 bucket, removal needs force, except for a joining node that holds no data yet', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, f } = scenario
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('quick', { w: 'one' }))
  const remove = (host: Host): Promise<MembersOutcome> =>
    cluster.time.runToCompletion(nodeOf(r0).changeMembers([{ type: 'remove', name: host.name, isForced: false }], true))
  expect(await remove(f)).toMatchObject({ type: 'quorum-at-risk' })
  const joiningNode = cluster.add()
  cluster.start(joiningNode)
  await scenario.until(() => nodeOf(r0).status.cluster().members.length === 6)
  await scenario.kill(joiningNode)
  expect(await remove(joiningNode)).toMatchObject({ type: 'ok' })
})

test('the last of three nodes continues alone after the others are removed by force', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1, r2 } = scenario
  await scenario.write(r0, 'tea', { w: 'all' })
  await scenario.kill(r1, r2)
  cluster.hosts = [r0]
  const dead = [r1, r2].map(({ name }) => ({ type: 'remove', name, isForced: true }) as const)
  await cluster.time.runToCompletion(nodeOf(r0).changeMembers(dead, true))
  await scenario.until(() => !cluster.isChanging)
  expect(await scenario.shows(r0, { r: 'all' })).toEqual(['tea'])
})

// Partitions return to their old replicas while those are still deleting them, so earlier sync results no longer hold.
test('no data is lost when a node leaves right after joining, while the old replicas are still deleting its partitions', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { n: 1, r: 'one', w: 'one', sloppy: false } })
  const { cluster, r0 } = scenario
  const keys = Array.from({ length: 500 }, (_, i) => `key ${i}`)
  for (const key of keys) await scenario.write(r0, key, {}, key)
  const fourth = cluster.add()
  cluster.start(fourth)
  await scenario.until(() => cluster.hosts.some(({ node }) => (node?.components?.bootstrap.leaving.size ?? 0) > 0))
  await cluster.time.runToCompletion(fourth.node!.components!.membership.propose({ type: 'leave', name: fourth.name }))
  await scenario.until(() => fourth.fatal !== null, 120_000)
  for (const key of keys) expect(await scenario.shows(r0, {}, key)).toEqual([key])
})

test('joining nodes with wrong clocks do not stop the members, and get no partitions until their clocks are corrected', async () => {
  const isLate = (host: string): boolean => Number(host.slice(-1)) >= 3
  const scenario = await Scenario.begin({ nodes: 3, clockOf: (host) => ({ offsetMs: isLate(host) ? 5000 : 0 }) })
  const { cluster, r0 } = scenario
  const members = [...cluster.hosts]
  const joiningNodes = [cluster.add(), cluster.add(), cluster.add()]
  for (const joiningNode of joiningNodes) cluster.start(joiningNode)
  for (let seconds = 0; seconds < 20; seconds++) {
    await cluster.time.runFor(1000)
    expect(members.map(({ serving }) => serving)).toEqual([true, true, true])
  }
  expect(changeAt(r0)?.step).toBe('streaming')
  for (const joiningNode of joiningNodes) joiningNode.process!.clock.jump(-5000)
  await scenario.until(() => !cluster.isChanging && cluster.hosts.every(({ serving }) => serving))
  expect(ringMembersOf(scenario)).toHaveLength(6)
})

// Only joining nodes have to wait for a correct clock.
test('a member whose clock is wrong can leave', async () => {
  const scenario = await Scenario.begin({ nodes: 4 })
  const { cluster, r0 } = scenario
  const host = cluster.hosts.find((other) => other !== r0)!
  host.process!.clock.jump(5000)
  await scenario.until(() => host.node!.lifecycle.whyNotServing()?.includes('clock') === true)
  await cluster.time.runToCompletion(r0.node!.components!.membership.propose({ type: 'leave', name: host.name }))
  await scenario.until(() => host.fatal !== null)
  expect(host.fatal).toContain('has left')
})

// Otherwise an undeliverable hint would block the leave, and with it any join that adds capacity.
test('a leaving node delivers its hints even to full replicas', async () => {
  const scenario = await Scenario.begin({ nodes: 7 })
  const { r0, r1, r2, f, cluster } = scenario
  const full = [r0, r1, r2]
  await scenario.write(f, 'x'.repeat(5000), { w: 3 })
  await scenario.fill(...full)
  expect(await scenario.put(f, 'yes', { sloppy: true })).toMatchObject({ type: 'stored' })
  const leaver = cluster.hosts.find((host) => !full.includes(host) && scenario.hints(host) > 0)!
  await cluster.time.runToCompletion(f.node!.components!.membership.propose({ type: 'leave', name: leaver.name }))
  await scenario.until(() => leaver.fatal !== null)
})

test('a node does not serve from a stale backup, and is rebuilt on an empty disk', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, cluster } = scenario
  await scenario.write(r0, 'old', { w: 3 })
  const copy = r1.disk.syncedImage()
  await scenario.write(r0, 'new', { w: 3, context: 'latest' })
  await cluster.time.runFor(2000)
  await scenario.kill(r1)
  r1.disk.restore(copy)
  cluster.start(r1)
  await scenario.until(() => r1.fatal !== null)
  expect(r1.fatal).toContain('older copy')
  r1.disk.wipe()
  cluster.start(r1)
  await scenario.untilFull(r1)
  expect(await scenario.shows(r1, { r: 3 })).toEqual(['new'])
})

test.for([1, 2, 6])('when %i of six members restart with a host zone, none gets every partition', async (count) => {
  const scenario = await Scenario.begin({ nodes: 6, partitions: 64 })
  const { cluster } = scenario
  const converted = cluster.hosts.slice(0, count)
  const restart = async (hosts: Host[]): Promise<void> => {
    await scenario.kill(...hosts)
    for (const host of hosts) host.attributes = { weight: 0.5, zone: host.name }
    for (const host of hosts) cluster.start(host)
  }
  // The second of two restarts while the first one's change is in progress.
  await restart(count === 2 ? converted.slice(0, 1) : converted)
  if (count === 2) {
    await scenario.until(() => changeAt(converted[1]!)?.step === 'streaming')
    await restart(converted.slice(1))
  }
  const expected = cluster.hosts.map(({ name }, index) => ({ name, weight: index < count ? 0.5 : 1, zone: name }))
  const layouts = () => changeAt(cluster.hosts[5]!)?.layouts ?? []
  await scenario.until(() => JSON.stringify(layouts().at(-1)?.ringMembers) === JSON.stringify(expected))
  for (let length = 1; length <= layouts().length && count < 6; length++)
    expect(new Ring(layouts().slice(0, length), 64).ownedPartitions('node-0', 3).length).toBeLessThanOrEqual(32)
})

// A node drops a partition, or exits after a leave, only when the new replicas durably hold what it holds.

import { expect, test, vi } from 'vitest'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, nodeOf, Scenario, type ScenarioOptions, stallsAt } from '../scenario.ts'

const SINGLE = { n: 1, r: 1, w: 1 }
const KEYS = Array.from({ length: 60 }, (_, i) => `key ${i}`)

const membershipAt = (host: Host) => host.node!.components!.membership
const changeAt = (host: Host) => membershipAt(host).table!.transitions

function change({ cluster }: Scenario, through: Host, one: Change) {
  return cluster.time.runToCompletion(nodeOf(through).changeMembers([one], true))
}

/** Keeps the host from acknowledging a cutover, until the result is called. */
function delayCutover(host: Host): () => void {
  const spy = vi.spyOn(host.node!.components!.cutoverProof, 'check').mockResolvedValue()
  return () => spy.mockRestore()
}

/** No regular sync runs, so only the membership change moves data. */
async function begin(bucket: ScenarioOptions['bucket'] = SINGLE) {
  const timings = { antiEntropyIntervalMs: 3_600_000 }
  const scenario = await Scenario.begin({ nodes: 3, partitions: 16, bucket, timings })
  const { r0 } = scenario
  const keys = KEYS.filter((key) => nodeOf(r0).status.place(BUCKET, key).preferenceList.includes(r0.name))
  for (const key of keys) await scenario.write(r0, key, {}, key)
  const expectKeys = async (through: Host) => {
    for (const key of keys) expect(await scenario.shows(through, {}, key)).toEqual([key])
  }
  return { scenario, keys, expectKeys }
}

/** Lets `r0` leave until the cutover waits only for `last`. */
async function leaveUntilCutover(scenario: Scenario, last: Host): Promise<() => void> {
  const { r0, cluster } = scenario
  const resume = delayCutover(last)
  await change(scenario, r0, { type: 'leave', name: r0.name })
  const waitsForLast = (host: Host) =>
    changeAt(host).step === 'cutover' && changeAt(host).waitingFor.join() === last.name
  await scenario.until(() => cluster.hosts.every(waitsForLast))
  return resume
}

async function loseDisk(scenario: Scenario, host: Host): Promise<void> {
  await scenario.kill(host)
  scenario.cluster.destroy(host)
}

test.each(['r0', 'r2'] as const)(
  'a leave waits for a new replica that loses its disk before %s acknowledges',
  async (last) => {
    const { scenario, expectKeys } = await begin()
    const { r0, r1, r2, cluster } = scenario
    const resume = await leaveUntilCutover(scenario, scenario[last])
    expect(scenario.records(r1)).toBeGreaterThan(0)
    await loseDisk(scenario, r1)
    resume()
    await cluster.time.runFor(20_000)
    expect(r0.fatal).toBe(null)
    expect(stallsAt(scenario[last])).toContain(`is waiting for ${r1.name}`)

    cluster.start(r1)
    await scenario.until(() => r0.fatal !== null)
    await expectKeys(r2)
  },
)

test('a member keeps its partitions for a joining node that loses its disk in the cutover', async () => {
  const { scenario, keys, expectKeys } = await begin()
  const { r0, cluster } = scenario
  const resume = delayCutover(r0)
  const joining = cluster.add()
  cluster.start(joining)
  await scenario.until(() => changeAt(r0).step === 'cutover' && changeAt(r0).waitingFor.length === 1)
  await loseDisk(scenario, joining)
  resume()
  cluster.start(joining)
  await scenario.until(() => joining.serving && !cluster.isChanging && scenario.records(r0) < keys.length)
  await expectKeys(r0)
})

test('the removal of the last awaited member does not end a cutover in which a new replica rebuilds', async () => {
  const { scenario, expectKeys } = await begin()
  const { r0, r1, r2, cluster } = scenario
  await leaveUntilCutover(scenario, r2)
  await scenario.cutOff(r2)
  await loseDisk(scenario, r1)
  const { storage } = membershipAt(r0).table!.member(r1.name)!
  cluster.start(r1)
  await scenario.until(() => membershipAt(r0).table!.storageOf(r1.name) !== storage)
  await cluster.time.runToCompletion(membershipAt(r0).propose({ type: 'remove', name: r2.name, isForced: true }))
  expect(changeAt(r0).waitingFor).toContain(r1.name)
  await scenario.until(() => changeAt(r1).layouts.length > 1)
  await expectKeys(r1)
})

test('a leave whose new replica is gone waits for a forced removal, and then hands over to another', async () => {
  const { scenario, expectKeys } = await begin()
  const { r0, r1, r2, cluster } = scenario
  const resume = await leaveUntilCutover(scenario, r0)
  await scenario.kill(r1)
  await cluster.time.runToCompletion(membershipAt(r2).propose({ type: 'remove', name: r1.name, isForced: false }))
  resume()
  await cluster.time.runFor(20_000)
  expect(changeAt(r2).waitingFor).toEqual([r0.name])
  expect(stallsAt(r0)).toContain(`remove ${r1.name}" with --force`)
  expect((await change(scenario, r2, { type: 'remove', name: r1.name, isForced: true })).type).toBe('ok')
  await scenario.until(() => nodeOf(r2).status.cluster().members.length === 1)
  await expectKeys(r2)
})

test('a leaving member hands over a write that the new replicas have missed', async () => {
  const { scenario } = await begin({ w: 1 })
  const { r0, r1, r2, cluster } = scenario
  const resume = await leaveUntilCutover(scenario, r0)
  const before = scenario.records(r2)
  await scenario.cutOff(r2)
  await scenario.write(r1, 'late', { sloppy: false })
  await scenario.until(() => scenario.records(r0) > before)
  vi.spyOn(r1.node!.components!.storage.hints, 'targets').mockReturnValue([])
  cluster.network.healAll()
  resume()
  await scenario.until(() => r0.fatal !== null)
  expect(scenario.records(r2)).toBe(before + 1)
})

test.each([
  ['a bucket', { n: 2, conflict: 'lww' }],
  ['an evicting cache', { n: 2, conflict: 'lww', durability: 'memory', eviction: true, maxBytes: 65_536 }],
] as const)('a leave ends under steady writes to %s', async (_, bucket) => {
  const { scenario } = await begin(bucket)
  const { r0, r1, cluster } = scenario
  await change(scenario, r0, { type: 'leave', name: r0.name })
  const endsAt = cluster.time.now + 20_000
  for (let i = 0; r0.fatal === null && cluster.time.now < endsAt; i++)
    await scenario.put(r1, 'x'.repeat(2000), {}, `key ${i % 200}`)
  expect(r0.fatal).toContain('has left')
})

test('a round with a rebuilding member does not count as a sync before a removal', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, r2, cluster } = scenario
  await scenario.write(r0, 'value')
  await scenario.kill(r2)
  await loseDisk(scenario, r1)
  await scenario.restartAlone(r1)
  await cluster.time.runFor(5000)
  await cluster.time.runToCompletion(nodeOf(r0).repairNow())
  const planning = nodeOf(r0).changeMembers([{ type: 'remove', name: r2.name, isForced: true }], false)
  const outcome = await cluster.time.runToCompletion(planning)
  expect(outcome.type === 'ok' && outcome.plan.unsynced).toContain(r0.name)
})

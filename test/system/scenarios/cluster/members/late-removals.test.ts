// Removals that take effect in other circumstances than those in which the guard approved them.

import { expect, onTestFinished, test, vi } from 'vitest'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import { QuorateError } from '../../../../../src/errors.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

const KEYS = Array.from({ length: 12 }, (_, i) => `key ${i}`)

const removalOf = ({ name }: Host) => ({ type: 'remove', name, isForced: false }) as const
const membershipAt = ({ node }: Host) => node!.components!.membership
const transitionsAt = (host: Host) => membershipAt(host).table!.transitions

async function request({ cluster }: Scenario, through: Host, ...changes: Change[]): Promise<void> {
  expect(await cluster.time.runToCompletion(nodeOf(through).changeMembers(changes, true))).toMatchObject({ type: 'ok' })
}

async function warningsAt({ cluster }: Scenario, host: Host): Promise<readonly string[]> {
  return (await cluster.time.runToCompletion(nodeOf(host).status.pollCluster())).warnings
}

/** As with much data, these hosts finish no sync until the returned function is called. */
function delaySyncs(...hosts: Host[]): () => void {
  const error = new QuorateError('cluster', 'the sync takes long')
  const spies = hosts.map(({ node }) => {
    const { links } = node!.components!
    const send = links.request.bind(links)
    return vi
      .spyOn(links, 'request')
      .mockImplementation((member, message, options) =>
        message.type === 'compare' ? Promise.reject(error) : send(member, message, options),
      )
  })
  const resume = () => {
    for (const spy of spies) spy.mockRestore()
  }
  onTestFinished(resume)
  return resume
}

/** As if the guard had approved the removal before the bucket existed. */
async function removeLate({ cluster, r0 }: Scenario, removed: Host): Promise<void> {
  await cluster.time.runToCompletion(membershipAt(r0).propose(removalOf(removed)))
  await cluster.time.runFor(3000)
}

/** The node stores the removal, and dies before it tells the others. */
async function removeUnheard(scenario: Scenario, through: Host, removed: Host): Promise<void> {
  void nodeOf(through).changeMembers([removalOf(removed)], true)
  const { network, hosts, time } = scenario.cluster
  membershipAt(through).onChange(() => {
    if (transitionsAt(through).removed.has(removed.name)) for (const { name } of hosts) network.cut(through.name, name)
  })
  await scenario.until(() => transitionsAt(through).removed.has(removed.name))
  await scenario.kill(through)
  // The others forget that it has announced a removal.
  await time.runFor(31_000)
}

test('two members that are removed after they have acknowledged their leaves still hand over a quorum write', async () => {
  const scenario = await Scenario.begin({ repairOptions: { handoff: false } })
  const { r0, r1, r2, f, last, cluster } = scenario
  const resumeSyncs = delaySyncs(r2, f, last)
  await scenario.cutOff(r2)
  await scenario.write(r0, 'paid', { sloppy: false })
  await scenario.reunite()
  await request(scenario, f, { type: 'leave', name: r0.name }, { type: 'leave', name: r1.name })
  await scenario.until(() => [r0, r1].every(({ name }) => transitionsAt(f).hasAllData(name)))
  await removeUnheard(scenario, r1, r0)
  await request(scenario, r0, removalOf(r1))
  await scenario.restart(r1)
  await scenario.until(() => transitionsAt(f).removed.size === 2)
  await scenario.kill(r0, r1)
  resumeSyncs()
  await cluster.time.runFor(10_000)
  const warnings = await warningsAt(scenario, f)

  for (const host of [r0, r1]) cluster.start(host)
  await scenario.until(() => transitionsAt(f).names.size === 3)
  expect(await scenario.shows(f, { r: 'all' })).toEqual(['paid'])
  expect(warnings).toContainEqual(expect.stringContaining('A removal that could lose writes is waiting for'))
})

test('a removal takes over the new weight of the member that it needs, although all others have acknowledged before', async () => {
  const scenario = await Scenario.begin({ nodes: 4, bucket: { n: 1 } })
  const { r0, r1, r2, f, cluster } = scenario
  for (const key of KEYS) await scenario.write(r0, key, {}, key)
  expect(scenario.records(r2)).toBeGreaterThan(0)
  delaySyncs(r2)
  await request(scenario, r0, { type: 'set', name: r0.name, weight: 2, zone: '' })
  await scenario.until(() => [r0, r1, f].every(({ name }) => transitionsAt(r0).hasAllData(name)))
  await scenario.kill(r2)
  await removeLate(scenario, r2)
  configure(r2, { weight: 3 })
  cluster.start(r2)
  await scenario.until(() => !transitionsAt(r0).names.has(r2.name))
  for (const key of KEYS) expect(await scenario.shows(r0, {}, key)).toEqual([key])
})

test('a removal warns if the member that it needs has agreed on the change without it, and can be forced', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { n: 1 } })
  const { r0, r1, r2, cluster } = scenario
  delaySyncs(r2)
  await request(scenario, r0, { type: 'set', name: r0.name, weight: 2, zone: '' })
  await scenario.until(() => [r0, r1].every(({ name }) => transitionsAt(r2).hasAllData(name)))
  await scenario.cutOff(r2)
  await cluster.time.runToCompletion(
    membershipAt(r2).update((table) => table.moved(table.transitions.acknowledge(r2.name))),
  )
  await removeLate(scenario, r2)
  await scenario.reunite()
  await cluster.time.runFor(3000)
  expect(await warningsAt(scenario, r0)).toContainEqual(
    expect.stringMatching(/cannot hand over its data.*no other member has\. Over HTTP.* for --force\.$/),
  )
  await scenario.kill(r2)
  await request(scenario, r0, { ...removalOf(r2), isForced: true })
  await scenario.until(() => !transitionsAt(r0).names.has(r2.name))
})

test('a removed member hands over the writes that it took while it was rebuilding', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { w: 'one', r: 'all' }, repairOptions: { handoff: false } })
  const { r0, r2, cluster } = scenario
  await scenario.kill(r2)
  r2.disk.wipe()
  cluster.start(r2)
  await scenario.until(() => Boolean(r2.node?.components))
  const resumeSyncs = delaySyncs(r2)
  await cluster.time.runFor(3000)
  await scenario.cutOff(r2)
  expect(await scenario.put(r2, 'paid', { sloppy: false })).toMatchObject({ receipt: { guarantee: 'strict' } })
  await scenario.reunite()
  await removeLate(scenario, r2)
  resumeSyncs()
  await scenario.until(() => !transitionsAt(r0).names.has(r2.name))
  expect(await scenario.shows(r0)).toEqual(['paid'])
})

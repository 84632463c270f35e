// Dead members are removed while other membership changes are in progress. Acknowledged writes survive, and each change
// completes or is refused.

import { expect, test, vi } from 'vitest'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import type { Transitions } from '../../../../../src/core/membership/transitions.ts'
import type { MembersOutcome } from '../../../../../src/server/node/api.ts'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from '../scenario.ts'

async function ofTwo(): Promise<SimulatedCluster> {
  const cluster = new SimulatedCluster({ seed: 'two', nodes: 2, partitions: 8 })
  cluster.startAll()
  await cluster.untilServing()
  return cluster
}

const KEYS = Array.from({ length: 80 }, (_, i) => `key ${i}`)

// The removal reaches most members before the last streaming acknowledgement does. One member has already moved to
// cutover with the original changes, while the others continue with the removal included. The joining nodes must still
// see the writes that those others accept.
test.each([
  { joiningNodes: 'with the majority', ack: 'received by all' },
  { joiningNodes: 'with the member in cutover', ack: 'received by all' },
  { joiningNodes: 'with the majority', ack: 'received by one' },
])(
  'removing a member just before cutover loses no write: joining nodes $joiningNodes, its acknowledgement $ack',
  async ({ joiningNodes: place, ack }) => {
    const scenario = await Scenario.begin({ nodes: 4, partitions: 64 })
    const { cluster } = scenario
    const initialMembers = [...cluster.hosts]
    const transitionsAt = (host: Host): Transitions => host.node!.components!.membership.table!.transitions
    const [through, gone, first] = initialMembers as [Host, Host, Host]
    for (const key of KEYS) await scenario.write(through, 'old', {}, key)
    const lastToAck = ack === 'received by all' ? [first] : [gone, first]
    const memberships = lastToAck.map(({ node }) => node!.components!.membership)
    const held = memberships.map((membership) =>
      vi.spyOn(membership, 'acknowledgeStreaming').mockResolvedValue(undefined),
    )
    const joiningNodes = [cluster.add(), cluster.add()]
    for (const joiningNode of joiningNodes) cluster.start(joiningNode)
    await scenario.until(() => joiningNodes.every(({ serving }) => serving))
    const names = lastToAck.map(({ name }) => name).sort()
    await scenario.until(() =>
      initialMembers.every((host) => transitionsAt(host).waitingFor.toSorted().join() === names.join()),
    )
    if (ack === 'received by all') cluster.crash(gone, 'reset', false)
    await scenario.cutOff(...lastToAck, ...(place === 'with the majority' ? [] : joiningNodes))
    for (const spy of held) spy.mockRestore()
    for (const membership of memberships)
      await cluster.time.runToCompletion(membership.acknowledgeStreaming(membership.table!.digest))
    await scenario.until(() => transitionsAt(first).step === 'cutover')
    cluster.crash(gone, 'reset', false)
    cluster.hosts = cluster.hosts.filter((host) => host !== gone)
    expect([first, through].map((host) => transitionsAt(host).step)).toEqual(['cutover', 'streaming'])
    const change = { type: 'remove', name: gone.name, isForced: true } as const
    await cluster.time.runToCompletion(nodeOf(through).changeMembers([change], true))
    await cluster.time.runFor(5000)
    const written: string[] = []
    for (const key of KEYS) {
      const outcome = await scenario.put(through, 'new', { sloppy: false, timeoutMs: 500 }, key)
      if (outcome.type === 'stored' && outcome.receipt.guarantee === 'strict') written.push(key)
    }
    expect(written.length).toBeGreaterThan(10)
    const readThrough = async (reader: Host): Promise<void> => {
      for (const key of written) {
        const outcome = await scenario.get(reader, { sloppy: false, timeoutMs: 500 }, key)
        if (outcome.type === 'quorum-not-met' || outcome.receipt.guarantee !== 'strict') continue
        const versions = outcome.type === 'found' ? outcome.versions : []
        expect(versions.map(({ content }) => Buffer.from(content?.bytes ?? []).toString())).toContain('new')
      }
    }
    for (const reader of joiningNodes) await readThrough(reader)
    cluster.network.healAll()
    await scenario.until(() => joiningNodes.every((host) => transitionsAt(host).step !== 'streaming'))
    for (const reader of joiningNodes) await readThrough(reader)
    await scenario.until(() => !cluster.isChanging, 120_000)
    expect(transitionsAt(through).names).not.toContain(gone.name)
    for (const key of written) expect(await scenario.shows(joiningNodes[0]!, { r: 'all' }, key)).toContain('new')
  },
)

test('a node that dies while leaving a cluster of two can be removed only by force', async () => {
  const cluster = await ofTwo()
  const [stays, leaves] = cluster.hosts as [Host, Host]
  const ask = (change: Change): Promise<MembersOutcome> =>
    cluster.time.runToCompletion(nodeOf(stays).changeMembers([change], true))
  vi.spyOn(leaves.node!.components!.membership, 'acknowledgeStreaming').mockResolvedValue(undefined)
  expect(await ask({ type: 'leave', name: leaves.name })).toMatchObject({ type: 'ok' })
  cluster.crash(leaves, 'reset', true)
  cluster.hosts = [stays]
  expect(await ask({ type: 'remove', name: leaves.name, isForced: false })).toMatchObject({ type: 'quorum-at-risk' })
  expect(await ask({ type: 'remove', name: leaves.name, isForced: true })).toMatchObject({ type: 'ok' })
  expect(await cluster.time.runUntilCondition(() => !cluster.isChanging, 60_000)).toBe(true)
})

test('a second removal needs force if the two removals together put a quorum at risk', async () => {
  const scenario = await Scenario.begin({ nodes: 4 })
  const { cluster } = scenario
  const [through, last, first, second] = cluster.hosts as [Host, Host, Host, Host]
  const remove = ({ name }: Host, isForced: boolean): Promise<MembersOutcome> =>
    cluster.time.runToCompletion(nodeOf(through).changeMembers([{ type: 'remove', name, isForced }], true))
  vi.spyOn(last.node!.components!.membership, 'acknowledgeStreaming').mockResolvedValue(undefined)
  await scenario.kill(second)
  expect(await remove(second, false)).toMatchObject({ type: 'ok', plan: { needsForce: false } })
  await scenario.kill(first)
  expect(await remove(first, false)).toMatchObject({ type: 'quorum-at-risk' })
  // With force it succeeds, regardless of how the two names sort.
  expect(await remove(first, true)).toMatchObject({ type: 'ok' })
  vi.restoreAllMocks()
  cluster.hosts = [through, last]
  await scenario.until(() => !cluster.isChanging)
})

test('a plan says whether a removal needs force', async () => {
  const cluster = await ofTwo()
  const [asked, other] = cluster.hosts as [Host, Host]
  const change = { type: 'remove', name: other.name, isForced: true } as const
  const planned = await cluster.time.runToCompletion(nodeOf(asked).changeMembers([change], false))
  expect(planned).toMatchObject({ type: 'ok', plan: { quorumsAtRisk: 0, needsForce: true } })
})

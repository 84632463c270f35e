// Raising a bucket's `w` copies nothing, so a removal counts the lower one until all members have synced.

import { expect, test } from 'vitest'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from './scenario.ts'

function remove({ cluster }: Scenario, through: Host, { name }: Host) {
  return cluster.time.runToCompletion(nodeOf(through).changeMembers([{ type: 'remove', name, isForced: false }], true))
}

const lowerAt = ({ node }: Host) => node!.components!.raisedQuorums.lower

/** `r2` is cut off with the only copy of a strict write, and the others have raised `w`. */
async function withRaisedW(): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes: 4, bucket: { w: 'one', r: 'all' }, repairOptions: { handoff: false } })
  const { r0, r2, cluster } = scenario
  await scenario.cutOff(r2)
  expect(await scenario.put(r2, 'only copy')).toMatchObject({ receipt: { guarantee: 'strict' } })
  expect((await cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { w: 'quorum' }))).type).toBe('ok')
  return scenario
}

test('the removal of a cut-off member is refused after w was raised, also after restarts', async () => {
  const scenario = await withRaisedW()
  const { r0, r1, r2, f, cluster } = scenario
  await cluster.time.runFor(20_000)
  await scenario.kill(r0, r1, f)
  for (const host of [r0, r1, f]) await scenario.restartAlone(host)
  expect(await remove(scenario, r0, r2)).toMatchObject({ type: 'quorum-at-risk', hasLowerW: true })
})

test('a node that never knew the lower w learns of it from the others', async () => {
  const scenario = await withRaisedW()
  const { r2, f } = scenario
  f.node!.components!.raisedQuorums.forgetAll()
  expect(await remove(scenario, f, r2)).toMatchObject({ type: 'quorum-at-risk', hasLowerW: true })
})

test('a removal that comes late waits for the member, and takes its writes', async () => {
  const scenario = await withRaisedW()
  const { r0, r2, cluster } = scenario
  await cluster.time.runToCompletion(
    r0.node!.components!.membership.propose({ type: 'remove', name: r2.name, isForced: false }),
  )
  await cluster.time.runFor(10_000)
  cluster.network.healAll()
  await scenario.until(() => nodeOf(r0).status.cluster().members.length === 3)
  expect(await scenario.shows(r0)).toEqual(['only copy'])
})

test('the lower w stops counting once all members have synced', async () => {
  const scenario = await withRaisedW()
  const { r0, r2, cluster } = scenario
  await scenario.reunite()
  await scenario.until(() => cluster.hosts.every((host) => lowerAt(host).length === 0), 10_000)
  await scenario.kill(r2)
  cluster.destroy(r2)
  expect((await remove(scenario, r0, r2)).type).toBe('ok')
  await scenario.until(() => !cluster.isChanging)
  expect(await scenario.shows(r0)).toEqual(['only copy'])
})

test('the lower w of a deleted bucket does not count', async () => {
  const scenario = await withRaisedW()
  const { r0, cluster } = scenario
  expect(lowerAt(r0)).toEqual([{ n: 3, w: 'one' }])
  await cluster.time.runToCompletion(nodeOf(r0).deleteBucket('kitchen', { withoutAbsent: true }))
  expect(lowerAt(r0)).toEqual([])
})

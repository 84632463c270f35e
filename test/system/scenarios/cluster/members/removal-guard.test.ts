// No unforced membership change discards the last copy of a strict write.

import { expect, test } from 'vitest'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from '../scenario.ts'

const removalOf = ({ name }: Host) => ({ type: 'remove', name, isForced: false }) as const

function ask({ cluster }: Scenario, through: Host, change: Change, isMade = true) {
  return cluster.time.runToCompletion(nodeOf(through).changeMembers([change], isMade))
}

/** `r1` is down and has the only copy of a strict write: `r0` missed it, and `r2` is rebuilding. */
async function withLastCopy(): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: { handoff: false } })
  const { r0, r1, r2 } = scenario
  await scenario.kill(r0)
  await scenario.write(r1, 'paid')
  await scenario.kill(r1, r2)
  r2.disk.wipe()
  await scenario.restart(r0, r2)
  return scenario
}

test('a removal, a replacement and their plans count a rebuilding member as away until it is complete', async () => {
  const scenario = await withLastCopy()
  const { r0, r1, r2, cluster } = scenario
  for (const through of [r0, r2]) {
    for (const change of [removalOf(r1), { ...removalOf(r1), replacement: 'spare' }]) {
      expect(await ask(scenario, through, change)).toMatchObject({ type: 'quorum-at-risk', away: [r2.name] })
      expect(await ask(scenario, through, change, false)).toMatchObject({
        plan: { quorumsAtRisk: 8, needsForce: true },
      })
    }
  }
  await scenario.restart(r1)
  await scenario.untilFull(r2)
  cluster.destroy(r1)
  expect((await ask(scenario, r0, removalOf(r1))).type).toBe('ok')
  await scenario.until(() => !cluster.isChanging)
  expect(await scenario.shows(r0)).toEqual(['paid'])
})

test.each(['r0', 'r1', 'r2'] as const)('a leave of %s waits for the member with the last copy', async (leaving) => {
  const scenario = await withLastCopy()
  const { r0, r1, cluster } = scenario
  expect((await ask(scenario, r0, { type: 'leave', name: scenario[leaving].name })).type).toBe('ok')
  await cluster.time.runFor(10_000)
  expect(nodeOf(r0).status.cluster().change?.waitingFor).toContain(r1.name)
  cluster.start(r1)
  await scenario.until(() => cluster.hosts.length === 2 && !cluster.isChanging)
  expect(await scenario.shows(cluster.hosts[0]!)).toEqual(['paid'])
})

test('a member that is linked but does not answer counts as away', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, r2, cluster } = scenario
  cluster.crash(r2, 'silent', false)
  expect(await ask(scenario, r0, removalOf(r1))).toMatchObject({ type: 'quorum-at-risk', away: [r2.name] })
})

test.each([
  [{ durability: 'memory' }, 'quorum-at-risk'],
  [{ durability: 'memory', conflict: 'lww', eviction: true }, 'ok'],
  [{ durability: 'durable' }, 'ok'],
] as const)('with a resyncing member and a bucket with %j, a removal gets %s', async (bucket, type) => {
  const scenario = await Scenario.begin({ nodes: 3, bucket })
  const { r0, r1, r2 } = scenario
  await scenario.kill(r1, r2)
  await scenario.restart(r2)
  expect((await ask(scenario, r0, removalOf(r1))).type).toBe(type)
})

test.each(['f', 'last'] as const)(
  'two replicas cannot be removed at the same moment through f and %s',
  async (second) => {
    const scenario = await Scenario.begin()
    const { r0, r1, f, cluster } = scenario
    const outcomes = await cluster.time.runToCompletion(
      Promise.all([
        nodeOf(f).changeMembers([removalOf(r0)], true),
        nodeOf(scenario[second]).changeMembers([removalOf(r1)], true),
      ]),
    )
    expect(outcomes[1].type).toBe('quorum-at-risk')
    // A refused request does not stand in the way of the next.
    expect((await ask(scenario, f, removalOf(r0))).type).toBe('ok')
  },
)

test('a disk that is lost during a removal does not take the last copy of a strict write', async () => {
  const timings = { antiEntropyIntervalMs: 600_000 }
  const scenario = await Scenario.begin({ nodes: 3, timings, repairOptions: { handoff: false } })
  const { r0, r1, r2, cluster } = scenario
  await scenario.kill(r0)
  await scenario.write(r1, 'paid')
  cluster.destroy(r1)
  await scenario.restart(r0)
  expect(await ask(scenario, r0, removalOf(r1), false)).toMatchObject({ plan: { unsynced: { length: 2 } } })
  const outcome = await ask(scenario, r0, removalOf(r1))
  cluster.crash(r2, 'reset', true)
  r2.disk.wipe()
  await scenario.restart(r2)
  await scenario.until(() => !cluster.isChanging)
  expect(await scenario.shows(r0)).toEqual(['paid'])
  expect(outcome).toMatchObject({ plan: { unsynced: [] } })
})

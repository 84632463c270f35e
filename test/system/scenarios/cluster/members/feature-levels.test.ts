// Feature levels through a rolling upgrade, a rollback, restarts and changes of members.

import { expect, test, vi } from 'vitest'
import { FEATURE_LEVEL, FEATURE_LEVEL_MIN as MIN } from '../../../../../src/core/feature-levels.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

function levels(host: Host): Record<string, number> {
  const { featureLevel, members } = nodeOf(host).status.cluster()
  return { cluster: featureLevel, ...Object.fromEntries(members.map((member) => [member.name, member.featureLevel])) }
}

async function restartAt(scenario: Scenario, host: Host, featureLevel: number): Promise<void> {
  await scenario.kill(host)
  configure(host, { featureLevel })
  await scenario.restart(host)
}

test('the cluster level falls with the first rollback and rises with the last upgrade', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, r2 } = scenario
  expect(Object.values(levels(r0))).toEqual(Array.from({ length: 4 }, () => FEATURE_LEVEL))

  await restartAt(scenario, r1, MIN)
  await restartAt(scenario, r2, MIN)
  expect(levels(r0)).toEqual({ cluster: MIN, [r0.name]: FEATURE_LEVEL, [r1.name]: MIN, [r2.name]: MIN })

  await restartAt(scenario, r1, FEATURE_LEVEL)
  expect(levels(r0).cluster).toBe(MIN)
  await restartAt(scenario, r2, FEATURE_LEVEL + 1)
  expect([r0, r1, r2].map((host) => levels(host).cluster)).toEqual([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL])
})

test.each([MIN, FEATURE_LEVEL])('an unreachable member keeps level %i, also across a restart', async (level) => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1 } = scenario
  await restartAt(scenario, r1, level)
  await scenario.kill(r1)
  expect(levels(r0)).toMatchObject({ cluster: level, [r1.name]: level })
  await scenario.write(r0, 'syncs the log')
  await scenario.kill(r0)
  await scenario.restart(r0)
  expect(levels(r0)).toMatchObject({ cluster: level, [r1.name]: level })
})

test('a member counts as the minimum until a node has heard of its current disk, from it or from another member', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, r2 } = scenario
  await scenario.kill(r0, r1)
  r1.disk.wipe()
  await scenario.restart(r1)
  await scenario.until(
    () => r2.node?.components?.membership.table?.storageOf(r1.name) === r1.node?.components?.identity,
  )
  await scenario.kill(r1)
  const silent = vi.spyOn(r2.node!.components!.featureLevels, 'ofStorage').mockReturnValue(null)
  await scenario.restart(r0)
  expect(levels(r0)).toMatchObject({ cluster: MIN, [r1.name]: MIN })
  expect(levels(r2)).toMatchObject({ cluster: FEATURE_LEVEL })
  silent.mockRestore()
  await scenario.until(() => levels(r0).cluster === FEATURE_LEVEL)
})

test('an older node lowers the level while it is a member, and a member that left is forgotten', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const older = cluster.add()
  configure(older, { featureLevel: MIN })
  await scenario.restart(older)
  await scenario.until(() => !cluster.isChanging)
  expect(levels(r0).cluster).toBe(MIN)

  const leaving = [older, r1].map(({ name }) => ({ type: 'leave', name }) as const)
  expect(await cluster.time.runToCompletion(nodeOf(r0).changeMembers(leaving, true))).toMatchObject({ type: 'ok' })
  await scenario.until(() => nodeOf(r0).status.cluster().members.length === 2)
  expect(levels(r0).cluster).toBe(FEATURE_LEVEL)
  expect(r0.node?.components?.storage.catalogNames('feature-level/')).toEqual([
    `feature-level/${r0.name}`,
    `feature-level/${scenario.r2.name}`,
  ])
})

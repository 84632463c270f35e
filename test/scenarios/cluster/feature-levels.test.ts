// Feature levels through a rolling upgrade, a rollback, restarts and changes of members.

import { expect, test } from 'vitest'
import { FEATURE_LEVEL } from '../../../src/cluster/feature-levels.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Story } from './story.ts'

function levels(host: Host): Record<string, number> {
  const { featureLevel, members } = nodeOf(host).cluster()
  return { cluster: featureLevel, ...Object.fromEntries(members.map((member) => [member.name, member.featureLevel])) }
}

const below = (host: Host, level: number): readonly string[] | undefined =>
  host.node?.rooms?.featureLevels.membersBelow(level)

async function restartAt(story: Story, host: Host, featureLevel: number): Promise<void> {
  await story.kill(host)
  configure(host, { featureLevel })
  await story.restart(host)
}

test('the cluster level falls with the first rollback and rises with the last upgrade', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { r0, r1, r2 } = story
  expect(Object.values(levels(r0))).toEqual(Array.from({ length: 4 }, () => FEATURE_LEVEL))
  expect(below(r0, FEATURE_LEVEL)).toEqual([])

  await restartAt(story, r1, 0)
  await restartAt(story, r2, 0)
  expect(levels(r0)).toEqual({ cluster: 0, [r0.name]: FEATURE_LEVEL, [r1.name]: 0, [r2.name]: 0 })
  expect(below(r0, 1)).toEqual([r1.name, r2.name].sort())

  await restartAt(story, r1, FEATURE_LEVEL)
  expect([levels(r0).cluster, below(r0, 1)]).toEqual([0, [r2.name]])
  await restartAt(story, r2, FEATURE_LEVEL + 1)
  expect([r0, r1, r2].map((host) => levels(host).cluster)).toEqual([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL])
})

test.each([0, FEATURE_LEVEL])('an unreachable member keeps level %i, also across a restart', async (level) => {
  const story = await Story.begin({ nodes: 3 })
  const { r0, r1 } = story
  await restartAt(story, r1, level)
  await story.kill(r1)
  expect(levels(r0)).toMatchObject({ cluster: level, [r1.name]: level })
  await story.write(r0, 'syncs the log')
  await story.kill(r0)
  await story.restart(r0)
  expect(levels(r0)).toMatchObject({ cluster: level, [r1.name]: level })
})

test('a member whose current storage was never heard counts as level 0', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { r0, r1, r2 } = story
  await story.kill(r0, r1)
  r1.disk.wipe()
  await story.restart(r1)
  await story.until(() => r2.node?.rooms?.membership.table?.storageOf(r1.name) === r1.node?.rooms?.identity)
  await story.kill(r1)
  await story.restart(r0)
  expect(levels(r0)).toMatchObject({ cluster: 0, [r1.name]: 0 })
  expect(levels(r2)).toMatchObject({ cluster: FEATURE_LEVEL })
})

test('an older node lowers the level while it is a member, and a member that left is forgotten', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { cluster, r0, r1 } = story
  const older = cluster.add()
  configure(older, { featureLevel: 0 })
  await story.restart(older)
  await story.until(() => !cluster.isChanging)
  expect([levels(r0).cluster, below(r0, 1)]).toEqual([0, [older.name]])

  const leaving = [older, r1].map(({ name }) => ({ type: 'leave', name }) as const)
  expect(await cluster.time.settle(nodeOf(r0).changeMembers(leaving, true))).toMatchObject({ type: 'ok' })
  await story.until(() => nodeOf(r0).cluster().members.length === 2)
  expect(levels(r0).cluster).toBe(FEATURE_LEVEL)
  expect(r0.node?.rooms?.storage.catalogNames('feature-level/')).toEqual([`feature-level/${story.r2.name}`])
})

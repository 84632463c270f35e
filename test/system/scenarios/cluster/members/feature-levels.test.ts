// Feature levels through a rolling upgrade, a rollback, restarts and changes of members.

import { expect, test, vi } from 'vitest'
import { FEATURE_LEVEL } from '../../../../../src/core/feature-levels.ts'
import { type BucketSettings, PRESETS } from '../../../../../src/core/membership/bucket-settings.ts'
import type { BucketOutcome } from '../../../../../src/server/node/api.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

function levels(host: Host): Record<string, number> {
  const { featureLevel, members } = nodeOf(host).status.cluster()
  return { cluster: featureLevel, ...Object.fromEntries(members.map((member) => [member.name, member.featureLevel])) }
}

const below = (host: Host, level: number): readonly string[] | undefined =>
  host.node?.components?.featureLevels.membersBelow(level)

async function restartAt(scenario: Scenario, host: Host, featureLevel: number): Promise<void> {
  await scenario.kill(host)
  configure(host, { featureLevel })
  await scenario.restart(host)
}

test('the cluster level falls with the first rollback and rises with the last upgrade', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, r2 } = scenario
  expect(Object.values(levels(r0))).toEqual(Array.from({ length: 4 }, () => FEATURE_LEVEL))
  expect(below(r0, FEATURE_LEVEL)).toEqual([])

  await restartAt(scenario, r1, 0)
  await restartAt(scenario, r2, 0)
  expect(levels(r0)).toEqual({ cluster: 0, [r0.name]: FEATURE_LEVEL, [r1.name]: 0, [r2.name]: 0 })
  expect(below(r0, 1)).toEqual([r1.name, r2.name].sort())

  await restartAt(scenario, r1, FEATURE_LEVEL)
  expect([levels(r0).cluster, below(r0, 1)]).toEqual([0, [r2.name]])
  await restartAt(scenario, r2, FEATURE_LEVEL + 1)
  expect([r0, r1, r2].map((host) => levels(host).cluster)).toEqual([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL])
})

test('cache settings are refused until every member has been upgraded', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, cluster } = scenario
  const put = (changes: Partial<BucketSettings>): Promise<BucketOutcome> =>
    cluster.time.runToCompletion(nodeOf(r0).putBucket('pages', changes))
  await restartAt(scenario, r1, 0)
  expect(await put(PRESETS.cache)).toEqual({ type: 'upgrade-required', feature: 'eviction', members: [r1.name] })
  expect(await put({ localCacheMs: 5 })).toMatchObject({ type: 'upgrade-required', feature: 'localCacheMs' })
  await restartAt(scenario, r1, FEATURE_LEVEL)
  expect(await put(PRESETS.cache)).toMatchObject({ type: 'ok' })
  expect(nodeOf(r1).getBucket('pages').settings).toMatchObject(PRESETS.cache)
  expect(await put({ eviction: false })).toEqual({ type: 'bucket-fixed', property: 'eviction' })
})

test('a place of values other than auto is refused until every member has level 2', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, cluster } = scenario
  const put = (changes: Partial<BucketSettings>): Promise<BucketOutcome> =>
    cluster.time.runToCompletion(nodeOf(r0).putBucket('files', changes))
  await restartAt(scenario, r1, 1)
  for (const changes of [{ values: 'disk' }, { values: 'memory', localCacheMs: 5 }] as const)
    expect(await put(changes)).toEqual({ type: 'upgrade-required', feature: 'values', members: [r1.name] })
  expect(await put({ values: 'auto' })).toMatchObject({ type: 'ok' })
  await restartAt(scenario, r1, 2)
  expect(await put({ values: 'disk' })).toMatchObject({ type: 'ok' })
  expect(nodeOf(r1).getBucket('files').settings.values).toBe('disk')
})

test.each([0, FEATURE_LEVEL])('an unreachable member keeps level %i, also across a restart', async (level) => {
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

test('a member counts as level 0 until a node has heard of its current disk, from it or from another member', async () => {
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
  expect(levels(r0)).toMatchObject({ cluster: 0, [r1.name]: 0 })
  expect(levels(r2)).toMatchObject({ cluster: FEATURE_LEVEL })
  silent.mockRestore()
  await scenario.until(() => levels(r0).cluster === FEATURE_LEVEL)
})

test('an older node lowers the level while it is a member, and a member that left is forgotten', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const older = cluster.add()
  configure(older, { featureLevel: 0 })
  await scenario.restart(older)
  await scenario.until(() => !cluster.isChanging)
  expect([levels(r0).cluster, below(r0, 1)]).toEqual([0, [older.name]])

  const leaving = [older, r1].map(({ name }) => ({ type: 'leave', name }) as const)
  expect(await cluster.time.runToCompletion(nodeOf(r0).changeMembers(leaving, true))).toMatchObject({ type: 'ok' })
  await scenario.until(() => nodeOf(r0).status.cluster().members.length === 2)
  expect(levels(r0).cluster).toBe(FEATURE_LEVEL)
  expect(r0.node?.components?.storage.catalogNames('feature-level/')).toEqual([
    `feature-level/${r0.name}`,
    `feature-level/${scenario.r2.name}`,
  ])
})

test.each([
  ['an atomic bucket', (host: Host) => nodeOf(host).putBucket('pages', PRESETS.locks)],
  ['eviction', (host: Host) => nodeOf(host).putBucket('pages', PRESETS.cache)],
  ['a deleted bucket', (host: Host) => nodeOf(host).deleteBucket('kitchen')],
])('an older node may not join a cluster that has %s', async (feature, use) => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { cluster, r0 } = scenario
  await scenario.write(r0, 'tea')
  await cluster.time.runToCompletion<unknown>(use(r0))
  const older = cluster.add()
  configure(older, { featureLevel: 0 })
  cluster.start(older)
  await scenario.until(() => older.fatal !== null || older.serving)
  expect(String(older.fatal)).toContain(`${feature}, which needs feature level 1`)
  expect(nodeOf(r0).status.cluster().members).toHaveLength(3)
})

// Clients use a bucket while its settings are being finalized.

import { expect, test } from 'vitest'
import { nodeOf, Scenario } from '../scenario.ts'

test('if the node that finalizes a bucket dies at any point, the others soon serve it with the same settings', async () => {
  const stable = new Set<string>()
  for (let afterMs = 0; afterMs < 12; afterMs++) {
    const scenario = await Scenario.begin({ nodes: 4, seed: afterMs })
    const { cluster, r0, r1, r2 } = scenario
    const [finalizer] = cluster.hosts.filter((host) => ![r0, r1, r2].includes(host)) as [typeof r0]
    void nodeOf(finalizer).putBucket('kitchen', { conflict: 'lww' })
    await cluster.time.runFor(afterMs)
    await scenario.kill(finalizer)
    const others = cluster.hosts.filter((host) => host !== finalizer)
    await scenario.until(() => others.every((host) => settingsAt(host).version !== -1), 10_000)
    stable.add(settingsAt(r0).settings.conflict)
    await scenario.write(r0, 'v', { w: 3 })
    await scenario.restart(finalizer)
    await scenario.until(() => new Set(cluster.hosts.map((host) => settingsAt(host).version)).size === 1)
    expect(await scenario.shows(finalizer)).toEqual(['v'])
  }
  expect([...stable].sort()).toEqual(['lww', 'siblings'])
})

test('writes finish within their timeout while their bucket is being finalized', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, f } = scenario
  const change = nodeOf(r1).putBucket('kitchen', { conflict: 'lww' })
  await cluster.time.runFor(1)
  const puts = [r0, r1, f].map((through, i) => scenario.beginPut(through, 'v', {}, `key ${i}`))
  const outcomes = await cluster.time.runToCompletion(Promise.all(puts))
  expect(outcomes.map(({ type }) => type)).toEqual(['stored', 'stored', 'stored'])
  await cluster.time.runToCompletion(change)
})

function settingsAt({
  node,
}: Scenario['r0']): ReturnType<NonNullable<NonNullable<typeof node>['components']>['buckets']['settingsOf']> {
  return node!.components!.buckets.settingsOf('kitchen')
}

// A bucket is being settled, and clients do not wait for that to be over.

import { expect, test } from 'vitest'
import { nodeOf, Scenario } from './scenario.ts'

// Found by a test from outside: until he was back the others served nothing of that bucket.
test('whoever settles a bucket may die at any moment: the others serve it soon, and alike', async () => {
  const stable = new Set<string>()
  for (let afterMs = 0; afterMs < 12; afterMs++) {
    const scenario = await Scenario.begin({ nodes: 4, seed: afterMs })
    const { cluster, r0, r1, r2 } = scenario
    const [settler] = cluster.hosts.filter((host) => ![r0, r1, r2].includes(host)) as [typeof r0]
    void nodeOf(settler).putBucket('kitchen', { conflict: 'lww' })
    await cluster.time.runFor(afterMs)
    await scenario.kill(settler)
    const others = cluster.hosts.filter((host) => host !== settler)
    await scenario.until(() => others.every((host) => settingsAt(host).version !== -1), 10_000)
    stable.add(settingsAt(r0).settings.conflict)
    await scenario.write(r0, 'v', { w: 3 })
    await scenario.restart(settler)
    await scenario.until(() => new Set(cluster.hosts.map((host) => settingsAt(host).version)).size === 1)
    expect(await scenario.shows(settler)).toEqual(['v'])
  }
  expect([...stable].sort()).toEqual(['lww', 'siblings'])
})

test('keys are served within their time while their bucket is being settled', async () => {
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

// A coordinator whose links are still coming up waits briefly for as many primary replicas as its read needs, before it
// reports the quorum as unreachable.

import { expect, test } from 'vitest'
import { hears, Scenario } from '../scenario.ts'

// Which side dials, and when, is random, and the next attempt can be a second away.
const timings = { reachGraceMs: 2000 }

/**
 * Returns a cluster in which f has reconnected to another fallback, while its links to the primary replicas are still
 * coming up.
 */
async function begin(sloppy: boolean): Promise<Scenario> {
  const scenario = await Scenario.begin({ timings, bucket: { sloppy } })
  const { r0, r1, r2, f, last, cluster } = scenario
  await scenario.write(r0, 'v', { w: 3 })
  await scenario.cutOff(f)
  cluster.network.heal(f.name, last.name)
  cluster.network.heal(last.name, f.name)
  await scenario.until(() => hears(f, last))
  expect([r0, r1, r2].filter((primary) => hears(f, primary))).toEqual([])
  cluster.network.healAll()
  return scenario
}

// A fallback can accept a write, but does not know the latest version.
test.for([false, true])(
  'a DELETE without a context waits for primary replicas, not fallbacks (sloppy: %s)',
  async (sloppy) => {
    const scenario = await begin(sloppy)
    expect(await scenario.delete(scenario.f)).toMatchObject({ type: 'deleted', receipt: { superseded: 1 } })
  },
)

test.for([
  ['latest', false, { context: 'latest' }],
  ['latest', true, { context: 'latest' }],
  ['If-Match', true, { precondition: { type: 'match', etags: '*' } }],
] as const)('a PUT with %s waits for primary replicas, not fallbacks (sloppy: %s)', async ([, sloppy, options]) => {
  const scenario = await begin(sloppy)
  expect(await scenario.put(scenario.f, 'w', options)).toMatchObject({ type: 'stored', created: false })
})

test.for([2, 1])('a PUT with `latest` waits for R primary replicas regardless of W (w: %i)', async (w) => {
  const scenario = await Scenario.begin({ nodes: 3, timings, bucket: { sloppy: false } })
  const { r0, cluster } = scenario
  await scenario.write(r0, 'v', { w: 3 })
  await scenario.cutOff(r0)
  // Both ends close the old links, so that none seems to work for a moment after the heal.
  await cluster.time.runFor(10_000)
  cluster.network.healAll()
  expect(await scenario.put(r0, 'w', { context: 'latest', w })).toMatchObject({ type: 'stored', created: false })
})

test('links come up although each hello is so large that it is sent in parts', async () => {
  const scenario = await Scenario.begin({ nodes: 3, limits: { partBytes: 128 } })
  await scenario.kill(scenario.r0)
  await scenario.restart(scenario.r0)
  expect((await scenario.put(scenario.r0, 'value', { w: 'all' })).type).toBe('stored')
})

test('a GET waits for the links to R primary replicas', async () => {
  const scenario = await begin(false)
  expect(await scenario.get(scenario.f)).toMatchObject({ type: 'found' })
})

// A bucket changes to R = all, W = one, and a coordinator learns this only when replicas refuse a request under the old
// settings. It must then repeat any read that the request depends on, which fails while one primary replica is
// unreachable.

import { expect, test } from 'vitest'
import { hears, nodeOf, Scenario } from '../scenario.ts'

/** Leaves a strict write on r0 alone, which f cannot reach. */
async function begin(): Promise<Scenario> {
  const repairOptions = { antiEntropy: false, handoff: false, readRepair: false, readAllRate: 0 }
  // Which side dials, and when, is random, so allow more time for links to come up.
  const timings = { reachGraceMs: 2000 }
  const scenario = await Scenario.begin({ repairOptions, timings, bucket: { sloppy: false } })
  const { r0, r1, r2, f, cluster } = scenario
  await scenario.cutOff(f)
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { r: 'all', w: 'one' }))
  await cluster.time.runFor(1000)
  await scenario.cutOff(r0)
  const put = await scenario.put(r0, 'v')
  expect(put).toMatchObject({ type: 'stored', receipt: { guarantee: 'strict' } })
  for (const host of [r1, r2]) {
    // Delay the new settings until shortly after the links are up.
    cluster.network.setDelay(f.name, host.name, 100)
    cluster.network.setDelay(host.name, f.name, 100)
    cluster.network.heal(f.name, host.name)
    cluster.network.heal(host.name, f.name)
  }
  await scenario.until(() => hears(f, r1) && hears(f, r2))
  return scenario
}

const REFUSED = { type: 'quorum-not-met', operation: 'read', required: 3, receipt: { required: 3 } }

test('a read claims no stronger guarantee than it has under the new settings', async () => {
  const scenario = await begin()
  const got = await scenario.get(scenario.f)
  expect([got.type, got.receipt.guarantee]).not.toEqual(['not-found', 'strict'])
})

test('a DELETE without a context fails instead of reporting that there is nothing to delete', async () => {
  const scenario = await begin()
  expect(await scenario.delete(scenario.f)).toMatchObject(REFUSED)
})

test.for([
  ['If-Match', { precondition: { type: 'match', etags: '*' } }],
  ['If-None-Match', { precondition: { type: 'none' } }],
  ['latest', { context: 'latest' }],
  ['latest with an idempotency key', { context: 'latest', idempotencyKey: 'order 44' }],
] as const)('a PUT with %s does not accept two replicas as R', async ([, options]) => {
  const scenario = await begin()
  expect(await scenario.put(scenario.f, 'w', options)).toMatchObject(REFUSED)
})

test.for(['reachable', 'just coming up'])(
  'a PUT with `latest` succeeds if the third primary replica is %s',
  async (link) => {
    const scenario = await begin()
    const { r0, f, cluster } = scenario
    // In the second case, this link comes up after the new settings have arrived.
    cluster.network.setDelay(f.name, r0.name, 50)
    cluster.network.setDelay(r0.name, f.name, 50)
    cluster.network.healAll()
    if (link === 'reachable') await scenario.until(() => hears(f, r0))
    expect(hears(f, r0)).toBe(link === 'reachable')
    const outcome = await scenario.put(f, 'w', { context: 'latest' })
    expect(outcome).toMatchObject({ type: 'stored', receipt: { required: 1 } })
    expect(await scenario.shows(f)).toEqual(['w'])
  },
)

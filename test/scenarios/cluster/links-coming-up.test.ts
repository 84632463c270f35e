// A node whose links are just coming up waits for them a moment before it calls a quorum unreachable: for as many homes as its read is of.

import { expect, test } from 'vitest'
import { hears, Scenario } from './scenario.ts'

// Whose turn it is to dial, and when, is chance: now and then the next attempt is a second away.
const timings = { reachGraceMs: 2000 }

/** f hears another stand-in again and no home yet, whose links are on their way. */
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

// A stand-in takes a write, and knows nothing of what is the latest.
test.for([false, true])('a deletion of the latest waits for homes, not for stand-ins (sloppy: %s)', async (sloppy) => {
  const scenario = await begin(sloppy)
  expect(await scenario.delete(scenario.f)).toMatchObject({ type: 'deleted', receipt: { superseded: 1 } })
})

test.for([
  ['latest', false, { context: 'latest' }],
  ['latest', true, { context: 'latest' }],
  ['If-Match', true, { precondition: { type: 'match', etags: '*' } }],
] as const)('a put on %s waits for homes, not for stand-ins (sloppy: %s)', async ([, sloppy, options]) => {
  const scenario = await begin(sloppy)
  expect(await scenario.put(scenario.f, 'w', options)).toMatchObject({ type: 'stored', created: false })
})

test.for([2, 1])('a put on latest waits for R homes, whatever W is (w: %i)', async (w) => {
  const scenario = await Scenario.begin({ nodes: 3, timings, bucket: { sloppy: false } })
  const { r0, cluster } = scenario
  await scenario.write(r0, 'v', { w: 3 })
  await scenario.cutOff(r0)
  cluster.network.healAll()
  expect(await scenario.put(r0, 'w', { context: 'latest', w })).toMatchObject({ type: 'stored', created: false })
})

// A PUT with an idempotency key proceeds even if its preliminary read does not reach R. Its token then reflects the
// replicas that did answer.

import { expect, test } from 'vitest'
import { Scenario } from '../scenario.ts'

const HOUR_MS = 3600 * 1000
const ONE = { sloppy: false, w: 1 }

// With R = 3 the read falls short, because one of the three replicas is unreachable.
test.for([2, 3])("a new write that reuses yesterday's idempotency key survives (r = %i)", async (r) => {
  const key = { sloppy: false, idempotencyKey: 'order 41' }
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r2, cluster } = scenario
  await scenario.cutOff(r2)
  await scenario.write(r0, 'paid', { ...key, w: 2 })
  await scenario.stepClocks(20 * HOUR_MS)
  await cluster.time.runFor(1000)
  // An isolated retry of the first write. It is overwritten less than a day before the new write.
  const context = await scenario.write(r2, 'paid', { ...key, ...ONE })
  await scenario.write(r2, 'shipped', { ...ONE, context })
  await scenario.stepClocks(5 * HOUR_MS)
  await cluster.time.runFor(1000)
  await scenario.write(r0, 'paid', { ...key, w: 2, r })
  await scenario.reunite()
  await cluster.time.runFor(20_000)
  expect(await scenario.shows(r0, { r: 3 })).toEqual(['paid', 'shipped'])
})

test('an overwrite is not reported as a creation, with or without an idempotency key', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { sloppy: false } })
  const { r0, r2 } = scenario
  await scenario.write(r0, 'old', { w: 3 })
  await scenario.kill(r2)
  const plain = await scenario.put(r0, 'new', { w: 2, r: 3 })
  expect(plain).toMatchObject({ type: 'stored', created: false })
  const keyed = await scenario.put(r0, 'newer', { w: 2, r: 3, idempotencyKey: 'order 42' })
  expect(keyed).toMatchObject({ type: 'stored', created: false })
})

test('an overwrite is not reported as a creation if the coordinator missed the value but a reachable replica has it', async () => {
  const repairOptions = { antiEntropy: false, handoff: false, readRepair: false, readAllRate: 0 }
  const scenario = await Scenario.begin({ nodes: 3, repairOptions, bucket: { sloppy: false } })
  const { r0, r1, r2 } = scenario
  await scenario.cutOff(r0)
  await scenario.write(r1, 'old', { w: 2 })
  await scenario.reunite()
  await scenario.kill(r2)
  const keyed = await scenario.put(r0, 'new', { w: 2, r: 3, idempotencyKey: 'order 43' })
  expect(keyed).toMatchObject({ type: 'stored', created: false })
})

// Four of the five primary replicas receive requests, but their replies are lost. The coordinator is the fifth, and a
// fallback takes the second copy.
test('the preliminary read leaves time for the write however many replicas hang', async () => {
  const scenario = await Scenario.begin({ nodes: 6, bucket: { n: 5, r: 'all', w: 2 } })
  const { r0, last, cluster } = scenario
  for (const { name } of cluster.hosts) if (name !== r0.name && name !== last.name) cluster.network.cut(name, r0.name)
  const outcome = await scenario.put(r0, 'paid', { idempotencyKey: 'order 45', timeoutMs: 400 })
  expect(outcome).toMatchObject({ type: 'stored', receipt: { hinted: 1 } })
})

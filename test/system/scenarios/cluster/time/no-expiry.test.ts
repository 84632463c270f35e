import { expect, test } from 'vitest'
import { Scenario } from '../scenario.ts'

test.for([
  ['outlives', { ttlMs: null }, 'found'],
  ['expires with', {}, 'not-found'],
] as const)("a value %s its bucket's default TTL when written with %j", async ([, options, expected]) => {
  const scenario = await Scenario.begin({ bucket: { ttlSeconds: 1 } })
  expect((await scenario.put(scenario.r0, 'v', options)).type).toBe('stored')
  await scenario.cluster.time.runFor(5000)
  expect((await scenario.get(scenario.r1)).type).toBe(expected)
})

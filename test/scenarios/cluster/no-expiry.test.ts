import { expect, test } from 'vitest'
import { Story } from './story.ts'

test.for([
  ['outlives', { ttlMs: null }, 'found'],
  ['expires with', {}, 'not-found'],
] as const)("a value %s its bucket's default TTL when written with %j", async ([, options, expected]) => {
  const story = await Story.begin({ bucket: { ttlSeconds: 1 } })
  expect((await story.put(story.r0, 'v', options)).type).toBe('stored')
  await story.cluster.time.runFor(5000)
  expect((await story.get(story.r1)).type).toBe(expected)
})

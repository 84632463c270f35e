// Seed 9193, a known gap in G6. A record leaves it to the partition's clock to say what it has superseded; where damage takes the batch
// that told the clock, and no other home has the later write, nobody knows any more that it had seen the earlier one.

import { expect, test } from 'vitest'
import { Story } from './story.ts'

/** What is shown once all is healed. `isAlone`: the second write came to the damaged home only. */
async function afterTheFirstWasLost(isAlone: boolean): Promise<string[] | null> {
  const story = await Story.begin({ nodes: 3 })
  const { r0, r1 } = story
  const context = await story.write(r0, 'the first', { w: 'all' })
  if (isAlone) await story.cutOff(r0)
  await story.write(r0, 'the second', { context, w: isAlone ? 1 : 'all', sloppy: false })
  await story.kill(r0)
  const files = [...r0.disk.syncedImage()].map(([name, bytes]) => [name, Buffer.from(bytes)] as const)
  for (const [, bytes] of files) if (bytes.includes('the first')) bytes.write('THE', bytes.indexOf('the first'))
  r0.disk.restore(new Map(files))
  await story.reunite()
  await story.restart(r0)
  expect(r0.node?.rooms?.storage.recovery.damaged).toHaveLength(1)
  await story.untilFull(r0)
  return story.shows(r1, { r: 'all' })
}

test('another home that has the later write knows what it has superseded', async () => {
  expect(await afterTheFirstWasLost(false)).toEqual(['the second'])
})

test('a write that only the damaged home has is not lost', async () => {
  expect(await afterTheFirstWasLost(true)).toContain('the second')
})

// To mend it an entry of the log must say by itself all that its record has seen.
test.fails('and what it has superseded does not come back beside it', async () => {
  expect(await afterTheFirstWasLost(true)).toEqual(['the second'])
})

// A record relies on the partition clock for what it has superseded. Corruption can destroy the WAL batch that updated
// the clock, and no other replica may have the later write, so that write's own WAL entry must list what it has seen.

import { expect, test } from 'vitest'
import { Scenario } from '../scenario.ts'

/**
 * Returns the values after the rebuild. The first write reaches all replicas, and the `later` ones reach only r0 if
 * `isAlone`. Corruption then destroys all but the last write in r0's WAL.
 */
async function afterCorruption(later: readonly string[], { isAlone }: { isAlone: boolean }): Promise<string[] | null> {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1 } = scenario
  // Write through another node, so that the later versions do not mention this write's actor.
  let context = await scenario.write(r1, 'the first', { w: 'all' })
  if (isAlone) await scenario.cutOff(r0)
  for (const value of later)
    context = await scenario.write(r0, value, { context, w: isAlone ? 1 : 'all', sloppy: false })
  await scenario.kill(r0)
  const files = [...r0.disk.syncedImage()].map(([name, bytes]) => [name, Buffer.from(bytes)] as const)
  for (const lost of ['the first', ...later.slice(0, -1)])
    for (const [, bytes] of files) if (bytes.includes(lost)) bytes.write('THE', bytes.indexOf(lost))
  r0.disk.restore(new Map(files))
  await scenario.reunite()
  await scenario.restart(r0)
  expect(r0.node?.components?.storage.recovery.corrupted).not.toHaveLength(0)
  await scenario.untilFull(r0)
  return scenario.shows(r1, { r: 'all' })
}

test('another replica that has the later write knows what it superseded', async () => {
  expect(await afterCorruption(['the second'], { isAlone: false })).toEqual(['the second'])
})

test('a write that only the corrupted replica has still supersedes the write that was lost there', async () => {
  expect(await afterCorruption(['the second'], { isAlone: true })).toEqual(['the second'])
})

test('it does so even if the writes in between were lost too', async () => {
  expect(await afterCorruption(['the second', 'the third'], { isAlone: true })).toEqual(['the third'])
})

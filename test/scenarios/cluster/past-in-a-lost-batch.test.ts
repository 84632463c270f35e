// Seed 9193. A record leaves it to the partition's clock to say what it has superseded. Damage may take the batch that told the clock, and
// no other home may have the later write: so its own entry in the log says what it has seen.

import { expect, test } from 'vitest'
import { Scenario } from './scenario.ts'

/** What is shown once all is healed. The first write comes to all homes, the `later` ones to one, whose log loses all but the last. */
async function afterCorruption(later: readonly string[], { isAlone }: { isAlone: boolean }): Promise<string[] | null> {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1 } = scenario
  // Through another node: then nothing in the later versions themselves names its life.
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

test('another home that has the later write knows what it has superseded', async () => {
  expect(await afterCorruption(['the second'], { isAlone: false })).toEqual(['the second'])
})

test('a write that only the damaged home has still supersedes the one that was lost there', async () => {
  expect(await afterCorruption(['the second'], { isAlone: true })).toEqual(['the second'])
})

test('also where the writes between the two were lost as well', async () => {
  expect(await afterCorruption(['the second', 'the third'], { isAlone: true })).toEqual(['the third'])
})

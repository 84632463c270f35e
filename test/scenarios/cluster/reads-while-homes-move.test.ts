// What a strict read tells must be found by whoever reads from the new homes later. What was there before the move, the move brings; all
// else the read itself must.

import { expect, test, vi } from 'vitest'
import type { PutOptions } from '../../../src/coordinator/operations.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { Story } from './story.ts'

const KEYS = Array.from({ length: 20 }, (_, i) => `key ${i}`)

/** Three nodes with a value for each key, and three that join. Nobody is filled, so the change stays under way. */
async function moving(options: Partial<PutOptions> = {}): Promise<{ story: Story; newcomer: Host }> {
  const story = await Story.begin({ nodes: 3, healing: { antiEntropy: false, readAllRate: 0 } })
  for (const key of KEYS) await story.write(story.r0, 'old', { w: 'all', ...options }, key)
  const newcomer = await join(story, 3)
  return { story, newcomer }
}

async function join(story: Story, count: number): Promise<Host> {
  const { cluster } = story
  const newcomers = Array.from({ length: count }, () => cluster.add())
  for (const newcomer of newcomers) cluster.start(newcomer)
  const knowsAll = (host: Host): boolean => host.node?.rooms?.directory().ring.members.length === cluster.hosts.length
  await story.until(() => cluster.hosts.every((host) => host.serving && knowsAll(host)))
  await story.reunite()
  return newcomers[0]!
}

/** How many writes it takes to read every key strictly. */
async function writtenBack(story: Story, through: Host): Promise<number> {
  const sent = vi.spyOn(through.node!.rooms!.replicas, 'write')
  for (const key of KEYS) expect(await story.get(through, {}, key)).toMatchObject({ receipt: { guarantee: 'strict' } })
  const count = sent.mock.calls.length
  sent.mockRestore()
  return count
}

async function overwrite(story: Story): Promise<void> {
  for (const key of KEYS) await story.write(story.r0, 'new', { w: 'all' }, key)
}

test('what was there before is sent nowhere', async () => {
  const { story, newcomer } = await moving()
  expect([await writtenBack(story, story.r0), await writtenBack(story, newcomer)]).toEqual([0, 0])
})

test('what came since is: it may have come behind the exchange, and to old homes alone', async () => {
  const { story, newcomer } = await moving()
  await overwrite(story)
  expect(await writtenBack(story, story.r0)).toBeGreaterThan(0)
  expect(await writtenBack(story, newcomer)).toBeGreaterThan(0)
})

test('also where the old homes were started again since', async () => {
  const { story } = await moving()
  const { r0, r1, r2 } = story
  await overwrite(story)
  await story.kill(r0, r1, r2)
  await story.restart(r0, r1, r2)
  expect(await writtenBack(story, r0)).toBeGreaterThan(0)
})

test('or a storage was replaced: those who have all do not ask again for that', async () => {
  const { story, newcomer } = await moving()
  await overwrite(story)
  await story.kill(newcomer)
  newcomer.disk.wipe()
  await story.restart(newcomer)
  expect(await writtenBack(story, story.r0)).toBeGreaterThan(0)
})

// Found by a review, both.
test('or one more change came: the set without it may be agreed on all the same, and then nobody exchanges anew', async () => {
  const { story } = await moving()
  await overwrite(story)
  await join(story, 1)
  expect(await writtenBack(story, story.r0)).toBeGreaterThan(0)
})

test('and so is what has expired: the new homes must know the time, or it would live again there', async () => {
  const { story } = await moving({ ttlMs: 30_000 })
  await story.cluster.time.runFor(30_000)
  expect(await writtenBack(story, story.r0)).toBeGreaterThan(0)
})

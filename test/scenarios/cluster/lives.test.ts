// Nodes are started again and again, for years, and what clocks and contexts say does not grow with it (core/membership/eras.ts).

import { describe, expect, test } from 'vitest'
import { formatDot } from '../../../src/core/causality/dot.ts'
import type { GetOutcome } from '../../../src/coordinator/operations.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Story } from './story.ts'

/** 10,000 of them take some ten minutes. */
const RESTARTS = Number(process.env['RESTARTS'] ?? 60)
const MEMBERS = 3
/** With no others allowed besides, a clock of more lives than four of each member is made smaller: `repair/closing-lives.ts`. */
const LIVES_MAX = 4 * MEMBERS

const eraOn = (host: Host): number => host.node?.rooms?.membership.table?.eras.current ?? 0

/** One of each life where none of its writes is missing. */
function mostIntervals({ cluster }: Story): number {
  const counts = cluster.hosts.flatMap(({ node }) => {
    const storage = node?.rooms?.storage
    return storage?.partitions().map((partition) => storage.clockOf(partition).intervalCount) ?? []
  })
  return Math.max(...counts)
}

function found(outcome: GetOutcome): Extract<GetOutcome, { type: 'found' }> {
  if (outcome.type !== 'found') throw new Error(outcome.type)
  return outcome
}

const versionsOf = (outcome: GetOutcome): string[] => found(outcome).versions.map(({ dot }) => formatDot(dot))

test(`after ${RESTARTS} restarts clocks and contexts are as small as after ten`, { timeout: 3_600_000 }, async () => {
  const story = await Story.begin({ nodes: MEMBERS, partitions: 1, limits: { endedLivesMax: 0 } })
  const { cluster, r0 } = story
  const first = await story.write(r0, 'first', {}, 'never written again')
  const name = versionsOf(await story.get(r0, {}, 'never written again'))
  let context = await story.write(r0, 'first')
  for (let restarts = 1; restarts <= RESTARTS; restarts++) {
    const host = cluster.hosts[restarts % MEMBERS]!
    await story.kill(host)
    await story.restart(host)
    context = await story.write(host, `after ${restarts}`, { context })
    if (restarts % 10 !== 0) continue
    // Ten come faster than eras end.
    await story.until(() => mostIntervals(story) <= LIVES_MAX)
    expect(found(await story.get(host)).context.seen.intervalCount).toBeLessThanOrEqual(LIVES_MAX)
  }
  expect(await story.shows(r0)).toEqual([`after ${RESTARTS}`])
  // Of a life that was closed long ago: its name stays, and a context from then is as good as ever.
  expect(versionsOf(await story.get(r0, {}, 'never written again'))).toEqual(name)
  await story.write(r0, 'now', { context: first }, 'never written again')
  expect(await story.shows(cluster.hosts[2]!, {}, 'never written again')).toEqual(['now'])
})

test('a member that is away holds up the end of an era, until it is back', async () => {
  const story = await Story.begin({ nodes: 4, partitions: 1, limits: { endedLivesMax: -1000 } })
  const { cluster, r0, r1, f } = story
  await story.write(r0, 'before')
  await story.until(() => eraOn(r0) > 3)
  await story.kill(f)
  await cluster.time.runFor(3000)
  const stopped = eraOn(r0)
  await story.write(r0, 'while one is away', { context: 'latest' })
  await cluster.time.runFor(20_000)
  expect(eraOn(r0)).toBe(stopped)
  await story.restart(f)
  await story.until(() => eraOn(f) > stopped + 4 && eraOn(r1) > stopped + 4)
  expect(await story.shows(f)).toEqual(['while one is away'])
})

test('who comes, and who comes back with an empty disk, takes over what was closed before', async () => {
  const story = await Story.begin({ nodes: 3, partitions: 1, limits: { endedLivesMax: -1000 } })
  const { cluster, r0, r1 } = story
  for (let i = 0; i < 5; i++) await story.write(r0, `value ${i}`, {}, `key ${i}`)
  await story.until(() => eraOn(r0) > 6)
  await story.kill(r1)
  r1.disk.wipe()
  await story.restart(r1)
  await story.untilFull(r1)
  const fourth = cluster.add()
  cluster.start(fourth)
  await story.until(() => fourth.serving && !cluster.isChanging)
  const era = eraOn(r0)
  await story.until(() => cluster.hosts.every((host) => eraOn(host) > era + 4))
  for (const host of [r1, fourth])
    for (let i = 0; i < 5; i++) expect(await story.shows(host, {}, `key ${i}`)).toEqual([`value ${i}`])
})

// Found by seed 1019: stand-ins took nothing of a life that is being closed, and it stays so while homes are away.
describe('sent again three eras later, with two homes away', () => {
  async function later(first: (story: Story) => Promise<unknown>): Promise<Story> {
    const timings = { eraMsMin: 2000, collectionIntervalMs: 600_000 }
    const story = await Story.begin({ partitions: 1, limits: { endedLivesMax: -1000 }, timings })
    const era = eraOn(story.r0)
    await first(story)
    await story.until(() => story.cluster.hosts.every((host) => eraOn(host) === era + 3))
    await story.kill(story.r1, story.r2)
    return story
  }

  test('a PUT succeeds as the first did, and is one value', async () => {
    const once = { idempotencyKey: 'once' }
    const story = await later((first) => first.write(first.r0, 'tea', once))
    const version = found(await story.get(story.r0)).versions[0]?.dot
    expect(await story.put(story.r0, 'tea', once)).toMatchObject({ type: 'stored', created: true, version })
    await story.restart(story.r1, story.r2)
    await story.untilNoHints()
    expect(await story.shows(story.r1, { r: 'all' })).toEqual(['tea'])
  })

  test.each(['siblings', 'lww'] as const)('a PUT that was overwritten stays so: %s', async (conflict) => {
    const once = { idempotencyKey: 'once' }
    const story = await later(async (first) => {
      await first.cluster.time.settle(nodeOf(first.r0).putBucket('kitchen', { conflict }))
      await first.write(first.r0, 'coffee', { context: await first.write(first.r0, 'tea', once) })
    })
    await story.write(story.r0, 'tea', once)
    await story.restart(story.r1, story.r2)
    await story.untilNoHints()
    expect(await story.shows(story.r1, { r: 'all' })).toEqual(['coffee'])
  })

  test('a DELETE succeeds', async () => {
    const { cluster, r0 } = await later(async (first) => {
      await first.write(first.r0, 'tea')
      await first.delete(first.r0)
    })
    const again = nodeOf(r0).coordinator.delete({ bucket: 'kitchen', key: 'kettle', r: 1, timeoutMs: 4000 })
    expect(await cluster.time.settle(again)).toMatchObject({
      type: 'deleted',
      version: null,
      receipt: { superseded: 0 },
    })
  })
})

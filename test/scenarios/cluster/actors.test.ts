// Nodes are started again and again, for years, and what clocks and contexts say does not grow with it (core/membership/actor-epochs.ts).

import { describe, expect, test } from 'vitest'
import { formatDot } from '../../../src/core/causality/dot.ts'
import type { GetOutcome } from '../../../src/coordinator/operations.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from './scenario.ts'

/** 10,000 of them take some ten minutes. */
const RESTARTS = Number(process.env['RESTARTS'] ?? 60)
const MEMBERS = 3
/** With no others allowed besides, a clock of more lives than four of each member is made smaller: `repair/actor-retirement.ts`. */
const ACTORS_MAX = 4 * MEMBERS

const epochOn = (host: Host): number => host.node?.components?.membership.table?.epochs.current ?? 0

/** One of each life where none of its writes is missing. */
function mostIntervals({ cluster }: Scenario): number {
  const counts = cluster.hosts.flatMap(({ node }) => {
    const storage = node?.components?.storage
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
  const scenario = await Scenario.begin({ nodes: MEMBERS, partitions: 1, limits: { endedActorsMax: 0 } })
  const { cluster, r0 } = scenario
  const first = await scenario.write(r0, 'first', {}, 'never written again')
  const name = versionsOf(await scenario.get(r0, {}, 'never written again'))
  let context = await scenario.write(r0, 'first')
  for (let restarts = 1; restarts <= RESTARTS; restarts++) {
    const host = cluster.hosts[restarts % MEMBERS]!
    await scenario.kill(host)
    await scenario.restart(host)
    context = await scenario.write(host, `after ${restarts}`, { context })
    if (restarts % 10 !== 0) continue
    // Ten come faster than eras end.
    await scenario.until(() => mostIntervals(scenario) <= ACTORS_MAX)
    expect(found(await scenario.get(host)).context.seen.intervalCount).toBeLessThanOrEqual(ACTORS_MAX)
  }
  expect(await scenario.shows(r0)).toEqual([`after ${RESTARTS}`])
  // Of a life that was closed long ago: its name stays, and a context from then is as good as ever.
  expect(versionsOf(await scenario.get(r0, {}, 'never written again'))).toEqual(name)
  await scenario.write(r0, 'now', { context: first }, 'never written again')
  expect(await scenario.shows(cluster.hosts[2]!, {}, 'never written again')).toEqual(['now'])
})

test('a member that is away holds up the end of an era, until it is back', async () => {
  const scenario = await Scenario.begin({ nodes: 4, partitions: 1, limits: { endedActorsMax: -1000 } })
  const { cluster, r0, r1, f } = scenario
  await scenario.write(r0, 'before')
  await scenario.until(() => epochOn(r0) > 3)
  await scenario.kill(f)
  await cluster.time.runFor(3000)
  const stopped = epochOn(r0)
  await scenario.write(r0, 'while one is away', { context: 'latest' })
  await cluster.time.runFor(20_000)
  expect(epochOn(r0)).toBe(stopped)
  await scenario.restart(f)
  await scenario.until(() => epochOn(f) > stopped + 4 && epochOn(r1) > stopped + 4)
  expect(await scenario.shows(f)).toEqual(['while one is away'])
})

test('who comes, and who comes back with an empty disk, takes over what was closed before', async () => {
  const scenario = await Scenario.begin({ nodes: 3, partitions: 1, limits: { endedActorsMax: -1000 } })
  const { cluster, r0, r1 } = scenario
  for (let i = 0; i < 5; i++) await scenario.write(r0, `value ${i}`, {}, `key ${i}`)
  await scenario.until(() => epochOn(r0) > 6)
  await scenario.kill(r1)
  r1.disk.wipe()
  await scenario.restart(r1)
  await scenario.untilFull(r1)
  const fourth = cluster.add()
  cluster.start(fourth)
  await scenario.until(() => fourth.serving && !cluster.isChanging)
  const epoch = epochOn(r0)
  await scenario.until(() => cluster.hosts.every((host) => epochOn(host) > epoch + 4))
  for (const host of [r1, fourth])
    for (let i = 0; i < 5; i++) expect(await scenario.shows(host, {}, `key ${i}`)).toEqual([`value ${i}`])
})

// Found by seed 1019: stand-ins took nothing of a life that is being closed, and it stays so while homes are away.
describe('sent again three eras later, with two homes away', () => {
  async function later(first: (scenario: Scenario) => Promise<unknown>): Promise<Scenario> {
    const timings = { epochMsMin: 2000, purgeIntervalMs: 600_000 }
    const scenario = await Scenario.begin({ partitions: 1, limits: { endedActorsMax: -1000 }, timings })
    const epoch = epochOn(scenario.r0)
    await first(scenario)
    await scenario.until(() => scenario.cluster.hosts.every((host) => epochOn(host) === epoch + 3))
    await scenario.kill(scenario.r1, scenario.r2)
    return scenario
  }

  test('a PUT succeeds as the first did, and is one value', async () => {
    const once = { idempotencyKey: 'once' }
    const scenario = await later((first) => first.write(first.r0, 'tea', once))
    const version = found(await scenario.get(scenario.r0)).versions[0]?.dot
    expect(await scenario.put(scenario.r0, 'tea', once)).toMatchObject({ type: 'stored', created: true, version })
    await scenario.restart(scenario.r1, scenario.r2)
    await scenario.untilNoHints()
    expect(await scenario.shows(scenario.r1, { r: 'all' })).toEqual(['tea'])
  })

  test.each(['siblings', 'lww'] as const)('a PUT that was overwritten stays so: %s', async (conflict) => {
    const once = { idempotencyKey: 'once' }
    const scenario = await later(async (first) => {
      await first.cluster.time.runToCompletion(nodeOf(first.r0).putBucket('kitchen', { conflict }))
      await first.write(first.r0, 'coffee', { context: await first.write(first.r0, 'tea', once) })
    })
    await scenario.write(scenario.r0, 'tea', once)
    await scenario.restart(scenario.r1, scenario.r2)
    await scenario.untilNoHints()
    expect(await scenario.shows(scenario.r1, { r: 'all' })).toEqual(['coffee'])
  })

  test('a DELETE succeeds', async () => {
    const { cluster, r0 } = await later(async (first) => {
      await first.write(first.r0, 'tea')
      await first.delete(first.r0)
    })
    const again = nodeOf(r0).coordinator.delete({ bucket: 'kitchen', key: 'kettle', r: 1, timeoutMs: 4000 })
    expect(await cluster.time.runToCompletion(again)).toMatchObject({
      type: 'deleted',
      version: null,
      receipt: { superseded: 0 },
    })
  })
})

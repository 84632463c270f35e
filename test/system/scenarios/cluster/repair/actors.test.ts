// Actor retirement keeps clocks and contexts small however often nodes restart (see
// src/core/membership/actor-epochs.ts).

import { describe, expect, test } from 'vitest'
import { formatDot } from '../../../../../src/core/causality/dot.ts'
import type { GetOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from '../scenario.ts'

/** Set `RESTARTS` for a longer run; 10,000 take about ten minutes. */
const RESTARTS = Number(process.env['RESTARTS'] ?? 60)
const MEMBERS = 3
/** With `endedActorsMax: 0`, retirement starts when a clock has more than four actors per member. */
const ACTORS_MAX = 4 * MEMBERS

const epochOn = (host: Host): number => host.node?.components?.membership.table?.epochs.current ?? 0

/** The most intervals in any partition clock. A clock has one interval per actor if no writes are missing. */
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
    // Ten restarts come faster than epochs advance, so wait for retirement to catch up.
    await scenario.until(() => mostIntervals(scenario) <= ACTORS_MAX)
    expect(found(await scenario.get(host)).context.seen.intervalCount).toBeLessThanOrEqual(ACTORS_MAX)
  }
  expect(await scenario.shows(r0)).toEqual([`after ${RESTARTS}`])
  // This key was written by an actor that has long been retired. Its dot is unchanged, and its old context still works.
  expect(versionsOf(await scenario.get(r0, {}, 'never written again'))).toEqual(name)
  await scenario.write(r0, 'now', { context: first }, 'never written again')
  expect(await scenario.shows(cluster.hosts[2]!, {}, 'never written again')).toEqual(['now'])
})

test('an unreachable member stops the actor epoch from advancing until it returns', async () => {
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

test('a joining node and a wiped node both receive the data of retired actors', async () => {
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

test("a rebuilding primary takes the retry of a retired actor's write, but does not make it strict", async () => {
  const timings = { epochMsMin: 2000 }
  const scenario = await Scenario.begin({ nodes: 3, partitions: 1, limits: { endedActorsMax: -1000 }, timings })
  const { cluster, r0, r1, r2 } = scenario
  const epoch = epochOn(r0)
  const untilEpoch = (n: number) => scenario.until(() => cluster.hosts.every((host) => epochOn(host) === epoch + n))
  const once = { idempotencyKey: 'once' }
  const context = await scenario.write(r0, 'tea', once)
  await untilEpoch(1)
  await scenario.write(r0, 'coffee', { context })
  // Now the second write is too old for a complete replica that lacks it to accept it with the retry.
  await untilEpoch(4)
  await scenario.kill(r1, r2)
  r1.disk.wipe()
  await scenario.restart(r1)
  const retried = await scenario.put(r0, 'tea', once)
  expect(retried).toMatchObject({ type: 'stored', receipt: { guarantee: 'eventual', durable: 2 } })
  await scenario.restart(r2)
  expect(await scenario.put(r0, 'tea', once)).toMatchObject({ type: 'stored', receipt: { guarantee: 'strict' } })
  expect(await scenario.shows(r0)).toEqual(['coffee'])
})

// An actor stays in the middle of retirement while primary replicas are down. Fallbacks must still accept its versions.
describe('a request that is retried three actor epochs later, with two primary replicas down', () => {
  async function later(first: (scenario: Scenario) => Promise<unknown>): Promise<Scenario> {
    const timings = { epochMsMin: 2000, purgeIntervalMs: 600_000 }
    const scenario = await Scenario.begin({ partitions: 1, limits: { endedActorsMax: -1000 }, timings })
    const epoch = epochOn(scenario.r0)
    await first(scenario)
    await scenario.until(() => scenario.cluster.hosts.every((host) => epochOn(host) === epoch + 3))
    await scenario.kill(scenario.r1, scenario.r2)
    return scenario
  }

  test('a PUT has the same outcome as the first attempt and leaves one value', async () => {
    const once = { idempotencyKey: 'once' }
    const scenario = await later((first) => first.write(first.r0, 'tea', once))
    const version = found(await scenario.get(scenario.r0)).versions[0]?.dot
    expect(await scenario.put(scenario.r0, 'tea', once)).toMatchObject({ type: 'stored', created: true, version })
    await scenario.restart(scenario.r1, scenario.r2)
    await scenario.untilNoHints()
    expect(await scenario.shows(scenario.r1, { r: 'all' })).toEqual(['tea'])
  })

  test.each(['siblings', 'lww'] as const)('a PUT that was overwritten stays overwritten: %s', async (conflict) => {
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

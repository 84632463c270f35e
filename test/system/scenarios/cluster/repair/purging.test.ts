// A purge needs the clocks of all primary replicas, but not a round of anti-entropy, which takes minutes under load.

import { describe, expect, test } from 'vitest'
import { Scenario } from '../scenario.ts'

const NO_ROUNDS = { antiEntropyIntervalMs: 3_600_000 }
const WRITES_PER_SECOND = 20

/** Writes keys that live for half a second through the running nodes. Returns the longest that a write took. */
async function churn(scenario: Scenario, seconds: number): Promise<number> {
  const { time, serving } = scenario.cluster
  let longestMs = 0
  for (let i = 0; i < WRITES_PER_SECOND * seconds; i++) {
    const from = time.now
    await scenario.write(serving[i % serving.length]!, 'brief', { ttlMs: 500 }, `at ${from}`)
    longestMs = Math.max(longestMs, time.now - from)
    await time.runFor(1000 / WRITES_PER_SECOND)
  }
  return longestMs
}

describe.each(['siblings', 'lww', 'atomic'] as const)('in mode %s, without rounds of anti-entropy', (conflict) => {
  const begin = () => Scenario.begin({ nodes: 3, partitions: 32, timings: NO_ROUNDS, bucket: { conflict } })

  test('the records of expiring writes level off', async () => {
    const scenario = await begin()
    await churn(scenario, 20)
    for (const host of scenario.cluster.hosts) expect(scenario.records(host)).toBeLessThan(8 * WRITES_PER_SECOND)
  })

  test('nothing is purged while a member is dead, and no write waits for that', async () => {
    const scenario = await begin()
    const { r0, r1, r2 } = scenario
    await scenario.kill(r2)
    expect(await churn(scenario, 8)).toBeLessThan(200)
    await scenario.cluster.time.runFor(10_000)
    for (const host of [r0, r1]) expect(scenario.records(host)).toBe(8 * WRITES_PER_SECOND)
  })
})

test.each(['siblings', 'lww'] as const)('in mode %s, a tombstone stays while a replica lacks it', async (conflict) => {
  const scenario = await Scenario.begin({ nodes: 3, timings: NO_ROUNDS, bucket: { conflict, sloppy: false } })
  const { r0, r1, r2, cluster } = scenario
  await scenario.write(r0, 'boiling', { w: 3 })
  // The write is lost on its way to r2, which stays linked and reports its clocks.
  const { replicas } = r0.node!.components!
  const write = replicas.write.bind(replicas)
  replicas.write = (member, ...request) => {
    if (member !== r2.name) write(member, ...request)
  }
  expect(await scenario.delete(r0)).toMatchObject({ type: 'deleted' })
  await cluster.time.runFor(20_000)
  expect([r0, r1, r2].map((host) => scenario.records(host))).toEqual([1, 1, 1])
  expect(await scenario.shows(r1, { r: 'all' })).toBeNull()
})

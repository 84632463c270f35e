// Repair waits for memory as it waits for disk space, whichever way it brings data to a node.

import { describe, expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { nodeOf, Scenario, type ScenarioOptions, stallsAt } from '../scenario.ts'
import { IS_RELEASE } from '../../../../suites.ts'

const BUDGET = 100_000
const VALUE = 'v'.repeat(2000)
/** Their values take more than twice the budget. */
const KEYS = Array.from({ length: 120 }, (_, i) => `k${i}`)
const IN_MEMORY = { conflict: 'lww', values: 'memory' } as const

const storageOf = (host: Host) => host.node!.components!.storage

function expectWithinBudget(host: Host): void {
  expect(storageOf(host).memtable.totalBytes).toBeLessThan(1.06 * BUDGET)
}

async function begin(bucket: ScenarioOptions['bucket'] = IN_MEMORY, nodes = 3): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes, partitions: 16, bucket })
  for (const key of KEYS) await scenario.write(scenario.r1, VALUE, { w: 'all' }, key)
  return scenario
}

async function startWith({ cluster }: Scenario, host: Host, bytesMax: number): Promise<void> {
  const { limits } = cluster
  cluster.limits = { ...limits, bytesMax }
  cluster.start(host)
  expect(await cluster.time.runUntilCondition(() => host.serving, 60_000)).toBe(true)
  cluster.limits = limits
}

/** Returns a node with the small budget, which has all its data yet to receive. */
async function fill(scenario: Scenario, work: 'membership change' | 'rebuild'): Promise<Host> {
  if (work === 'rebuild') await scenario.kill(scenario.r0)
  const small = work === 'rebuild' ? scenario.r0 : scenario.cluster.add()
  small.disk.wipe()
  await startWith(scenario, small, BUDGET)
  return small
}

async function untilWarned({ cluster, r1 }: Scenario, expected: RegExp): Promise<void> {
  const warnings = async () => (await cluster.time.runToCompletion(nodeOf(r1).status.pollCluster())).warnings.join(' ')
  for (let second = 0; second < 60 && !expected.test(await warnings()); second++) await cluster.time.runFor(1000)
  expect(await warnings()).toMatch(expected)
}

async function untilDone(scenario: Scenario, small: Host): Promise<void> {
  await scenario.untilFull(small)
  await scenario.until(() => !scenario.cluster.isChanging)
  await untilWarned(scenario, /^$/)
}

async function expectValues(scenario: Scenario, through: Host, keys: readonly string[], r?: 'all'): Promise<void> {
  for (const key of keys) expect(await scenario.shows(through, r ? { r } : {}, key)).toEqual([VALUE])
}

if (IS_RELEASE)
  describe.each(['membership change', 'rebuild'] as const)('a %s that does not fit', (work) => {
    test.each([IN_MEMORY, { conflict: 'atomic' }] as const)('waits, and ends after deletes in %j', async (bucket) => {
      const scenario = await begin(bucket)
      const { r1, cluster } = scenario
      const small = await fill(scenario, work)
      await untilWarned(scenario, new RegExp(`${small.name} has no memory .* ${work} cannot finish`))
      // Read repair must not bring the values either.
      await expectValues(scenario, small, KEYS)
      await cluster.time.runFor(10_000)
      expectWithinBudget(small)
      const { nodes } = await cluster.time.runToCompletion(nodeOf(r1).status.transfers())
      const progress = nodes.find(({ node }) => node === small.name)!.progress!
      expect(progress.open).toBeGreaterThan(0)
      expect(progress.pace).toBeUndefined()

      for (const key of KEYS.slice(20)) expect(await scenario.delete(r1, key)).toMatchObject({ type: 'deleted' })
      await untilDone(scenario, small)
      await expectValues(scenario, small, KEYS.slice(0, 20), 'all')
    })

    test('ends after a restart with a larger budget', async () => {
      const scenario = await begin()
      const small = await fill(scenario, work)
      await untilWarned(scenario, /has no memory/)
      await scenario.kill(small)
      await startWith(scenario, small, 10 * BUDGET)
      await untilDone(scenario, small)
      const isHeld = (key: string) => nodeOf(small).status.place(BUCKET, key).preferenceList.includes(small.name)
      expect(scenario.records(small)).toBe(KEYS.filter(isHeld).length)
    })

    test('keeps waiting within the budget while clients write to a cache', async () => {
      const scenario = await begin()
      const { r1, cluster } = scenario
      await cluster.time.runToCompletion(nodeOf(r1).putBucket('cache', { conflict: 'lww', eviction: true }))
      const small = await fill(scenario, work)
      await untilWarned(scenario, /has no memory/)
      for (const key of KEYS.slice(0, 30)) {
        await scenario.write(r1, VALUE, { bucket: 'cache' }, key)
        await cluster.time.runFor(100)
        expect(stallsAt(small)).toContain('has no memory')
      }
      expectWithinBudget(small)
    })

    test.each([
      { conflict: 'lww', eviction: true },
      { conflict: 'lww', values: 'auto' },
      { conflict: 'siblings', values: 'disk' },
    ] as const)('ends by itself in %j', async (bucket) => {
      const scenario = await begin(bucket)
      const small = await fill(scenario, work)
      await untilDone(scenario, small)
      expectWithinBudget(small)
    })
  })

describe('a replica with too little memory', () => {
  /** `r0` is full, and the others hold many values that it lacks. */
  async function behind(keys: readonly string[] = KEYS, value = VALUE, partitions = 16): Promise<Scenario> {
    const scenario = await Scenario.begin({ nodes: 3, partitions, bucket: IN_MEMORY })
    const { r0, r1, cluster } = scenario
    await scenario.kill(r0)
    await startWith(scenario, r0, BUDGET)
    await scenario.reunite()
    for (const key of keys) await scenario.write(r1, value, {}, key)
    await untilWarned(scenario, new RegExp(`${r0.name} has no memory .* repair cannot finish`))
    await cluster.time.runFor(5000)
    return scenario
  }

  test('takes no more values from anti-entropy, hints or reads', async () => {
    const scenario = await behind()
    await expectValues(scenario, scenario.r0, KEYS, 'all')
    await scenario.cluster.time.runFor(5000)
    expectWithinBudget(scenario.r0)
  })

  test('does not hold up the joins that relieve it', async () => {
    const scenario = await behind(KEYS.slice(0, 70))
    const { r0, cluster } = scenario
    const added = [cluster.add(), cluster.add(), cluster.add()]
    await scenario.restart(...added)
    await scenario.until(() => cluster.hosts.every((host) => nodeOf(host).status.ring().members.length === 6))
    await untilDone(scenario, r0)
    await expectValues(scenario, r0, KEYS.slice(0, 70), 'all')
  })

  test('holds up a leave, until it has the data of the leaving member', async () => {
    const scenario = await behind()
    const { r0, r1, r2, cluster } = scenario
    await cluster.time.runToCompletion(r2.node!.components!.membership.propose({ type: 'leave', name: r2.name }))
    await untilWarned(scenario, new RegExp(`${r0.name} has no memory .* membership change cannot finish`))
    await cluster.time.runFor(10_000)
    expect(nodeOf(r1).status.cluster().change).not.toBeNull()
    expectWithinBudget(r0)
    await scenario.kill(r0)
    await startWith(scenario, r0, 10 * BUDGET)
    await scenario.until(() => nodeOf(r1).status.cluster().members.length === 2)
    expect(scenario.records(r0)).toBe(KEYS.length)
  })

  test('purges the tombstones that fill it, although it lacks values in every partition', async () => {
    const keys = Array.from({ length: 920 }, (_, i) => `k${i}`.padEnd(100, '-'))
    const scenario = await behind(keys, 'v', 8)
    const { r0, r1 } = scenario
    const isKept = (_key: string, at: number) => at % 2 === 0
    for (const [at, key] of keys.entries()) if (!isKept(key, at)) await scenario.delete(r1, key)
    await scenario.until(() => scenario.records(r0) === keys.filter(isKept).length, 120_000)
    await untilWarned(scenario, /^$/)
  })
})

test('an atomic key is read while its only new replica waits for memory', async () => {
  const scenario = await begin({ conflict: 'atomic', n: 3 })
  await scenario.cluster.time.runToCompletion(nodeOf(scenario.r1).putBucket('single', { conflict: 'atomic', n: 1 }))
  const bucket = 'single'
  for (const key of KEYS) await scenario.write(scenario.r1, VALUE, { bucket }, key)
  const small = await fill(scenario, 'membership change')
  await untilWarned(scenario, /has no memory/)
  for (const key of KEYS) expect(await scenario.shows(small, { bucket }, key)).toEqual([VALUE])
  expectWithinBudget(small)
})

// A counter, set or map has one expiry, whatever siblings it has, and takes only the conditions that it can keep.

import { describe, expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { increment } from '../atomic/atomic-helpers.ts'
import { deleteIfMatch, heal, update, valueOf, versionsAt } from './data-type-helpers.ts'
import { hears, Scenario } from '../scenario.ts'

const HOUR_MS = 3_600_000

async function expectEverywhere(scenario: Scenario, value: unknown): Promise<void> {
  for (const host of scenario.cluster.hosts) expect(await valueOf(scenario, host, 'one')).toEqual(value)
}

describe('a renewal of a set that is concurrent with a later change without a TTL', () => {
  async function diverged(ttlMs: number | null): Promise<Scenario> {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'set' } })
    const { r0, r1 } = scenario
    await update(scenario, r0, { add: ['milk'], ttlMs: 30_000, w: 'all' })
    await scenario.cutOff(r0)
    await update(scenario, r1, { add: ['eggs'], ttlMs })
    await update(scenario, r0, { add: ['tea'] })
    return scenario
  }

  test.each([HOUR_MS, null])('keeps all elements for its TTL of %s, although nobody uses the key', async (ttlMs) => {
    const scenario = await diverged(ttlMs)
    await heal(scenario)
    await scenario.cluster.time.runFor(60_000)
    await expectEverywhere(scenario, ['eggs', 'milk', 'tea'])
    await scenario.stepClocks(HOUR_MS)
    await expectEverywhere(scenario, ttlMs === null ? ['eggs', 'milk', 'tea'] : undefined)
  })

  test('keeps the elements of a version that has expired just before the sides meet', async () => {
    const scenario = await diverged(HOUR_MS)
    await scenario.stepClocks(30_000)
    await scenario.reunite()
    expect(await valueOf(scenario, scenario.r1, 'all')).toEqual(['eggs', 'milk', 'tea'])
  })

  test('holds through a third change', async () => {
    const scenario = await diverged(HOUR_MS)
    await scenario.reunite()
    await update(scenario, scenario.r2, { add: ['bread'], r: 'all' })
    await scenario.cluster.time.runFor(60_000)
    await expectEverywhere(scenario, ['bread', 'eggs', 'milk', 'tea'])
  })

  test('gives way to a later renewal, even a shorter one', async () => {
    const scenario = await diverged(HOUR_MS)
    await scenario.cluster.time.runFor(10)
    await update(scenario, scenario.r0, { ttlMs: 40_000 })
    await heal(scenario)
    await scenario.cluster.time.runFor(60_000)
    await expectEverywhere(scenario, undefined)
  })
})

describe.each(['set', 'counter'] as const)(
  'a DELETE of a %s that is concurrent with the join of its siblings',
  (conflict) => {
    function add(scenario: Scenario, through: Host, name: string, ttlMs: number | null): Promise<unknown> {
      if (conflict === 'counter') return increment(scenario, through, { ttlMs })
      return update(scenario, through, { add: [name], ttlMs })
    }

    /** All replicas hold two siblings with different expiries, and are cut before one of them has written the join. */
    async function beforeTheJoin(): Promise<Scenario> {
      const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
      const { r0, r1 } = scenario
      await scenario.cutOff(r0)
      await add(scenario, r0, 'eggs', HOUR_MS)
      await add(scenario, r1, 'tea', 2 * HOUR_MS)
      await scenario.reunite()
      await scenario.get(r1, { r: 'all' })
      await scenario.cluster.time.runFor(20)
      scenario.cut(r0)
      return scenario
    }

    async function joinAlone(scenario: Scenario): Promise<void> {
      const { r0 } = scenario
      expect(await versionsAt(r0)).toHaveLength(2)
      await scenario.cluster.time.runFor(15_000)
      expect(await versionsAt(r0)).toHaveLength(1)
    }

    test('leaves no key, from the first read on', async () => {
      const scenario = await beforeTheJoin()
      await scenario.delete(scenario.r1)
      await joinAlone(scenario)
      await scenario.reunite()
      expect(await valueOf(scenario, scenario.r0, 'all')).toBeUndefined()
      await scenario.cluster.time.runFor(60_000)
      await expectEverywhere(scenario, undefined)
    })

    test('leaves no key if a change has come between the siblings and the DELETE', async () => {
      const scenario = await beforeTheJoin()
      await add(scenario, scenario.r1, 'milk', null)
      await scenario.delete(scenario.r1)
      await joinAlone(scenario)
      await heal(scenario)
      await scenario.cluster.time.runFor(60_000)
      await expectEverywhere(scenario, undefined)
    })

    test('spares an addition that follows the join', async () => {
      const scenario = await beforeTheJoin()
      await scenario.delete(scenario.r1)
      await joinAlone(scenario)
      await add(scenario, scenario.r0, 'milk', null)
      await heal(scenario)
      await scenario.cluster.time.runFor(60_000)
      await expectEverywhere(scenario, conflict === 'set' ? ['milk'] : 1)
    })

    test('spares a sibling that it has not seen', async () => {
      const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
      const { r0, r1, r2 } = scenario
      await scenario.cutOff(r0)
      await add(scenario, r0, 'eggs', HOUR_MS)
      await add(scenario, r1, 'tea', 2 * HOUR_MS)
      await scenario.cluster.time.runFor(20)
      scenario.cluster.network.healAll()
      await scenario.cutOff(r1)
      await scenario.until(() => hears(r0, r2) && hears(r2, r0))
      await scenario.get(r2)
      await scenario.cluster.time.runFor(15_000)
      expect(await versionsAt(r0)).toHaveLength(1)
      await scenario.delete(r1)
      await heal(scenario)
      await scenario.cluster.time.runFor(60_000)
      await expectEverywhere(scenario, conflict === 'set' ? ['eggs'] : 1)
    })
  },
)

test('a counter that two sides have created counts all increments until it expires', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'counter', ttlSeconds: 60 } })
  const { r0, r1, cluster } = scenario
  await scenario.cutOff(r0)
  await increment(scenario, r0, { by: 1n })
  await cluster.time.runFor(30_000)
  await increment(scenario, r1, { by: 2n })
  await heal(scenario)
  await cluster.time.runFor(40_000)
  await expectEverywhere(scenario, 3)
})

test.each(['counter', 'set'] as const)('a change of a %s refuses every condition', async (conflict) => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
  for (const precondition of [{ type: 'none' }, { type: 'match', etags: '*' }] as const) {
    const outcome = await (conflict === 'counter'
      ? increment(scenario, scenario.r0, { precondition })
      : update(scenario, scenario.r0, { add: ['a'], precondition }))
    expect(outcome.type).toBe('condition-unsupported')
  }
  await expectEverywhere(scenario, undefined)
})

test('a DELETE with If-Match removes only the state that has matched', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'set' } })
  const { r0, r1 } = scenario
  const first = await update(scenario, r0, { add: ['old'], w: 'all' })
  if (first.type !== 'updated' || first.etag === null) throw new Error(first.type)
  await scenario.cutOff(r0)
  await update(scenario, r0, { add: ['new'] })
  expect(await deleteIfMatch(scenario, r0, first.etag)).toMatchObject({ type: 'precondition-failed' })
  expect(await deleteIfMatch(scenario, r1, first.etag)).toMatchObject({ type: 'deleted' })
  await heal(scenario)
  expect(await valueOf(scenario, r1, 'all')).toEqual(['new'])
})

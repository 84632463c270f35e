// What was removed from a counter, set or map stays removed when the version that carries the removal expires before a
// concurrent one (G20).

import { describe, expect, test } from 'vitest'
import { MARKER_RETENTION_MS } from '../../../../../src/core/causality/expiry.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { increment } from '../atomic/atomic-helpers.ts'
import { heal, update, valueOf } from './data-type-helpers.ts'
import { Scenario } from '../scenario.ts'

type Step = (scenario: Scenario, through: Host) => Promise<unknown>
type History = Record<'first' | 'removal' | 'concurrent', Step> & { expected: unknown }

const LONG = 'x'.repeat(200)
const SOON = { ttlMs: 8000 }

/** `first` is stored everywhere. Then one side makes `removal`, which expires, and the other `concurrent`, which stays. */
const HISTORIES: Record<'set' | 'map' | 'counter', History> = {
  set: {
    first: (s, at) => update(s, at, { add: ['admin', 'reader', LONG], w: 'all' }),
    removal: (s, at) => update(s, at, { remove: ['admin'], add: ['guest', 'reader'], ...SOON }),
    concurrent: (s, at) => update(s, at, { add: ['writer'] }),
    expected: ['reader', 'writer', LONG],
  },
  map: {
    first: (s, at) =>
      update(s, at, { set: Object.entries({ role: '"admin"', name: `"${LONG}"`, key: '1' }), w: 'all' }),
    removal: (s, at) => update(s, at, { set: [['role', '"guest"']], ...SOON }),
    concurrent: (s, at) => update(s, at, { set: [['key', '2']] }),
    expected: { key: 2, name: LONG },
  },
  counter: {
    first: (s, at) => increment(s, at, { by: 1000n, w: 'all' }),
    removal: (s, at) => s.delete(at).then(() => increment(s, at, SOON)),
    concurrent: (s, at) => increment(s, at, { by: 2n }),
    expected: 2,
  },
}

describe.each(['set', 'map', 'counter'] as const)('a removal from a %s', (conflict) => {
  const { first, removal, concurrent, expected } = HISTORIES[conflict]

  async function diverged(): Promise<Scenario> {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
    const { r0, r1 } = scenario
    await first(scenario, r0)
    await scenario.cutOff(r0)
    await removal(scenario, r1)
    await concurrent(scenario, r0)
    return scenario
  }

  test('takes the key with it if the sides meet before its version expires', async () => {
    const scenario = await diverged()
    await heal(scenario)
    await scenario.cluster.time.runFor(15_000)
    for (const host of scenario.cluster.hosts) expect(await valueOf(scenario, host, 'one')).toBeUndefined()
  })

  test('holds if the sides meet after its version has expired', async () => {
    const scenario = await diverged()
    const { cluster } = scenario
    await cluster.time.runFor(15_000)
    await heal(scenario)
    await cluster.time.runFor(5000)
    await scenario.stepClocks(MARKER_RETENTION_MS + 60_000)
    await cluster.time.runFor(15_000)
    for (const host of cluster.hosts) expect(await valueOf(scenario, host, 'one')).toEqual(expected)
    // A strict read joins the versions.
    expect(await scenario.get(scenario.r1)).toMatchObject({ receipt: { guarantee: 'strict' } })
    await scenario.stepClocks(-MARKER_RETENTION_MS - 3_600_000)
    expect(await valueOf(scenario, scenario.r2, 'all')).toEqual(expected)
  })

  test.each(['a strict read', 'a new write'])('holds if %s has replaced its expired version', async (what) => {
    const scenario = await diverged()
    const { r1, cluster } = scenario
    await cluster.time.runFor(15_000)
    if (what === 'a strict read') expect(await scenario.shows(r1)).toBeNull()
    else if (conflict === 'counter') await increment(scenario, r1, { by: 0n })
    else await update(scenario, r1, conflict === 'set' ? { add: [] } : { set: [] })
    await heal(scenario)
    expect(await valueOf(scenario, r1, 'all')).toEqual({ set: ['writer'], map: { key: 2 }, counter: 2 }[conflict])
  })
})

test('a removal outlives its expiry for a concurrent add that is still a hint', async () => {
  const scenario = await Scenario.begin({ bucket: { conflict: 'set' } })
  const { r0, r1, r2, f, last, cluster } = scenario
  await scenario.cutOff(r1, r2)
  await update(scenario, r0, { add: ['admin'] })
  cluster.network.healAll()
  await scenario.cutOff(f, last)
  await update(scenario, f, { add: ['writer'] })
  await scenario.until(() => [r1, r2].every((host) => scenario.records(host) === 1))
  await update(scenario, r0, { remove: ['admin'], ...SOON })
  await cluster.time.runFor(30_000)
  await heal(scenario)
  expect(await valueOf(scenario, r0, 'all')).toEqual(['writer'])
})

test('a removal waits for a primary replica that received a concurrent add and is then cut off for a day', async () => {
  const scenario = await Scenario.begin({ bucket: { conflict: 'set' } })
  const { r0, r1, r2, f, last, cluster } = scenario
  await scenario.kill(r1, r2)
  await update(scenario, r0, { add: ['admin'] })
  await scenario.cutOff(f, last)
  await update(scenario, f, { add: ['writer'] })
  await scenario.restartAlone(r1)
  await scenario.restartAlone(r2)
  await update(scenario, r0, { remove: ['admin'], ...SOON, w: 'all' })
  await cluster.time.runFor(120_000)
  cluster.network.healAll()
  await scenario.cutOff(r1, r2)
  await cluster.time.runFor(15_000)
  await scenario.stepClocks(MARKER_RETENTION_MS + 60_000)
  await cluster.time.runFor(120_000)
  await heal(scenario)
  expect(await valueOf(scenario, r0, 'all')).toEqual(['writer'])
})

test('an expired key is purged at once if nothing was removed from it, and otherwise a day after the removal', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'set' } })
  const { r0, cluster } = scenario
  await update(scenario, r0, { add: ['a', 'b'], ...SOON })
  await update(scenario, r0, { key: 'other', add: ['a', 'b'], ...SOON })
  await update(scenario, r0, { key: 'other', remove: ['a'] })
  await cluster.time.runFor(30_000)
  expect(scenario.records(r0)).toBe(1)
  await scenario.stepClocks(MARKER_RETENTION_MS)
  await scenario.until(() => cluster.hosts.every((host) => scenario.records(host) === 0))
})

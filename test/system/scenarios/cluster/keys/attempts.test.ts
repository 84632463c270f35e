// Several attempts of one idempotent write, made on different sides of a network partition: which of them survive, for
// how long, and what contexts say about them.

import { describe, expect, test } from 'vitest'
import type { CausalContext } from '../../../../../src/core/causality/context-token.ts'
import { CONTEXT_TOMBSTONES_MAX } from '../../../../../src/core/causality/context-token.ts'
import { invariant } from '../../../../../src/errors.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { Scenario, type ScenarioOptions } from '../scenario.ts'

const HOUR_MS = 3600 * 1000
const ONE = { sloppy: false, w: 1 }
const ORDER = { ...ONE, idempotencyKey: 'order 41' }

/**
 * Isolates three replicas from each other. The first attempt goes to r0 and is overwritten there. The second goes to r2
 * and supersedes a later write.
 */
async function twoAttempts(options: ScenarioOptions = {}): Promise<{ scenario: Scenario; context: CausalContext }> {
  const scenario = await Scenario.begin({ nodes: 3, ...options })
  const { r0, r2, cluster } = scenario
  await scenario.cutOff(r2)
  await scenario.cutOff(r0)
  const context = await scenario.write(r0, 'paid', ORDER)
  await cluster.time.runFor(1000)
  await scenario.write(r2, 'paid', { ...ORDER, context: await scenario.write(r2, 'later', ONE) })
  return { scenario, context: await scenario.write(r0, 'shipped', { ...ONE, context }) }
}

// If the third attempt's token tombstone were remembered without the first one's, it would discard the second attempt,
// and with it the successor of the later write.
describe('an attempt that superseded a later write survives the tombstone of the first attempt', () => {
  /** Adds a third attempt at r1 to `twoAttempts`. It is discarded when r1 learns of the first attempt. */
  async function begin(chain: number, hoursToThird: number): Promise<{ scenario: Scenario; context: CausalContext }> {
    const first = await twoAttempts()
    const { scenario } = first
    let { context } = first
    const { r0, r1, r2, cluster } = scenario
    for (let i = 0; i < chain; i++)
      context = await scenario.write(r0, `step ${i}`, { ...ONE, context, idempotencyKey: `step ${i}` })
    await scenario.stepClocks(hoursToThird * HOUR_MS)
    await cluster.time.runFor(1000)
    await scenario.write(r1, 'paid', ORDER)
    cluster.network.healAll()
    await scenario.cutOff(r2)
    await cluster.time.runFor(20_000)
    expect(await scenario.shows(r2, { r: 1, sloppy: false })).toEqual(['paid'])
    return { scenario, context }
  }

  async function resumeAt(scenario: Scenario, host: Host): Promise<void> {
    const { r0, r1 } = scenario
    const found = await scenario.get(r0, { r: 2, sloppy: false })
    invariant(found.type === 'found', 'the key is found')
    await scenario.write(host, 'next', { ...ONE, context: found.context })
    expect(await scenario.shows(host, { r: 1, sloppy: false })).toEqual(['next', 'paid'])
    await scenario.reunite()
    await scenario.cluster.time.runFor(10_000)
    expect(await scenario.shows(r1, { r: 3 })).toEqual(['next', 'paid'])
  }

  test("when a write's context follows more idempotent writes than a context can list", async () => {
    const { scenario } = await begin(CONTEXT_TOMBSTONES_MAX + 8, 0)
    await resumeAt(scenario, scenario.r2)
  })

  test("when a write's context is a day newer than the first attempt", async () => {
    const { scenario, context } = await begin(0, 10)
    await scenario.stepClocks(15 * HOUR_MS)
    await scenario.write(scenario.r0, 'shipped again', { ...ONE, w: 2, context })
    await resumeAt(scenario, scenario.r2)
  })

  test('when the token tombstone of the first attempt has been purged', async () => {
    const { scenario } = await begin(0, 10)
    const { r0, r1, cluster } = scenario
    await scenario.reunite()
    await cluster.time.runFor(20_000)
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['paid', 'shipped'])
    await scenario.stepClocks(15 * HOUR_MS)
    await cluster.time.runFor(120_000)
    await scenario.write(r1, 'blind', { w: 3 })
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['blind', 'paid', 'shipped'])
  })
})

// The result must not depend on which of the two token tombstones arrives first.
describe('when two of three attempts were overwritten, the remaining one is discarded if it saw neither or only the first', () => {
  /**
   * The first attempt is at r0, overwritten by "shipped". The second is at r2 and supersedes "later". The third is at
   * r1, overwritten by "next".
   */
  async function begin(handoff: boolean): Promise<Scenario> {
    const { scenario } = await twoAttempts({ repairOptions: { handoff } })
    await scenario.cluster.time.runFor(1000)
    await scenario.write(scenario.r1, 'next', { ...ONE, context: await scenario.write(scenario.r1, 'paid', ORDER) })
    return scenario
  }

  test.for(['r0', 'r1'] as const)('whichever replica reaches it first (%s)', async (first) => {
    const scenario = await begin(false)
    const { network, time } = scenario.cluster
    network.heal(scenario[first].name, scenario.r2.name)
    network.heal(scenario.r2.name, scenario[first].name)
    await time.runFor(60_000)
    await scenario.reunite()
    await time.runFor(60_000)
    expect(await scenario.shows(scenario.r0, { r: 3 })).toEqual(['next', 'shipped'])
  })

  test('even if a read has returned it', async () => {
    const scenario = await begin(true)
    const { r0, r2, cluster } = scenario
    cluster.network.heal(r0.name, r2.name)
    cluster.network.heal(r2.name, r0.name)
    await cluster.time.runFor(20_000)
    expect(await scenario.shows(r0, { r: 2, sloppy: false })).toEqual(['paid', 'shipped'])
    await scenario.reunite()
    await cluster.time.runFor(20_000)
    expect(await scenario.shows(r0, { r: 2, sloppy: false })).toEqual(['next', 'shipped'])
  })
})

// Duplicate attempts count as one sibling, so the sibling limit alone does not bound them.
test('the number of stored attempts of one write is bounded', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, cluster } = scenario
  const asked = { idempotencyKey: 'order 43', w: 3, sloppy: false }
  const puts = Array.from({ length: 600 }, () => scenario.beginPut(r0, 'paid', asked))
  const answers = await cluster.time.runToCompletion(Promise.all(puts))
  const refused = answers.filter(({ type }) => type === 'too-many-siblings').length
  expect(answers.filter(({ type }) => type === 'stored').length + refused).toBe(600)
  expect(refused).toBeGreaterThan(50)
  await cluster.time.runFor(10_000)
  expect(await scenario.shows(r0, { r: 3 })).toEqual(['paid'])
})

// The earliest attempt decides the expiry. It need not have the smallest dot, so several seeds are tried.
test.for(['a', 'b', 'c', 'd', 'e', 'f'])('a retry of an expired write returns no ETag (seed %s)', async (seed) => {
  const scenario = await Scenario.begin({ seed })
  const { r0, r1, r2, f, cluster } = scenario
  const key = { idempotencyKey: 'order 42', w: 2 }
  await scenario.cutOff(r2, f)
  await scenario.write(r0, 'paid', { ...key, ttlMs: 20_000 })
  await cluster.time.runFor(15_000)
  await scenario.write(f, 'paid', { ...key, ttlMs: 60_000 })
  await scenario.reunite()
  await scenario.untilNoHints()
  await cluster.time.runFor(10_000)
  for (const host of [r0, r1, f]) expect(await scenario.shows(host, { r: 3 })).toBeNull()
  const again = await scenario.put(r1, 'paid', { ...key, ttlMs: 20_000 })
  expect(again).toMatchObject({ type: 'stored', siblings: 0, etag: null })
})

// The earliest attempt need not have the smallest dot, so several seeds are tried.
test.for(['a', 'b', 'c', 'd'])('a retry returns the version of the earliest attempt (seed %s)', async (seed) => {
  const scenario = await Scenario.begin({ seed })
  const { r0, r1, r2, f, cluster } = scenario
  const key = { idempotencyKey: 'order 44', w: 2 }
  await scenario.cutOff(r2, f)
  const first = await scenario.put(r0, 'paid', key)
  await cluster.time.runFor(1000)
  await scenario.put(f, 'paid', key)
  await scenario.reunite()
  await scenario.untilNoHints()
  const again = await scenario.put(r1, 'paid', key)
  invariant(first.type === 'stored' && again.type === 'stored', 'both are stored')
  expect(again.version).toEqual(first.version)
})

test('the token tombstones in a context stay bounded over a session of reads', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0 } = scenario
  let context = await scenario.write(r0, 'first', { idempotencyKey: 'first' })
  let session = context
  for (let i = 0; i < 2 * CONTEXT_TOMBSTONES_MAX; i++) {
    context = await scenario.write(r0, `${i}`, { idempotencyKey: `${i}`, context })
    if (i % 10 !== 9) continue
    const found = await scenario.get(r0, { context: session })
    invariant(found.type === 'found', 'the key is found')
    session = found.context
    expect(session.tokenTombstones.length).toBeLessThanOrEqual(CONTEXT_TOMBSTONES_MAX)
  }
  expect(context.tokenTombstones.length).toBe(CONTEXT_TOMBSTONES_MAX)
})

test.for([0, 1, 2])(
  'in lww, a DELETE with the context of one attempt removes the winning one after %i touches',
  async (touches) => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
    const { r0, r2, cluster } = scenario
    await scenario.cutOff(r2)
    const context = await scenario.write(r0, 'paid', ORDER)
    await scenario.write(r2, 'paid', ORDER)
    await scenario.reunite()
    await scenario.untilNoHints()
    const asked = { bucket: 'kitchen', key: 'kettle', timeoutMs: 4000, context }
    for (let done = 0; done < touches; done++) {
      const touch = r2.node!.coordinator.touch({ ...asked, context: undefined, ttlMs: 60_000 })
      expect(await cluster.time.runToCompletion(touch)).toMatchObject({ type: 'touched' })
    }
    const outcome = await cluster.time.runToCompletion(r0.node!.coordinator.delete(asked))
    expect(outcome).toMatchObject({ type: 'deleted', receipt: { superseded: 1 } })
    expect(await scenario.shows(r2)).toBeNull()
  },
)

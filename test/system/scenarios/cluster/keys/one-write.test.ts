// Requests with the same Idempotency-Key are one write: when sent through many nodes at once, across a network
// partition, through a coordinator that dies, or much later.

import { describe, expect, test } from 'vitest'
import { IDEMPOTENCY_WINDOW_MS } from '../../../../../src/core/at-most-once/tokens.ts'
import { DotSet } from '../../../../../src/core/causality/dot-set.ts'
import { compareDots } from '../../../../../src/core/causality/dot.ts'
import { EMPTY_CONTEXT } from '../../../../../src/core/causality/context-token.ts'
import { invariant } from '../../../../../src/errors.ts'
import { NO_NETWORK_FAULTS } from '../../../../../src/simulator/machines/network.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { KEY, nodeOf, Scenario } from '../scenario.ts'

describe('an idempotent write', () => {
  test('takes effect once across five nodes, a network partition, a killed coordinator and a later overwrite', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    const { hosts } = scenario.cluster
    const idempotencyKey = 'order 17'
    await scenario.cutOff(r0, scenario.last)
    const pending = hosts.map((host) => scenario.beginPut(host, 'paid', { idempotencyKey, timeoutMs: 1000 }))
    await scenario.cluster.time.runFor(0.3)
    await scenario.kill(r0)
    for (const [i, host] of hosts.entries())
      if (host !== r0) await scenario.cluster.time.runToCompletion(pending[i] ?? Promise.reject(new Error('no put')))
    await scenario.restart(r0)
    await scenario.untilNoHints()
    for (const host of hosts) expect(await scenario.shows(host, { r: 3 })).toEqual(['paid'])
    const { context } = await scenario.get(r1).then((outcome) => {
      if (outcome.type !== 'found') throw new Error(outcome.type)
      return outcome
    })
    await scenario.write(r2, 'shipped', { context })
    for (const host of hosts) await scenario.put(host, 'paid', { idempotencyKey })
    await scenario.cluster.time.runFor(10_000)
    for (const host of hosts) expect(await scenario.shows(host, { r: 3 })).toEqual(['shipped'])
  })

  // This happens to a node that resumes after a pause, because its peers have closed their links.
  test('succeeds if links break during the write and reconnect', async () => {
    for (const sloppy of [true, false]) {
      const scenario = await Scenario.begin({ nodes: 5 })
      const { r0, cluster } = scenario
      const pending = scenario.beginPut(r0, 'v', { w: 3, sloppy })
      for (const { name } of cluster.hosts) cluster.network.resetBetween(r0.name, name)
      const outcome = await cluster.time.runToCompletion(pending)
      expect(outcome.type).toBe('stored')
      await cluster.time.runFor(5000)
      expect(await scenario.shows(scenario.f, { r: 3 })).toEqual(['v'])
    }
  })

  // Replicas that receive the write a second time can no longer report what it replaced.
  test.each([true, false])(
    'is reported correctly as a creation or an overwrite when acknowledgements are lost (replaces: %s)',
    async (replaces) => {
      const scenario = await Scenario.begin()
      const { r0, r1, r2, f, cluster } = scenario
      const context = replaces ? await scenario.write(r0, 'old', { w: 3 }) : EMPTY_CONTEXT
      const pending = scenario.beginPut(f, 'new', { context, sloppy: false })
      for (const primary of [r0, r1, r2]) cluster.network.cut(primary.name, f.name)
      await cluster.time.runFor(20)
      for (const primary of [r0, r1, r2]) {
        expect(scenario.records(primary)).toBe(1)
        cluster.network.resetBetween(primary.name, f.name)
        cluster.network.resetBetween(f.name, primary.name)
      }
      cluster.network.healAll()
      expect(await cluster.time.runToCompletion(pending)).toMatchObject({ type: 'stored', created: !replaces })
    },
  )

  // A duplicate frame can arrive after the siblings have been resolved, when the write would be within the limit.
  test('stays refused when the network duplicates the request', async () => {
    const scenario = await Scenario.begin({ nodes: 3, limits: { siblingsMax: 2 } })
    const { r0, r1, cluster } = scenario
    await scenario.write(r0, 'a', { w: 3 })
    await scenario.write(r0, 'b', { w: 3 })
    const both = await scenario.get(r0)
    invariant(both.type === 'found', 'two siblings')
    cluster.network.faults = { ...NO_NETWORK_FAULTS, duplicateFrame: 1, delayMsMax: 1000 }
    expect((await scenario.put(r1, 'refused')).type).toBe('too-many-siblings')
    cluster.network.faults = NO_NETWORK_FAULTS
    await scenario.write(r0, 'merged', { context: both.context, w: 3 })
    await cluster.time.runFor(5000)
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['merged'])
  })

  test('a retry informs a replica that missed the write that it was superseded', async () => {
    const repairOptions = { antiEntropy: false, readRepair: false, handoff: false, readAllRate: 0 }
    const scenario = await Scenario.begin({ repairOptions })
    const { r0, r1, r2 } = scenario
    const options = { idempotencyKey: 'order 18', sloppy: false }
    await scenario.cutOff(r2)
    const seen = await scenario.write(r0, 'paid', options)
    await scenario.write(r0, 'shipped', { context: seen, sloppy: false })
    await scenario.reunite()
    await scenario.write(r1, 'paid', { ...options, w: 3 })
    expect(await scenario.shows(r2, { r: 1, sloppy: false })).toEqual(['shipped'])
    expect(await scenario.shows(r1, { r: 3 })).toEqual(['shipped'])
  })

  test('a retry after the value has expired and been purged writes nothing and returns the first outcome', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, f } = scenario
    const options = { idempotencyKey: 'order 19', ttlMs: 3000 }
    const first = await scenario.put(r0, 'paid', options)
    const version = first.type === 'stored' && first.version
    await scenario.cluster.time.runFor(60_000)
    expect(await scenario.shows(f, { r: 3 })).toBeNull()
    for (const host of [r1, f]) {
      const again = await scenario.put(host, 'paid', options)
      expect(again).toMatchObject({ type: 'stored', created: true, version, siblings: 0, etag: null })
      expect(await scenario.shows(host, { r: 3 })).toBeNull()
    }
    expect((await scenario.put(f, 'another', options)).type).toBe('idempotency-mismatch')
  })

  test('a retry after an overwrite or a DELETE returns the first outcome, and another body is a mismatch', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    const options = { idempotencyKey: 'order 20' }
    const first = await scenario.put(r0, 'paid', options)
    const version = first.type === 'stored' && first.version
    const context = first.type === 'stored' ? first.context : EMPTY_CONTEXT
    await scenario.write(r1, 'shipped', { context })
    const again = await scenario.put(r2, 'paid', options)
    const etag = first.type === 'stored' && first.etag
    expect(again).toMatchObject({ type: 'stored', created: true, version, siblings: 1, etag })
    // The context must not cover the overwrite, which the client has not seen.
    expect(again.type === 'stored' && again.context.seen.toString()).toBe(DotSet.of(version).toString())
    expect((await scenario.put(r2, 'paid twice', options)).type).toBe('idempotency-mismatch')
    await scenario.cluster.time.runToCompletion(
      r1.node!.coordinator.delete({ bucket: 'kitchen', key: KEY, timeoutMs: 4000 }),
    )
    expect(await scenario.put(r0, 'paid', options)).toMatchObject({ type: 'stored', version, siblings: 0, etag: null })
    expect(await scenario.shows(r2, { r: 3 })).toBeNull()
  })

  // A replica that still has the old token tombstone must not drop the new write.
  test('a day later the same idempotency key is a new write, whether or not the first was superseded', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f } = scenario
    const options = { idempotencyKey: 'order 21' }
    const context = await scenario.write(r0, 'monday', options)
    await scenario.write(r1, 'shipped', { context })
    const still = { idempotencyKey: 'order 22' }
    await scenario.write(r0, 'monday', still, 'kettle 2')
    // With r2 unreachable, the token tombstone cannot be purged.
    await scenario.cutOff(r2)
    await scenario.stepClocks(IDEMPOTENCY_WINDOW_MS + 1000)
    const found = await scenario.get(f)
    const seen = found.type === 'found' ? found.context : EMPTY_CONTEXT
    const outcome = await scenario.put(f, 'tuesday', { ...options, context: seen })
    expect(outcome).toMatchObject({ type: 'stored', siblings: 1 })
    expect((await scenario.put(r1, 'another', options)).type).toBe('idempotency-mismatch')
    expect(await scenario.put(r1, 'tuesday', still, 'kettle 2')).toMatchObject({ type: 'stored', siblings: 2 })
    await scenario.reunite()
    await scenario.untilNoHints()
    expect(await scenario.shows(r2, { r: 3 })).toEqual(['tuesday'])
    expect(await scenario.shows(r2, { r: 3 }, 'kettle 2')).toEqual(['monday', 'tuesday'])
  })

  test('a retry of an overwrite is reported as an overwrite, whatever the key holds by then', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, f } = scenario
    const context = await scenario.write(r0, 'ordered')
    const options = { idempotencyKey: 'order 23', context }
    const first = await scenario.put(r1, 'paid', options)
    expect(first).toMatchObject({ type: 'stored', created: false })
    expect(await scenario.put(f, 'paid', options)).toMatchObject({ created: false, siblings: 1 })
    await scenario.delete(r0)
    const version = first.type === 'stored' && first.version
    expect(await scenario.put(f, 'paid', options)).toMatchObject({ created: false, siblings: 0, version })
  })

  // A returned context must carry the token tombstones of earlier writes as well.
  test.each(['the answer to a put', 'the answer to a deletion', 'a read'])(
    'a write with the context from %s supersedes a duplicate attempt on another replica',
    async (from) => {
      const scenario = await Scenario.begin({ nodes: 3 })
      const { r0, r1, r2 } = scenario
      const options = { idempotencyKey: 'order 35', sloppy: false }
      await scenario.cutOff(r2)
      await scenario.write(r2, 'paid', { ...options, w: 1 })
      const paid = await scenario.write(r0, 'paid', { ...options, w: 2 })
      let context = await scenario.write(r0, 'shipped', { context: paid, w: 2, sloppy: false })
      if (from === 'the answer to a deletion') {
        const deleted = await scenario.delete(r1)
        invariant(deleted.type === 'deleted' && deleted.context !== null, 'it is deleted')
        context = deleted.context
      } else if (from === 'a read') {
        const found = await scenario.get(r1, { r: 2 })
        invariant(found.type === 'found', 'it is there')
        context = found.context
      }
      await scenario.write(r2, 'delivered', { context, w: 1, sloppy: false })
      expect(await scenario.shows(r2, { r: 1, sloppy: false })).toEqual(['delivered'])
      await scenario.reunite()
      await scenario.untilNoHints()
      for (const host of [r0, r1, r2]) expect(await scenario.shows(host, { r: 3 })).toEqual(['delivered'])
    },
  )

  // The retry expires later than the attempt that a read has reported as expired.
  test('stays expired when a retry from the other side of a network partition arrives', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f } = scenario
    const options = { idempotencyKey: 'order 36', ttlMs: 20_000 }
    await scenario.cutOff(r2, f)
    await scenario.write(r0, 'paid', { ...options, w: 2 })
    await scenario.cluster.time.runFor(15_000)
    await scenario.write(f, 'paid', { ...options, w: 2 })
    await scenario.cluster.time.runFor(6_000)
    expect(await scenario.shows(r0, { r: 2 })).toBeNull()
    expect(await scenario.shows(f, { r: 1 })).toEqual(['paid'])
    await scenario.reunite()
    await scenario.untilNoHints()
    for (const host of [r0, r1, r2, f]) expect(await scenario.shows(host, { r: 3 })).toBeNull()
    expect(await scenario.shows(r2, { r: 1 })).toBeNull()
    // Purging the expired attempt does not resurrect the retry either.
    await scenario.cluster.time.runFor(60_000)
    expect(await scenario.shows(r2, { r: 3 })).toBeNull()
    expect(await scenario.put(f, 'paid', options)).toMatchObject({ type: 'stored', siblings: 0 })
  })

  test('a retry also writes nothing in an lww bucket', async () => {
    const scenario = await Scenario.begin({ bucket: { conflict: 'lww' } })
    const { r0, r1, f, last } = scenario
    const options = { idempotencyKey: 'order 24' }
    const first = await scenario.put(r0, 'paid', options)
    const version = first.type === 'stored' && first.version
    await scenario.write(r1, 'shipped', { context: 'latest' })
    expect(await scenario.put(f, 'paid', options)).toMatchObject({
      type: 'stored',
      created: true,
      version,
      siblings: 1,
    })
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['shipped'])
    await scenario.delete(r1)
    expect(await scenario.put(last, 'paid', options)).toMatchObject({ type: 'stored', version, siblings: 0 })
    expect(await scenario.shows(r0, { r: 3 })).toBeNull()
    const guarded = { idempotencyKey: 'order 25', precondition: { type: 'none' } } as const
    await scenario.write(r0, 'new', guarded)
    await scenario.delete(r1)
    expect((await scenario.put(r1, 'new', guarded)).type).toBe('stored')
    expect(await scenario.shows(r0, { r: 3 })).toBeNull()
  })
})

// The retry could supersede what its client has read since, and then be discarded as a duplicate, which would lose both
// values.
describe('a retry with a newer context, through a node that does not know the first attempt', () => {
  const options = { idempotencyKey: 'order 26' }

  test('fails until it reaches replicas that know the first attempt, and never leaves the key empty', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, cluster } = scenario
    await scenario.cutOff(r0, r2)
    const paid = await scenario.write(r0, 'paid', options)
    const context = await scenario.write(r0, 'shipped', { context: paid })
    const early = await scenario.put(r1, 'paid', { ...options, context })
    expect(early).toMatchObject({ type: 'quorum-not-met', outcome: 'not-applied' })
    await scenario.reunite()
    await scenario.untilNoHints()
    await cluster.time.runFor(3000)
    expect((await scenario.put(r1, 'paid', { ...options, context })).type).toBe('stored')
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['shipped'])
  })

  test('does not leave the key empty when it uses `latest`', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, cluster } = scenario
    await scenario.cutOff(r1)
    const paid = await scenario.write(r0, 'paid', { ...options, sloppy: false })
    const context = await scenario.write(r0, 'shipped', { context: paid, sloppy: false })
    await scenario.kill(r0)
    await scenario.reunite()
    await scenario.write(r2, 'delivered', { context })
    await scenario.cutOff(r2)
    await scenario.put(r1, 'paid', { ...options, context: 'latest' })
    await scenario.reunite()
    await scenario.restart(r0)
    await scenario.untilNoHints()
    await cluster.time.runFor(3000)
    expect(await scenario.shows(r2, { r: 3 })).not.toBeNull()
  })

  // Otherwise the retry would supersede the writes on the fallbacks, and reappear as a sibling of its own successor.
  test('does not rely on fallbacks that know only later writes', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, f, last } = scenario
    await scenario.write(r0, 'paid', { ...options, context: 'latest' })
    await scenario.write(r1, 'shipped', { context: 'latest' })
    await scenario.cutOff(f, last)
    await scenario.write(f, 'beside')
    const retry = await scenario.put(f, 'paid', { ...options, context: 'latest' })
    expect(retry).toMatchObject({ type: 'quorum-not-met', operation: 'read', outcome: 'not-applied' })
    await scenario.reunite()
    await scenario.untilNoHints()
    for (const host of [r0, r1, f]) expect(await scenario.shows(host, { r: 3 })).toEqual(['beside', 'shipped'])
  })

  test('reads from replicas that cover the context of its client', async () => {
    const scenario = await Scenario.begin({ repairOptions: { antiEntropy: false, handoff: false } })
    const { r0, r1 } = scenario
    await scenario.cutOff(r1)
    const paid = await scenario.write(r0, 'paid', options)
    const context = await scenario.write(r0, 'shipped', { context: paid })
    await scenario.reunite()
    expect((await scenario.put(r1, 'paid', { ...options, context, r: 1 })).type).toBe('stored')
    expect(await scenario.shows(r0, { r: 3 })).toEqual(['shipped'])
  })
})

test('different bodies with one idempotency key on two sides of a network partition are two writes', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f } = scenario
  const options = { idempotencyKey: 'order 27' }
  await scenario.cutOff(r2, f)
  await scenario.write(r0, 'one', options)
  await scenario.write(f, 'two', options)
  await scenario.reunite()
  await scenario.untilNoHints()
  await cluster.time.runFor(3000)
  expect(await scenario.shows(r1, { r: 3 })).toEqual(['one', 'two'])
  expect((await scenario.put(r1, 'three', options)).type).toBe('idempotency-mismatch')
})

test("a late attempt of yesterday's write does not affect a new write with the same idempotency key", async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, f, last } = scenario
  const options = { idempotencyKey: 'order 28' }
  await scenario.kill(r2)
  const context = await scenario.write(r0, 'monday', { ...options, sloppy: false })
  await scenario.write(r1, 'shipped', { context, sloppy: false })
  await scenario.stepClocks(20 * 3600 * 1000)
  await scenario.cutOff(f, last)
  await scenario.put(f, 'monday', options)
  await scenario.stepClocks(5 * 3600 * 1000)
  await scenario.write(r0, 'tuesday', { ...options, context: 'latest' })
  await scenario.reunite()
  await cluster.time.runFor(10_000)
  expect(await scenario.shows(r0, { r: 2 })).toEqual(['tuesday'])
})

test('a third attempt is not discarded because of a second attempt that was itself discarded', async () => {
  const scenario = await Scenario.begin()
  const { r0, r1, r2, last, cluster } = scenario
  const options = { idempotencyKey: 'order 29' }
  await scenario.cutOff(r0, r2)
  await scenario.cutOff(last)
  const paid = await scenario.write(r0, 'paid', options)
  const context = await scenario.write(r0, 'shipped', { context: paid })
  await scenario.put(last, 'paid', { ...options, timeoutMs: 1000, w: 1 })
  await scenario.put(r1, 'paid', { ...options, context })
  await scenario.reunite()
  await scenario.untilNoHints()
  await cluster.time.runFor(3000)
  expect(await scenario.shows(r0, { r: 3 })).not.toBeNull()
})

test('a retry that has found its first attempt never reports "not applied"', async () => {
  const scenario = await Scenario.begin()
  const { r0, r1, r2 } = scenario
  const options = { idempotencyKey: 'order 30', w: 3 }
  await scenario.write(r0, 'paid', options)
  await scenario.kill(r2)
  const again = await scenario.put(r1, 'paid', { ...options, sloppy: false, timeoutMs: 1000 })
  expect(again).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' })
})

test('the first attempt and a retry return the same status, even if a replica that was not read held a value', async () => {
  const repairOptions = { antiEntropy: false, handoff: false, readRepair: false, readAllRate: 0 }
  const scenario = await Scenario.begin({ repairOptions })
  const { r0, r1, r2 } = scenario
  const options = { idempotencyKey: 'order 31', w: 3, sloppy: false }
  await scenario.cutOff(r2)
  await scenario.write(r2, 'old', { w: 1, sloppy: false })
  await scenario.reunite()
  const first = await scenario.put(r0, 'paid', options)
  const again = await scenario.put(r1, 'paid', options)
  expect(first.type === 'stored' && first.created).toBe(again.type === 'stored' && again.created)
})

describe('the read before an idempotent write leaves time for the write', () => {
  const slow = async (scenario: Scenario, from: Host, to: Host): Promise<void> => {
    for (let delayMs = 300; delayMs <= 6000; delayMs += 300) {
      scenario.cluster.network.setDelay(from.name, to.name, delayMs)
      await scenario.cluster.time.runFor(500)
    }
  }

  test('when one primary replica is dead and another hangs', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2 } = scenario
    await scenario.kill(r2)
    await slow(scenario, r1, r0)
    expect((await scenario.put(r0, 'paid', { idempotencyKey: 'order 32' })).type).toBe('stored')
  })

  test('when only a slow primary replica covers the context', async () => {
    const repairOptions = { antiEntropy: false, handoff: false, readAllRate: 0, readRepair: false }
    const scenario = await Scenario.begin({ repairOptions })
    const { r0, r1 } = scenario
    await scenario.cutOff(r0)
    const context = await scenario.write(r0, 'v', { w: 1, sloppy: false })
    await scenario.reunite()
    await slow(scenario, r0, r1)
    const outcome = await scenario.put(r1, 'paid', { context, idempotencyKey: 'order 33', sloppy: false })
    expect(outcome.type).toBe('stored')
  })
})

test('a precondition is checked against primary replicas, not against a fallback without the key', async () => {
  const scenario = await Scenario.begin()
  const { r0, r1, f } = scenario
  const context = await scenario.write(r0, 'v1', { w: 3 })
  const found = await scenario.get(f, { r: 3 })
  const etag = found.type === 'found' ? found.etag : ''
  await scenario.cutOff(r0, f)
  await scenario.write(r1, 'v2', { context })
  const outcome = await scenario.put(f, 'v3', { precondition: { type: 'match', etags: [etag] } })
  expect(outcome.type).toBe('quorum-not-met')
})

test('a new key is reported as created even if read repair reaches a replica before the write does', async () => {
  const repairOptions = { antiEntropy: false, handoff: false, readAllRate: 0 }
  const scenario = await Scenario.begin({ repairOptions })
  const { r0, r1, r2, cluster } = scenario
  cluster.network.setDelay(r0.name, r2.name, 200)
  const pending = scenario.beginPut(r0, 'new', { w: 3, sloppy: false })
  await cluster.time.runFor(50)
  expect(await scenario.shows(r1, { r: 3 })).toEqual(['new'])
  const outcome = await cluster.time.runToCompletion(pending)
  expect(outcome).toMatchObject({ type: 'stored', created: true })
})

test.each(['least', 'greatest'])(
  'a DELETE with the context of one attempt also deletes its duplicate (%s dot)',
  async (which) => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f, last } = scenario
    await scenario.cutOff(r0, last)
    const options = { idempotencyKey: 'order 1' }
    const one = await scenario.put(r0, 'paid', options)
    const two = await scenario.put(r1, 'paid', options)
    await scenario.reunite()
    await scenario.untilNoHints()
    await scenario.cluster.time.runFor(5000)
    if (one.type !== 'stored' || two.type !== 'stored') throw new Error('stored')
    expect(one.version).not.toEqual(two.version)
    const [a, b] = [one, two].sort((x, y) => compareDots(x.version, y.version))
    const { context } = which === 'least' ? a! : b!
    const outcome = await scenario.cluster.time.runToCompletion(
      nodeOf(f).coordinator.delete({ bucket: 'kitchen', key: KEY, timeoutMs: 4000, context }),
    )
    expect(outcome).toMatchObject({ type: 'deleted', receipt: { superseded: 1 } })
    await scenario.cluster.time.runFor(5000)
    expect(await scenario.shows(r2, { r: 3 })).toBeNull()
  },
)

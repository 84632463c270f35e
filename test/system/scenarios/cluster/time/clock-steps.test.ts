// Guarantees G15 and G16: no acknowledged write is lost when wall clocks step, on one node or on all.

import { describe, expect, test } from 'vitest'
import type { OutgoingWrite } from '../../../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import { EMPTY_CONTEXT } from '../../../../../src/core/causality/context-token.ts'
import { hybridFromMs } from '../../../../../src/core/causality/hybrid-clock.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../../../../../src/simulator/machines/simulated-disk.ts'
import { Scenario, type ScenarioOptions } from '../scenario.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
const LWW = { nodes: 3, bucket: { conflict: 'lww' } } as const
const NO_REPAIR = { handoff: false, antiEntropy: false, readRepair: false }

/** A cluster whose key was written while all clocks were ahead. The clocks are right again. */
async function writtenAhead(options: ScenarioOptions, byMs = HOUR_MS) {
  const scenario = await Scenario.begin(options)
  await scenario.stepClocks(byMs)
  const context = await scenario.write(scenario.r0, 'early')
  await scenario.stepClocks(-byMs)
  return { scenario, context, r0: scenario.r0, r1: scenario.r1, r2: scenario.r2 }
}

describe.for([2000, HOUR_MS, 30 * YEAR_MS])('after all clocks were %d ms ahead', (byMs) => {
  test('each later lww write is strict and is what reads return', async () => {
    const { scenario, r0, r1, r2 } = await writtenAhead(LWW, byMs)
    for (const [i, host] of [r1, r2, r0, r1].entries()) {
      expect(await scenario.put(host, `later-${i}`)).toMatchObject({ created: false, receipt: { guarantee: 'strict' } })
      expect(await scenario.shows(r0, { r: 'all' })).toEqual([`later-${i}`])
    }
    expect((await scenario.delete(r1)).type).toBe('deleted')
    expect(await scenario.shows(r2)).toBeNull()
    await scenario.cluster.time.runFor(20_000)
    expect(await scenario.put(r2, 'again')).toMatchObject({ created: true })
    await scenario.cluster.time.runFor(20_000)
    expect(await scenario.shows(r0, { r: 'all' })).toEqual(['again'])
  })

  test('a key with siblings takes a PUT with a context and a DELETE', async () => {
    const { scenario, context, r0, r1, r2 } = await writtenAhead({ nodes: 3 }, byMs)
    await scenario.write(r1, 'second', { context })
    await scenario.write(r2, 'third', { context: 'latest' })
    expect(await scenario.shows(r0)).toEqual(['third'])
    expect((await scenario.delete(r1)).type).toBe('deleted')
    expect(await scenario.shows(r0, { r: 'all' })).toBeNull()
  })

  test('a TTL counts from the clock', async () => {
    const { scenario, r1, r2 } = await writtenAhead(LWW, byMs)
    await scenario.write(r1, 'brief', { ttlMs: 1000 })
    expect(await scenario.shows(r2)).toEqual(['brief'])
    await scenario.cluster.time.runFor(1500)
    expect(await scenario.shows(r2)).toBeNull()
  })

  test('a retry with an idempotency key is still the same write', async () => {
    const { scenario, r0, r1, r2 } = await writtenAhead(LWW, byMs)
    await scenario.write(r1, 'once', { idempotencyKey: 'order-1' })
    await scenario.write(r2, 'newer')
    await scenario.write(r0, 'once', { idempotencyKey: 'order-1' })
    expect(await scenario.shows(r1)).toEqual(['newer'])
  })
})

test('a node notices at once that its clock has stepped, and serves again when it is corrected', async () => {
  const scenario = await Scenario.begin(LWW)
  const { r0, r1, cluster } = scenario
  await cluster.time.runFor(1000)
  r0.process?.clock.jump(HOUR_MS)
  expect((await scenario.put(r0, 'ahead')).type).toBe('not-serving')
  await scenario.write(r1, 'meanwhile', { w: 'all' })
  await cluster.time.runFor(2000)
  r0.process?.clock.jump(-HOUR_MS)
  await scenario.write(r0, 'corrected', { ttlMs: 60_000 })
  expect(await scenario.shows(r0)).toEqual(['corrected'])
  await cluster.time.runFor(61_000)
  expect(await scenario.shows(r1)).toBeNull()
})

test('a write follows a future timestamp that one of its replicas missed', async () => {
  const scenario = await Scenario.begin({ ...LWW, repairOptions: NO_REPAIR })
  const { r0, r1, r2 } = scenario
  await scenario.kill(r2)
  await scenario.stepClocks(HOUR_MS)
  await scenario.write(r0, 'early')
  await scenario.stepClocks(-HOUR_MS)
  await scenario.restart(r2)
  await scenario.kill(r0)
  expect((await scenario.put(r2, 'later')).receipt.guarantee).toBe('strict')
  await scenario.restart(r0)
  expect(await scenario.shows(r1, { r: 'all' })).toEqual(['later'])
})

test.for(['siblings', 'lww'] as const)(
  'in %s, a context of a purged version works after a step back',
  async (conflict) => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
    const { r0, r1, r2, cluster } = scenario
    const context = await scenario.write(r0, 'old')
    await scenario.delete(r0)
    await scenario.until(() => cluster.hosts.every((host) => scenario.records(host) === 0))
    await scenario.stepClocks(-HOUR_MS)
    await scenario.write(r1, 'new', { context })
    expect(await scenario.shows(r2)).toEqual(['new'])
  },
)

test('a forged context does not move the timestamps of a key into the future', async () => {
  const scenario = await Scenario.begin(LWW)
  const timestamp = hybridFromMs(scenario.r0.process!.clock.now() + YEAR_MS)
  const context = await scenario.write(scenario.r0, 'value', { context: { ...EMPTY_CONTEXT, timestamp } })
  expect(context.timestamp).toBeLessThan(timestamp - hybridFromMs(YEAR_MS - 1000))
})

test('a write survives a tombstone with a later timestamp that only some replicas have purged', async () => {
  const scenario = await Scenario.begin({ ...LWW, timings: { antiEntropyIntervalMs: 3000, purgeIntervalMs: 100 } })
  const { r0, r1, r2, cluster } = scenario
  await scenario.write(r0, 'old', { w: 'all' })
  await scenario.delete(r0)
  await cluster.time.runFor(50)
  for (const { node } of [r0, r1]) await cluster.time.runToCompletion(node!.repairNow())
  await scenario.kill(r2)
  await scenario.until(() => scenario.records(r0) + scenario.records(r1) === 0)
  await scenario.stepClocks(-HOUR_MS)
  expect((await scenario.put(r0, 'new')).receipt.guarantee).toBe('strict')
  await scenario.restart(r2)
  await cluster.time.runFor(30_000)
  for (const host of cluster.hosts) expect(await scenario.shows(host, { r: 'all' })).toEqual(['new'])
})

test('values survive a short step forward that would have expired them', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  await scenario.write(scenario.r0, 'session', { ttlMs: 600_000 })
  await scenario.cluster.time.runFor(5000)
  scenario.cluster.stepAllClocks(HOUR_MS)
  await scenario.cluster.time.runFor(8000)
  await scenario.stepClocks(-HOUR_MS)
  expect(await scenario.shows(scenario.r1)).toEqual(['session'])
})

describe.for(['siblings', 'lww'] as const)('an expiry in %s', (conflict) => {
  const noPurge = { nodes: 3, bucket: { conflict }, timings: { purgeIntervalMs: HOUR_MS } }

  test.for(['get', 'delete', 'if-match'] as const)(
    'that a strict %s reported survives a step back and a restart',
    async (by) => {
      const scenario = await Scenario.begin(noPurge)
      const { r0, r1, r2, cluster } = scenario
      await scenario.write(r0, 'code', { ttlMs: 2000, w: 'all' })
      await cluster.time.runFor(2500)
      const report = {
        get: () => scenario.get(r1),
        delete: () => scenario.delete(r1),
        'if-match': () => scenario.put(r1, 'next', { precondition: { type: 'match', etags: '*' } }),
      }
      expect((await report[by]()).receipt.guarantee).toBe('strict')
      await scenario.kill(r0, r1, r2)
      cluster.stepAllClocks(-HOUR_MS)
      await scenario.restart(r0, r1, r2)
      for (const host of cluster.hosts) expect(await scenario.shows(host)).toBeNull()
    },
  )

  test('is recorded once for concurrent reads through one node', async () => {
    const scenario = await Scenario.begin(noPurge)
    const { r0, cluster } = scenario
    await scenario.write(r0, 'code', { ttlMs: 100, w: 'all' })
    await cluster.time.runFor(500)
    const read = () => r0.node!.coordinator.get({ bucket: 'kitchen', key: 'kettle', timeoutMs: 1000 })
    const outcomes = await cluster.time.runToCompletion(Promise.all(Array.from({ length: 50 }, read)))
    expect(new Set(outcomes.map(({ type, receipt }) => `${type} ${receipt.guarantee}`))).toEqual(
      new Set(['not-found strict']),
    )
    expect(new Set(outcomes.map((outcome) => 'context' in outcome && String(outcome.context?.seen))).size).toBe(1)
  })
})

test('recording an expiry keeps the live siblings', async () => {
  const scenario = await Scenario.begin({ nodes: 3, timings: { purgeIntervalMs: HOUR_MS } })
  await scenario.write(scenario.r0, 'brief', { ttlMs: 100 })
  await scenario.write(scenario.r1, 'lasting')
  await scenario.cluster.time.runFor(500)
  expect(await scenario.shows(scenario.r2)).toEqual(['lasting'])
  await scenario.stepClocks(-HOUR_MS)
  expect(await scenario.shows(scenario.r0, { r: 'all' })).toEqual(['lasting'])
})

describe.for(['siblings', 'lww'] as const)('in %s, after a step back', (conflict) => {
  test('a key that has only a token tombstone stays writable', async () => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
    const { r0, r1, cluster } = scenario
    await scenario.write(r0, 'old', { idempotencyKey: 'order-1', w: 'all' })
    await scenario.delete(r0)
    await cluster.time.runFor(20_000)
    await scenario.stepClocks(-HOUR_MS)
    await scenario.write(r1, 'new', { context: 'latest' })
    expect((await scenario.delete(r1)).type).toBe('deleted')
  })

  /** A value has expired and two replicas have purged it. The third is down and still holds it. */
  async function purgedByTwo(): Promise<Scenario> {
    // In `lww`, a purge needs a sync with every replica after the expiry. The third goes down between the two.
    // The interval varies by 20 %, so the first purge comes after 65 s at the earliest.
    const timings = { antiEntropyIntervalMs: 1000, purgeIntervalMs: 82_000 }
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict }, timings })
    const { r0, r1, r2, cluster } = scenario
    await scenario.write(r0, 'code', { ttlMs: 60_000, w: 'all' })
    // A pass before the expiry witnesses the third replica's report.
    for (const { node } of [r0, r1])
      await cluster.time.runToCompletion(node!.components!.repairScheduler.repairNow(new AbortController().signal))
    await cluster.time.runFor(64_000)
    expect(scenario.records(r2)).toBe(1)
    await scenario.kill(r2)
    await scenario.until(() => scenario.records(r0) + scenario.records(r1) === 0)
    await scenario.until(() =>
      [r0, r1].every(({ node }) => node?.components?.storage.isSynced(node.components.storage.lastLsn)),
    )
    await scenario.kill(r0, r1)
    return scenario
  }

  test('a value that only some replicas purged is dropped by the others', async () => {
    const scenario = await purgedByTwo()
    const { cluster } = scenario
    cluster.stepAllClocks(-HOUR_MS)
    await scenario.restart(...cluster.hosts)
    await scenario.until(() => scenario.records(scenario.r2) === 0)
    for (const host of cluster.hosts) expect(await scenario.shows(host)).toBeNull()
  })

  test('that is shorter than its age, a purged value is not restored', async () => {
    const scenario = await purgedByTwo()
    const { r0, r1, cluster } = scenario
    cluster.stepAllClocks(-40_000)
    await scenario.restart(...cluster.hosts)
    await cluster.time.runFor(15_000)
    expect([scenario.records(r0), scenario.records(r1)]).toEqual([0, 0])
  })

  test('a write is not lost to a value that only some replicas purged', async () => {
    const scenario = await purgedByTwo()
    const { r0, r1, r2, cluster } = scenario
    cluster.stepAllClocks(-HOUR_MS)
    await scenario.restart(r0, r1)
    const context = await scenario.write(r0, 'new')
    await scenario.restart(r2)
    await cluster.time.runFor(20_000)
    for (const host of cluster.hosts) expect(await scenario.shows(host, { r: 'all', context })).toContain('new')
  })
})

test('on full disks, a key with an expired sibling stays readable', async () => {
  const scenario = await Scenario.begin({ nodes: 3, timings: { purgeIntervalMs: HOUR_MS } })
  const { r0, r1, cluster } = scenario
  await scenario.write(r0, 'brief', { ttlMs: 1000, w: 'all' })
  await scenario.write(r1, 'lasting', { w: 'all' })
  for (const { disk } of cluster.hosts) disk.faults = { ...NO_DISK_FAULTS, capacityBytes: disk.usedBytes }
  await scenario.until(() => cluster.hosts.every(({ node }) => node?.components?.storage.space.isFull))
  await cluster.time.runFor(2000)
  for (const host of [r0, r0, r1]) expect(await scenario.shows(host)).toEqual(['lasting'])
})

test('a replica whose clock is behind still takes writes', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  await scenario.cluster.time.runFor(1000)
  scenario.r2.process?.clock.jump(-HOUR_MS)
  expect((await scenario.put(scenario.r0, 'value', { w: 'all' })).type).toBe('stored')
})

test('a slow first attempt is not reissued over a write that followed its retry', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', r: 1, w: 2 } })
  const { r0, r1, r2, cluster } = scenario
  for (const peer of [r1, r2]) cluster.network.setDelay(r0.name, peer.name, 300)
  const slow = scenario.beginPut(r0, 'once', { idempotencyKey: 'order-1' })
  await cluster.time.runFor(20)
  await scenario.write(r1, 'once', { idempotencyKey: 'order-1' })
  await scenario.write(r1, 'newer')
  await cluster.time.runToCompletion(slow)
  expect(await scenario.shows(r1, { r: 'all' })).toEqual(['newer'])
})

describe.for(['siblings', 'lww'] as const)('in %s, a write that follows a future timestamp', (conflict) => {
  const options = { bucket: { conflict }, repairOptions: { antiEntropy: false } }

  test('is accepted by a fallback in place of a full primary', async () => {
    const { scenario, context, r0, r1 } = await writtenAhead(options)
    for (let i = 0; i < 40; i++) await scenario.write(r0, 'x'.repeat(200), { w: 'all' }, `ballast-${i}`)
    await scenario.fill(r1)
    await scenario.until(() => r1.node?.components?.storage.space.isFull === true)
    expect(await scenario.put(r0, 'later', { context, w: 'all' })).toMatchObject({
      type: 'stored',
      receipt: { guarantee: 'sloppy', hinted: 1 },
    })
    expect(await scenario.shows(r0)).toEqual(['later'])
  })

  test('is accepted by a primary that the copy of its predecessor did not reach', async () => {
    const scenario = await Scenario.begin({ ...options, nodes: 3, repairOptions: NO_REPAIR })
    const { r0, r2 } = scenario
    await scenario.kill(r2)
    await scenario.stepClocks(HOUR_MS)
    const context = await scenario.write(r0, 'early')
    await scenario.stepClocks(-HOUR_MS)
    await scenario.restart(r2)
    const { replicas } = r0.node!.components!
    const write = replicas.write.bind(replicas)
    let isLosing = true
    replicas.write = (member, hintFor, request) => {
      isLosing &&= request.payload.intent === 'repair'
      if (isLosing && member === r2.name) request.done({ type: 'unreachable' }, member)
      else write(member, hintFor, request)
    }
    expect((await scenario.put(r0, 'later', { context, w: 'all' })).type).toBe('stored')
  })
})

describe('an idempotent lww write that loses to a future timestamp', () => {
  /** Only r1 and r2 hold "early". A read at R=1 through r0 misses it. */
  async function missedByOne(): Promise<Scenario> {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' }, repairOptions: NO_REPAIR })
    await scenario.cutOff(scenario.r0)
    await scenario.stepClocks(HOUR_MS)
    await scenario.write(scenario.r1, 'early')
    await scenario.stepClocks(-HOUR_MS)
    await scenario.reunite()
    return scenario
  }

  /** Calls `intercept` for each write that the host sends to a replica. It is dropped if that returns false. */
  function filterWrites(host: Host, intercept: (member: string, write: OutgoingWrite) => boolean): void {
    const { replicas } = host.node!.components!
    const write = replicas.write.bind(replicas)
    replicas.write = (member, hintFor, request) =>
      intercept(member, request.payload) ? write(member, hintFor, request) : request.done({ type: 'failed' }, member)
  }

  test('is not acknowledged on the strength of another attempt that reached one replica', async () => {
    const scenario = await missedByOne()
    const { r0, r1, r2, cluster } = scenario
    cluster.network.setDelay(r0.name, r1.name, 200)
    filterWrites(r0, (member, { intent }) => intent === 'repair' || member !== r2.name)
    filterWrites(r1, (member) => member === r1.name)
    const first = scenario.beginPut(r0, 'once', { idempotencyKey: 'order-1', r: 1 })
    await cluster.time.runFor(10)
    r1.node!.components!.replicas.reachable = (member) => member !== r0.name
    expect(await scenario.put(r1, 'once', { idempotencyKey: 'order-1' })).toMatchObject({ outcome: 'unknown' })
    expect((await cluster.time.runToCompletion(first)).receipt.guarantee).toBe('strict')
    await scenario.kill(r1)
    expect(await scenario.shows(r2)).toEqual(['once'])
  })

  test('is not strict on a retry if it was never reissued', async () => {
    const scenario = await missedByOne()
    const { r0, r1 } = scenario
    filterWrites(
      r0,
      (_member, { keyState }) => keyState.versions[0]!.timestamp < hybridFromMs(r0.process!.clock.now() + 1000),
    )
    expect(await scenario.put(r0, 'once', { idempotencyKey: 'order-1', r: 1 })).toMatchObject({ outcome: 'unknown' })
    const retry = await scenario.put(r1, 'once', { idempotencyKey: 'order-1' })
    expect(retry).toMatchObject({ type: 'stored', receipt: { guarantee: 'eventual' } })
  })
})

test('a write that cannot retire the other attempts of what it replaces is not strict', async () => {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: NO_REPAIR })
  const { r0, r1 } = scenario
  await scenario.cutOff(r0)
  await scenario.stepClocks(HOUR_MS)
  const context = await scenario.write(r0, 'once', { idempotencyKey: 'order-1', w: 1 })
  await scenario.stepClocks(-HOUR_MS)
  expect(await scenario.put(r1, 'next', { context })).toMatchObject({
    type: 'stored',
    receipt: { guarantee: 'eventual' },
  })
})

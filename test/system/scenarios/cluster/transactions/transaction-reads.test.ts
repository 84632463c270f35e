// What transactions read: at one instant without locks, within a limit, and their own results after a lost reply.

import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import type { KeyOperation } from '../../../../../src/extensions/atomic/model/operations.ts'
import type { Locking } from '../../../../../src/extensions/atomic/model/lock.ts'
import type { Cells } from '../../../../../src/extensions/key-commands/model/steps.ts'
import type { CommandReply } from '../../../../../src/extensions/atomic/model/messages.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginAtomic } from '../atomic/atomic-helpers.ts'
import { MIB, type Scenario } from '../scenario.ts'
import { ABSENT, add, begin, get, hold, intercept, put, run, valuesOf } from './transaction-helpers.ts'

const remove = (key: string): KeyOperation => ({ op: 'delete', key })
const lost = (reply: CommandReply): CommandReply => ({ ...reply, verdict: 'no-quorum', mayApply: true, results: [] })

function entriesOf({ cluster }: Scenario): number[] {
  return cluster.serving.map(({ node }) => node!.components!.storage.status.stats.entries)
}

test('transactions that only read missing keys leave no records while a member is down', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2 } = scenario
  await scenario.kill(r2)
  const program = async (cells: Cells) => cells
  for (const [at, host] of [r0, r1].entries()) {
    const outcomes = [
      await run(scenario, host, [get(`a${at}`), get(`b${at}`), { op: 'check', key: `c${at}`, ...ABSENT }]),
      await run(scenario, host, [get(`d${at}`)]),
      await run(scenario, host, [], { keys: [`e${at}`, `f${at}`], program }),
    ]
    expect(outcomes.map(({ type }) => type)).toEqual(['committed', 'committed', 'committed'])
  }
  expect([scenario.records(r0), scenario.records(r1)]).toEqual([0, 0])
  expect(await run(scenario, r0, [add('a0', 1), add('b0', 1)])).toMatchObject({
    results: [{ value: 1n }, { value: 1n }],
  })
  expect(await valuesOf(scenario, r1, 'a0', 'b0')).toEqual(['1', '1'])
})

test('a transaction that only reads takes no lock while a member is down', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r1, r2 } = scenario
  await scenario.kill(r2)
  await scenario.put(r1, 'x', {}, 'a')
  await cluster.time.runFor(100)
  const before = entriesOf(scenario)
  expect(await run(scenario, r1, [get('a'), get('b')])).toMatchObject({
    receipt: { guarantee: 'linearizable' },
    results: [{ type: 'found' }, { type: 'not-found' }],
  })
  expect(entriesOf(scenario)).toEqual(before)
})

/** Makes the host's node use the double collect, because it cannot read with one peer. */
function withoutPairReads(host: Host) {
  return vi.spyOn(host.node!.components!.replicas, 'localReader').mockReturnValue(null)
}

const watchPasses = (host: Host) => vi.spyOn(host.node!.components!.atomic.locks, 'observe')

test.for([1, 2, 3, 5])('a read with one peer gets what the double collect gets, on %i nodes', async (nodes) => {
  const scenario = await beginAtomic({ nodes })
  const { cluster } = scenario
  const key = fc.constantFrom('a', 'b', 'c')
  const change = fc.oneof(
    key.map(remove),
    key.map((one) => add(one, 1)),
    key.map((one) => put(one, '7', { ttlMs: 1500 })),
  )
  const host = fc.constantFrom(...cluster.hosts)
  const step = fc.tuple(fc.array(change, { minLength: 1, maxLength: 2 }), host, host, fc.constantFrom(0, 200, 2000))
  const valuesThrough = async (reader: Host) => {
    const outcome = await run(scenario, reader, [get('a'), get('b'), get('c')])
    const results = outcome.type === 'committed' ? outcome.results! : expect.unreachable()
    return results.map((result) => (result.type === 'found' ? result.versions : result.type))
  }
  let pairReads = 0
  for (const [changes, writer, reader, thenMs] of await fc.sample(step, { numRuns: 25 })) {
    await run(scenario, writer, changes)
    await cluster.time.runFor(thenMs)
    using passes = watchPasses(reader)
    const values = await valuesThrough(reader)
    if (passes.mock.calls.length === 0) pairReads++
    using _ = withoutPairReads(reader)
    expect(values).toEqual(await valuesThrough(reader))
  }
  if (nodes <= 3) expect(pairReads).toBeGreaterThan(12)
})

test.for(['nothing', 'a write', 'a sweep'] as const)(
  'a read with one peer is trusted only if its own votes stay the same: %s between its looks',
  async (event) => {
    const scenario = await beginAtomic({ nodes: 3 })
    const { cluster, r0, r1 } = scenario
    await scenario.put(r0, 'old', {}, 'a')
    await cluster.time.runFor(100)
    const { replicas } = r1.node!.components!
    const request = replicas.request.bind(replicas)
    const [confirmed, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    vi.spyOn(replicas, 'request').mockImplementationOnce(async (...args) => {
      const reply = await request(...args)
      confirmed.resolve()
      await gate.promise
      return reply
    })
    const passes = watchPasses(r1)
    const reading = begin(r1, [get('a'), get('b')], { timeoutMs: 600_000 })
    await cluster.time.runToCompletion(confirmed.promise)
    if (event === 'a write') await scenario.put(r0, 'new', {}, 'a')
    if (event === 'a sweep') await scenario.put(r0, 'brief', {}, 'b').then(() => scenario.delete(r0, 'b'))
    await cluster.time.runFor(100)
    await scenario.until(() => scenario.records(r1) === 1)
    gate.resolve()
    expect(await cluster.time.runToCompletion(reading)).toMatchObject({ type: 'committed' })
    expect(passes.mock.calls.length > 0).toBe(event !== 'nothing')
  },
)

test.for(['nothing', 'a write'] as const)(
  'a read of more keys than a message holds is confirmed twice: %s at the peer after its first answer',
  async (event) => {
    const scenario = await beginAtomic({ nodes: 3 })
    const { cluster, r1 } = scenario
    const keys = Array.from({ length: 600 }, (_, at) => `k${at}`)
    await run(
      scenario,
      r1,
      keys.map((key) => put(key, key)),
    )
    await cluster.time.runFor(500)
    const { replicas } = r1.node!.components!
    const request = replicas.request.bind(replicas)
    const confirmed = new Set<string>()
    vi.spyOn(replicas, 'request').mockImplementation(async (peer, message, options) => {
      const reply = await request(peer, message, options)
      if (message.type !== 'read-batch' || message.keys[0] !== 'k0' || reply.type !== 'read-batch') return reply
      const hasChanged = event === 'a write' && confirmed.has(peer)
      confirmed.add(peer)
      return hasChanged ? { ...reply, results: reply.results.with(0, null) } : reply
    })
    const passes = watchPasses(r1)
    const results = keys.map((key) => ({ versions: [{ content: { bytes: Buffer.from(key) } }] }))
    expect(await run(scenario, r1, keys.map(get))).toMatchObject({ results })
    expect(passes.mock.calls.length > 0).toBe(event !== 'nothing')
  },
)

test('a node that has missed a write does not answer from its own votes', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1 } = scenario
  await scenario.cutOff(r1)
  await run(scenario, r0, [put('a', '1'), put('b', '1')])
  await scenario.reunite()
  expect(await run(scenario, r1, [get('a'), get('b')])).toMatchObject({
    results: [{ type: 'found' }, { type: 'found' }],
  })
})

test('a program does not get an unlocked key that another transaction holds, and never locks it', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1 } = scenario
  const locked = new Set<string>()
  intercept(r0, ({ key }, send) => {
    locked.add(key)
    return send()
  })
  const given: string[][] = []
  const program = async (cells: Cells) => {
    given.push([...cells.keys()])
    return cells
  }
  const options = { keys: ['a', 'b'], unlockedKeys: new Set(['b']), program }
  await run(scenario, r0, [], options)
  await hold(scenario, r1, 'b')
  await run(scenario, r0, [], options)
  expect([given, [...locked]]).toEqual([[['a', 'b'], ['a']], ['a']])
})

/** Holds back each read of the host's node until the test lets it go. */
function gateReads(host: Host) {
  withoutPairReads(host)
  const { locks } = host.node!.components!.atomic
  const observe = locks.observe.bind(locks)
  const gates = new Map<string, () => Promise<unknown>>()
  locks.observe = (route, bucket, key) =>
    new Promise((resolve) => void gates.set(key, () => observe(route, bucket, key).then(resolve)))
  return { gates, open: () => void (locks.observe = observe) }
}

test('a read notices that a missing key was written, deleted and swept between its passes', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const { gates, open } = gateReads(r1)
  /** Exactly one of the two keys has a value at any time. */
  const moveAway = async (from: string, to: string) => {
    await run(scenario, r0, [remove(from), put(to, 'token')])
    await scenario.until(() => cluster.hosts.every((host) => scenario.records(host) === 1))
  }
  const reading = begin(r1, [get('a'), get('b')], { timeoutMs: 600_000 })
  for (const [at, key] of ['a', 'b', 'a', 'b'].entries()) {
    await moveAway(key, key === 'a' ? 'b' : 'a')
    if (at === 3) open()
    await cluster.time.runToCompletion(gates.get(key)!())
  }
  expect(await cluster.time.runToCompletion(reading)).toMatchObject({
    results: [{ type: 'found' }, { type: 'not-found' }],
  })
})

test('checked values count as read, and large values are locked a few at a time', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0 } = scenario
  const keys = Array.from({ length: 17 }, (_, at) => `large-${at}`)
  for (const key of keys) await scenario.put(r0, 'x'.repeat(MIB), {}, key)
  const checks = keys.map((key): KeyOperation => ({ op: 'check', key, precondition: { type: 'match', etags: '*' } }))
  expect(await run(scenario, r0, checks)).toMatchObject({ type: 'transaction-too-large' })
  expect(await run(scenario, r0, checks.slice(1))).toMatchObject({ type: 'committed' })
  let inFlight = 0
  let inFlightMax = 0
  intercept(r0, (_, send) => {
    inFlightMax = Math.max(inFlightMax, ++inFlight)
    return send().finally(() => inFlight--)
  })
  expect(await run(scenario, r0, [put('a', '1'), ...checks])).toMatchObject({ type: 'transaction-too-large' })
  await scenario.until(() => r0.node!.components!.atomic.locks.running.size === 0)
  expect(inFlightMax).toBeLessThanOrEqual(4)
})

test.each([[['a']], [['a', 'b']]])(
  'a request on %j gets its results if the reply to its decision is lost',
  async (keys) => {
    const scenario = await beginAtomic()
    const { f, r0 } = scenario
    intercept(f, ({ action }, send) => (action === 'decide' ? send().then(lost) : send()))
    const ops = keys.map((key) => add(key, 5))
    expect(await run(scenario, f, ops, { idempotencyKey: 'one' })).toMatchObject({
      results: keys.map(() => ({ value: 5n })),
    })
    expect(await valuesOf(scenario, r0, ...keys)).toEqual(keys.map(() => '5'))
  },
)

test('a request whose decision was lost does not report its own results for the commit of its duplicate', async () => {
  const scenario = await beginAtomic()
  const { cluster, f, r0 } = scenario
  const ops = [add('a', 1), add('b', 1)]
  const decision = Promise.withResolvers<void>()
  intercept(f, ({ action }, send) => (action === 'decide' ? decision.promise.then(send).then(lost) : send()))
  const first = begin(f, ops, { idempotencyKey: 'one' })
  await cluster.time.runFor(100)
  // The coordinator disowns its attempt, so that the others abort it.
  f.node!.components!.atomic.locks.running.clear()
  await run(scenario, r0, [add('b', 10)])
  expect(await run(scenario, r0, ops, { idempotencyKey: 'one' })).toMatchObject({ results: [{}, { value: 11n }] })
  decision.resolve()
  expect(await cluster.time.runToCompletion(first)).toMatchObject({ type: 'committed', results: null })
})

test('a transaction decides to remove a value that expires under its lock, so that no slow clock shows it', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  await scenario.put(r0, 'code', { ttlMs: 2000 }, 'b')
  await cluster.time.runFor(1950)
  const expiry = Promise.withResolvers<void>()
  let decided: Locking | undefined
  intercept(r1, async (locking, send) => {
    if (locking.action === 'decide') decided = locking
    const reply = await send()
    if (locking.key === 'b') await expiry.promise
    return reply
  })
  const outcome = begin(r1, [add('a', 1), get('b')])
  await cluster.time.runFor(100)
  expiry.resolve()
  expect(await cluster.time.runToCompletion(outcome)).toMatchObject({ results: [{}, { type: 'not-found' }] })
  expect(decided?.lock.writes.get('b')).toMatchObject({ value: null })
})

test('a key that a writing transaction only reads cannot change before the decision', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const decision = Promise.withResolvers<void>()
  intercept(r0, ({ action }, send) => (action === 'decide' ? decision.promise.then(send) : send()))
  const ended: string[] = []
  const transaction = begin(r0, [add('a', 1), get('b')]).then(({ type }) => ended.push(type))
  await cluster.time.runFor(50)
  const write = scenario.beginPut(r1, 'x', {}, 'b').then(({ type }) => ended.push(type))
  await cluster.time.runFor(50)
  expect(ended).toEqual([])
  decision.resolve()
  await cluster.time.runToCompletion(Promise.all([transaction, write]))
  expect(ended).toEqual(['committed', 'stored'])
})

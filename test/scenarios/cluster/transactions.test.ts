// Transactions on several keys: their meaning, their cost, contention, and coordinators that die.

import { expect, test } from 'vitest'
import { applyStep, GET } from '../../../src/core/atomic/steps.ts'
import type { KeyOperation, TransactOptions } from '../../../src/coordinator/operations.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { beginAtomic, beginIncrement, BUCKET } from './atomic-helpers.ts'
import { MIB, nodeOf, type Scenario } from './scenario.ts'

const contentOf = (text: string) => ({ contentType: 'text/plain', meta: [], bytes: Buffer.from(text) })
const put = (key: string, text: string, more = {}): KeyOperation => ({
  op: 'put',
  key,
  content: contentOf(text),
  ...more,
})
const add = (key: string, by: number): KeyOperation => ({ op: 'increment', key, by: BigInt(by) })
const get = (key: string): KeyOperation => ({ op: 'get', key })
const ABSENT = { precondition: { type: 'none' } } as const

function begin(through: Host, ops: readonly KeyOperation[], options: Partial<TransactOptions> = {}) {
  const keys = options.keys ?? [...new Set(ops.map(({ key }) => key))].sort()
  const common = { bucket: BUCKET, key: keys[0] ?? '', keys, ops, valueBytesMax: MIB, timeoutMs: 5000 }
  return nodeOf(through).coordinator.transact({ ...common, ...options })
}

function run(scenario: Scenario, ...args: Parameters<typeof begin>) {
  return scenario.cluster.time.runToCompletion(begin(...args))
}

async function valuesOf(scenario: Scenario, through: Host, ...keys: string[]) {
  const values = []
  for (const key of keys) values.push((await scenario.shows(through, { timeoutMs: 5000 }, key))?.[0] ?? null)
  return values
}

/** Counts by the stored registers, because the gauge knows only the locks that tombstone GC has come across. */
function locksOn({ cluster }: Scenario, keys: readonly string[]): number {
  const counts = cluster.serving.map((host) => {
    const { sweeper } = host.node!.components!.atomic
    for (const key of keys) {
      const partition = host.node!.components!.clusterView().ring.partitionIdOf(BUCKET, key, 3)
      sweeper.note({ partition, bucket: BUCKET, key })
    }
    return sweeper.countLocks()
  })
  return counts.reduce((sum, count) => sum + count, 0)
}

test('operations run in order and see the earlier ones, and one that fails undoes all', async () => {
  const scenario = await beginAtomic()
  const { r0, r1, f } = scenario
  expect(await run(scenario, f, [get('b'), put('b', '1', ABSENT), add('b', 2), get('b'), put('a', 'x')])).toMatchObject(
    {
      type: 'committed',
      receipt: { guarantee: 'linearizable' },
      results: [
        { type: 'not-found' },
        { type: 'stored', created: true },
        { type: 'incremented', value: 3n },
        { type: 'found', versions: [{ content: { bytes: Buffer.from('3') } }] },
        { type: 'stored' },
      ],
    },
  )
  const failing: [KeyOperation, string][] = [
    [{ op: 'check', key: 'a', ...ABSENT }, 'precondition-failed'],
    [add('a', 1), 'not-an-integer'],
    [{ op: 'touch', key: 'c', ttlMs: 5 }, 'not-found'],
  ]
  for (const [operation, type] of failing)
    expect(await run(scenario, r0, [add('b', 1), operation])).toMatchObject({
      type: 'aborted',
      index: 1,
      failure: { type },
    })
  expect(await valuesOf(scenario, r1, 'a', 'b', 'c')).toEqual(['x', '3', null])
  await run(scenario, r1, [
    { op: 'delete', key: 'a' },
    { op: 'touch', key: 'b', ttlMs: 3000 },
  ])
  expect(await valuesOf(scenario, f, 'a', 'b')).toEqual([null, '3'])
  await scenario.cluster.time.runFor(4000)
  expect(await valuesOf(scenario, f, 'b')).toEqual([null])
})

test('a retry repeats the verdict, whether it was a commit or a failure', async () => {
  const scenario = await beginAtomic()
  const { r0, r1, f } = scenario
  const transfer = [add('a', -5), add('b', 5)]
  await run(scenario, r0, transfer, { idempotencyKey: 'one' })
  expect(await run(scenario, f, transfer, { idempotencyKey: 'one', retryAgeMs: 50 })).toMatchObject({ results: null })
  expect(await run(scenario, f, [add('a', -5), add('b', 6)], { idempotencyKey: 'one' })).toMatchObject({
    type: 'idempotency-mismatch',
  })
  const create = [add('a', 1), put('b', '0', ABSENT)]
  await run(scenario, r0, create, { idempotencyKey: 'two' })
  await scenario.delete(r1, 'b')
  expect(await run(scenario, r1, create, { idempotencyKey: 'two' })).toMatchObject({
    type: 'aborted',
    index: 1,
    isReplayed: true,
  })
  expect(await run(scenario, r1, transfer, { idempotencyKey: 'three', retryAgeMs: 400_000 })).toMatchObject({
    type: 'retry-too-old',
  })
  expect(await valuesOf(scenario, f, 'a', 'b')).toEqual(['-5', null])
})

test('a transaction on two keys writes five registers', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const accepts = () => scenario.cluster.hosts.map((host) => host.node!.components!.storage.stats.entries)
  await run(scenario, scenario.r0, [add('a', 1), add('b', 1)])
  await scenario.cluster.time.runFor(100)
  const before = accepts()
  await run(scenario, scenario.r0, [add('a', 1), add('b', 1)])
  await scenario.cluster.time.runFor(100)
  expect(accepts().map((count, at) => count - before[at]!)).toEqual([5, 5, 5])
})

test('clients that want the same keys in every order all make progress, beside plain writes', async () => {
  const scenario = await beginAtomic()
  const { hosts, time } = scenario.cluster
  const keys = Array.from({ length: 40 }, (_, at) => `key-${String(at).padStart(2, '0')}`)
  const kinds = [
    (host: Host) => begin(host, [add('key-01', 1), add('key-00', -1)]),
    (host: Host) => begin(host, [add('key-02', 1), add('key-01', -2), add('key-00', 1)]),
    (host: Host) => begin(host, [add('key-39', 1), add('key-02', -1)]),
    (host: Host) => begin(host, keys.map(get)),
    (host: Host) => beginIncrement(host, { key: 'key-01', by: 0n }),
  ]
  const client = async (at: number) => {
    const seen = []
    for (let left = 8; left > 0; left--) {
      const outcome = await kinds[at % kinds.length]!(hosts[(at + left) % hosts.length]!)
      const found = outcome.type === 'committed' ? outcome.results!.filter((one) => one.type === 'found') : []
      const total = found.reduce((sum, { versions }) => sum + Number(String(versions[0]!.content!.bytes)), 0)
      seen.push(`${outcome.type} ${total}`)
    }
    return seen
  }
  const seen = await time.runToCompletion(Promise.all(Array.from({ length: 15 }, (_, at) => client(at))))
  expect(new Set(seen.flat())).toEqual(new Set(['committed 0', 'incremented 0']))
  expect(await valuesOf(scenario, scenario.f, 'key-00', 'key-01', 'key-02', 'key-39')).toEqual(['0', '-24', '0', '24'])
})

test.each(['reset', 'silent'] as const)(
  'the keys of a coordinator that dies at any moment are soon free (%s)',
  async (how) => {
    const scenario = await beginAtomic()
    const { cluster, f, r1 } = scenario
    const { time } = cluster
    const outcomes = new Set()
    for (let round = 0; round < 24; round++) {
      const keys = ['a', 'b', 'c'].map((name) => `${name}${round}`)
      void begin(
        f,
        keys.map((key) => put(key, 'new')),
      )
      await time.runFor(round * STEP_MS)
      cluster.crash(f, how, true)
      // Every other round, nobody asks for the keys.
      if (round % 2 === 1) await scenario.until(() => locksOn(scenario, keys) === 0)
      const diedAt = time.now
      const values = await valuesOf(scenario, r1, ...keys.toReversed())
      outcomes.add(values.join())
      expect(time.now - diedAt).toBeLessThan(5000)
      await scenario.restart(f)
      await scenario.until(() => locksOn(scenario, keys) === 0)
    }
    expect(outcomes).toEqual(new Set([',,', 'new,new,new']))
  },
)

const STEP_MS = 2

test('a listing that follows the acknowledgement has all writes, and never one that did not commit', async () => {
  const scenario = await beginAtomic()
  const { cluster, r0, f } = scenario
  const list = async () => {
    const options = { bucket: BUCKET, prefix: '', limit: 100, cursor: null, timeoutMs: 5000 }
    const page = await cluster.time.runToCompletion(nodeOf(r0).coordinator.list(options))
    return page.type === 'page' ? page.keys.toSorted() : page
  }
  await scenario.put(r0, 'old', {}, 'c')
  await run(scenario, f, [put('a', '1'), put('b', '1'), { op: 'delete', key: 'c' }])
  cluster.crash(f, 'reset', true)
  expect(await list()).toEqual(['a', 'b'])
  await scenario.restart(f)
  let isHeld = false
  const program = () => ((isHeld = true), new Promise<never>(() => {}))
  void begin(f, [], { keys: ['a', 'd'], program })
  await scenario.until(() => isHeld)
  expect(await list()).toEqual(['a', 'b'])
})

test('a program whose attempt was aborted runs again', async () => {
  const scenario = await beginAtomic()
  const { cluster, r0, f } = scenario
  let runs = 0
  const program: TransactOptions['program'] = async (cells, nowMs) => {
    if (runs++ === 0) await beginIncrement(r0, { key: 'b', by: 10n })
    const step = { ...GET, op: 'increment', by: 1n } as const
    return new Map([...cells].map(([key, cell]) => [key, applyStep(cell, step, nowMs).cell]))
  }
  const outcome = await cluster.time.runToCompletion(begin(f, [], { keys: ['a', 'b'], program }))
  expect([outcome.type, runs]).toEqual(['committed', 2])
  expect(await valuesOf(scenario, r0, 'a', 'b')).toEqual(['1', '11'])
})

test('full replicas refuse new data, and still serve transactions that read or delete', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2 } = scenario
  await run(scenario, r0, [put('a', 'x'.repeat(5000)), put('b', 'y'.repeat(5000)), put('c', 'z'.repeat(5000))])
  await valuesOf(scenario, r0, 'b', 'c')
  await scenario.fill(r0, r1, r2)
  expect(await run(scenario, r0, [{ op: 'delete', key: 'a' }, put('d', '1')])).toMatchObject({
    type: 'storage-full',
    outcome: 'not-applied',
  })
  expect(await run(scenario, r1, [get('a'), get('d')])).toMatchObject({
    results: [{ type: 'found' }, { type: 'not-found' }],
  })
  expect(
    await run(scenario, r2, [
      { op: 'delete', key: 'a' },
      { op: 'delete', key: 'b' },
    ]),
  ).toMatchObject({ type: 'committed' })
  expect(await valuesOf(scenario, r0, 'a', 'b', 'd')).toEqual([null, null, null])
})

test('a transaction that would read or write too much changes nothing', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0 } = scenario
  await scenario.put(r0, 'x'.repeat(MIB), {}, 'a')
  const tooLarge = { type: 'transaction-too-large' }
  expect(await run(scenario, r0, [put('b', '1'), ...Array.from({ length: 17 }, () => get('a'))])).toMatchObject(
    tooLarge,
  )
  expect(await run(scenario, r0, [put('b', '123'), put('c', '456')], { valueBytesMax: 5 })).toMatchObject(tooLarge)
  expect(await valuesOf(scenario, r0, 'b', 'c')).toEqual([null, null])
})

test('a bucket of another mode is refused', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  expect(await run(scenario, scenario.r0, [put('a', '1')], { bucket: 'plain' })).toMatchObject({
    type: 'wrong-bucket-mode',
    expected: 'atomic',
  })
})

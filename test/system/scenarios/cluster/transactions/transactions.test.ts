// Transactions on several keys: their meaning, their cost, contention, and coordinators that die.

import { expect, test } from 'vitest'
import { applyStep, GET } from '../../../../../src/extensions/key-commands/model/steps.ts'
import type { KeyOperation, TransactOptions } from '../../../../../src/extensions/atomic/model/operations.ts'
import { DotSet } from '../../../../../src/core/causality/dot-set.ts'
import { decodeDotSet } from '../../../../../src/core/causality/dot-set-bytes.ts'
import { NO_DISK_FAULTS } from '../../../../../src/simulator/machines/simulated-disk.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginAtomic, beginIncrement, BUCKET } from '../atomic/atomic-helpers.ts'
import { KEY, MIB, nodeOf } from '../scenario.ts'
import { ABSENT, add, begin, get, hold, intercept, locksOn, put, run, valuesOf } from './transaction-helpers.ts'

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
  const accepts = () => scenario.cluster.hosts.map((host) => host.node!.components!.storage.status.stats.entries)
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

test('the readers that meet the locks of a large transaction do not each complete it', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1, r2 } = scenario
  const keys = Array.from({ length: 300 }, (_, at) => `k${at}`)
  intercept(r0, ({ action }, send) => (action === 'release' ? new Promise(() => {}) : send()))
  expect(
    await run(
      scenario,
      r0,
      keys.map((key) => add(key, 1)),
    ),
  ).toMatchObject({ type: 'committed' })
  await scenario.kill(r0)
  let releases = 0
  for (const host of [r1, r2])
    intercept(host, ({ action }, send) => {
      if (action === 'release') releases++
      return send()
    })
  const reads = await cluster.time.runToCompletion(Promise.all(keys.map((key) => begin(r1, [get(key)]))))
  expect(reads).toMatchObject(keys.map(() => ({ results: [{ versions: [{ content: { bytes: Buffer.from('1') } }] }] })))
  expect(releases).toBeLessThan(10 * keys.length)
})

test('keys and metadata count towards the size of the anchor, which must fit into a message', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const content = { contentType: 'text/plain', meta: [['m', 'm'.repeat(8000)]] as const, bytes: Buffer.alloc(16_000) }
  const puts = Array.from({ length: 1000 }, (_, at): KeyOperation => ({ op: 'put', key: `k${at}`, content }))
  expect(await run(scenario, scenario.r0, puts, { valueBytesMax: 16 * MIB })).toMatchObject({
    type: 'transaction-too-large',
  })
})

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
  await hold(scenario, f, 'a', 'd')
  expect(await list()).toEqual(['a', 'b'])
})

test('a program whose attempt was aborted runs again', async () => {
  const scenario = await beginAtomic()
  const { cluster, r0, f } = scenario
  let runs = 0
  const program: TransactOptions['program'] = async (cells, nowMs) => {
    if (runs++ === 0) {
      // The coordinator disowns its attempt, as it would after a restart.
      f.node!.components!.atomic.locks.running.clear()
      await beginIncrement(r0, { key: 'b', by: 10n })
    }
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

test('full replicas serve a transaction that only reads, while they refuse writes of its keys', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2, cluster } = scenario
  await run(scenario, r0, [put('a', 'x'.repeat(5000)), put('b', 'y'.repeat(5000))])
  await valuesOf(scenario, r0, 'b')
  await scenario.fill(r0, r1, r2)
  const seen: string[] = []
  const writers = [r0, r1, r2].map(async (host) => {
    while (seen.length < 10) await scenario.beginPut(host, 'z', {}, 'a')
  })
  while (seen.length < 10) seen.push((await run(scenario, r1, [get('a'), get('b')])).type)
  await cluster.time.runToCompletion(Promise.all(writers))
  expect(new Set(seen)).toEqual(new Set(['committed']))
})

test('a nearly full disk takes the write of a transaction that has committed elsewhere', async () => {
  const scenario = await beginAtomic()
  const { r0, r1, f, cluster } = scenario
  const isSpacious = (key: string) => {
    const { preferenceList } = nodeOf(f).status.place(BUCKET, key)
    return !preferenceList.includes(r0.name) || !preferenceList.includes(r1.name)
  }
  const anchor = Array.from({ length: 100 }, (_, at) => `a${at}`).find(isSpacious)!
  for (const { disk } of [r0, r1]) disk.faults = { ...NO_DISK_FAULTS, capacityBytes: disk.usedBytes + 2 * MIB }
  await cluster.time.runFor(3000)
  const value = 'x'.repeat(900_000)
  expect(await run(scenario, f, [put(anchor, '1'), put(KEY, value)])).toMatchObject({ type: 'committed' })
  expect((await valuesOf(scenario, f, KEY))[0]?.length).toBe(value.length)
})

test('a long queue for a hot key serves everyone in turn', async () => {
  const scenario = await beginAtomic({ latency: { minMs: 2, meanMs: 2.4, bytesPerMs: 125_000 } })
  const { hosts, time } = scenario.cluster
  const client = async (at: number) => {
    const transfer = () => begin(hosts[at % hosts.length]!, [add(`a${at >> 1}`, 1), add('z', -1)])
    return [(await transfer()).type, (await transfer()).type]
  }
  const seen = await time.runToCompletion(Promise.all(Array.from({ length: 100 }, (_, at) => client(at))))
  expect(new Set(seen.flat())).toEqual(new Set(['committed']))
  expect(hosts.map(({ node }) => node!.components!.atomic.locks.resolved)).toEqual([0, 0, 0, 0, 0])
})

test('a transaction whose first check fails does not wait for its other keys', async () => {
  const scenario = await beginAtomic()
  const { cluster, r0, r1 } = scenario
  await hold(scenario, r1, 'b')
  const stale: KeyOperation = { op: 'check', key: 'a', precondition: { type: 'match', etags: '*' } }
  const startedAt = cluster.time.now
  expect(await run(scenario, r0, [stale, put('b', '1')])).toMatchObject({ type: 'aborted', index: 0 })
  expect(cluster.time.now - startedAt).toBeLessThan(500)
  // A later check says nothing about the operations before it.
  expect(await run(scenario, r0, [{ op: 'touch', key: 'b', ttlMs: 5 }, stale])).toMatchObject({ index: 0 })
})

test('a coordinator that restarts at once does not keep its keys waiting', async () => {
  const scenario = await beginAtomic()
  const { cluster, r1, f } = scenario
  void begin(f, [], { keys: ['a', KEY], program: () => new Promise(() => {}), timeoutMs: 60_000 })
  await scenario.until(() => locksOn(scenario, [KEY]) > 1)
  await scenario.kill(f)
  await scenario.restart(f)
  const startedAt = cluster.time.now
  expect(await run(scenario, r1, [add('a', 1), add(KEY, 1)])).toMatchObject({ type: 'committed' })
  expect(cluster.time.now - startedAt).toBeLessThan(1000)
})

test('a write that waits for a lock does not delay others that were forwarded with it', async () => {
  const scenario = await beginAtomic()
  const { cluster, r1, f } = scenario
  const placeOf = (key: string) => nodeOf(f).status.place(BUCKET, key).preferenceList.join()
  const free = Array.from({ length: 200 }, (_, at) => `o${at}`).find((key) => placeOf(key) === placeOf(KEY))!
  await hold(scenario, r1, KEY)
  const startedAt = cluster.time.now
  const write = async (key: string) => [
    (await scenario.beginPut(f, 'x', {}, key)).type,
    cluster.time.now - startedAt > 500,
  ]
  expect(await cluster.time.runToCompletion(Promise.all([write(KEY), write(free)]))).toEqual([
    ['stored', true],
    ['stored', false],
  ])
})

test('repair does not take a locked key for one that a peer has purged', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  await scenario.put(scenario.r0, 'kept')
  await hold(scenario, scenario.r1, KEY)
  await scenario.until(() => locksOn(scenario, [KEY]) === 3)
  const { replica, storage, clusterView } = scenario.r0.node!.components!
  const partition = clusterView().ring.partitionIdOf(BUCKET, KEY, 3)
  const nothing = { versions: [], seen: DotSet.empty(), tokenTombstones: [] }
  replica.sync.reconcile(
    { partition, bucket: BUCKET, key: KEY },
    nothing,
    storage.clockOf(partition).clone(),
    'lww',
    false,
  )
  expect(scenario.records(scenario.r0)).toBe(1)
})

test('the cursor of a feed does not pass a lock, which may hide a committed write', async () => {
  const scenario = await beginAtomic({ nodes: 3, bucket: { changesSeconds: 60 } })
  const { r0, r1, cluster } = scenario
  const { replicas, clusterView } = r1.node!.components!
  const { ring, membersDigest, settingsOf } = clusterView()
  const positions = [{ partition: ring.partitionIdOf(BUCKET, KEY, 3), seen: null, after: '' }]
  const question = { bucket: BUCKET, prefix: '', positions, limit: 10, membersDigest }
  const isPassed = async () => {
    const request = { type: 'changes', ...question, settingsVersion: settingsOf(BUCKET).version } as const
    const reply = await cluster.time.runToCompletion(replicas.request(r0.name, request, { budgetMs: 1000 }))
    const changed = reply.type === 'changes' ? reply.changed : []
    return changed.map(({ clock, keys }) => decodeDotSet(keys[0]!.dots).isSubsetOf(decodeDotSet(clock)))
  }
  await hold(scenario, r1, KEY)
  await scenario.until(() => locksOn(scenario, [KEY]) === 3)
  expect(await isPassed()).toEqual([false])
  await scenario.put(r0, 'free')
  expect(await isPassed()).toEqual([true])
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

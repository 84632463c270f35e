// Of concurrent conditional writes at most one passes, and one of them does (G27).

import { describe, expect, test } from 'vitest'
import type { PutOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, KEY, nodeOf, Scenario } from '../scenario.ts'
import { ABSENT, holdWrites, MODES, unchanged } from './conditions.ts'

/** Two writers on each host contend with one condition. Exactly one passes, and all others get 412. */
async function race(s: Scenario, hosts: readonly Host[], key = KEY): Promise<void> {
  const precondition = await unchanged(s, hosts[0]!, key)
  const writes = [...hosts, ...hosts].map((host, at) => s.beginPut(host, `writer ${at}`, { precondition }, key))
  const types = (await s.cluster.time.runToCompletion(Promise.all(writes))).map(({ type }) => type)
  expect(types.filter((type) => type !== 'precondition-failed')).toEqual(['stored'])
  expect(await s.shows(hosts[0]!, { r: 'quorum' }, key)).toEqual([`writer ${types.indexOf('stored')}`])
}

describe.for(Object.entries(MODES))('in a bucket of mode %s', ([, bucket]) => {
  test.for([3, 5])('one of the contenders through all nodes creates a key, and one replaces it (n=%i)', async (n) => {
    const s = await Scenario.begin({ nodes: 6, bucket: { ...bucket, n } })
    for (let round = 0; round < 4; round++) await race(s, s.cluster.hosts)
    await s.cluster.time.runFor(50)
    expect(s.cluster.hosts.map((host) => s.hints(host))).toEqual([0, 0, 0, 0, 0, 0])
  })

  test('a PUT and a DELETE do not both pass', async () => {
    const s = await Scenario.begin({ nodes: 3, bucket })
    await s.write(s.r0, 'first')
    const precondition = await unchanged(s, s.r0)
    const deleting = nodeOf(s.r1).coordinator.delete({ bucket: BUCKET, key: KEY, timeoutMs: 4000, precondition })
    const outcomes = await s.cluster.time.runToCompletion(
      Promise.all([deleting, s.beginPut(s.r2, 'second', { precondition })]),
    )
    expect(outcomes.filter(({ type }) => type === 'precondition-failed')).toHaveLength(1)
  })

  test.for(['dead', 'frozen'])('one contender passes while any one replica is %s', async (fault) => {
    for (const at of [0, 1, 2]) {
      const s = await Scenario.begin({ nodes: 4, bucket })
      const victim = [s.r0, s.r1, s.r2][at]!
      if (fault === 'dead') await s.kill(victim)
      else victim.process!.pause(60_000)
      const others = s.cluster.hosts.filter((host) => host !== victim)
      for (let round = 0; round < 2; round++) await race(s, others)
    }
  })

  test('a writer that stalls until its turns have lapsed stores nothing', async () => {
    const s = await Scenario.begin({ nodes: 4, bucket })
    const resume = holdWrites(s.f, [s.r0, s.r1, s.r2])
    const stalled = s.beginPut(s.f, 'stalled', { precondition: ABSENT })
    await s.cluster.time.runFor(20)
    expect(await s.put(s.r0, 'winner', { precondition: ABSENT })).toMatchObject({ type: 'stored' })
    await s.cluster.time.runFor(200)
    await s.write(s.r0, 'winner', { precondition: await unchanged(s, s.r0), w: 'all' })
    resume()
    expect(await s.cluster.time.runToCompletion(stalled)).toMatchObject({ type: 'precondition-failed' })
    await s.cluster.time.runFor(5000)
    expect(await s.shows(s.r0, { r: 'all' })).toEqual(['winner'])
  })

  test('a write that only its own replica has stored neither passes nor wins, also when it is retried', async () => {
    const s = await Scenario.begin({ nodes: 3, bucket })
    const request = { precondition: ABSENT, idempotencyKey: 'stranded', timeoutMs: 1000 }
    holdWrites(s.r0, [s.r1, s.r2])
    void s.beginPut(s.r0, 'stranded', request)
    await s.until(() => s.records(s.r0) === 1)
    await s.cutOff(s.r0)
    expect(await s.put(s.r1, 'winner', { precondition: ABSENT })).toMatchObject({ type: 'stored' })
    await s.reunite()
    expect(await s.shows(s.r0, { r: 'all' })).toEqual(['winner'])
    expect(await s.put(s.r0, 'stranded', request)).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' })
  })

  test('the retry of a write that has passed succeeds, also after the key was replaced and a replica has died', async () => {
    const s = await Scenario.begin({ nodes: 3, bucket })
    const request = { precondition: ABSENT, idempotencyKey: 'once' }
    const first = (await s.put(s.r0, 'first', request)) as Extract<PutOutcome, { type: 'stored' }>
    await s.write(s.r1, 'second', { context: 'latest', w: 'all' })
    await s.kill(s.r0)
    expect(await s.put(s.r1, 'first', request)).toMatchObject({ type: 'stored', version: first.version })
    expect(await s.shows(s.r1)).toEqual(['second'])
  })
})

test('the retry of the only write of a key succeeds after all replicas have restarted', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const request = { precondition: ABSENT, idempotencyKey: 'once' }
  await s.write(s.r0, 'first', request)
  await s.kill(s.r0, s.r1, s.r2)
  await s.restart(s.r0, s.r1, s.r2)
  expect(await s.put(s.r1, 'first', request)).toMatchObject({ type: 'stored', created: true })
})

test('a write passes with the third replica if one that has given its turn then freezes', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const resume = holdWrites(s.r0, [s.r1])
  const writing = s.beginPut(s.r0, 'tea', { precondition: ABSENT })
  expect(await s.cluster.time.runToCompletion(writing)).toMatchObject({ type: 'stored' })
  expect([s.records(s.r1), s.records(s.r2)]).toEqual([0, 1])
  resume()
})

test.for(Object.entries(MODES))(
  'a write passes with a third replica that repair has given it to (%s)',
  async ([, bucket]) => {
    const s = await Scenario.begin({ nodes: 3, bucket })
    const resume = holdWrites(s.r0, [s.r1])
    const writing = s.beginPut(s.r0, 'tea', { precondition: ABSENT })
    await s.until(() => s.records(s.r0) === 1)
    expect(await s.shows(s.r2, { r: 'all' })).toEqual(['tea'])
    expect(await s.cluster.time.runToCompletion(writing)).toMatchObject({ type: 'stored' })
    resume()
  },
)

test('a coordinator that is paused between its read and its write leaves no sibling', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const stalled = s.beginPut(s.r0, 'stalled', { precondition: ABSENT })
  s.r0.process!.pause(2500)
  expect(await s.put(s.r1, 'winner', { precondition: ABSENT })).toMatchObject({ type: 'stored' })
  expect((await s.cluster.time.runToCompletion(stalled)).type).not.toBe('stored')
  await s.reunite()
  expect(await s.shows(s.r0, { r: 'all' })).toEqual(['winner'])
})

test('the minority side of a partition stores nothing, although it has fallbacks', async () => {
  const s = await Scenario.begin({ nodes: 5, bucket: { r: 1 } })
  await s.cutOff(s.r0, s.f, s.last)
  const refused = await s.put(s.r0, 'minority', { precondition: ABSENT })
  expect(refused).toMatchObject({ type: 'quorum-not-met', outcome: 'not-applied' })
  await race(s, [s.r1, s.r2])
})

test('exactly one contender passes at every step of a join and a leave', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const hosts = [s.r1, s.r2]
  const keys = Array.from({ length: 6 }, (_, at) => `key ${at}`)
  const newcomer = s.cluster.add()
  await s.cluster.time.runToCompletion(
    nodeOf(s.r1).changeMembers([{ type: 'leave', name: s.r0.name, replacement: newcomer.name }], true),
  )
  s.cluster.start(newcomer)
  let duringChange = 0
  for (let round = 0; s.r0.fatal === null; round++) {
    if (s.r1.node!.components!.clusterView().ring.pending !== null) duringChange++
    await race(s, hosts, keys[round % keys.length])
  }
  expect(duringChange).toBeGreaterThan(2)
})

test('200 contenders on one key all get an answer, and plain requests do not wait for a turn', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const { time, hosts } = s.cluster
  const writes = Array.from({ length: 200 }, (_, at) => s.beginPut(hosts[at % 3]!, 'tea', { precondition: ABSENT }))
  const types = (await time.runToCompletion(Promise.all(writes))).map(({ type }) => type)
  expect(types.filter((type) => type !== 'precondition-failed')).toEqual(['stored'])

  const resume = holdWrites(s.r0, hosts)
  void s.beginPut(s.r0, 'held', { precondition: await unchanged(s, s.r0) })
  await time.runFor(20)
  const startedAt = time.now
  await s.write(s.r1, 'plain', { context: 'latest' })
  expect(time.now - startedAt).toBeLessThan(100)
  resume()
})

test('an uncontended write takes two round trips, also through a node that holds no replica', async () => {
  const s = await Scenario.begin({ nodes: 4, latency: { minMs: 10, meanMs: 0, bytesPerMs: 125_000 } })
  for (const host of [s.r2, s.f]) {
    const precondition = await unchanged(s, host)
    await s.cluster.time.runFor(100)
    const startedAt = s.cluster.time.now
    await s.write(host, 'tea', { precondition })
    expect(s.cluster.time.now - startedAt).toBeLessThan(60)
  }
})

test.for([{ r: 1 }, { w: 1 }])('with %o the condition is not exact, and the receipt is not strict', async (quorum) => {
  const s = await Scenario.begin({ nodes: 3, bucket: { r: 'all', w: 'all' } })
  const outcome = await s.put(s.r0, 'tea', { precondition: ABSENT, ...quorum })
  expect(outcome).toMatchObject({ type: 'stored', receipt: { guarantee: 'eventual' } })
})

describe('with 50 ms between the nodes', () => {
  const latency = { minMs: 25, meanMs: 0, bytesPerMs: 125_000 }

  test('rivals whose condition is false are refused at once, and do not hold up the holder', async () => {
    const s = await Scenario.begin({ nodes: 4, latency })
    const { time, hosts } = s.cluster
    await s.write(s.r0, 'holder', { precondition: ABSENT, w: 'all' })
    const precondition = await unchanged(s, s.r0)
    let isPolling = true
    let slowestMs = 0
    const poll = async (host: Host): Promise<void> => {
      for (let more = true; more; more = isPolling) {
        const startedAt = time.now
        expect((await s.beginPut(host, 'rival', { precondition: ABSENT })).type).toBe('precondition-failed')
        slowestMs = Math.max(slowestMs, time.now - startedAt)
      }
    }
    const rivals = Promise.all(Array.from({ length: 200 }, (_, at) => poll(hosts[at % hosts.length]!)))
    await time.runFor(200)
    const startedAt = time.now
    await s.write(s.r0, 'holder', { precondition })
    expect(time.now - startedAt).toBeLessThan(300)
    isPolling = false
    await time.runToCompletion(rivals)
    expect(slowestMs).toBeLessThan(250)
  })

  test('a false condition is refused while a stalled writer has the turns', async () => {
    const s = await Scenario.begin({ nodes: 4, latency })
    await s.write(s.r0, 'first', { w: 'all' })
    holdWrites(s.f, s.cluster.hosts)
    void s.beginPut(s.f, 'stalled', { precondition: await unchanged(s, s.r0) })
    await s.cluster.time.runFor(60)
    for (const host of [s.r0, s.r2, s.f]) {
      const startedAt = s.cluster.time.now
      expect((await s.put(host, 'rival', { precondition: ABSENT })).type).toBe('precondition-failed')
      expect(s.cluster.time.now - startedAt).toBeLessThan(120)
    }
  })

  test('of 200 deletes of any value, the losers learn it together', async () => {
    const s = await Scenario.begin({ nodes: 3, latency })
    await s.write(s.r0, 'first', { w: 'all' })
    const options = { bucket: BUCKET, key: KEY, timeoutMs: 1000, precondition: { type: 'match', etags: '*' } } as const
    const deletes = Array.from({ length: 200 }, () => nodeOf(s.r0).coordinator.delete(options))
    const types = (await s.cluster.time.runToCompletion(Promise.all(deletes))).map(({ type }) => type)
    expect(types.filter((type) => type !== 'precondition-failed')).toEqual(['deleted'])
  })

  test('writes that run out of time behind others are not applied, although they have idempotency keys', async () => {
    const s = await Scenario.begin({ nodes: 3, latency })
    await s.write(s.r0, 'first', { w: 'all' })
    const precondition = { type: 'match', etags: '*' } as const
    const writes = Array.from({ length: 60 }, (_, at) =>
      s.beginPut(s.cluster.hosts[at % 3]!, 'next', {
        precondition,
        idempotencyKey: `${at}`,
        timeoutMs: 1500 - 24 * at,
      }),
    )
    const outcomes = await s.cluster.time.runToCompletion(Promise.all(writes))
    const ends = new Set(outcomes.map((one) => ('outcome' in one ? one.outcome : one.type)))
    expect(ends).toEqual(new Set(['stored', 'not-applied']))
  })
})

test.for(['killed', 'cut off'])(
  'the turns of a large write lapse with the link to a node that is %s',
  async (fault) => {
    const s = await Scenario.begin({ nodes: 4 })
    holdWrites(s.f, s.cluster.hosts)
    void s.beginPut(s.f, 'x'.repeat(1_000_000), { precondition: ABSENT })
    await s.cluster.time.runFor(20)
    const waiting = s.beginPut(s.r0, 'next', { precondition: ABSENT })
    await s.cluster.time.runFor(20)
    await (fault === 'killed' ? s.kill(s.f) : s.cutOff(s.f))
    const unlinkedAt = s.cluster.time.now
    expect(await s.cluster.time.runToCompletion(waiting)).toMatchObject({ type: 'stored' })
    expect(s.cluster.time.now - unlinkedAt).toBeLessThan(200)
  },
)

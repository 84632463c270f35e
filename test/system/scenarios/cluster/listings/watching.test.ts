// Ranges, watches and the change feed on whole nodes.

import { describe, expect, test } from 'vitest'
import type { GetOutcome, ListOptions } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import type { ChangesOptions, ChangesOutcome } from '../../../../../src/extensions/watch/feed.ts'
import { nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const bucket = 'kitchen'
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const textOf = (outcome: GetOutcome): string =>
  outcome.type === 'found'
    ? outcome.versions.map(({ content }) => Buffer.from(content?.bytes ?? []).toString()).join()
    : outcome.type

async function begin(settings: Partial<BucketSettings>, options: ScenarioOptions = {}) {
  const scenario = await Scenario.begin({ partitions: 16, bucket: settings, ...options })
  const { time } = scenario.cluster
  const run = <T>(work: Promise<T>): Promise<T> => time.runToCompletion(work)
  const through = (host: Host = scenario.r0) => nodeOf(host).coordinator
  return {
    scenario,
    time,
    run,
    async put(key: string, text: string, more: object = {}): Promise<void> {
      const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(text) }
      const outcome = await run(through().put({ bucket, key, content, context: 'latest', timeoutMs: 5000, ...more }))
      expect(outcome.type).toBe('stored')
    },
    remove: (key: string) => run(through().delete({ bucket, key, timeoutMs: 5000 })),
  }
}

describe('an ordered bucket', () => {
  const KEYS = [...range(60).map((at) => `k${String(at).padStart(2, '0')}`), 'z\uffff', 'z😀']

  async function list({ cluster }: Scenario, options: Partial<ListOptions>): Promise<string[]> {
    const keys: string[] = []
    const hosts = cluster.hosts.filter(({ node }) => node)
    for (let page = 0, cursor: string | null = null; page === 0 || cursor !== null; page++) {
      const asked: ListOptions = { bucket, prefix: '', limit: 7, cursor, timeoutMs: 3000, order: 'asc', ...options }
      const outcome = await cluster.time.runToCompletion(nodeOf(hosts[page % hosts.length]).coordinator.list(asked))
      if (outcome.type !== 'page') return [outcome.type]
      keys.push(...outcome.keys)
      cursor = outcome.cursor
    }
    return keys
  }

  test('lists ranges in byte order through any node, also keys from before the setting and a restart', async () => {
    const { scenario, run, put, remove, time } = await begin({})
    for (const key of [...KEYS, 'gone']) await put(key, 'value')
    await remove('gone')
    expect(await list(scenario, {})).toEqual(['not-ordered'])
    await run(nodeOf(scenario.r0).putBucket(bucket, { ordered: true }))
    await time.runFor(1500)
    expect(await list(scenario, {})).toEqual(KEYS)
    await scenario.kill(scenario.r1, scenario.r2)
    expect(await list(scenario, {})).toEqual(['quorum-not-met'])
    await scenario.restart(scenario.r1)
    expect(await list(scenario, { order: 'desc' })).toEqual(KEYS.toReversed())
    expect(await list(scenario, { start: 'k10', end: 'k31' })).toEqual(KEYS.slice(10, 31))
    expect(await list(scenario, { order: 'desc', prefix: 'k2', start: 'k1', end: 'k29' })).toEqual(
      KEYS.slice(20, 29).reverse(),
    )
    expect(await list(scenario, { start: 'k5', end: 'k4' })).toEqual([])
    expect((await list(scenario, { order: undefined, prefix: 'k3' })).sort()).toEqual(KEYS.slice(30, 40))
  })
})

/** Minutes pass in these tests, so the nodes do their background work less often. */
const QUIET: ScenarioOptions = {
  partitions: 8,
  timings: {
    heartbeatMs: 500,
    failureTimeoutMs: 2000,
    antiEntropyIntervalMs: 5000,
    hintIntervalMs: 1000,
    purgeIntervalMs: 3000,
  },
}

describe.each(['siblings', 'lww', 'atomic'] as const)('in a bucket with conflict %s', (conflict) => {
  test('a watcher hears of writes, expiry, being cut off, a write that it missed then, and a clear', async () => {
    const { scenario, time, run, put } = await begin({ conflict }, QUIET)
    const heard: string[] = []
    const end = nodeOf(scenario.last).watch({ bucket, key: 'kettle' }, (outcome) => heard.push(textOf(outcome)))
    await time.runFor(200)
    await put('kettle', 'one', { ttlMs: 3000 })
    await time.runFor(200)
    expect(heard).toEqual(['not-found', 'one'])
    await time.runFor(3500)
    expect(heard.splice(0)).toEqual(['not-found', 'one', 'not-found'])
    await time.runFor(60_000)
    await scenario.cutOff(scenario.last)
    await time.runFor(15_000)
    expect(heard).toEqual(['quorum-not-met'])
    await time.runFor(75_000)
    await put('kettle', 'two')
    await scenario.reunite()
    await time.runFor(2000)
    expect(heard.at(-1)).toBe('two')
    await run(nodeOf(scenario.r0).clearBucket(bucket))
    await time.runFor(2000)
    expect(heard.at(-1)).toBe('not-found')
    end()
    await put('kettle', 'three')
    await time.runFor(2000)
    expect(heard.at(-1)).toBe('not-found')
  })

  test('a consumer follows through any node, falls silent, and expires only when it stays away', async () => {
    const { scenario, time, run, put, remove } = await begin({ conflict, changesSeconds: 30 }, QUIET)
    const ask = (host: Host, cursor: string | null, more: Partial<ChangesOptions> = {}): Promise<ChangesOutcome> =>
      nodeOf(host).changes({ bucket, cursor, prefix: '', shard: null, limit: 5, waitMs: 0, timeoutMs: 5000, ...more })
    let cursor: string | null = null
    async function catchUp(): Promise<string[]> {
      const items: string[] = []
      const hosts = scenario.cluster.hosts.filter(({ node }) => node)
      for (let page = 0, more = true; more; page++) {
        const outcome: ChangesOutcome = await run(ask(hosts[page % hosts.length]!, cursor))
        if (outcome.type !== 'changes') return [outcome.type]
        items.push(...outcome.changes.map(({ key, outcome: one }) => `${key}=${textOf(one)}`))
        ;({ cursor, more } = outcome)
      }
      return [...new Set(items)].sort()
    }
    for (const at of range(40)) await put(`k${at}`, 'one')
    expect(await catchUp()).toEqual(
      range(40)
        .map((at) => `k${at}=one`)
        .sort(),
    )
    const early = cursor
    await scenario.kill(scenario.r1)
    await put('k1', 'two')
    await remove('k2')
    expect(await catchUp()).toEqual(['k1=two', 'k2=not-found'])
    await scenario.restart(scenario.r1)
    for (const round of range(10)) {
      await time.runFor(20_000)
      // The sweep of an atomic key is one more change.
      expect((await catchUp()).filter((item) => conflict !== 'atomic' || round > 5 || !/^k[12]=/.test(item))).toEqual(
        [],
      )
    }
    expect((await run(ask(scenario.f, early))).type).toBe('cursor-expired')
    expect((await run(ask(scenario.f, cursor, { prefix: 'k' }))).type).toBe('bad-cursor')

    const waiting = ask(scenario.last, 'now', { waitMs: 60_000 })
    await time.runFor(1000)
    await put('k3', 'late')
    const from = time.now
    expect(await run(waiting)).toMatchObject({ changes: [{ key: 'k3' }] })
    expect(time.now - from).toBeLessThan(500)
    await run(nodeOf(scenario.r0).clearBucket(bucket))
    await time.runFor(2000)
    expect(await catchUp()).toEqual(['cursor-expired'])

    // A consumer without a cursor has no copy that a clear could outdate. One that started `now` may have one.
    const starting = [null, 'now'].map((start) => ask(scenario.last, start, { waitMs: 60_000 }))
    await time.runFor(1000)
    await run(nodeOf(scenario.r0).clearBucket(bucket))
    await put('k4', 'after the clear')
    expect(await run(Promise.all(starting))).toMatchObject([{ changes: [{ key: 'k4' }] }, { type: 'cursor-expired' }])
  })
})

describe('the tombstones of a bucket with a feed', () => {
  const SMALL = { nodes: 3, partitions: 4 }
  const isPurged = (scenario: Scenario) => () => scenario.cluster.hosts.every((host) => scenario.records(host) === 0)

  test('are purged while actors keep retiring', async () => {
    const { scenario, time, put, remove } = await begin(
      { changesSeconds: 5 },
      { ...SMALL, limits: { endedActorsMax: -1000 } },
    )
    await put('gone', 'value')
    await remove('gone')
    expect(await time.runUntilCondition(isPurged(scenario), 60_000)).toBe(true)
  })

  test('are purged after the clocks were far ahead for a while', async () => {
    const { scenario, time, put, remove } = await begin(
      { changesSeconds: 20 },
      { ...SMALL, timings: { clockStepHoldMs: 1000 } },
    )
    await put('gone', 'value')
    await remove('gone')
    await scenario.stepClocks(3_600_000)
    await time.runFor(12_000)
    await scenario.stepClocks(-3_600_000)
    expect(await time.runUntilCondition(isPurged(scenario), 90_000)).toBe(true)
  })

  test.each([0, 5])('are purged soon after changesSeconds is lowered to %i', async (changesSeconds) => {
    const { scenario, time, run, put, remove } = await begin({ changesSeconds: 86_400 }, SMALL)
    await put('gone', 'value')
    await remove('gone')
    expect(await time.runUntilCondition(isPurged(scenario), 60_000)).toBe(false)
    await run(nodeOf(scenario.r0).putBucket(bucket, { changesSeconds }))
    expect(await time.runUntilCondition(isPurged(scenario), 60_000)).toBe(true)
  })

  test('cost a purge floor only in their own partitions', async () => {
    const { scenario, time, put, remove } = await begin({ changesSeconds: 5 }, { nodes: 3 })
    const floors = (): number => scenario.r0.node!.components!.storage.catalogNames('purge-floor/').length
    for (const at of range(40)) await put(`k${at}`, 'value', { bucket: 'other' })
    await time.runFor(30_000)
    // One entry records that the bucket has a feed.
    expect(floors()).toBe(1)
    await put('gone', 'value')
    await remove('gone')
    await scenario.until(isPurged(scenario))
    expect(floors()).toBe(2)
  })

  test('expire an old cursor also on a replica that learns of their purge by read repair', async () => {
    const { scenario, time, run, put, remove } = await begin(
      { changesSeconds: 5 },
      { ...SMALL, timings: { purgeIntervalMs: 3_600_000 }, limits: { endedActorsMax: -1000 } },
    )
    const { r0, r1 } = scenario
    const ask = (cursor: string | null): Promise<ChangesOutcome> =>
      run(nodeOf(r1).changes({ bucket, cursor, prefix: '', shard: null, limit: 5, waitMs: 0, timeoutMs: 5000 }))
    // The idempotency key leaves a record without versions, whose context covers all retired actors.
    await put('gone', 'value', { idempotencyKey: 'once' })
    const first = await ask(null)
    await remove('gone')
    // Only r0 runs tombstone GC.
    for (let pass = 0; (await run(nodeOf(r0).repairNow())).collected === 0; pass++) {
      expect(pass).toBeLessThan(20)
      await time.runFor(5100)
    }
    await scenario.get(r0, { r: 3 }, 'gone')
    await time.runFor(10)
    expect((await ask('cursor' in first ? first.cursor : null)).type).toBe('cursor-expired')
  })

  test('expire an old cursor also on a replica that was rebuilt after their purge', async () => {
    const { scenario, time, run, put, remove } = await begin({ changesSeconds: 5 }, SMALL)
    const { r0 } = scenario
    const ask = (cursor: string | null): Promise<ChangesOutcome> =>
      run(nodeOf(r0).changes({ bucket, cursor, prefix: '', shard: null, limit: 5, waitMs: 0, timeoutMs: 5000 }))
    await put('gone', 'value')
    const first = await ask(null)
    expect(first).toMatchObject({ changes: [{ key: 'gone' }], more: false })
    await remove('gone')
    expect(await time.runUntilCondition(isPurged(scenario), 60_000)).toBe(true)
    await scenario.kill(r0)
    r0.disk.wipe()
    await scenario.restart(r0)
    await scenario.untilFull(r0)
    expect((await ask('cursor' in first ? first.cursor : null)).type).toBe('cursor-expired')
  })
})

test('a watcher of a set hears when it expires with the later of two concurrent expiries', async () => {
  const { scenario, time, run } = await begin({ conflict: 'set' }, { nodes: 3 })
  const add = (host: Host, name: string, ttlMs: number | null) =>
    run(
      nodeOf(host).coordinator.update({
        bucket,
        key: 'tags',
        add: [name],
        remove: [],
        ttlMs,
        r: 1,
        w: 1,
        timeoutMs: 5000,
      }),
    )
  await scenario.cutOff(scenario.r0)
  await add(scenario.r1, 'lasting', null)
  await time.runFor(1000)
  await add(scenario.r0, 'brief', 40_000)
  const addedAt = time.now
  await scenario.reunite()
  const heard: string[] = []
  nodeOf(scenario.r1).watch({ bucket, key: 'tags' }, (outcome) => heard.push(textOf(outcome)))
  await time.runFor(1000)
  expect(heard.at(-1)).toContain('["brief","lasting"]')
  await scenario.until(() => heard.at(-1)?.includes('brief') === false)
  expect(time.now - addedAt).toBeLessThan(40_200)
  expect(heard.at(-1)).not.toContain('lasting')
})

test.each([{ w: 'all' }, { r: 1, w: 'all' }, { r: 1, w: 1 }] as const)(
  'a bucket with %o has a feed',
  async (levels) => {
    const { scenario, run, put } = await begin({ ...levels, changesSeconds: 30 }, { nodes: 3, partitions: 4 })
    await put('kettle', 'one')
    const asked = { bucket, cursor: null, prefix: '', shard: null, limit: 5, waitMs: 0, timeoutMs: 5000 }
    expect(await run(nodeOf(scenario.r0).changes(asked))).toMatchObject({ changes: [{ key: 'kettle' }], more: false })
  },
)

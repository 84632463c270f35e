// The numbered conditional writes of the Node client leave nothing in their key, and still take effect at most once.

import { describe, expect, test } from 'vitest'
import { BRIEF_WINDOW_MS } from '../../../../../src/core/at-most-once/tokens.ts'
import { numberedKeyOf } from '../../../../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, KEY, nodeOf, Scenario } from '../scenario.ts'
import { ABSENT, holdWrites, MODES, unchanged } from './conditions.ts'

function keyOf(number: number, client = 1): string {
  return numberedKeyOf({ client: client.toString(16).padStart(16, '0'), number, floor: number })
}

const bytesAt = (host: Host): number => host.node!.components!.storage.memtable.usageOf(BUCKET).bytes

describe.for(['siblings', 'lww'] as const)('in a bucket of mode %s', (mode) => {
  const CREATE = { precondition: ABSENT, idempotencyKey: keyOf(1) }
  let sentAt = 0

  async function begin(): Promise<Scenario> {
    const s = await Scenario.begin({ nodes: 3, bucket: MODES[mode] })
    await s.cluster.time.runFor(1000)
    sentAt = s.cluster.time.now
    return s
  }
  const asRetry = (s: Scenario) => ({ retryAgeMs: Math.ceil(s.cluster.time.now - sentAt) + 1 })
  const untilEmpty = (s: Scenario, limitMs: number) =>
    s.until(() => s.cluster.hosts.every((host) => s.records(host) === 0), limitMs)

  test('a key does not grow with the updates of many clients, and leaves with its value', async () => {
    const s = await begin()
    for (let at = 0; at < 300; at++) {
      const host = s.cluster.hosts[at % 3]!
      await s.write(host, 'tea', { precondition: await unchanged(s, host), idempotencyKey: keyOf(at, at), ttlMs: 5000 })
    }
    expect(bytesAt(s.r0)).toBeLessThan(400)
    await untilEmpty(s, 60_000)
  })

  test('a create that stalls, is retried elsewhere, is deleted and wakes does not come back', async () => {
    for (const pauseMs of [1500, BRIEF_WINDOW_MS + 60_000]) {
      const s = await begin()
      s.r0.process!.pause(pauseMs)
      await s.cluster.time.runFor(1000)
      await s.write(s.r1, 'once', { ...CREATE, ...asRetry(s) })
      await s.delete(s.r1)
      await s.cluster.time.runFor(pauseMs - 1000)
      const late = await s.put(s.r0, 'once', CREATE)
      expect(late.type).toBeOneOf(['stored', 'not-serving'])
      await s.reunite()
      expect(await s.shows(s.r0, { r: 'all' })).toBeNull()
      await untilEmpty(s, BRIEF_WINDOW_MS + 60_000)
    }
  })

  test('a first attempt that is late without any pause finds its retry, also after all replicas have restarted', async () => {
    const s = await begin()
    await s.write(s.r1, 'once', { ...CREATE, ...asRetry(s) })
    await s.delete(s.r1)
    await s.cluster.time.runFor(30_000)
    await s.kill(s.r0, s.r1, s.r2)
    await s.restart(s.r0, s.r1, s.r2)
    await s.put(s.r0, 'once', CREATE)
    expect(await s.shows(s.r0, { r: 'all' })).toBeNull()
  })

  test.for(['a retry', 'a copy'])(
    '%s of a create that has passed and was purged succeeds, and writes nothing',
    async (kind) => {
      const s = await begin()
      const { version } = (await s.put(s.r0, 'once', CREATE)) as { version: object }
      await s.delete(s.r1)
      await untilEmpty(s, 60_000)
      await s.kill(s.r0)
      const again = await s.put(s.r1, 'once', { ...CREATE, ...(kind === 'a retry' && asRetry(s)) })
      expect(again).toMatchObject({ type: 'stored', created: true, version })
      expect(await s.shows(s.r1)).toBeNull()
    },
  )

  test.for([2, 3])(
    'the retry of a create is refused if %i replicas have forgotten its first attempt',
    async (count) => {
      const s = await begin()
      await s.write(s.r0, 'once', CREATE)
      await s.delete(s.r1)
      const restarted = [s.r0, s.r1, s.r2].slice(0, count)
      await s.kill(...restarted)
      await s.restart(...restarted)
      expect(await s.put(s.r2, 'once', { ...CREATE, ...asRetry(s) })).toMatchObject({ type: 'retry-too-old' })
      expect(await s.shows(s.r1)).toBeNull()
    },
  )

  test('the retry of a create passes through a node that has just restarted, if the others remember', async () => {
    const s = await begin()
    await s.kill(s.r0)
    await s.restart(s.r0)
    await s.write(s.r0, 'once', { ...CREATE, ...asRetry(s) })
    expect(await s.shows(s.r1)).toEqual(['once'])
  })

  test('the retry of an update succeeds after others have replaced it, also while they contend', async () => {
    const s = await begin()
    await s.write(s.r0, 'first')
    const update = { precondition: await unchanged(s, s.r0), idempotencyKey: keyOf(1) }
    await s.write(s.r0, 'second', update)
    await s.write(s.r1, 'third', { precondition: await unchanged(s, s.r1) })
    const rival = s.beginPut(s.r2, 'rival', { precondition: ABSENT })
    expect(await s.put(s.r2, 'second', { ...update, ...asRetry(s) })).toMatchObject({ type: 'stored', created: false })
    await s.cluster.time.runToCompletion(rival)
    expect(await s.shows(s.r1)).toEqual(['third'])
  })

  test('a first attempt that only its coordinator has stored does not outlive its retry', async () => {
    const s = await begin()
    holdWrites(s.r0, [s.r1, s.r2])
    void s.beginPut(s.r0, 'once', { ...CREATE, timeoutMs: 1000 })
    await s.until(() => s.records(s.r0) === 1)
    await s.cutOff(s.r0)
    await s.write(s.r1, 'once', { ...CREATE, ...asRetry(s) })
    await s.delete(s.r1)
    await s.cluster.time.runFor(2 * BRIEF_WINDOW_MS)
    await s.reunite()
    expect(await s.shows(s.r0, { r: 'all' })).toBeNull()
  })

  test('a create that only anti-entropy has spread does not come back after its delete', async () => {
    const s = await begin()
    holdWrites(s.r0, [s.r1, s.r2])
    void s.beginPut(s.r0, 'once', { ...CREATE, timeoutMs: 300 })
    await s.until(() => s.records(s.r1) === 1 && s.records(s.r2) === 1)
    await s.kill(s.r0)
    await s.delete(s.r1)
    expect(await s.put(s.r1, 'once', { ...CREATE, ...asRetry(s) })).toMatchObject({ type: 'retry-too-old' })
    expect(await s.shows(s.r1)).toBeNull()
  })

  test('with a W of 1, the retry of a create does not bring back a deleted key', async () => {
    const s = await begin()
    await s.write(s.r0, 'once', { ...CREATE, w: 1 })
    await s.cluster.time.runFor(200)
    await s.delete(s.r1)
    await s.write(s.r1, 'once', { ...CREATE, w: 1, ...asRetry(s) })
    expect(await s.shows(s.r0, { r: 'all' })).toBeNull()
  })

  test.for(['an ETag', 'any value'])('the retry of a delete of %s succeeds, and spares a later value', async (kind) => {
    const s = await begin()
    await s.write(s.r0, 'first')
    const precondition = kind === 'an ETag' ? await unchanged(s, s.r0) : ({ type: 'match', etags: '*' } as const)
    const options = { bucket: BUCKET, key: KEY, timeoutMs: 4000, precondition, idempotencyKey: keyOf(1) }
    await s.cluster.time.runToCompletion(nodeOf(s.r0).coordinator.delete(options))
    await s.write(s.r1, 'later', { context: 'latest' })
    const retry = nodeOf(s.r2).coordinator.delete({ ...options, ...asRetry(s) })
    expect(await s.cluster.time.runToCompletion(retry)).toMatchObject({ type: 'deleted', receipt: { superseded: 1 } })
    expect(await s.shows(s.r1)).toEqual(['later'])
  })

  test("a user's own key is still remembered after hours and a restart", async () => {
    const s = await begin()
    const create = { precondition: ABSENT, idempotencyKey: 'own' }
    await s.write(s.r0, 'once', create)
    await s.delete(s.r1)
    await s.stepClocks(20 * 3_600_000)
    await s.cluster.time.runFor(30_000)
    await s.kill(s.r0, s.r1, s.r2)
    await s.restart(s.r0, s.r1, s.r2)
    await s.put(s.r0, 'once', create)
    expect(await s.shows(s.r0, { r: 'all' })).toBeNull()
  })
})

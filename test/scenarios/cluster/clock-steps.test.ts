// G15 and G16: wall clocks step, on one node or on all, and nothing acknowledged is lost.

import { describe, expect, test } from 'vitest'
import { EMPTY_CONTEXT } from '../../../src/core/causality/context-token.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { Story, type StoryOptions } from './story.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
const LWW = { nodes: 3, bucket: { conflict: 'lww' } } as const

/** A cluster whose key was written while all clocks were ahead. The clocks are right again. */
async function writtenAhead(options: StoryOptions, byMs = HOUR_MS) {
  const story = await Story.begin(options)
  await story.stepClocks(byMs)
  const context = await story.write(story.r0, 'early')
  await story.stepClocks(-byMs)
  return { story, context, r0: story.r0, r1: story.r1, r2: story.r2 }
}

describe.for([2000, HOUR_MS, 30 * YEAR_MS])('after all clocks were %d ms ahead', (byMs) => {
  test('each later lww write is strict and is what reads return', async () => {
    const { story, r0, r1, r2 } = await writtenAhead(LWW, byMs)
    for (const [i, host] of [r1, r2, r0, r1].entries()) {
      expect(await story.put(host, `later-${i}`)).toMatchObject({ created: false, receipt: { guarantee: 'strict' } })
      expect(await story.shows(r0, { r: 'all' })).toEqual([`later-${i}`])
    }
    expect((await story.delete(r1)).type).toBe('deleted')
    expect(await story.shows(r2)).toBeNull()
    await story.cluster.time.runFor(20_000)
    expect(await story.put(r2, 'again')).toMatchObject({ created: true })
    await story.cluster.time.runFor(20_000)
    expect(await story.shows(r0, { r: 'all' })).toEqual(['again'])
  })

  test('a key with siblings takes a PUT with a context and a DELETE', async () => {
    const { story, context, r0, r1, r2 } = await writtenAhead({ nodes: 3 }, byMs)
    await story.write(r1, 'second', { context })
    await story.write(r2, 'third', { context: 'latest' })
    expect(await story.shows(r0)).toEqual(['third'])
    expect((await story.delete(r1)).type).toBe('deleted')
    expect(await story.shows(r0, { r: 'all' })).toBeNull()
  })

  test('a TTL counts from the clock', async () => {
    const { story, r1, r2 } = await writtenAhead(LWW, byMs)
    await story.write(r1, 'brief', { ttlMs: 1000 })
    expect(await story.shows(r2)).toEqual(['brief'])
    await story.cluster.time.runFor(1500)
    expect(await story.shows(r2)).toBeNull()
  })

  test('a retry with an idempotency key is still the same write', async () => {
    const { story, r0, r1, r2 } = await writtenAhead(LWW, byMs)
    await story.write(r1, 'once', { idempotencyKey: 'order-1' })
    await story.write(r2, 'newer')
    await story.write(r0, 'once', { idempotencyKey: 'order-1' })
    expect(await story.shows(r1)).toEqual(['newer'])
  })
})

test('a node notices at once that its clock has stepped, and serves again when it is corrected', async () => {
  const story = await Story.begin(LWW)
  const { r0, r1, cluster } = story
  await cluster.time.runFor(1000)
  r0.process?.clock.jump(HOUR_MS)
  expect((await story.put(r0, 'ahead')).type).toBe('not-serving')
  await story.write(r1, 'meanwhile', { w: 'all' })
  await cluster.time.runFor(2000)
  r0.process?.clock.jump(-HOUR_MS)
  await story.write(r0, 'corrected', { ttlMs: 60_000 })
  expect(await story.shows(r0)).toEqual(['corrected'])
  await cluster.time.runFor(61_000)
  expect(await story.shows(r1)).toBeNull()
})

test('a write follows a future timestamp that one of its replicas missed', async () => {
  const story = await Story.begin({ ...LWW, healing: { handoff: false, antiEntropy: false, readRepair: false } })
  const { r0, r1, r2 } = story
  await story.kill(r2)
  await story.stepClocks(HOUR_MS)
  await story.write(r0, 'early')
  await story.stepClocks(-HOUR_MS)
  await story.restart(r2)
  await story.kill(r0)
  expect((await story.put(r2, 'later')).receipt.guarantee).toBe('strict')
  await story.restart(r0)
  expect(await story.shows(r1, { r: 'all' })).toEqual(['later'])
})

test.for(['siblings', 'lww'] as const)(
  'in %s, a context of a purged version works after a step back',
  async (conflict) => {
    const story = await Story.begin({ nodes: 3, bucket: { conflict } })
    const { r0, r1, r2, cluster } = story
    const context = await story.write(r0, 'old')
    await story.delete(r0)
    await story.until(() => cluster.hosts.every((host) => story.records(host) === 0))
    await story.stepClocks(-HOUR_MS)
    await story.write(r1, 'new', { context })
    expect(await story.shows(r2)).toEqual(['new'])
  },
)

test('a forged context does not move the timestamps of a key into the future', async () => {
  const story = await Story.begin(LWW)
  const stamp = hybridFromMs(story.r0.process!.clock.now() + YEAR_MS)
  const context = await story.write(story.r0, 'value', { context: { ...EMPTY_CONTEXT, stamp } })
  expect(context.stamp).toBeLessThan(stamp - hybridFromMs(YEAR_MS - 1000))
})

test('a write survives a tombstone with a later timestamp that only some replicas have purged', async () => {
  const story = await Story.begin({ ...LWW, timings: { antiEntropyIntervalMs: 3000, collectionIntervalMs: 100 } })
  const { r0, r1, r2, cluster } = story
  await story.write(r0, 'old', { w: 'all' })
  await story.delete(r0)
  await cluster.time.runFor(50)
  for (const { node } of [r0, r1]) await cluster.time.settle(node!.repairNow())
  await story.kill(r2)
  await story.until(() => story.records(r0) + story.records(r1) === 0)
  await story.stepClocks(-HOUR_MS)
  expect((await story.put(r0, 'new')).receipt.guarantee).toBe('strict')
  await story.restart(r2)
  await cluster.time.runFor(30_000)
  for (const host of cluster.hosts) expect(await story.shows(host, { r: 'all' })).toEqual(['new'])
})

test('values survive a short step forward that would have expired them', async () => {
  const story = await Story.begin({ nodes: 3 })
  await story.write(story.r0, 'session', { ttlMs: 600_000 })
  await story.cluster.time.runFor(5000)
  story.cluster.stepAllClocks(HOUR_MS)
  await story.cluster.time.runFor(8000)
  await story.stepClocks(-HOUR_MS)
  expect(await story.shows(story.r1)).toEqual(['session'])
})

describe.for(['siblings', 'lww'] as const)('an expiry in %s', (conflict) => {
  const noPurge = { nodes: 3, bucket: { conflict }, timings: { collectionIntervalMs: HOUR_MS } }

  test.for(['get', 'delete', 'if-match'] as const)(
    'that a strict %s reported survives a step back and a restart',
    async (by) => {
      const story = await Story.begin(noPurge)
      const { r0, r1, r2, cluster } = story
      await story.write(r0, 'code', { ttlMs: 2000, w: 'all' })
      await cluster.time.runFor(2500)
      const report = {
        get: () => story.get(r1),
        delete: () => story.delete(r1),
        'if-match': () => story.put(r1, 'next', { precondition: { type: 'match', etags: '*' } }),
      }
      expect((await report[by]()).receipt.guarantee).toBe('strict')
      await story.kill(r0, r1, r2)
      cluster.stepAllClocks(-HOUR_MS)
      await story.restart(r0, r1, r2)
      for (const host of cluster.hosts) expect(await story.shows(host)).toBeNull()
    },
  )

  test('is recorded once for concurrent reads through one node', async () => {
    const story = await Story.begin(noPurge)
    const { r0, cluster } = story
    await story.write(r0, 'code', { ttlMs: 100, w: 'all' })
    await cluster.time.runFor(500)
    const read = () => r0.node!.coordinator.get({ bucket: 'kitchen', key: 'kettle', timeoutMs: 1000 })
    const outcomes = await cluster.time.settle(Promise.all(Array.from({ length: 50 }, read)))
    expect(new Set(outcomes.map(({ type, receipt }) => `${type} ${receipt.guarantee}`))).toEqual(
      new Set(['not-found strict']),
    )
    expect(new Set(outcomes.map((outcome) => 'context' in outcome && String(outcome.context?.seen))).size).toBe(1)
  })
})

test('recording an expiry keeps the live siblings', async () => {
  const story = await Story.begin({ nodes: 3, timings: { collectionIntervalMs: HOUR_MS } })
  await story.write(story.r0, 'brief', { ttlMs: 100 })
  await story.write(story.r1, 'lasting')
  await story.cluster.time.runFor(500)
  expect(await story.shows(story.r2)).toEqual(['lasting'])
  await story.stepClocks(-HOUR_MS)
  expect(await story.shows(story.r0, { r: 'all' })).toEqual(['lasting'])
})

// A bucket's settings change while a node is unaware of it. That node's requests must still meet the new settings.

import { expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { BucketOutcome } from '../../../../../src/server/node/api.ts'
import { nodeOf, Scenario } from '../scenario.ts'

test('a write through a node with outdated settings must meet the new W', async () => {
  const scenario = await Scenario.begin({ bucket: { sloppy: false, r: 'all', w: 'one' } })
  const { r0, r1, r2, f, cluster } = scenario
  await scenario.cutOff(f)
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { r: 'quorum', w: 'quorum' }))
  await scenario.kill(r1, r2)
  cluster.network.healAll()
  const outcome = await scenario.put(f, 'v', { timeoutMs: 2000 })
  // Two primary replicas are dead, so a write quorum is impossible. If the write is reported as strict anyway, strict
  // reads must find it.
  const isStrict = outcome.type === 'stored' && outcome.receipt.guarantee === 'strict'
  await scenario.kill(r0, f)
  await scenario.restartAlone(r1)
  await scenario.restartAlone(r2)
  const got = await scenario.get(r1, { timeoutMs: 2000 })
  expect([isStrict, got.type, got.receipt.guarantee]).not.toEqual([true, 'not-found', 'strict'])
})

// The settings do not change here. A wiped node must not serve until it has received them.
test('a node that has just been wiped applies the W and TTL of a bucket', async () => {
  const scenario = await Scenario.begin({ bucket: { sloppy: false, w: 'all', ttlSeconds: 1 } })
  const { r2, r0, f, cluster } = scenario
  await scenario.kill(f)
  f.disk.wipe()
  // With this delay, bucket settings arrive noticeably later than the member table.
  for (const host of cluster.hosts) {
    if (host === f) continue
    cluster.network.setDelay(f.name, host.name, 150)
    cluster.network.setDelay(host.name, f.name, 150)
  }
  cluster.start(f)
  await scenario.until(() => f.serving)
  cluster.crash(r2, 'reset', true)
  const outcome = await scenario.put(f, 'v')
  const { required } = outcome.receipt
  await cluster.time.runFor(20_000)
  await scenario.restart(r2)
  const shown = await scenario.shows(r0, { r: 3 })
  // One primary replica is dead, so W = all fails. The copies that were stored have expired.
  expect({ type: outcome.type, required, shown }).toEqual({ type: 'quorum-not-met', required: 3, shown: null })
})

// Each node reserves the bucket for its own proposal first, and the two must not refuse each other.
test('when two nodes configure one bucket at once, equal settings both succeed and of different ones exactly one does', async () => {
  const { r0, r1, cluster } = await Scenario.begin()
  const both = (bucket: string, ...changes: readonly Partial<BucketSettings>[]): Promise<BucketOutcome[]> =>
    cluster.time.runToCompletion(
      Promise.all([r0, r1].map((host, i) => nodeOf(host).putBucket(bucket, changes[i] as Partial<BucketSettings>))),
    )
  const alike = await both('carts', { conflict: 'lww' }, { conflict: 'lww' })
  expect(alike.map(({ type }) => type)).toEqual(['ok', 'ok'])
  const unlike = await both('sessions', { conflict: 'lww' }, { n: 2 })
  expect(unlike.map(({ type }) => type).sort()).toEqual(['bucket-fixed', 'ok'])
})

test('changes on both sides of a partition all survive, and the later change of one setting wins', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', ttlSeconds: 86_400 } })
  const { r0, r2, cluster } = scenario
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('new', { sloppy: false }))
  await scenario.cutOff(r2)
  for (const [host, changes] of [
    [r2, { r: 'one', w: 'all' }],
    [r2, { ttlJitter: 0.9 }],
    [r2, { ordered: true }],
    [r0, { ttlSeconds: null, ttlJitter: 0.2, w: 'quorum' }],
  ] as const) {
    for (const bucket of ['kitchen', 'new'])
      expect((await cluster.time.runToCompletion(nodeOf(host).putBucket(bucket, changes, () => true))).type).toBe('ok')
    await cluster.time.runFor(10)
  }
  await scenario.kill(r2)
  await scenario.restart(r2)
  await scenario.until(() => new Set(cluster.hosts.map(({ node }) => node!.components!.buckets.digest)).size === 1)
  for (const bucket of ['kitchen', 'new'])
    expect(nodeOf(r2).getBucket(bucket).settings).toMatchObject({
      r: 'one',
      w: 'quorum',
      ordered: true,
      ttlSeconds: null,
      ttlJitter: 0.2,
    })
  await scenario.write(r2, 'v', { w: 'all' })
})

const isMissing = ({ configured }: { configured: boolean }) => !configured

test('a node that is cut off creates no bucket in the default mode', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r2, cluster } = scenario
  await scenario.write(r0, 'kept')
  await scenario.cutOff(r2)
  for (const precondition of [isMissing, undefined]) {
    const outcome = nodeOf(r2).putBucket('kitchen', { w: 'one', r: 'all' }, precondition)
    expect(await cluster.time.runToCompletion(outcome)).toMatchObject({ type: 'no-cover' })
  }
  expect(nodeOf(r2).getBucket('kitchen').configured).toBe(false)
  const created = nodeOf(r0).putBucket('kitchen', { ttlJitter: 0.5 }, isMissing)
  expect((await cluster.time.runToCompletion(created)).type).toBe('ok')
  await scenario.reunite()
  await scenario.until(() => nodeOf(r2).getBucket('kitchen').configured)
  expect(await scenario.shows(r2, { r: 'all' })).toEqual(['kept'])
})

test('one of two simultaneous creations in different modes fails', async () => {
  for (let apartMs = 0; apartMs < 3; apartMs += 0.25) {
    const scenario = await Scenario.begin({ nodes: 3 })
    const { r0, r2, cluster } = scenario
    const first = nodeOf(r2).putBucket('kitchen', { ttlJitter: 0.5 }, isMissing)
    await cluster.time.runFor(apartMs)
    const second = nodeOf(r0).putBucket('kitchen', { conflict: 'lww' }, isMissing)
    const outcomes = await cluster.time.runToCompletion(Promise.all([first, second]))
    expect(outcomes.map(({ type }) => type).sort()).toEqual(['ok', 'precondition-failed'])
  }
})

test('after w is lowered on a node that is cut off, its writes are strict only once the others know', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
  const { r0, r2, cluster } = scenario
  const guaranteeAt = async (host: typeof r0) => (await scenario.put(host, 'paid')).receipt.guarantee
  await scenario.cutOff(r2)
  expect((await cluster.time.runToCompletion(nodeOf(r2).putBucket('kitchen', { w: 'one', r: 'all' }))).type).toBe('ok')
  expect(await guaranteeAt(r2)).toBe('eventual')
  await scenario.kill(r2)
  await scenario.restartAlone(r2)
  expect(await guaranteeAt(r2)).toBe('eventual')
  await scenario.reunite()
  await cluster.time.runFor(2000)
  expect([await guaranteeAt(r2), await guaranteeAt(r0)]).toEqual(['strict', 'strict'])
})

test('in a healthy cluster, a lower w gives strict writes through every node at once', async () => {
  const scenario = await Scenario.begin({ bucket: { conflict: 'lww' } })
  const { r0, cluster } = scenario
  await cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { w: 'one', r: 'all' }))
  const writes = await cluster.time.runToCompletion(
    Promise.all(cluster.hosts.map((host) => scenario.beginPut(host, 'paid', {}, host.name))),
  )
  expect(new Set(writes.map(({ receipt }) => receipt.guarantee))).toEqual(new Set(['strict']))
})

test('wherever a cut interrupts a creation in the default mode, at most one of two succeeds', async () => {
  const firstOutcomes = new Set<string>()
  for (let cutAfterMs = 0; cutAfterMs < 8; cutAfterMs += 0.4) {
    const scenario = await Scenario.begin({ nodes: 3 })
    const { r0, r2, cluster } = scenario
    const first = nodeOf(r2).putBucket('kitchen', { w: 'one', r: 'all' }, isMissing)
    await cluster.time.runFor(cutAfterMs)
    await scenario.cutOff(r2)
    const second = nodeOf(r0).putBucket('kitchen', { conflict: 'lww' }, isMissing)
    const outcomes = await cluster.time.runToCompletion(Promise.all([first, second]))
    expect(outcomes.filter(({ type }) => type === 'ok').length).toBeLessThan(2)
    firstOutcomes.add(outcomes[0].type)
    const write = await scenario.put(r2, 'paid')
    await scenario.reunite()
    await scenario.until(() => new Set(cluster.hosts.map(({ node }) => node!.components!.buckets.digest)).size === 1)
    if (write.type === 'stored' && write.receipt.guarantee === 'strict')
      expect(await scenario.shows(r0)).toEqual(['paid'])
  }
  expect([...firstOutcomes]).toEqual(expect.arrayContaining(['ok', 'no-cover']))
})

test('of two changes under one precondition exactly one takes effect, also with a member down', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })
  const { r0, r1, r2, cluster } = scenario
  await scenario.kill(r2)
  const isUnchanged = ({ settings }: { settings: BucketSettings }) => !settings.ordered && settings.sloppy
  const outcomes = await cluster.time.runToCompletion(
    Promise.all([
      nodeOf(r0).putBucket('kitchen', { ordered: true }, isUnchanged),
      nodeOf(r1).putBucket('kitchen', { sloppy: false }, isUnchanged),
    ]),
  )
  expect(outcomes.map(({ type }) => type).sort()).toEqual(['ok', 'precondition-failed'])
  const hasFirstWon = outcomes[0].type === 'ok'
  expect(nodeOf(r1).getBucket('kitchen').settings).toMatchObject({ ordered: hasFirstWon, sloppy: hasFirstWon })
})

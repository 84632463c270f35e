// Leases on whole nodes in virtual time: who gets one, who waits, and what a lease write may overwrite.

import { expect, test } from 'vitest'
import { LeaseTable, LEASES_MAX } from '../../../../../src/extensions/cache/lease-table.ts'
import { AWAITED_KEYS_MAX, LeaseWaiters, WAITERS_MAX } from '../../../../../src/extensions/cache/lease-waiters.ts'
import type { LeaseReadOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Lease } from '../../../../../src/core/causality/lease-token.ts'
import { type BucketSettings, PRESETS } from '../../../../../src/core/membership/bucket-settings.ts'
import { invariant } from '../../../../../src/errors.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../../../src/simulator/machines/virtual-clock.ts'
import { KEY, nodeOf, Scenario } from '../scenario.ts'

const NAME = { bucket: 'kitchen', key: KEY, timeoutMs: 5000 }
const NEVER = new AbortController().signal

function begin(settings: Partial<BucketSettings> = {}): Promise<Scenario> {
  return Scenario.begin({ bucket: { ...PRESETS.cache, ...settings } })
}

function pass(s: Scenario, ms: number): Promise<void> {
  return s.cluster.time.runToCompletion(wait(s.cluster.time, ms))
}

type Answer = Extract<LeaseReadOutcome, { readonly lease: object }>

async function attempt(host: Host, leaseMs: number | null = 2000, timeoutMs = 5000): Promise<Answer> {
  const outcome = await nodeOf(host).coordinator.leaseRead({ ...NAME, leaseMs, timeoutMs })
  invariant('lease' in outcome, `the lease read succeeds: ${JSON.stringify(outcome)}`)
  return outcome
}

async function readAndWait(host: Host): Promise<Answer> {
  for (let timeoutMs = 20_000; ;) {
    const answer = await attempt(host, 2000, timeoutMs)
    timeoutMs = (await answer.lease.wait?.(NEVER)) ?? 0
    if (timeoutMs === 0) return answer
  }
}

function read(s: Scenario, host: Host, leaseMs?: number | null): Promise<Answer> {
  return s.cluster.time.runToCompletion(attempt(host, leaseMs))
}

async function acquire(s: Scenario, host: Host): Promise<Lease> {
  const { granted } = (await read(s, host)).lease
  invariant(granted !== undefined, 'the read gets the lease')
  return granted
}

function textOf(answer: Answer): string | null {
  return answer.type === 'found' ? Buffer.from(answer.versions[0]?.content?.bytes ?? []).toString() : null
}

/** 100 clients through all nodes. Holder number `i` takes a second and writes its result if `writes(i)`. */
async function stampede(s: Scenario, writes: (holder: number) => boolean = () => true) {
  const { hosts, time } = s.cluster
  const grantedAt: number[] = []
  const client = async (host: Host): Promise<string | null> => {
    const answer = await readAndWait(host)
    const lease = answer.lease.granted
    if (!lease) return textOf(answer)
    if (!writes(grantedAt.push(time.now))) return 'died'
    await wait(time, 1000)
    expect(await s.beginPut(host, 'computed', { lease, ttlMs: 60_000 })).toMatchObject({ type: 'stored' })
    return 'computed'
  }
  const clients = Array.from({ length: 100 }, (_, i) => client(hosts[i % hosts.length] as Host))
  return { values: await time.runToCompletion(Promise.all(clients)), grantedAt }
}

test('one of 100 clients computes, and another takes over only after a dead holder’s lease', async () => {
  const s = await begin()
  const first = await stampede(s)
  expect([first.grantedAt.length, new Set(first.values)]).toEqual([1, new Set(['computed'])])
  await s.delete(s.f)
  const { values, grantedAt } = await stampede(s, (holder) => holder > 1)
  expect(values.filter((value) => value !== 'computed')).toEqual(['died'])
  const [died = 0, tookOver = 0, ...others] = grantedAt
  expect(others).toEqual([])
  expect(tookOver - died).toBeGreaterThanOrEqual(2000)
  expect(tookOver - died).toBeLessThan(2300)
})

test('a lease owner is passed over after half a second of silence, and knows of the lease when it wakes', async () => {
  const s = await Scenario.begin({ bucket: PRESETS.cache, timings: { heartbeatMs: 500, failureTimeoutMs: 5000 } })
  const { time } = s.cluster
  s.r0.process!.pause(1500)
  const pausedAt = time.now
  const lease = await acquire(s, s.r1)
  expect(time.now - pausedAt).toBeGreaterThanOrEqual(500)
  expect((await read(s, s.r2)).lease.granted).toBeUndefined()
  expect(time.now - pausedAt).toBeLessThan(1000)
  await pass(s, 1000)
  expect((await read(s, s.r0)).lease.granted).toBeUndefined()
  expect(await s.put(s.r1, 'computed', { lease })).toMatchObject({ type: 'stored' })
})

test('a lease that was granted through a frozen node does not hold up the next caller', async () => {
  const s = await begin()
  expect((await read(s, s.f, 10_000)).lease.granted).toBeDefined()
  await pass(s, 50)
  s.f.process!.pause(20_000)
  const pausedAt = s.cluster.time.now
  expect((await s.cluster.time.runToCompletion(readAndWait(s.r1))).lease.granted).toBeDefined()
  expect(s.cluster.time.now - pausedAt).toBeLessThan(1000)
})

test.each(['put', 'delete'] as const)('a %s during the computation voids the lease at once', async (kind) => {
  const s = await begin()
  const lease = await acquire(s, s.f)
  await pass(s, 50)
  await (kind === 'put' ? s.write(s.last, 'newer') : s.delete(s.last))
  await pass(s, 50)
  const next = await read(s, s.r1)
  expect([textOf(next), next.lease.granted !== undefined]).toEqual(kind === 'put' ? ['newer', false] : [null, true])
  expect(await s.put(s.f, 'outdated', { lease })).toMatchObject({ type: 'lease-lost' })
  expect(await s.shows(s.r2, { r: 'all' })).toEqual(kind === 'put' ? ['newer'] : null)
})

test('a DELETE is safe from the lease write although the clocks stepped back and the lease owner died', async () => {
  const s = await begin()
  const lease = await acquire(s, s.f)
  await s.stepClocks(-60_000)
  await s.delete(s.last)
  await s.kill(s.r0)
  expect(await s.put(s.f, 'outdated', { lease })).toMatchObject({ type: 'lease-lost' })
})

test('each side of a partition has a holder, and a DELETE on one side beats the other’s later lease write', async () => {
  const s = await begin({ w: 1 })
  await s.cutOff(s.r0)
  const lease = await acquire(s, s.r0)
  await acquire(s, s.r1)
  await s.delete(s.r1)
  await pass(s, 1000)
  expect(await s.put(s.r0, 'outdated', { lease })).toMatchObject({ type: 'stored', receipt: { guarantee: 'eventual' } })
  await s.reunite()
  await s.untilNoHints()
  for (const host of s.cluster.hosts) expect(await s.shows(host)).toBeNull()
})

test('a lease write fails once a later DELETE is evicted, and succeeds while older keys are', async () => {
  const s = await begin({ maxBytes: 20_000 })
  let keys = 0
  const churn = async (count: number): Promise<void> => {
    for (const end = keys + count; keys < end; keys++) await s.write(s.r0, 'x'.repeat(200), {}, `other-${keys}`)
  }
  const voided = await acquire(s, s.f)
  await s.delete(s.f)
  await churn(250)
  expect(await s.get(s.f, { r: 'all' })).toMatchObject({ type: 'not-found', context: null })
  expect(await s.put(s.f, 'outdated', { lease: voided })).toMatchObject({ type: 'lease-lost' })

  await pass(s, 3000)
  const lease = await acquire(s, s.f)
  await churn(20)
  expect(await s.put(s.f, 'computed', { lease })).toMatchObject({ type: 'stored' })
  expect(await s.shows(s.f, { r: 'all' })).toEqual(['computed'])
})

test('a slow lease write succeeds while other keys with a short TTL come and go', async () => {
  const s = await begin()
  const churn = async (): Promise<void> => {
    for (let i = 0; i < 40; i++) await s.write(s.r0, 'x', { ttlMs: 1, w: 'all' }, `other-${i}`)
    await s.until(() => s.cluster.hosts.every((host) => s.records(host) <= 1))
  }
  await churn()
  const { granted: lease } = (await read(s, s.f, 30_000)).lease
  await churn()
  expect((await read(s, s.r1)).lease.granted).toBeUndefined()
  expect(await s.put(s.f, 'computed', { lease })).toMatchObject({ type: 'stored', created: true })
})

test.each([1, 'quorum'] as const)('within the stale window nobody waits, at r=%s', async (r) => {
  const s = await begin({ r, staleWhileRevalidateSeconds: 10 })
  await s.write(s.f, 'old', { ttlMs: 100 })
  await pass(s, 1000)
  expect(await s.shows(s.f)).toBeNull()
  const { hosts, time } = s.cluster
  const answers = await time.runToCompletion(Promise.all([...hosts, ...hosts].map((host) => attempt(host))))
  expect(answers.filter((one) => textOf(one) !== 'old' || !one.lease.isStale || one.lease.wait)).toEqual([])
  expect(answers.filter(({ lease }) => lease.granted)).toHaveLength(1)
  await pass(s, 10_000)
  expect(await read(s, s.f)).toMatchObject({ type: 'not-found', lease: { granted: {} } })
})

test('early refresh begins near the expiry, and survives a strict read that records the expiry', async () => {
  const s = await begin({ r: 'quorum' })
  const lease = await acquire(s, s.f)
  await pass(s, 1000)
  await s.put(s.f, 'first', { lease, ttlMs: 10_000 })
  const writtenAt = s.cluster.time.now
  let answer = await read(s, s.r1)
  for (; !answer.lease.granted; answer = await read(s, s.r1)) await pass(s, 50)
  expect([textOf(answer), answer.lease.isStale]).toEqual(['first', undefined])
  expect(s.cluster.time.now - writtenAt).toBeGreaterThan(4900)
  await pass(s, 6000)
  expect(await s.shows(s.f)).toBeNull()
  expect(await s.put(s.f, 'second', { lease: answer.lease.granted })).toMatchObject({ type: 'stored' })
})

test('a negative entry lasts for its TTL, or until the key is deleted', async () => {
  const s = await begin({ negativeTtlSeconds: 3 })
  const refresh = async (): Promise<void> => {
    const lease = await acquire(s, s.f)
    await s.cluster.time.runToCompletion(nodeOf(s.f).coordinator.delete({ ...NAME, lease, w: 'all' }))
    for (const host of s.cluster.hosts) expect((await read(s, host)).lease).toEqual({ isNegative: true })
  }
  await refresh()
  await pass(s, 3600)
  await refresh()
  await s.delete(s.r0)
  await acquire(s, s.r0)
})

test('a caller that may not write gets no lease, and waits only for a holder', async () => {
  const s = await begin()
  expect((await read(s, s.f, null)).lease).toEqual({})
  await acquire(s, s.last)
  expect(Object.keys((await read(s, s.f, null)).lease)).toEqual(['wait'])
})

test('a lease of a deleted bucket does not write to its successor', async () => {
  const s = await begin()
  const lease = await acquire(s, s.f)
  await s.cluster.time.runToCompletion(nodeOf(s.f).deleteBucket(NAME.bucket))
  await s.cluster.time.runToCompletion(nodeOf(s.f).putBucket(NAME.bucket, PRESETS.cache))
  expect(await s.put(s.f, 'outdated', { lease })).toMatchObject({ type: 'lease-lost' })
  expect(await s.put(s.f, 'new', { lease: await acquire(s, s.f) })).toMatchObject({ type: 'stored' })
})

test('a full table forgets its oldest lease', () => {
  const table = new LeaseTable({ monotonic: () => 0, latestTimestamp: () => 0, isAway: () => false })
  const isTaken = (key: number, action: 'hold' | 'check'): boolean =>
    table.handle({
      bucket: 'b',
      key: `${key}`,
      partition: 0,
      action,
      id: Number(action === 'hold'),
      leaseMs: 9,
      writeTimestamp: 1,
    })
  for (let key = 0; key <= LEASES_MAX; key++) isTaken(key, 'hold')
  expect([0, 1, LEASES_MAX].map((key) => isTaken(key, 'check'))).toEqual([false, true, true])
})

test('waiters and awaited keys are limited', () => {
  const clock = { now: () => 0, monotonic: () => 0, after: () => ({ cancel: () => {} }) }
  const waiters = new LeaseWaiters({ clock, isReady: () => true })
  const waits = (key: number): boolean =>
    waiters.wait(`${key}`, () => Promise.resolve(true), 1, new AbortController().signal) !== null
  for (let key = 0; key < AWAITED_KEYS_MAX; key++) waits(key)
  expect(waits(AWAITED_KEYS_MAX)).toBe(false)
  while (waits(0));
  expect(waiters.count).toBe(WAITERS_MAX)
})

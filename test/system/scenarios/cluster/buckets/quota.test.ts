// How closely a quota holds in a cluster of six, with faults, and what it costs while nobody writes.

import { expect, test } from 'vitest'
import { ALL_BUCKETS, NO_BUCKET } from '../../../../../src/core/findings.ts'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, nodeOf, Scenario } from '../scenario.ts'

const QUOTA = 1_000_000
const HUGE = 'h'.repeat(140_000)

const begin = (bucket: Partial<BucketSettings> = {}): Promise<Scenario> =>
  Scenario.begin({ nodes: 6, partitions: 32, bucket: { conflict: 'lww', quotaBytes: QUOTA, ...bucket } })
const sizeOf = async (s: Scenario, through: Host): Promise<number | null> =>
  (await s.cluster.time.runToCompletion(nodeOf(through).status.bucketSize(BUCKET))).bytes
const reportOf = (s: Scenario) => s.cluster.time.runToCompletion(nodeOf(s.r0).status.bucketSize(BUCKET))
const tryNewKey = async (s: Scenario, through: Host): Promise<string> => (await s.put(through, 'v', {}, 'new')).type
const messagesOf = ({ cluster }: Scenario): number =>
  cluster.serving.reduce(
    (sum, { node }) => sum + (node?.components?.links.counters.sent.get('request.shares')?.frames ?? 0),
    0,
  )

/** Writes a few huge values among small ones until a write is refused, and returns the size of those that were stored. */
async function fill(s: Scenario, hosts: readonly Host[], ttlMs: number | null = null): Promise<number> {
  for (let at = 0, bytes = 0; ; at++) {
    const [key, text] = [`k${at}`, at % 10 === 0 ? HUGE : 's'.repeat(100)]
    const outcome = await s.put(hosts[at % hosts.length]!, text, { ttlMs }, key)
    if (outcome.type === 'stored') bytes += key.length + text.length
    else {
      expect(outcome.type).toBe('bucket-full')
      expect(await s.shows(hosts[0]!, {}, key)).toBeNull()
      await s.cluster.time.runFor(1500)
      return bytes
    }
  }
}

test.for([{ n: 1 }, { n: 3 }, { conflict: 'atomic' }, { conflict: 'siblings' }] as const)(
  'every member finds the exact size, and writes resume after deletes: %j',
  async (settings) => {
    const s = await begin(settings)
    const bytes = await fill(s, s.cluster.hosts)
    expect(bytes).toBeGreaterThanOrEqual(QUOTA)
    expect(bytes).toBeLessThan(1.2 * QUOTA)
    for (const host of s.cluster.hosts)
      expect([await sizeOf(s, host), await tryNewKey(s, host)]).toEqual([bytes, 'bucket-full'])
    for (const key of ['k0', 'k10']) await s.delete(s.r0, key)
    await s.cluster.time.runFor(1500)
    expect(await tryNewKey(s, s.last)).toBe('stored')
  },
)

test('the size stays exact while a member is down, and that member gets its hints although the bucket is full', async () => {
  const s = await begin()
  await s.kill(s.r1)
  const bytes = await fill(s, s.cluster.serving)
  expect(bytes / QUOTA).toSatisfy((share: number) => share >= 1 && share < 1.2)
  expect(await sizeOf(s, s.r0)).toBe(bytes)
  await s.restart(s.r1)
  expect(await tryNewKey(s, s.r1)).toBe('bucket-full')
  await s.untilNoHints()
  await s.cluster.time.runFor(60_000)
  expect(await sizeOf(s, s.r1)).toBe(bytes)
})

test('a frozen member holds up only the first write, briefly, and that is still refused', async () => {
  const s = await begin()
  await fill(s, [s.r0])
  const keptBy = nodeOf(s.r0).status.place(BUCKET, 'new').preferenceList
  const frozen = s.cluster.hosts.find((host) => host !== s.last && !keptBy.includes(host.name))
  frozen?.process?.pause(10_000)
  const waitsMs: number[] = []
  for (let at = 0; at < 10; at++) {
    const startedAt = s.cluster.time.now
    expect(await tryNewKey(s, s.last)).toBe('bucket-full')
    waitsMs.push(s.cluster.time.now - startedAt)
    await s.cluster.time.runFor(200)
  }
  expect(waitsMs[0]).toBeLessThan(200)
  expect(Math.max(...waitsMs.slice(1))).toBeLessThan(50)
})

test('the size holds throughout a join', async () => {
  const s = await begin()
  const bytes = await fill(s, [s.r0])
  const joiner = s.cluster.add()
  s.cluster.start(joiner)
  await s.until(() => s.cluster.isChanging)
  while (s.cluster.isChanging) {
    expect(Math.abs(((await sizeOf(s, s.r0)) ?? 0) / bytes - 1)).toBeLessThan(0.2)
    await s.cluster.time.runFor(100)
  }
  expect([await sizeOf(s, joiner), await tryNewKey(s, joiner)]).toEqual([bytes, 'bucket-full'])
})

test('a coordinator with an old figure measures again before it decides', async () => {
  const s = await begin()
  await s.write(s.last, 'early')
  await fill(s, [s.r0])
  expect(await tryNewKey(s, s.last)).toBe('bucket-full')
  await s.cluster.time.runToCompletion(nodeOf(s.r0).clearBucket(BUCKET))
  expect(await tryNewKey(s, s.last)).toBe('stored')
})

test.for(['lww', 'atomic'] as const)('writes resume as soon as values have expired: %s', async (conflict) => {
  const s = await begin({ conflict })
  await fill(s, [s.r0], 30_000)
  await s.cluster.time.runFor(29_000)
  expect([await sizeOf(s, s.r0), await tryNewKey(s, s.r0)]).toEqual([0, 'stored'])
})

test('a burst through all members stays within a fifth, and overwrites never add up to a refusal', async () => {
  const s = await begin()
  const burst = (keyOf: (at: number) => string): Promise<string[]> => {
    const puts = Array.from({ length: 300 }, (_, at) =>
      s.beginPut(s.cluster.hosts[at % 6]!, 'x'.repeat(10_000), {}, keyOf(at)),
    )
    return s.cluster.time.runToCompletion(Promise.all(puts.map(async (put) => (await put).type)))
  }
  expect(new Set(await burst((at) => `k${at % 70}`))).toEqual(new Set(['stored']))
  expect(new Set(await burst((at) => `new${at}`))).toEqual(new Set(['stored', 'bucket-full']))
  expect(await sizeOf(s, s.r0)).toBeLessThan(1.2 * QUOTA)
})

test('one call with a thousand items stops within a fifth of the quota', async () => {
  const s = await begin()
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(10_000) }
  const items = Array.from({ length: 1000 }, (_, at) => ({ key: `k${at}`, content }))
  const options = { bucket: BUCKET, key: 'k0', content, timeoutMs: 5000 }
  const types: string[] = []
  const resolve = ({ type }: { readonly type: string }): void => void types.push(type)
  s.r0.node?.components?.coordinator.run([
    { method: 'put', options, items, resolve, reject: () => types.push('error') },
  ])
  await s.until(() => types.length === items.length)
  expect(new Set(types)).toEqual(new Set(['stored', 'bucket-full']))
  expect(await sizeOf(s, s.r0)).toBeLessThan(1.2 * QUOTA)
})

test('an idle full bucket costs no messages, and a report on all buckets one for each member', async () => {
  const s = await begin()
  await s.cluster.time.runToCompletion(nodeOf(s.r0).putBucket('empty', { quotaBytes: QUOTA }))
  await fill(s, [s.r0])
  const before = messagesOf(s)
  await s.cluster.time.runFor(60_000)
  expect(messagesOf(s)).toBe(before)
  const findingsFor = async (mayName: typeof ALL_BUCKETS) =>
    (await s.cluster.time.runToCompletion(nodeOf(s.last).status.pollCluster(mayName))).findings
  expect(await findingsFor(ALL_BUCKETS)).toMatchObject([
    { code: 'bucket-full', message: expect.stringContaining('"kitchen" has') as string },
  ])
  expect(messagesOf(s)).toBe(before + 5)
  expect(await findingsFor(NO_BUCKET)).toEqual([])
})

test('the counts follow random changes as a fresh scan does', async () => {
  const s = await Scenario.begin({ nodes: 1, bucket: { quotaBytes: 100 * QUOTA, values: 'disk' } })
  const random = s.cluster.random.fork('changes')
  for (let step = 0; step < 300; step++) {
    const key = `é${random.pick([1, 2, 3, 4, 5, 6, 7, 8])}`
    const options = random.pick([{}, { context: 'latest' }, { ttlMs: 700 }, { idempotencyKey: `i${step}` }] as const)
    if (random.next() < 0.2) await s.delete(s.r0, key)
    else await s.write(s.r0, 'x'.repeat(random.pick([0, 10, 5000, 70_000])), options, key)
    await s.cluster.time.runFor(100)
    if (step % 30 !== 29) continue
    await s.cluster.time.runFor(1000)
    const followed = await reportOf(s)
    s.r0.node?.components?.storage.memtable.countsOf(BUCKET).clear()
    expect(await reportOf(s)).toEqual(followed)
  }
})

test('deleted keys count towards the ceiling while the feed keeps them, but not while they only wait for a member', async () => {
  const s = await Scenario.begin({ nodes: 4, bucket: { conflict: 'lww', quotaBytes: QUOTA, changesSeconds: 30 } })
  await s.kill(s.r1)
  for (let at = 0; at < 10; at++) {
    await s.put(s.r0, 'job', {}, `${at}`.padEnd(500, '-'))
    await s.delete(s.r0, `${at}`.padEnd(500, '-'))
  }
  await s.cluster.time.runFor(45_000)
  const { bytes, heldBytes, deletedBytes } = await reportOf(s)
  expect([bytes, heldBytes]).toEqual([0, deletedBytes])
  expect(deletedBytes).toSatisfy((some: number) => some > 5000 && some < 7000)
  await s.cluster.time.runFor(70_000)
  expect(s.r0.node?.components?.storage.memtable.usageOf(BUCKET).keys).toBeGreaterThan(0)
  expect(await reportOf(s)).toMatchObject({ heldBytes: 0, deletedBytes: 0 })
})

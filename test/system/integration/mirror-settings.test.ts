// A standby follows its source's TTL and quota, so that it takes writes as the source did once it is promoted.

import { afterAll, afterEach, expect, test, vi } from 'vitest'
import { type BucketChanges, createClient } from '../../../src/clients/client/index.ts'
import { serve } from '../../clients/client/served-node.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { advisedCommand } from '../../tools/transfer/advice.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'

vi.setConfig({ testTimeout: 120_000 })
const POLL = { timeout: 100_000, interval: 20 }

async function side() {
  const { url, node } = await servedNode(afterAll)
  const db = createClient(url, { timeout: '60s', warnings: false })
  afterAll(() => db.close())
  return { url, node, db }
}

const [main, other] = [await side(), await side()]
afterEach(() => void vi.restoreAllMocks())

const FIRST = { ttlSeconds: 3600, quotaBytes: 20_000 }
const SILENT = { status: 0, stderr: '' }

const mirror = (bucket: string, flags = '--once', to = other.url) =>
  runCli(`mirror --from ${main.url} --to ${to} --bucket ${bucket} -q ${flags}`.split(' '))

function standbyOf(bucket: string): object {
  const { ttlSeconds, quotaBytes } = other.node.getBucket(bucket).settings
  return { ttlSeconds, quotaBytes }
}

async function mirrored(bucket: string, settings: BucketChanges = FIRST): Promise<void> {
  await main.db.createBucket(bucket, { conflict: 'lww', changesSeconds: 3600, ...settings })
  expect(await mirror(bucket)).toMatchObject(SILENT)
}

test('a promoted standby has the source’s last TTL and quota, and no other later setting', async () => {
  await mirrored('follows')
  for (const next of [
    { ttlSeconds: 60, quotaBytes: null },
    { ttlSeconds: null, quotaBytes: 5_000_000 },
  ]) {
    await main.db.createBucket('follows', { ...next, ordered: true })
    expect(await mirror('follows')).toMatchObject(SILENT)
    expect(standbyOf('follows')).toEqual(next)
  }
  expect(other.node.getBucket('follows').settings).toMatchObject({ standby: true, ordered: false })
})

test('a running mirror follows too, and gives the new TTL to no copy', async () => {
  await mirrored('running', {})
  const running = mirror('running', '--retry-for 60')
  await main.db.bucket('running').set('early', 1)
  await expect.poll(() => other.db.bucket('running').get('early'), POLL).toBe(1)
  await main.db.createBucket('running', FIRST)
  await expect.poll(() => standbyOf('running'), POLL).toEqual(FIRST)
  await main.db.bucket('running').set('lasting', 1, { ttl: null })
  await expect.poll(() => other.db.bucket('running').get('lasting'), POLL).toBe(1)
  const { headers } = await fetch(`${other.url}/v1/kv/running/lasting`, { method: 'HEAD' })
  expect(headers.get('quorate-expires')).toBeNull()

  // A deleted source has the default settings, which are no change to follow.
  await main.db.deleteBucket('running')
  expect(await running).toMatchObject({ status: 1 })
  expect(standbyOf('running')).toEqual(FIRST)
})

test('a value of the standby’s own stays, with one warning whose advice ends it', async () => {
  await mirrored('own')
  await other.db.createBucket('own', { quotaBytes: 50_000 })
  await main.db.createBucket('own', { ttlSeconds: 60, quotaBytes: null })
  const { status, stderr } = await mirror('own')
  expect([status, stderr.trim().split('\n')]).toEqual([0, [saying('keeps quotaBytes=50000')]])
  expect(standbyOf('own')).toEqual({ ttlSeconds: 60, quotaBytes: 50_000 })
  await runCli([...advisedCommand(stderr), '--url', other.url])
  expect(await mirror('own')).toMatchObject(SILENT)
})

test('a position without the source’s values changes nothing, warns, and follows from then on', async () => {
  await mirrored('unrecorded')
  const cursors = other.db.bucket<Record<string, unknown>>('quorate-mirror')
  for await (const { key, value } of cursors.entries({ prefix: 'unrecorded/' }))
    await cursors.set(key, { ...value, sourceSettings: undefined })
  await main.db.createBucket('unrecorded', { quotaBytes: 90_000 })
  expect(await mirror('unrecorded')).toMatchObject({ status: 0, stderr: saying('keeps quotaBytes=20000') })
  expect(standbyOf('unrecorded')).toEqual(FIRST)
  await main.db.createBucket('unrecorded', { ttlSeconds: 60 })
  expect(await mirror('unrecorded')).toMatchObject({ status: 0, stderr: saying('keeps quotaBytes=20000') })
  expect(standbyOf('unrecorded')).toEqual({ ...FIRST, ttlSeconds: 60 })
})

test('a token without admin copies all keys, and fails until the change is made', async () => {
  const to = `127.0.0.1:${(await serve('siblings', other.node)).port}`
  await mirrored('scoped')
  await main.db.createBucket('scoped', { ttlSeconds: null })
  for (const value of [1, 2]) {
    await main.db.bucket('scoped').set('k', value)
    const refused = await mirror('scoped', '--once --to-token write:*', to)
    expect(refused).toMatchObject({ status: 1, stderr: saying(/lacks the scope admin.*bucket scoped ttlSeconds=none/) })
    expect([await other.db.bucket('scoped').get('k'), standbyOf('scoped')]).toEqual([value, FIRST])
  }
  expect(await mirror('scoped', '--once --to-token admin', to)).toMatchObject(SILENT)
  expect(standbyOf('scoped')).toEqual({ ...FIRST, ttlSeconds: null })
})

test.for([
  ['an operator’s change', { quotaBytes: 50_000 }, { status: 0, stderr: saying('keeps quotaBytes=50000') }],
  ['a failover', { standby: false }, { status: 1, stderr: saying('has stopped being a standby') }],
] as const)('the mirror’s change yields to %s that comes just before it', async ([, rival, result]) => {
  const bucket = `raced-${Object.keys(rival).join()}`
  await mirrored(bucket)
  await main.db.createBucket(bucket, { quotaBytes: 90_000 })
  const putBucket = other.node.putBucket.bind(other.node)
  vi.spyOn(other.node, 'putBucket').mockImplementationOnce(async (...request) => {
    await putBucket(bucket, rival)
    return putBucket(...request)
  })
  expect(await mirror(bucket)).toMatchObject(result)
  expect(other.node.getBucket(bucket).settings).toMatchObject({ ...FIRST, ...rival })
})

test('shards that follow the same change do not disturb each other', async () => {
  await main.db.createBucket('shards', { conflict: 'lww', changesSeconds: 3600, ...FIRST })
  const runAll = () => Promise.all([0, 1, 2].map((at) => mirror('shards', `--once --shard ${at}/3`)))
  await runAll()
  await main.db.createBucket('shards', { ttlSeconds: 60 })
  expect(await runAll()).toMatchObject([SILENT, SILENT, SILENT])
  expect(standbyOf('shards')).toEqual({ ...FIRST, ttlSeconds: 60 })
})

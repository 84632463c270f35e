// Adapters create a missing bucket, again after a deletion, leave an existing one alone, and never give one a mode by
// accident.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import type { ConnectionOptions } from '../../../src/clients/adapters/bucket-connection.ts'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import quorateDriver from '../../../src/clients/adapters/unstorage.ts'
import { formatAuthFile, hashToken, newToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { AuthError, type Client, connect, UnavailableError } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

/** Each writes "hello" through a new adapter and reads it back. */
const ROUND_TRIPS = {
  async session(options: ConnectionOptions): Promise<unknown> {
    const store = new QuorateStore(options)
    await promisify<string, object, void>(store.set.bind(store))('key', { cookie: {}, text: 'hello' })
    return ((await promisify(store.get.bind(store))('key')) as { text: string }).text
  },
  async keyv(options: ConnectionOptions): Promise<unknown> {
    const store = new KeyvQuorate(options)
    await store.set('key', 'hello')
    return store.get('key')
  },
  async unstorage(options: ConnectionOptions): Promise<unknown> {
    const driver = quorateDriver(options)
    await driver.setItem('key', 'hello')
    return driver.getItem('key')
  },
}

const [ADMIN_TOKEN, APP_TOKEN] = [newToken(), newToken()]
const resources = new AsyncDisposableStack()
let cluster: TestCluster
let admin: Client

beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-adapters-'))
  resources.defer(() => rmSync(folder, { recursive: true, force: true }))
  const authFile = join(folder, 'auth.json')
  const entries = [
    { name: 'admin', hash: hashToken(ADMIN_TOKEN), scopes: ['admin'], createdAt: null },
    { name: 'app', hash: hashToken(APP_TOKEN), scopes: ['write:app-*'], createdAt: null },
  ]
  writeFileSync(authFile, formatAuthFile(entries), { mode: 0o600 })
  const args = ['--partitions', '16', ...SLOW_FAILURE_DETECTION, '--auth-file', authFile]
  cluster = resources.use(await startCluster({ args, token: ADMIN_TOKEN }))
  admin = resources.use(await connect(cluster.urls, { token: ADMIN_TOKEN, timeout: '60s' }))
})
afterAll(() => resources.disposeAsync())

it('creates each adapter’s default bucket', async () => {
  for (const roundTrip of Object.values(ROUND_TRIPS)) expect(await roundTrip({ client: admin })).toBe('hello')
  const conflicts = (await admin.listBuckets()).map(({ name, settings }) => `${name} ${settings.conflict}`)
  expect(conflicts.sort()).toEqual(['keyv lww', 'sessions siblings', 'unstorage lww'])
})

it.for(Object.entries(ROUND_TRIPS))('%s applies its settings only to a new bucket', async ([name, roundTrip]) => {
  const bucket = `${name}-settings`
  for (const w of ['all', 'one'] as const) await roundTrip({ client: admin, bucket, settings: { w } })
  expect(await admin.bucketSettings(bucket)).toMatchObject({ w: 'all' })
})

it.for(Object.entries(ROUND_TRIPS))('%s works with a token that may only write', async ([name, roundTrip]) => {
  await using client = await connect(cluster.urls, { token: APP_TOKEN, timeout: '60s' })
  await admin.createBucket(`app-${name}`, { w: 'all' })
  expect(await roundTrip({ client, bucket: `app-${name}`, settings: { w: 'one' } })).toBe('hello')
  expect(await roundTrip({ client, bucket: `app-${name}-missing` })).toBe('hello')
  await expect(roundTrip({ client, bucket: 'app-new', settings: { w: 'all' } })).rejects.toBeInstanceOf(AuthError)
  await expect(roundTrip({ client, bucket: 'other' })).rejects.toBeInstanceOf(AuthError)
})

it('lets a token without admin repeat createBucket', async () => {
  await admin.createBucket('app-repeated', { preset: 'cache', ttl: '1h' })
  await using client = await connect(cluster.urls, { token: APP_TOKEN, timeout: '60s' })
  await client.createBucket('app-repeated', { preset: 'cache', ttl: '1h' })
  await client.createBucket('app-repeated', { preset: 'cache', ttl: '2h' }, { keepExisting: true })
  await expect(client.createBucket('app-repeated', { ttl: '2h' })).rejects.toBeInstanceOf(AuthError)
})

it('uses a bucket that already holds keys under the default settings', async () => {
  await admin.bucket('used').set('other', 1, { w: 'all' })
  expect(await ROUND_TRIPS.keyv({ client: admin, bucket: 'used' })).toBe('hello')
})

const configured = async (bucket: string) => (await admin.listBuckets()).find(({ name }) => name === bucket)?.settings

it('creates nothing for reads', async () => {
  const options = { client: admin, bucket: 'only-read' }
  const [store, keyv, driver] = [new QuorateStore(options), new KeyvQuorate(options), quorateDriver(options)]
  expect(await promisify(store.get.bind(store))('key')).toBeNull()
  await promisify<string, object, void>(store.touch.bind(store))('key', { cookie: {} })
  expect([await keyv.get('key'), await keyv.has('key'), await keyv.clear()]).toEqual([undefined, false, undefined])
  expect([await driver.getItem('key'), await driver.getKeys()]).toEqual([null, []])
  expect((await admin.listBuckets({ all: true })).map(({ name }) => name)).not.toContain('only-read')
})

it('keeps the order of calls that are not awaited while it creates the bucket', async () => {
  const keyv = new KeyvQuorate({ client: admin, bucket: 'ordered' })
  const calls = [keyv.get('k'), keyv.set('k', 'a'), keyv.get('k'), keyv.set('k', 'b'), keyv.get('k')]
  expect(await Promise.all(calls)).toEqual([undefined, true, 'a', true, 'b'])
})

it.for([
  ['its settings', { preset: 'cache', ttl: '10m' }, null],
  ['the settings that it had', undefined, { preset: 'cache', ttl: '10m' }],
] as const)('creates a deleted cache again with %s', async ([name, settings, before]) => {
  const bucket = `cache with ${name}`
  if (before !== null) await admin.createBucket(bucket, before)
  await using client = await connect(cluster.urls, { token: ADMIN_TOKEN, timeout: '60s' })
  const keyv = new KeyvQuorate({ client, bucket, settings })
  await keyv.set('old', 'value')
  for (const keys of [['lone'], ['a', 'b', 'c', 'd']]) {
    await admin.deleteBucket(bucket)
    expect([await keyv.get('old'), await configured(bucket)]).toEqual([undefined, undefined])
    await keyv.setMany(keys.map((key) => ({ key, value: key })))
    expect(await configured(bucket)).toMatchObject({ conflict: 'lww', eviction: true, ttlSeconds: 600 })
    expect((await Array.fromAsync(admin.bucket(bucket).keys())).length).toBe(keys.length)
  }
})

it.for([{ sloppy: false }, { durability: 'memory' }] as const)(
  'creates a deleted session bucket again with %j',
  async (settings) => {
    const bucket = `sessions-${Object.keys(settings).join()}`
    const store = new QuorateStore({ client: admin, bucket, settings })
    const save = promisify<string, object, void>(store.set.bind(store))
    for (let round = 0; round < 3; round++) {
      for (const id of ['a', 'b', 'c'].slice(round)) {
        await save(id, { cookie: {} })
        expect(await configured(bucket)).toMatchObject(settings)
      }
      await admin.deleteBucket(bucket)
    }
  },
)

it('follows a bucket that was created again with another mode, unless it cannot use it', async () => {
  const [keyv, store] = [
    new KeyvQuorate({ client: admin, bucket: 'remade' }),
    new QuorateStore({ client: admin, bucket: 'remade-2' }),
  ]
  const save = promisify<string, object, void>(store.set.bind(store))
  await Promise.all([keyv.set('key', 'a'), save('id', { cookie: {} })])
  for (const bucket of ['remade', 'remade-2']) {
    await admin.deleteBucket(bucket)
    await admin.createBucket(bucket, { conflict: 'atomic' })
  }
  expect([await keyv.set('key', 'b'), await keyv.get('key')]).toEqual([true, 'b'])
  await expect(save('id', { cookie: {} })).rejects.toThrow('use a siblings bucket')
})

it('writes nothing to a deleted bucket whose settings its token may not restore', async () => {
  await admin.createBucket('app-cache', { preset: 'cache' })
  await using client = await connect(cluster.urls, { token: APP_TOKEN, timeout: '60s' })
  const keyv = new KeyvQuorate({ client, bucket: 'app-cache', settings: { preset: 'cache' } })
  await keyv.set('key', 'a')
  await admin.deleteBucket('app-cache')
  await expect(keyv.set('key', 'b')).rejects.toBeInstanceOf(AuthError)
  await admin.createBucket('app-cache', { preset: 'cache' })
  expect(await keyv.set('key', 'c')).toBe(true)
})

it('creates buckets with a member down, and without a majority fails with the cause instead of fixing another mode', async () => {
  await admin.bucket('used-before').set('other', 1, { w: 'all' })
  await cluster.kill(2)
  await using client = await connect(cluster.urls.toReversed(), { token: ADMIN_TOKEN, timeout: '60s' })
  for (const [name, roundTrip] of Object.entries(ROUND_TRIPS)) {
    const bucket = `${name}-degraded`
    expect(await roundTrip({ client, bucket })).toBe('hello')
    expect(await configured(bucket)).toMatchObject({ conflict: name === 'session' ? 'siblings' : 'lww' })
  }
  for (const bucket of ['keyv', 'used-before']) expect(await ROUND_TRIPS.keyv({ client: admin, bucket })).toBe('hello')
  await cluster.kill(1)
  const keyv = new KeyvQuorate(cluster.urls, { token: ADMIN_TOKEN, timeout: '5s', bucket: 'late' })
  resources.defer(() => keyv.disconnect())
  const [written] = await Promise.allSettled([keyv.set('key', 'hello')])
  expect(written).toMatchObject({ reason: expect.any(UnavailableError) as unknown })
  expect(written).toMatchObject({ reason: { message: expect.stringContaining('node-2') as unknown } })
  await cluster.restart(2)
  await until('the adapter works', () => keyv.set('key', 'hello').catch(() => false))
  expect(await admin.bucketSettings('late')).toMatchObject({ conflict: 'lww' })
})

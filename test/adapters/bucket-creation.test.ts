// Adapters create a missing bucket, leave an existing one alone, and work when they cannot create it.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { until } from '../../scripts/torture/waiting.ts'
import type { ConnectionOptions } from '../../src/adapters/connection.ts'
import { KeyvQuorate } from '../../src/adapters/keyv.ts'
import { QuorateStore } from '../../src/adapters/session.ts'
import quorateDriver from '../../src/adapters/unstorage.ts'
import { formatAuthFile, hashToken, newToken } from '../../src/cli/auth-file.ts'
import { AuthError, type Client, connect, UnavailableError } from '../../src/client/index.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'

vi.setConfig({ testTimeout: 180_000, hookTimeout: 120_000 })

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
  const args = ['--partitions', '16', '--auth-file', authFile]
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

it('uses a bucket that already holds keys under the default settings', async () => {
  await admin.bucket('used').set('other', 1, { w: 'all' })
  expect(await ROUND_TRIPS.keyv({ client: admin, bucket: 'used' })).toBe('hello')
})

it('works while a member is down, unless the caller’s settings would be lost', async () => {
  await cluster.kill(2)
  for (const [name, roundTrip] of Object.entries(ROUND_TRIPS))
    expect(await roundTrip({ client: admin, bucket: `${name}-degraded` })).toBe('hello')
  const cache = new KeyvQuorate(cluster.urls, {
    token: ADMIN_TOKEN,
    timeout: '5s',
    bucket: 'cache',
    settings: { durability: 'memory' },
  })
  resources.defer(() => cache.disconnect())
  await expect(cache.set('key', 'hello')).rejects.toBeInstanceOf(UnavailableError)
  await cluster.restart(2)
  await until('the cache works', () => cache.set('key', 'hello').catch(() => false), 60_000)
  expect(await admin.bucketSettings('cache')).toMatchObject({ conflict: 'lww', durability: 'memory' })
})

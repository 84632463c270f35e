// KeyvQuorate under Keyv's own test suite, Keyv 5 and 6, and cache-manager.

import { createCache } from 'cache-manager'
import Keyv6 from 'keyv'
import Keyv5 from 'keyv5'
import * as vitest from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { type Client, connect } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { loadKeyvSuite } from './keyv-suite.ts'

const { afterAll, beforeAll, describe, expect, it, vi } = vitest

const ODD_KEYS = [
  '.',
  '..',
  'a/b?c#d%',
  ' \0\n',
  '😀',
  '\ud800',
  '\ud801',
  'k'.repeat(5000),
  `${'k'.repeat(5000)}2`,
  `x#${'a'.repeat(43)}`,
]

const resources = new AsyncDisposableStack()
let cluster: TestCluster
let db: Client

beforeAll(async () => {
  cluster = resources.use(await startCluster({ memory: true, args: ['--partitions', '16', ...SLOW_FAILURE_DETECTION] }))
  db = resources.use(await connect(cluster.urls, { timeout: '60s' }))
})
afterAll(() => resources.disposeAsync())

/**
 * The suite expects to read values whose TTL is a second or more, however slow the machine is. Such a write therefore stops
 * Keyv's clock for the rest of its test, and lasts an hour on the nodes.
 */
class UnhurriedStore extends KeyvQuorate {
  override set(...[key, value, ttl]: Parameters<KeyvQuorate['set']>): ReturnType<KeyvQuorate['set']> {
    if (ttl === undefined || ttl < 1000) return super.set(key, value, ttl)
    const now = Date.now()
    vi.spyOn(Date, 'now').mockReturnValue(now)
    return super.set(key, value, 3_600_000)
  }
}

describe('@keyv/test-suite', async () => {
  const { default: keyvTestSuite, keyvIteratorTests } = await loadKeyvSuite(resources)
  describe('values and namespaces', () => keyvTestSuite(vitest, Keyv5, () => new UnhurriedStore(db)))
  describe('iterator', () => keyvIteratorTests(vitest, Keyv5, () => new KeyvQuorate(db)))
})

/** What the tests use of both versions. */
interface AnyKeyv {
  get(key: string): Promise<unknown>
  getMany(keys: string[]): Promise<unknown[]>
  set(key: string, value: unknown, ttl?: number): Promise<boolean>
  setMany(entries: { key: string; value: unknown; ttl?: number }[]): Promise<unknown>
  hasMany(keys: string[]): Promise<boolean[]>
  deleteMany(keys: string[]): Promise<unknown>
  clear(): Promise<void>
  iterator?(namespace?: never): AsyncIterable<unknown>
}

const VERSIONS: Record<string, (store: KeyvQuorate, namespace: string) => AnyKeyv> = {
  'Keyv 5': (store, namespace) => new Keyv5(store, { namespace, throwOnErrors: true }),
  'Keyv 5 without key prefixes': (store, namespace) => new Keyv5(store, { namespace, useKeyPrefix: false }),
  'Keyv 6': (store, namespace) => new Keyv6(store, { namespace }),
}

describe.for(Object.entries(VERSIONS))('%s', ([version, create]) => {
  const open = (namespace: string): AnyKeyv => create(new KeyvQuorate(db, { bucket: version }), namespace)
  const entriesOf = async (keyv: AnyKeyv): Promise<Map<string, unknown>> =>
    new Map((await Array.fromAsync(keyv.iterator?.() ?? [])) as [string, unknown][])

  it('stores, lists and clears keys that Quorate itself refuses', async () => {
    const keyv = open('odd')
    for (const [index, key] of ODD_KEYS.entries()) expect(await keyv.set(key, index)).toBe(true)
    expect(await keyv.getMany(ODD_KEYS)).toEqual([...ODD_KEYS.keys()])
    expect(await entriesOf(keyv)).toEqual(new Map(ODD_KEYS.map((key, index) => [key, index])))
    await keyv.clear()
    expect(await keyv.hasMany(ODD_KEYS)).not.toContain(true)
  })

  it('keeps namespaces apart when one name begins with another', async () => {
    const names = ['a', 'ab', 'a/b', 'a%2Fb', 'n'.repeat(2000), `${'n'.repeat(2000)}2`]
    for (const name of names) await open(name).set('k', name)
    await open('a').clear()
    await open('n'.repeat(2000)).clear()
    const left = await Promise.all(names.map(async (name) => [...(await entriesOf(open(name))).values()]))
    expect(left).toEqual([[], ['ab'], ['a/b'], ['a%2Fb'], [], [names[5]]])
  })

  it('sets, lists and clears more keys than fit in a page', async () => {
    const keyv = open('many')
    const entries = Array.from({ length: 1200 }, (_, index) => ({ key: `k${index}`, value: index }))
    expect(await keyv.setMany(entries)).toEqual(entries.map(() => true))
    expect((await entriesOf(keyv)).size).toBe(1200)
    expect(await keyv.deleteMany(['k0', 'missing'])).toEqual(version === 'Keyv 6' ? [true, false] : false)
    await keyv.clear()
    expect((await entriesOf(keyv)).size).toBe(0)
  })

  it('gives the TTL to the cluster in milliseconds', async () => {
    const keyv = open('ttl')
    const before = Date.now()
    await keyv.setMany([
      { key: 'short', value: 1, ttl: 50.5 },
      { key: 'hour', value: 1, ttl: 3_600_000 },
      { key: 'ages', value: 1, ttl: Number.MAX_SAFE_INTEGER / 2 },
    ])
    const bucket = db.bucket(version, { codec: 'text' })
    const listed = () => Array.fromAsync(bucket.entries({ prefix: 'ttl/' }))
    await until('the short value expires', async () => (await listed()).length === 2)
    const expiresAtMs = (await listed()).find(({ key }) => key.endsWith('hour'))?.expiresAt?.getTime()
    expect(expiresAtMs).toBeGreaterThan(before + 3_590_000)
    expect(expiresAtMs).toBeLessThan(Date.now() + 3_610_000)
  })
})

it('stores values as they are when Keyv does not serialize them', async () => {
  const keyv = new Keyv6(new KeyvQuorate(db), { serialization: false })
  const value = { when: new Date(5), tags: new Set(['a']) }
  await keyv.set('structured', value)
  expect(await keyv.get('structured')).toEqual(value)
})

it('hits after a cache has missed 20 times at once', async () => {
  const caches = Array.from({ length: 20 }, () => {
    const keyv = new Keyv6(new KeyvQuorate(cluster.urls[0], { bucket: 'pages', timeout: '60s' }))
    resources.defer(() => keyv.disconnect())
    return createCache({ stores: [keyv] })
  })
  const allMissed = Promise.withResolvers<void>()
  let renders = 0
  const render = async (): Promise<string> => {
    const page = `page ${++renders}`
    if (renders === caches.length) allMissed.resolve()
    await allMissed.promise
    return page
  }
  await Promise.all(caches.map((cache) => cache.wrap('home', render, 600_000)))
  const pages = await Promise.all(caches.map((cache) => cache.wrap('home', render, 600_000)))
  expect(renders).toBe(20)
  expect(new Set(pages).size).toBe(1)
  expect(await db.bucketSettings('pages')).toMatchObject({ conflict: 'lww' })
})

it('leaves the caller’s client open', async () => {
  await new Keyv5(new KeyvQuorate({ client: db })).disconnect()
  expect(await db.bucket('keyv').get('missing')).toBeUndefined()
})

it('stores the keys that the manual names', async () => {
  const stored: string[][] = []
  for (const [at, open] of Object.values(VERSIONS).entries()) {
    await open(new KeyvQuorate(db, { bucket: `stored-${at}` }), 'pages').set('home', 1)
    stored.push(await Array.fromAsync(db.bucket(`stored-${at}`).keys()))
  }
  expect(stored).toEqual([['pages/pages:home'], ['pages/home'], ['pages/home']])
})

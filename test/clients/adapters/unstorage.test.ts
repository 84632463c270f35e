// The unstorage driver under a real storage.

import { createStorage, type Storage } from 'unstorage'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import quorateDriver, { type QuorateDriverOptions } from '../../../src/clients/adapters/unstorage.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const resources = new AsyncDisposableStack()
let cluster: TestCluster

beforeAll(async () => {
  cluster = resources.use(await startCluster({ nodes: 1, args: ['--partitions', '16'] }))
})
afterAll(() => resources.disposeAsync())

function open(options: QuorateDriverOptions): Storage {
  const storage = createStorage({ driver: quorateDriver({ url: cluster.urls, timeout: '60s', ...options }) })
  return resources.adopt(storage, () => storage.dispose())
}

it('sets, gets and removes items of every JSON type', async () => {
  const storage = open({})
  for (const value of ['text', '', 0, false, { a: [1] }, ['😀']]) {
    await storage.setItem('item', value)
    expect(await storage.getItem('item')).toEqual(value)
  }
  expect(await storage.hasItem('item')).toBe(true)
  await storage.removeItem('item')
  expect([await storage.hasItem('item'), await storage.getItem('item')]).toEqual([false, null])
})

it('keeps raw bytes intact', async () => {
  const storage = open({})
  await storage.setItemRaw('raw', new Uint8Array([0, 255, 128]))
  expect(await storage.getItemRaw('raw')).toEqual(Buffer.from([0, 255, 128]))
  expect(await storage.getItemRaw('missing')).toBeNull()
})

it('lists and clears only the keys under its base, long ones too', async () => {
  const [storage, neighbour] = [open({ base: 'app' }), open({ base: 'app2' })]
  const long = `users:${'x'.repeat(2000)}`
  await storage.setItems(['users:a', 'users:b:c', long, 'posts:a'].map((key) => ({ key, value: key })))
  await neighbour.setItem('users:a', 'kept')
  expect((await storage.getKeys('users')).sort()).toEqual(['users:a', 'users:b:c', long])
  expect(await storage.getKeys('users:b')).toEqual(['users:b:c'])
  expect(await storage.getItems([long, 'missing'])).toEqual([
    { key: long, value: long },
    { key: 'missing', value: null },
  ])
  await storage.clear()
  expect(await storage.getKeys()).toEqual([])
  expect(await neighbour.getKeys()).toEqual(['users:a'])
})

it('expires items after their own TTL or the driver’s', async () => {
  const storage = open({ base: 'ttl', ttl: 3600 })
  await storage.setItem('default', 1)
  await storage.setItem('short', 1, { ttl: 0.05 })
  await until('the item expires', async () => !(await storage.hasItem('short')))
  const { ttl, mtime } = await storage.getMeta('default')
  expect(ttl).toBeGreaterThan(3000)
  expect(ttl).toBeLessThanOrEqual(3601)
  expect(mtime).toBeInstanceOf(Date)
  await expect(storage.setItem('bad', 1, { ttl: 'soon' })).rejects.toThrow('ttl must be a number of seconds')
})

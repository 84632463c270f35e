// The adapters take what the libraries' own stores take, and one bad stored value stops nothing else.
/// <reference lib="esnext.temporal" />

import Keyv6 from 'keyv'
import Keyv5 from 'keyv5'
import { createStorage } from 'unstorage'
import { describe, expect, test } from 'vitest'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import { storedKey } from '../../../src/clients/adapters/stored-keys.ts'
import quorateDriver from '../../../src/clients/adapters/unstorage.ts'
import type { Client } from '../../../src/clients/client/index.ts'
import { serve } from '../client/served-node.ts'

const LONG_KEY = 'k'.repeat(2000)
const STRUCTURED = 'application/x-v8-serialized'

/** A `Temporal.Duration`, or its text if this build of Node lacks Temporal. */
function durationOf(minutes: number): Temporal.Duration | string {
  return 'Temporal' in globalThis ? Temporal.Duration.from({ minutes }) : `${minutes}m`
}

async function spoil(db: Client, bucket: string, key: string, contentType = STRUCTURED): Promise<void> {
  await db.bucket(bucket, { codec: 'bytes' }).set(storedKey(key), Uint8Array.of(255, 255, 255), { contentType })
}

async function minutesLeft(db: Client, bucket: string, key: string): Promise<number | null> {
  const { expiresAt, siblings } = await db.bucket(bucket, { codec: 'bytes' }).getEntry(key)
  expect(siblings).toHaveLength(1)
  return expiresAt && Math.round((expiresAt.getTime() - Date.now()) / 60_000)
}

describe('sessions', () => {
  test('are saved by JSON.stringify, and refused only if that fails', async () => {
    const store = new QuorateStore({ client: (await serve()).admin })
    const odd = [new Error('e'), Buffer.alloc(2), Number.NaN, undefined, new Map([[1, 2]]), /a/, new Date(''), '\ud800']
    const session = { cookie: {}, user: 'ann', odd, method() {}, symbol: Symbol('s'), nested: { cookie: Infinity } }
    await store.set('id', session)
    expect({ ...(await store.get('id')) }).toEqual(JSON.parse(JSON.stringify(session)))
    for (const call of [store.set('id', { count: 1n }), store.touch('id', { count: 1n }), store.set('id', [])])
      await expect(call).rejects.toMatchObject({ code: 'bad-value', outcome: 'not-applied' })
  })

  test('may have any string as their id', async () => {
    const store = new QuorateStore({ client: (await serve()).admin })
    const ids = ['', '..', '\ud800', LONG_KEY, `${LONG_KEY}2`, `x#${'a'.repeat(43)}`]
    for (const id of ids) await store.set(id, { cookie: {}, id })
    expect(await store.all()).toEqual(Object.fromEntries(ids.map((id) => [id, { cookie: {}, id }])))
    await store.destroy(LONG_KEY)
    expect([await store.get(LONG_KEY), await store.get('')]).toMatchObject([null, { id: '' }])
    await store.clear()
    expect(await store.length()).toBe(0)
  })

  test.for([
    [{ originalMaxAge: Infinity }, 90],
    [{ originalMaxAge: '1d', expires: null }, 90],
    [{ originalMaxAge: {}, expires: { toString: 1, valueOf: 1 } }, 90],
    [{ originalMaxAge: 0.5, expires: new Date(8e15) }, 100 * 365 * 24 * 60],
  ] as const)('are saved and destroyed with the cookie %j', async ([cookie, minutes]) => {
    const { admin } = await serve()
    const store = new QuorateStore({ client: admin, ttl: durationOf(90) })
    await store.set('id', { cookie })
    expect(await minutesLeft(admin, 'sessions', 'id')).toBe(minutes)
    await store.destroy('id')
    expect(await store.get('id')).toBeNull()
  })

  test.for(['{', '12', 'null', '{"user":"ann"}', '{"session":{"a":1},"changedAt":{"a":"x"}}'])(
    'count the stored value %s as none, and can replace it',
    async (garbage) => {
      const { admin } = await serve()
      const store = new QuorateStore({ client: admin })
      for (const id of ['good', 'beside']) await store.set(id, { cookie: {} })
      const raw = admin.bucket('sessions', { codec: 'text' })
      for (const id of ['beside', 'saved', 'destroyed', 'foreign']) await raw.set(id, garbage, { context: null })
      expect(await store.get('saved')).toBeNull()
      expect(await store.all()).toEqual({ good: { cookie: {} }, beside: { cookie: {} } })
      await store.set('saved', { cookie: {} })
      await store.destroy('destroyed')
      expect(await store.length()).toBe(3)
      for (const id of ['saved', 'destroyed'])
        expect((await raw.getEntry(id)).siblings.map(({ value }) => value)).not.toContain(garbage)
      await store.clear()
      expect([await store.length(), await raw.get('foreign')]).toEqual([0, garbage])
    },
  )
})

describe('Keyv', () => {
  test.for([
    [Number.NaN, null],
    [Infinity, null],
    [0, null],
    ['3600000', 60],
    [durationOf(60), 60],
  ] as const)('takes the TTL %s from Keyv 5', async ([ttl, minutes]) => {
    const { admin } = await serve()
    const keyv = new Keyv5(new KeyvQuorate(admin), { throwOnErrors: true })
    await keyv.set('one', 1, ttl as number)
    await keyv.setMany([{ key: 'many', value: 1, ttl: ttl as number }])
    for (const key of ['one', 'many']) expect(await minutesLeft(admin, 'keyv', `keyv/keyv:${key}`)).toBe(minutes)
  })

  test.for([
    [5, true],
    [5, false],
    [6, true],
    [6, false],
  ] as const)(
    '%i goes on without a bad value, when it is %s that it has a listener',
    async ([version, hasListener]) => {
      const { admin } = await serve()
      const store = new KeyvQuorate(admin)
      const keyv =
        version === 5
          ? new Keyv5(store, { namespace: 'n', useKeyPrefix: false })
          : (new Keyv6(store, { namespace: 'n' }) as unknown as Keyv5)
      const errors: unknown[] = []
      if (hasListener) keyv.on('error', (error: unknown) => errors.push(error))
      await keyv.set('good', 1)
      for (const key of ['bad', 'replaced', 'deleted', LONG_KEY]) await spoil(admin, 'keyv', `n/${key}`)
      await spoil(admin, 'keyv', `n/${LONG_KEY}2`, 'application/octet-stream')
      const failure = { name: 'DecodeError', bucket: 'keyv', key: 'n/bad' }
      await expect(store.get('bad')).rejects.toMatchObject(failure)
      expect(await keyv.getMany(['bad', 'good'])).toEqual([undefined, 1])
      expect(errors).toMatchObject(hasListener ? [failure] : [])
      expect(await store.hasMany(['bad', 'good', 'none'])).toEqual([true, true, false])
      await keyv.set('replaced', 2)
      expect(await keyv.delete('deleted')).toBe(true)
      const entries = (await Array.fromAsync(keyv.iterator?.(undefined) ?? [])) as [string, unknown][]
      expect(Object.fromEntries(entries)).toEqual({ good: 1, replaced: 2 })
      await keyv.clear()
      expect(await Array.fromAsync(admin.bucket('keyv').keys())).toEqual([])
    },
  )
})

describe('unstorage', () => {
  test.for([
    [Number.NaN, 120],
    [false, null],
    [0, null],
    ['3600', 60],
    [durationOf(60), 60],
  ] as const)('takes the TTL %s', async ([ttl, minutes]) => {
    const { admin } = await serve()
    await createStorage({ driver: quorateDriver({ client: admin, ttl: '2h' }) }).setItem('key', 1, { ttl })
    expect(await minutesLeft(admin, 'unstorage', 'key')).toBe(minutes)
  })

  test('goes on without a bad value', async () => {
    const { admin } = await serve()
    const storage = createStorage({ driver: quorateDriver({ client: admin }) })
    await storage.setItem('good', 1)
    await storage.setItemRaw('raw', { count: 1n })
    for (const key of ['bad', LONG_KEY]) await spoil(admin, 'unstorage', key)
    await expect(storage.getItem('bad')).rejects.toMatchObject({ name: 'DecodeError', key: 'bad' })
    expect((await storage.getItems(['bad', 'raw', 'good'])).map(({ value }) => value)).toEqual([null, null, 1])
    expect((await storage.getKeys()).sort()).toEqual(['bad', 'good', 'raw'])
    await storage.setItem('bad', 2)
    expect(await storage.getItem('bad')).toBe(2)
    await storage.clear()
    expect(await Array.fromAsync(admin.bucket('unstorage').keys())).toEqual([])
  })
})

// A call of an adapter sees the writes that began before it, even if nobody has awaited them.

import expressSession from 'express-session'
import { createStorage } from 'unstorage'
import { describe, expect, test, vi } from 'vitest'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import quorateDriver from '../../../src/clients/adapters/unstorage.ts'
import type { Bucket } from '../../../src/clients/client/index.ts'
import { serve } from '../client/served-node.ts'

describe('sessions', () => {
  const sessionOf = (user: string): object => ({ cookie: {}, user })

  test.for(['the same store', 'another store'])('a read through %s sees each kind of change', async (which) => {
    const served = await serve()
    const store = new QuorateStore({ client: served.admin })
    const reader = which === 'the same store' ? store : new QuorateStore({ client: served.client() })
    expressSession({ store, secret: 'secret', resave: false, saveUninitialized: false })
    // The first save also creates the bucket.
    for (const id of ['a', 'b']) {
      store.set(id, sessionOf(id))
      expect(await reader.get(id)).toMatchObject({ user: id })
    }
    store.touch('a', { cookie: { path: '/a' } })
    expect(await reader.get('a')).toMatchObject({ user: 'a', cookie: { path: '/a' } })
    store.destroy('a')
    expect(await reader.get('a')).toBeNull()
    store.regenerate({ sessionID: 'b' })
    expect(await reader.get('b')).toBeNull()
    store.set('c', sessionOf('c'))
    expect(await reader.length()).toBe(1)
    store.set('d', sessionOf('d'))
    await reader.clear()
    expect(await reader.all()).toEqual({})
  })

  test('a read sees the saves that wait behind another', async () => {
    const store = new QuorateStore({ client: (await serve()).admin })
    await store.set('id', sessionOf('ann'))
    const copies = (await Promise.all([store.get('id'), store.get('id'), store.get('id')])) as object[]
    for (const [at, copy] of copies.entries()) store.set('id', Object.assign(copy, { [`field${at}`]: at }))
    store.set('id', Object.assign(copies[0] as object, { user: 'bob' }))
    expect(await store.get('id')).toMatchObject({ user: 'bob', field0: 0, field1: 1, field2: 2 })
  })

  test('a save of an object that was not loaded builds on the earlier saves', async () => {
    const store = new QuorateStore({ client: (await serve()).admin })
    store.set('id', { ...sessionOf('zoe'), flash: 'hello' })
    store.set('id', sessionOf('ann'))
    store.touch('id', { cookie: { path: '/a' } })
    expect({ ...(await store.get('id')) }).toEqual({ user: 'ann', cookie: { path: '/a' } })
  })

  test('a save that fails delays only the reads of its session, and fails none', async () => {
    const served = await serve()
    const store = new QuorateStore({ client: served.admin })
    await store.set('id', sessionOf('ann'))
    const token = Promise.withResolvers<string>()
    const save: unknown = new QuorateStore({ client: served.client({ token: () => token.promise }) }).destroy('id')
    const read: unknown = store.get('id')
    expect(await store.get('other')).toBeNull()
    token.resolve('read:*')
    await expect(save).rejects.toMatchObject({ outcome: 'not-applied' })
    expect(await read).toMatchObject({ user: 'ann' })
  })

  test('a read or save waits for earlier saves only until its timeout', async () => {
    const served = await serve()
    const token = Promise.withResolvers<string>()
    const stuck: unknown = new QuorateStore({ client: served.client({ token: () => token.promise }) }).set('late', {})
    const store = new QuorateStore({ client: served.client({ timeout: 50 }) })
    const session = sessionOf('ann')
    const timedOut = { reason: { name: 'TimeoutError', outcome: 'not-applied' } }
    const calls = [store.get('late'), store.set('late', session), store.touch('late', session)]
    expect(await Promise.allSettled(calls)).toMatchObject([{ reason: { name: 'TimeoutError' } }, timedOut, timedOut])
    token.resolve('admin')
    await stuck
  })
})

describe('Keyv and unstorage', () => {
  /** More than one group of calls. */
  const KEYS = Array.from({ length: 503 }, (_, at) => `k${at}`)
  const LONG_KEY = 'k'.repeat(2000)

  test('a call on one key follows an earlier call on many', async () => {
    const keyv = new KeyvQuorate((await serve()).admin)
    const written = keyv.setMany([...KEYS, 'k502'].map((key, at) => ({ key, value: at })))
    const calls = [keyv.get('k502'), keyv.set('k501', 'later'), keyv.delete('k500')]
    expect(await Promise.all(calls)).toEqual([503, true, true])
    await written
    expect(await keyv.getMany(['k500', 'k501'])).toEqual([undefined, 'later'])
    const deleted = keyv.deleteMany(KEYS)
    expect(await Promise.all([keyv.get('k502'), keyv.set('k501', 'kept')])).toEqual([undefined, true])
    await deleted
    expect(await Array.fromAsync(keyv.iterator())).toEqual([['k501', 'kept']])
  })

  test.for([undefined, { preset: 'cache' }] as const)('a clear takes its place in line, with %j', async (settings) => {
    const keyv = new KeyvQuorate((await serve()).admin, { settings, namespace: 'other' })
    await keyv.set('read', 'other')
    keyv.namespace = 'own'
    const before = ['read', 'unread', 'again', LONG_KEY].map((key) => keyv.set(key, 'old'))
    const cleared = keyv.clear()
    const after = [keyv.get('read'), keyv.set('again', 'new'), keyv.set(LONG_KEY, 'new'), keyv.get('again')]
    const listed = Array.fromAsync(keyv.iterator())
    keyv.namespace = 'other'
    expect(await keyv.get('read')).toBe('other')
    expect(await Promise.all(after)).toEqual([undefined, true, true, 'new'])
    expect(Object.fromEntries(await listed)).toEqual({ again: 'new', [LONG_KEY]: 'new' })
    await Promise.all([...before, cleared])
  })

  test('beside many clears, a read sends nothing, and a write sends one delete', async () => {
    const { admin } = await serve()
    const keyv = new KeyvQuorate(admin)
    await keyv.setMany(['read', 'written'].map((key) => ({ key, value: 'old' })))
    using deletes = vi.spyOn(Object.getPrototypeOf(admin.bucket('keyv')) as Bucket<unknown>, 'delete')
    const clears = Array.from({ length: 20 }, () => keyv.clear())
    const calls = [keyv.get('read'), keyv.get('absent'), keyv.set('written', 'new'), keyv.get('written')]
    expect(await Promise.all(calls)).toEqual([undefined, undefined, true, 'new'])
    await Promise.all(clears)
    expect(deletes.mock.calls.map(([key]) => key).filter((key) => key !== '/read')).toEqual(['/written'])
    expect(await Array.fromAsync(keyv.iterator())).toEqual([['written', 'new']])
  })

  test('a read gets the old value after writes that fail', async () => {
    const served = await serve()
    await new KeyvQuorate(served.admin).set('k502', 'old')
    const keyv = new KeyvQuorate(served.client({ token: 'read:*' }))
    const writes = Promise.allSettled([keyv.clear(), keyv.deleteMany(KEYS), keyv.set('k502', 'new')])
    expect(await keyv.get('k502')).toBe('old')
    expect((await writes).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected'])
  })

  test('a read sees a write that has to create the deleted bucket again', async () => {
    const { admin } = await serve()
    const keyv = new KeyvQuorate(admin)
    await keyv.set('key', 'old')
    await admin.deleteBucket('keyv')
    expect(await Promise.all([keyv.set('key', 'new'), keyv.get('key')])).toEqual([true, 'new'])
  })

  test('unstorage reads and lists what earlier calls write', async () => {
    const storage = createStorage({ driver: quorateDriver({ client: (await serve()).admin }) })
    const seenAfter = async (write: Promise<void>): Promise<unknown[]> => {
      const [value, keys] = await Promise.all([storage.getItem('k502'), storage.getKeys(), write])
      return [value, keys.length]
    }
    expect(await seenAfter(storage.setItem('k502', 'one'))).toEqual(['one', 1])
    expect(await seenAfter(storage.removeItem('k502'))).toEqual([null, 0])
    expect(await seenAfter(storage.setItems(KEYS.map((key) => ({ key, value: 'many' }))))).toEqual(['many', 503])
    expect(await seenAfter(storage.clear())).toEqual([null, 0])
  })
})

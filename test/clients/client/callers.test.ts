// The requests of a web server share one client, and each keeps its user in an `AsyncLocalStorage`.

import { AsyncLocalStorage } from 'node:async_hooks'
import { Agent } from 'undici'
import { describe, expect, onTestFinished, test } from 'vitest'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import type { Codec, Entry } from '../../../src/clients/client/index.ts'
import { mayTakeSecondArgument } from '../../../src/clients/client/keys/parameters.ts'
import { serve } from './served-node.ts'

const USERS = ['a', 'b', 'c', 'd', 'e', 'f']
const user = new AsyncLocalStorage<string>()

/** Makes one call for each user at once. Each must call `note`, and only as its own user. */
async function expectOwnUsers(call: (note: <T>(value: T) => T, name: string) => Promise<unknown>): Promise<void> {
  const seen = USERS.map(async (name) => {
    const users = new Set<unknown>()
    await user.run(name, () => call((value) => (users.add(user.getStore()), value), name))
    return [...users]
  })
  expect(await Promise.all(seen)).toEqual(USERS.map((name) => [name]))
}

const numbers = (note: <T>(value: T) => T): Codec<number> => ({
  encode: (value) => note(String(value)),
  decode: (bytes, stored) => note(Number(Buffer.from(structuredClone({ bytes, stored }).bytes).toString())),
})

describe('code runs as the caller that passed it', () => {
  test.for(['atomic', 'siblings', 'lww'] as const)('the function of an update and toJSON, in %s', async (mode) => {
    const bucket = (await serve(mode)).admin.bucket('b')
    await expectOwnUsers((note) => bucket.update('k', () => note({ toJSON: () => note(1) })))
  })

  test('a codec', async () => {
    const { admin } = await serve('atomic')
    await admin.atomic('b')
    await expectOwnUsers(async (note) => {
      const bucket = admin.bucket('b', { codec: numbers(note) })
      await Promise.all([bucket.set('k', 1), bucket.increment('k'), bucket.get('k'), bucket.update('k', () => 2)])
    })
    await expectOwnUsers((note) =>
      admin.bucket('b', { codec: numbers(note) }).transaction(async (tx) => tx.set('k', (await tx.get('k'))! + 1)),
    )
  })

  test('a merge function', async () => {
    const { admin } = await serve()
    await admin.bucket('b').set('k', 0)
    await expectOwnUsers((note) => {
      const bucket = admin.bucket<number>('b', { merge: () => note(0) })
      return Promise.all([bucket.set('k', 1, { context: null }), bucket.update('k', () => 0)])
    })
  })

  test('a loader, also when it takes over from one that has thrown', async () => {
    const cache = await (await serve()).admin.cache('b')
    const failed = user.run('a', () => cache.getOrCompute('k', () => Promise.reject(new Error(user.getStore()))))
    const loaded = user.run('b', () => cache.getOrCompute('k', () => user.getStore()))
    expect(await Promise.all([failed.catch(String), loaded])).toEqual(['Error: a', 'b'])
  })

  test('the codec of a watch, and the hook of a delete by prefix', async () => {
    const { admin } = await serve()
    await admin.bucket('b').set('k', 1)
    await expectOwnUsers((note) =>
      admin
        .bucket('b', { codec: numbers(note) })
        .watch('k')
        .next(),
    )
    await expectOwnUsers((note) => admin.bucket('b').deletePrefix('k', { dryRun: true, onProgress: note }))
  })

  test('the listener of a lock that another caller ends', async () => {
    const { admin } = await serve('atomic')
    const { signal } = await user.run('a', () => admin.bucket('b').lock('k'))
    const seen = new Promise((resolve) => signal.addEventListener('abort', () => resolve(user.getStore())))
    await user.run('b', () => admin.close())
    expect(await seen).toBe('a')
  })

  test('the token function, whose result all callers share', async () => {
    const served = await serve()
    const seen: unknown[] = []
    const db = user.run('startup', () => served.client({ token: () => `token-${seen.push(user.getStore())}` }))
    for (const token of ['token-1', 'token-2']) {
      served.accept([token])
      await user.run('a', () => db.listBuckets())
    }
    expect(seen).toEqual(['startup', 'startup'])
  })

  test('a dispatcher, for a request of one call', async () => {
    const seen: string[] = []
    const agent = new Agent()
    onTestFinished(() => agent.destroy())
    const dispatcher = agent.compose((dispatch) => (options, handler) => {
      if (options.method === 'PUT') seen.push(`${options.path} ${user.getStore()}`)
      return dispatch(options, handler)
    })
    const bucket = (await serve()).client({ dispatcher, batch: false }).bucket('b')
    await Promise.all(USERS.map((name) => user.run(name, () => bucket.set(name, 1))))
    expect(seen.toSorted()).toEqual(USERS.map((name) => `/v1/kv/b/${name} ${name}`))
  })

  test('the callbacks of the session store', async () => {
    const store = new QuorateStore({ client: (await serve()).admin })
    await expectOwnUsers((note) => new Promise((done) => void store.set('id', { cookie: {} }, () => done(note(0)))))
    await expectOwnUsers((note) => new Promise((done) => void store.get('id', () => done(note(0)))))
  })
})

describe('the function of an update on a busy key', () => {
  test('runs once, with a stored entry that it can keep and clone', async () => {
    const bucket = (await serve('atomic')).admin.bucket<number>('b', { ttl: '1h' })
    await bucket.set('k', 0)
    const entries: Entry<number>[] = []
    await Promise.all(USERS.map(() => bucket.update('k', (_value = 0, entry) => entries.push(entry))))
    const stored = USERS.map((_, value) => ({ value, expiresAt: expect.any(Date) as unknown }))
    expect(structuredClone(entries)).toMatchObject(stored)
  })

  test('lets no read skip the queue unless it returns a promise', async () => {
    const bucket = (await serve('atomic')).admin.bucket<number>('b')
    const ran = Promise.withResolvers<void>()
    const read = ran.promise.then(() => bucket.get('k'))
    await Promise.all([bucket.update('k', () => (ran.resolve(), 1)), bucket.set('k', 2)])
    expect(await read).toBe(2)
  })

  test.for([
    ['n=>f(n,1)', false],
    ['async (n = 0) => f(n, 1)', false],
    ['({ a, ...b } = { a: [1, 2], c: "),(" }) => a', false],
    ['function add(n = f(1, 2)) { return n }', false],
    ['(n = 0, entry) => n', true],
    ["(n = ')', entry) => n", true],
    ["(n = '\\')', entry) => n", true],
    ['(n = `)`, entry) => n', true],
    ['(n /* ) */, entry) => n', true],
    ['(...all) => f(...all)', true],
    ['[name()](n, entry) {}', true],
    ['function (n) { return f.apply(this, arguments) }', true],
    ['function () { [native code] }', true],
  ] as const)('%s may take the entry: %s', ([source, expected]) => {
    expect(mayTakeSecondArgument(source)).toBe(expected)
  })
})

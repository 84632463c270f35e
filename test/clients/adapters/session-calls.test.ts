// What the callers of QuorateStore get: promises or callbacks, and errors that a framework may log and answer with.

import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate } from 'node:timers/promises'
import { inspect } from 'node:util'
import expressSession from 'express-session'
import { expect, onTestFinished, test, vi } from 'vitest'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import { AuthError, type Bucket, type Client, createClient, QuorateError } from '../../../src/clients/client/index.ts'
import { serve } from '../client/served-node.ts'
import { problem, stubNode } from '../client/stub-node.ts'
import { Browser, FRAMEWORKS } from './session-apps.ts'

const ID = 'live0session0secret'
const SESSION = { cookie: {}, user: 'ann' }

function storeOn(client: Client): QuorateStore {
  const store = new QuorateStore({ client })
  expressSession({ store, secret: 'secret', resave: false, saveUninitialized: false })
  return store
}

/** Calls each method that takes a callback. */
function callEach(store: QuorateStore, id: string, callback?: (error: unknown) => void): unknown[] {
  const [save, regenerate] = [[id, { ...SESSION }], [{ sessionID: id }]]
  const calls = {
    get: [id],
    load: [id],
    set: save,
    touch: save,
    destroy: [id],
    regenerate,
    all: [],
    length: [],
    clear: [],
  }
  return Object.entries(calls).map(([name, args]): unknown =>
    Reflect.apply(store[name as keyof typeof calls], store, [...args, callback]),
  )
}

async function errorOf(call: unknown): Promise<QuorateError> {
  const error = await Promise.resolve(call).catch((thrown: unknown) => thrown)
  expect.assert(error instanceof QuorateError)
  expect(inspect(error, { depth: null, showHidden: true })).not.toContain(ID)
  return error
}

test('without a callback, each method resolves with its result', async () => {
  const store = storeOn((await serve()).admin)
  for (const id of ['a', 'b', 'c']) await store.set(id, { ...SESSION })
  await store.touch('a', { cookie: { path: '/a' } })
  expect(await store.get('a')).toMatchObject({ user: 'ann', cookie: { path: '/a' } })
  expect(await store.load('a')).toMatchObject({ id: 'a', user: 'ann' })
  await store.destroy('a')
  const request = { sessionID: 'b' }
  await store.regenerate(request)
  expect(request.sessionID).not.toBe('b')
  expect([await store.all(), await store.length()]).toEqual([{ c: SESSION }, 1])
  await store.clear()
  expect([await store.get('c'), await store.load('c')]).toEqual([null, undefined])
})

test.for([
  ['a plain id', ID],
  ['an id that messages escape', `'"\n${ID}`],
  ['an id that messages shorten', ID.repeat(9)],
] as const)('each method rejects with a server status and without %s', async ([, id]) => {
  const served = await serve()
  const store = storeOn(served.admin)
  await store.set(id, { ...SESSION })
  served.accept(['another'])
  for (const call of callEach(store, id)) {
    const error = await errorOf(call)
    expect(error).toBeInstanceOf(AuthError)
    expect(error).toMatchObject({ code: 'unauthenticated', status: 500, problem: { status: 401 } })
  }
  served.accept(['admin'], ['read:*'])
  expect(await errorOf(store.destroy(id))).toMatchObject({ outcome: 'not-applied', problem: { status: 403 } })
})

test('a failure that nobody awaits is not an unhandled rejection', async () => {
  const store = storeOn((await serve()).client({ token: 'wrong' }))
  const unhandled = vi.fn()
  process.on('unhandledRejection', unhandled)
  onTestFinished(() => void process.off('unhandledRejection', unhandled))
  callEach(store, ID)
  await errorOf(store.get(ID))
  await setImmediate()
  expect(unhandled).not.toHaveBeenCalled()
})

test('a scan does not name the session at which it fails', async () => {
  const { admin } = await serve()
  const store = storeOn(admin)
  await store.set(ID, { ...SESSION })
  const failure = new QuorateError('unavailable', `get of '${ID}' failed`)
  using reads = vi.spyOn(Object.getPrototypeOf(admin.bucket('sessions')) as Bucket<unknown>, 'getEntry')
  reads.mockRejectedValue(failure)
  for (const call of [store.all(), store.length(), store.clear()])
    expect(await errorOf(call)).toMatchObject({ message: 'get of [session id] failed' })
})

test('a problem keeps neither an id nor the cursor that encodes one', async () => {
  const node = await stubNode(({ path }) =>
    problem(400, 'bad-request', { detail: path, at: [{ path }], cursor: 'YWJj' }),
  )
  await using client = createClient(node.url, { discover: false, timeout: '30s' })
  vi.spyOn(client, 'listBuckets').mockResolvedValue([])
  const store = storeOn(client)
  expect((await errorOf(store.get(`${ID}/+`))).problem).toMatchObject({
    at: [{ path: '/v1/kv/sessions/[session id]' }],
  })
  expect(inspect(await errorOf(store.all()))).not.toContain('YWJj')
})

test('a cause is masked in a copy, even if it has getters, cycles and bytes', async () => {
  const cause = new DOMException(`no token for ${ID}`, 'TimeoutError')
  Object.assign(cause, { self: cause, packet: Buffer.from(ID) })
  const store = storeOn((await serve()).client({ token: () => Promise.reject(cause) }))
  const error = await errorOf(store.get(ID))
  expect(error.cause).toMatchObject({ name: 'TimeoutError', message: 'no token for [session id]', packet: undefined })
  expect(cause.message).toContain(ID)
})

test.for(['admin', 'wrong'])(
  'each callback runs in the async context of its caller, with the token %s',
  async (token) => {
    const store = storeOn((await serve()).client({ token }))
    const current = new AsyncLocalStorage<string>()
    const seen: [boolean, boolean][] = []
    const returned = ['ann', 'bob', 'cy'].flatMap((user) =>
      current.run(user, () => callEach(store, ID, (error) => seen.push([current.getStore() === user, error === null]))),
    )
    await expect.poll(() => seen.length).toBe(returned.length)
    expect(seen).toEqual(returned.map(() => [true, token === 'admin']))
    expect(new Set(returned)).toEqual(new Set([undefined]))
  },
)

test.for(Object.entries(FRAMEWORKS))('%s answers 500 to a wrong token and to a missing bucket', async ([, start]) => {
  const served = await serve('refuse')
  for (const client of [served.app, served.client({ token: 'wrong' })]) {
    await using app = await start(new QuorateStore({ client }), { rolling: false })
    await expect(new Browser().send(app, ['save'])).rejects.toThrow(/^500 /)
  }
})

test('a subclass may override methods in the form that takes a callback and returns nothing', async () => {
  const ids: string[] = []
  class LoggingStore extends QuorateStore {
    override get(id: string, callback: (error: unknown) => void): void {
      super.get(id, callback)
    }

    override destroy(id: string, callback?: (error: unknown) => void): void {
      ids.push(id)
      super.destroy(id, callback)
    }
  }
  const store = new LoggingStore({ client: (await serve()).admin })
  expressSession({ store, secret: 'secret', resave: false, saveUninitialized: false })
  await store.regenerate({ sessionID: ID })
  expect(ids).toEqual([ID])
})

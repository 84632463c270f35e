// A client whose token is a function, while the tokens that its nodes accept change.

import { inspect, promisify } from 'node:util'
import { pack } from 'msgpackr'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import quorateDriver from '../../../src/clients/adapters/unstorage.ts'
import {
  AuthError,
  type ClientOptions,
  connect,
  createClient,
  UnavailableError,
} from '../../../src/clients/client/index.ts'
import { startNode } from '../../server/http/in-memory-node.ts'
import { serve } from './served-node.ts'
import { problem, RECEIPT, type Received, stubNode, success } from './stub-node.ts'

const OFTEN = { interval: 5 }
const KEYS = Array.from({ length: 40 }, (_, at) => `key-${at}`)
const REFUSED = problem(401, 'unauthenticated')

/** A node that accepts only what `token` returns. `rotate` revokes that. */
async function rotating() {
  const served = await serve()
  let version = 0
  const rotate = (): void => served.accept([`secret-${++version}`, 'admin'])
  rotate()
  const token = vi.fn((): string | Promise<string> => `secret-${version}\n`)
  return { ...served, rotate, token, url: `127.0.0.1:${served.port}` }
}

function clientOf(urls: string | string[], token: ClientOptions['token']) {
  const db = createClient(urls, { token, discover: false })
  onTestFinished(() => db.close())
  return db
}

const only =
  (token: string) =>
  ({ headers }: Received) =>
    headers.authorization === `Bearer ${token}` ? success(200, 'c') : REFUSED
const oldThenNew = () => vi.fn(() => 'new').mockReturnValueOnce('old')

describe.for([
  { batch: true, discover: true },
  { batch: false, discover: false },
])('with %o', (options) => {
  test('all calls share one renewal, and each write counts once', async () => {
    const { client, token, rotate } = await rotating()
    const db = client({ ...options, token })
    const counters = await db.counters('counters')
    const atomic = await db.atomic<number>('atomic')
    for (const round of [1, 2, 3]) {
      expect(token).toHaveBeenCalledTimes(round)
      rotate()
      await Promise.all([
        ...KEYS.flatMap((key) => [counters.increment(key), atomic.increment('busy')]),
        atomic.transaction(async (tx) => tx.set('sum', ((await tx.get('sum')) ?? 0) + 1)),
      ])
    }
    expect(await Promise.all(KEYS.map((key) => counters.get(key)))).toEqual(KEYS.map(() => 3))
    expect([await atomic.get('busy'), await atomic.get('sum')]).toEqual([3 * KEYS.length, 3])
    expect(token).toHaveBeenCalledTimes(4)
  })

  const cause = new Error('the vault refused secret-0')
  test.for<[string, () => unknown, object]>([
    ['returns the revoked token', () => 'secret-1', { status: 401 }],
    ['returns a new wrong token each time', () => `secret-${Math.random()}`, { status: 401 }],
    ['rejects', () => Promise.reject(cause), { cause, status: undefined }],
    ['throws', (): unknown => JSON.parse('secret-0'), { cause: { name: 'SyntaxError' } }],
    ['returns nothing', () => undefined, { message: expect.stringContaining('must return a string') as unknown }],
    ['returns bytes', () => Buffer.from('secret-2'), { status: undefined }],
    ['returns two lines', () => 'secret-2\r\nx-header: 1', { status: undefined }],
  ])('calls fail while the function %s, and work afterwards', async ([, broken, expected]) => {
    const { client, token, rotate } = await rotating()
    const bucket = client({ ...options, token }).bucket('b')
    await bucket.set('k', 1)
    rotate()
    token.mockImplementation(broken as () => string)
    for (const error of await Promise.all(
      KEYS.slice(0, 5).map((key) => bucket.set(key, 1).catch((one: unknown) => one)),
    )) {
      expect.assert(error instanceof AuthError)
      expect(error).toMatchObject({ code: 'unauthenticated', outcome: 'not-applied', ...expected })
      expect(inspect([error.stack, error.attempts, error.problem])).not.toContain('secret')
    }
    expect(token).toHaveBeenCalledTimes(2)
    token.mockReset()
    expect(await Array.fromAsync(bucket.keys())).toEqual(['k'])
  })

  test('the next call works after the function has failed at the start', async () => {
    const { client, token, url } = await rotating()
    token.mockRejectedValue(cause)
    await expect(connect(url, { ...options, token })).rejects.toMatchObject({ name: 'AuthError', cause })
    const db = client({ ...options, token })
    await expect(db.request('GET', '/v1/whoami')).rejects.toMatchObject({ name: 'AuthError', cause })
    await expect(db.bucket('b').watch('k').next()).rejects.toMatchObject({ name: 'AuthError', cause })
    token.mockReset()
    expect(await db.listBuckets()).toEqual([])
  })

  test('a function that hangs makes calls time out, is called again, and its late result is ignored', async () => {
    const { client, token } = await rotating()
    const late = Promise.withResolvers<string>()
    token.mockReturnValue(late.promise)
    const db = client({ ...options, token, timeout: 200 })
    const error = await db.listBuckets().catch((one: unknown) => one)
    expect.assert(error instanceof UnavailableError)
    expect(error.message).toContain('the token function has not returned')
    token.mockReset()
    expect(await db.listBuckets({ timeout: '30s' })).toEqual([])
    late.resolve('outdated')
    expect(await db.listBuckets({ timeout: '30s' })).toEqual([])
    expect(token).toHaveBeenCalledTimes(1)
  })
})

test('a late 401 of the old token does not call the function again', async () => {
  const slow = await stubNode(only('new'))
  const quick = await stubNode(only('new'))
  const token = oldThenNew()
  const db = clientOf([slow.url, quick.url], token)
  const thaw = slow.freeze()
  const late = db.request('PUT', '/v1/kv/b/k', { node: slow.url })
  await vi.waitUntil(() => slow.received.length, OFTEN)
  await db.request('PUT', '/v1/kv/b/k', { node: quick.url })
  thaw()
  expect(await late).toMatchObject({ status: 200 })
  expect(token).toHaveBeenCalledTimes(2)
})

test('in each rotation, a request waits for a node that has not read the new token yet', async () => {
  const first = await stubNode(...['a', 'b', 'b', 'c'].map(only))
  const lagging = await stubNode(...['a', 'b', 'b', 'c'].map(only))
  const db = clientOf([first.url, lagging.url], () => 'aabbcc'.charAt(first.received.length))
  for (const { url: node } of [first, first, lagging, first, lagging])
    expect(await db.request('PUT', '/v1/kv/b/k', { node })).toMatchObject({ status: 200 })
})

test('after a revocation within a batch, only its refused operations are sent again', async () => {
  const results = [
    { status: 200, receipt: RECEIPT },
    { status: 401, code: 'unauthenticated' },
  ]
  const node = await stubNode({ status: 200, body: pack({ results }) }, only('new'))
  const bucket = clientOf(node.url, oldThenNew()).bucket('b')
  await Promise.all([bucket.set('done', 1), bucket.set('refused', 1)])
  expect(node.received.map(({ path }) => path)).toEqual(['/v1/batch', '/v1/kv/b/refused', '/v1/kv/b/refused'])
})

test('neither a 403 nor the 401 of a header that the caller gave renews the token', async () => {
  const { client, token, accept } = await rotating()
  accept(['secret-1'], ['read:*'])
  const db = client({ token })
  await expect(db.bucket('b').set('k', 1)).rejects.toMatchObject({ status: 403 })
  expect(await db.request('GET', '/v1/whoami', { headers: { Authorization: 'Bearer x' } })).toMatchObject({
    status: 401,
  })
  expect(token).toHaveBeenCalledTimes(1)
})

test('a watch, a feed, a lock and its waiter outlast many rotations and a failure of the function', async () => {
  const { admin, client, token, rotate, polls } = await rotating()
  await admin.createBucket('b', { conflict: 'atomic', changesSeconds: 3600 })
  const bucket = client({ token }).bucket<number>('b')
  const lock = await bucket.lock('lock')
  const onError = vi.fn()
  const watch = bucket.watch('k', { onError })
  const feed = bucket.changes({ prefix: 'k', onError })
  await watch.next()
  const firstChange = async (): Promise<unknown> => {
    for await (const { changes } of feed) if (changes.length > 0) return changes
    return null
  }
  const waiting = Promise.all([watch.next(), firstChange(), bucket.lock('lock')])
  for (const round of [1, 2, 3, 4, 5]) {
    // Each long poll would also end by itself, after 20 s.
    await until('the rotation has ended the long polls', () => polls() >= 3 * round, 15_000, 5)
    expect(onError).not.toHaveBeenCalled()
    if (round === 5) token.mockRejectedValue(new Error('the vault is down'))
    rotate()
  }
  await vi.waitUntil(() => onError.mock.calls.length >= 2, OFTEN)
  token.mockReset()
  await admin.bucket('b').set('k', 7)
  expect(await lock.release()).toBe(true)
  expect(await waiting).toMatchObject([{ value: { value: 7 } }, [{ key: 'k', value: 7 }], { key: 'lock' }])
})

describe('a waiter for a lock, without a timeout of its own', () => {
  const cause = new Error('the vault is down')

  /** The function fails from the moment at which the waiter watches the held lock. */
  async function waitingWithoutToken(options: ClientOptions) {
    const { admin, client, token, rotate, polls } = await rotating()
    const held = await (await admin.atomic('b')).lock('lock')
    const waiting = client({ ...options, token })
      .bucket('b')
      .lock('lock')
      .catch((error: unknown) => error)
    await vi.waitUntil(() => polls() > 0, OFTEN)
    token.mockRejectedValue(cause)
    rotate()
    return { held, waiting, token }
  }

  test('outlasts several failures of the function', async () => {
    const { held, waiting, token } = await waitingWithoutToken({})
    await Promise.race([waiting, vi.waitUntil(() => token.mock.calls.length > 5, OFTEN)])
    token.mockReset()
    await held.release()
    expect(await waiting).toMatchObject({ key: 'lock' })
  })

  test("reports a function that fails for as long as the client's timeout", async () => {
    const { waiting } = await waitingWithoutToken({ timeout: '2s' })
    expect(await waiting).toMatchObject({ name: 'AuthError', outcome: 'not-applied', cause })
  })
})

test('every adapter takes the function', async () => {
  const { url, token, rotate } = await rotating()
  const keyv = new KeyvQuorate({ url, token })
  const driver = quorateDriver({ url, token })
  const store = new QuorateStore({ url, token })
  onTestFinished(async () => {
    await Promise.all([keyv.disconnect(), driver.dispose(), store.close()])
  })
  await Promise.all([
    keyv.set('k', 'v'),
    driver.setItem('k', 'v'),
    promisify(store.set.bind(store))('k', { cookie: {}, user: 'v' }),
  ])
  rotate()
  const read = await Promise.all([keyv.get('k'), driver.getItem('k'), promisify(store.get.bind(store))('k')])
  expect(read).toMatchObject(['v', 'v', { user: 'v' }])
  expect(token).toHaveBeenCalledTimes(6)
})

test('an adapter does not settle for the default settings because the function has failed once', async () => {
  const { admin, client, token, rotate } = await rotating()
  const db = client({ token })
  vi.spyOn(db, 'createBucket').mockImplementationOnce((...given) => {
    rotate()
    token.mockRejectedValueOnce(new Error('the vault is down'))
    return db.createBucket(...given)
  })
  const keyv = new KeyvQuorate({ client: db, bucket: 'b' })
  await expect(keyv.set('k', 'v')).rejects.toThrow('the token function threw')
  await keyv.set('k', 'v')
  expect(await admin.listBuckets()).toMatchObject([{ name: 'b' }])
})

test('a list of buckets is complete although the token is revoked while the members are asked', async () => {
  const node = await startNode()
  const { admin, client, accept } = await serve('siblings', node)
  await admin.createBucket('b', {})
  accept(['old'])
  vi.spyOn(node, 'listAllBuckets').mockImplementationOnce((salvage) => {
    accept(['new'])
    return node.listAllBuckets(salvage)
  })
  expect(await client({ token: oldThenNew() }).listBuckets({ all: true })).toMatchObject([{ name: 'b' }])
})

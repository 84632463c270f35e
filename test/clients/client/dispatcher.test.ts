// The option `dispatcher` with each kind of undici dispatcher. `dispatcher-retries.test.ts` has the failures that both
// transports share.

import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Agent, type Dispatcher, interceptors, MockAgent, Pool, ProxyAgent, RetryAgent } from 'undici'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Client, type ClientOptions, connect, createClient } from '../../../src/clients/client/index.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { forwardProxy } from '../../helpers/forward-proxy.ts'
import { closedPort, listen } from '../../helpers/servers.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'
import { problem, stubNode, success } from './stub-node.ts'

const CLIENT = join(import.meta.dirname, '../../../src/clients/client')
const maxHeaderSize = 64 << 10
const AT_ONCE = { minTimeout: 1, maxTimeout: 1 }

type AnyDispatcher = NonNullable<ClientOptions['dispatcher']>

function open(url: string, dispatcher: AnyDispatcher, options: ClientOptions = {}): Client {
  const db = createClient(url, { timeout: '50s', discover: false, dispatcher, ...options })
  onTestFinished(() => db.close())
  return db
}

function owned<T extends Dispatcher>(dispatcher: T): T {
  onTestFinished(() => dispatcher.destroy())
  return dispatcher
}

const put = (db: Client): Promise<unknown> => db.request('PUT', '/v1/kv/b/k', { body: 'v' })

interface LegacyHandler {
  onConnect(abort: (reason: Error) => void): void
  onRequestSent(): void
  onHeaders(status: number, headers: Buffer[]): void
  onData(chunk: Buffer): void
  onComplete(): void
  onError(error: Error): void
}

/** Calls a handler as undici 6 does: with its own callbacks and raw headers, and with one start for all retries. */
function likeUndici6(dispatcher: Dispatcher): AnyDispatcher {
  const dispatch = (options: Dispatcher.DispatchOptions, handler: LegacyHandler): boolean => {
    let current: Dispatcher.DispatchController | undefined
    handler.onConnect((reason) => current?.abort(reason))
    const translating = {
      onRequestStart: (controller: Dispatcher.DispatchController) => (current = controller),
      onRequestSent: () => handler.onRequestSent(),
      onResponseStart: (_: unknown, status: number, headers: object) =>
        handler.onHeaders(
          status,
          Object.entries(headers).flatMap((pair) => pair.map((text) => Buffer.from(String(text), 'latin1'))),
        ),
      onResponseData: (_: unknown, chunk: Buffer) => handler.onData(chunk),
      onResponseEnd: () => handler.onComplete(),
      onResponseError: (_: unknown, error: Error) => handler.onError(error),
    }
    return dispatcher.dispatch(options, translating)
  }
  return { dispatch }
}

test.each<[string, (url: string, proxy: string) => AnyDispatcher]>([
  ['an Agent', () => owned(new Agent({ maxHeaderSize }))],
  ['a Pool', (url) => owned(new Pool(url, { maxHeaderSize }))],
  ['a RetryAgent', () => owned(new RetryAgent(new Agent({ maxHeaderSize })))],
  ['interceptors', () => owned(new Agent({ maxHeaderSize })).compose(interceptors.retry(), interceptors.cache())],
  ['a tunnel', (_, uri) => owned(new ProxyAgent({ uri, proxyTunnel: true, maxHeaderSize }))],
  [
    'a forwarding proxy',
    (_, uri) =>
      owned(new ProxyAgent({ uri, factory: (to, given: Pool.Options) => new Pool(to, { ...given, maxHeaderSize }) })),
  ],
  ['the callbacks of undici 6', () => likeUndici6(owned(new Agent({ maxHeaderSize })))],
])('keys, batches, 20 kB of headers, watches and feeds work through %s', async (_, create) => {
  const [{ url }, proxy] = await Promise.all([servedNode(), forwardProxy()])
  const db = open(url, create(url, proxy.url), { discover: true })
  await db.createBucket('b', { changesSeconds: 60 })
  const bucket = db.bucket<string>('b')
  const keys = ['a/../b', '%2F', '../..', 'é ?#']
  for (const key of keys) await bucket.set(key, key)
  expect(await bucket.getMany([...keys, 'missing'])).toEqual([...keys, undefined])
  expect(await bucket.get('missing')).toBeUndefined()

  const described = { meta: { note: `日本${'m'.repeat(5000)}` }, contentType: `text/plain; a=${'t'.repeat(15_000)}` }
  await bucket.set('long', 'value', described)
  expect((await bucket.getEntry('long')).siblings).toMatchObject([described])

  const watched: unknown[] = []
  for await (const { value } of bucket.watch('%2F')) {
    if (watched.push(value) === 2) break
    await bucket.set('%2F', 'changed')
  }
  expect(watched).toEqual(['%2F', 'changed'])

  const fed = new Set<string>()
  for await (const { changes } of bucket.changes()) {
    for (const { key } of changes) fed.add(key)
    if (fed.size > keys.length) break
  }
  expect(fed).toEqual(new Set([...keys, 'long']))
})

test('a MockAgent stands in for a node, under the path of the URL', async () => {
  const mock = new MockAgent()
  mock.disableNetConnect()
  const intercepted = { path: '/quorate/v1/kv/b/k', headers: { authorization: 'Bearer secret' } }
  mock.get('http://127.0.0.1:7480').intercept(intercepted).reply(200, 'mocked')
  const db = open('http://127.0.0.1:7480/quorate', mock, { token: 'secret' })
  expect((await db.request('GET', '/v1/kv/b/k')).text()).toBe('mocked')
  await expect(put(db)).rejects.toMatchObject({ outcome: 'not-applied', cause: { name: 'MockNotMatchedError' } })
})

test('a header that the dispatcher has decoded as UTF-8 keeps its text', async () => {
  const dispatch: Dispatcher['dispatch'] = (_options, handler) => {
    const controller = {} as Dispatcher.DispatchController
    handler.onResponseStart?.(controller, 200, { 'quorate-meta-city': 'Ādaži' })
    handler.onResponseEnd?.(controller, {})
    return true
  }
  const { headers } = await open('http://127.0.0.1:7480', { dispatch }).request('GET', '/v1/kv/b/k')
  expect(headers).toEqual({ 'quorate-meta-city': 'Ādaži' })
})

test('the TLS options are those of the dispatcher, also in a tunnel', async () => {
  const authority = await newAuthority()
  const server = createSecureServer(await issue(authority), (_request, response) => response.end('secure'))
  const url = `https://127.0.0.1:${await listen(server)}`
  const tls = { ca: authority.cert }
  const proxy = await forwardProxy()
  for (const dispatcher of [new Agent({ connect: tls }), new ProxyAgent({ uri: proxy.url, requestTls: tls })])
    expect((await open(url, owned(dispatcher)).request('GET', '/')).text()).toBe('secure')
  await expect(put(open(url, owned(new Agent())))).rejects.toMatchObject({ outcome: 'not-applied' })
})

describe('the outcome of a write', () => {
  test.each<[string, (agent: Agent) => AnyDispatcher]>([
    ['a RetryAgent', (agent) => new RetryAgent(agent, AT_ONCE)],
    ['the interceptor retry', (agent) => agent.compose(interceptors.retry(AT_ONCE))],
  ])('is unknown if %s starts it again, and that repetition is not sent', async (_, wrap) => {
    const node = await stubNode('reset', problem(412, 'precondition-failed'))
    await expect(put(open(node.url, wrap(owned(new Agent()))))).rejects.toMatchObject({ outcome: 'unknown' })
    expect(node.received).toHaveLength(1)
  })

  test('is unknown if undici 6 sends it again', async () => {
    const node = await stubNode('reset', problem(412, 'precondition-failed'))
    const db = open(node.url, likeUndici6(owned(new RetryAgent(new Agent(), AT_ONCE))))
    await expect(put(db)).rejects.toMatchObject({ outcome: 'unknown' })
  })

  test('stays exact in an atomic bucket, because the client repeats the write itself, with its age', async () => {
    const node = await stubNode('reset', success(204, 'c', undefined, 'linearizable'))
    node.settings = { n: 1, conflict: 'atomic' }
    await open(node.url, owned(new RetryAgent(new Agent(), AT_ONCE)))
      .bucket('b')
      .set('k', 1)
    expect(node.received.map(({ headers }) => 'quorate-retry-age' in headers)).toEqual([false, true])
  })

  test('is not applied if a RetryAgent never got a connection', async () => {
    const db = open(`http://127.0.0.1:${await closedPort()}`, owned(new RetryAgent(new Agent(), AT_ONCE)))
    await expect(put(db)).rejects.toMatchObject({ outcome: 'not-applied' })
  })

  test('is not applied if it timed out in the queue of a pool, and it is not sent later', async () => {
    const node = await stubNode('hang', success(200, 'c', 1))
    const db = open(node.url, owned(new Pool(node.url, { connections: 1 })))
    const hanging = new AbortController()
    const first = db.request('GET', '/v1/kv/b/first', { signal: hanging.signal }).catch(() => null)
    await expect.poll(() => node.received).toHaveLength(1)
    await expect(db.request('PUT', '/v1/kv/b/late', { timeout: 50 })).rejects.toThrow('50 ms')
    hanging.abort()
    await first
    await db.request('GET', '/v1/kv/b/last')
    expect(node.received.map(({ path }) => path)).toEqual(['/v1/kv/b/first', '/v1/kv/b/last'])
  })

  test.each([false, true])('is not applied if the proxy wants credentials (tunnel: %s)', async (proxyTunnel) => {
    const [node, proxy] = await Promise.all([stubNode('reset'), forwardProxy({ credentials: 'me:secret' })])
    const db = open(node.url, owned(new ProxyAgent({ uri: proxy.url, proxyTunnel })))
    const message = expect.stringContaining('the proxy asks for a valid user name and password') as unknown
    await expect(put(db)).rejects.toMatchObject({ name: 'AuthError', status: 407, outcome: 'not-applied', message })
  })

  test('is unknown if it was sent, and the proxy refuses the login for the tunnel of a retry', async () => {
    let isLoginValid = true
    const node = await listen(
      createServer((request) => {
        isLoginValid = false
        request.socket.destroy()
      }),
    )
    const proxy = await forwardProxy({ credentials: 'me:secret' })
    const withLogin = owned(new ProxyAgent({ uri: proxy.url.replace('//', '//me:secret@'), proxyTunnel: true }))
    const withoutLogin = owned(new ProxyAgent({ uri: proxy.url, proxyTunnel: true }))
    const expiring = withLogin.compose(
      (dispatch) => (options, handler) =>
        isLoginValid ? dispatch(options, handler) : withoutLogin.dispatch(options, handler),
    )
    const db = open(
      `http://127.0.0.1:${node}`,
      new RetryAgent(expiring, { ...AT_ONCE, errorCodes: ['UND_ERR_SOCKET', 'ECONNRESET'] }),
    )
    await expect(put(db)).rejects.toMatchObject({ status: 407, outcome: 'unknown' })
  })

  test('is not applied if the proxy opens no tunnel', async () => {
    const proxy = await forwardProxy({ failureStatus: 502 })
    const dispatcher = owned(new ProxyAgent({ uri: proxy.url, proxyTunnel: true }))
    const message = expect.stringContaining('the proxy answered 502 to the request for a tunnel') as unknown
    const writing = put(open(`http://127.0.0.1:${await closedPort()}`, dispatcher))
    await expect(writing).rejects.toMatchObject({ outcome: 'not-applied', message })
  })

  test.each([502, 503, 504])('is unknown if the proxy forwarded it and answered %i', async (failureStatus) => {
    const node = await stubNode('reset', problem(412, 'precondition-failed'))
    const proxy = await forwardProxy({ failureStatus })
    const bucket = open(node.url, owned(new ProxyAgent(proxy.url))).bucket('b')
    await expect(bucket.set('k', 1, { ifNoneMatch: '*' })).rejects.toMatchObject({ outcome: 'unknown' })
  })
})

test('a RetryAgent may repeat a read', async () => {
  const node = await stubNode('reset', success(200, 'c', 1))
  const db = open(node.url, owned(new RetryAgent(new Agent(), AT_ONCE)))
  expect((await db.request('GET', '/v1/kv/b/k')).json()).toBe(1)
})

test('without reports of connections, an address is probed again after a second without a response', async () => {
  const [node, proxy] = await Promise.all([stubNode(success(200, 'c', 1)), forwardProxy()])
  const db = open(node.url, owned(new ProxyAgent(proxy.url)), { discover: true })
  const now = vi.spyOn(clock, 'now')
  const isProbedAt = async (ms: number): Promise<boolean> => {
    now.mockReturnValue(ms)
    proxy.seen.length = 0
    await db.request('GET', '/v1/kv/b/k')
    return proxy.seen.length > 1
  }
  const probed = [await isProbedAt(0), await isProbedAt(900), await isProbedAt(1800), await isProbedAt(2900)]
  expect(probed).toEqual([true, false, false, true])
})

describe('a dispatcher that cannot serve a call fails it at once', () => {
  const get = (url: string, dispatcher: AnyDispatcher): Promise<unknown> =>
    open(url, dispatcher, { timeout: '1h' }).bucket('b').get('k')

  test('with too small a limit for headers', async () => {
    const node = await stubNode({ status: 200, headers: { 'quorate-meta-a': 'a'.repeat(20_000) } })
    await expect(get(node.url, owned(new Agent()))).rejects.toThrow("exceed the dispatcher's maxHeaderSize")
  })

  test('with the interceptor responseError', async () => {
    const node = await stubNode(problem(404, 'not-found'))
    const dispatcher = owned(new Agent()).compose(interceptors.responseError())
    await expect(get(node.url, dispatcher)).rejects.toThrow('use one without the interceptor responseError')
  })

  test('once it is closed', async () => {
    const [node, dispatcher] = [await stubNode('reset'), new Agent()]
    await dispatcher.close()
    await expect(get(node.url, dispatcher)).rejects.toThrow('the dispatcher is closed')
  })
})

test('clients share one pair of listeners, and leave the dispatcher open and without them', async () => {
  const [node, dispatcher] = [await stubNode(success(200, 'c', 1)), owned(new Agent())]
  const listeners = (): number[] => ['connect', 'disconnect'].map((event) => dispatcher.listenerCount(event))
  const clients = await Promise.all([1, 2, 3].map(() => connect(node.url, { dispatcher })))
  expect(listeners()).toEqual([1, 1])
  await Promise.all(clients.map((db) => db.close()))
  expect(listeners()).toEqual([0, 0])
  expect(await open(node.url, dispatcher).bucket('b').get('k')).toBe(1)
})

test.each<[ClientOptions, string | RegExp]>([
  [{ dispatcher: 'http://me:hunter2@proxy' as never }, /^dispatcher must be an undici Dispatcher(?!.*hunter2)/],
  [{ dispatcher: null as never }, 'dispatcher must be an undici Dispatcher'],
  [{ dispatcher: new Agent(), ca: 'pem' }, 'ca cannot be used with a dispatcher'],
  [{ dispatcher: new Agent(), tlsName: 'db' }, 'connect: { servername }'],
])('bad options are refused: %#', (options, message) => {
  expect(() => createClient('http://127.0.0.1:7480', options)).toThrow(message)
})

test('no file of the client imports undici, so its types need none', () => {
  const files = readdirSync(CLIENT, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'))
  const importing = files.filter((file) => /['"]undici/.test(readFileSync(join(CLIENT, file), 'utf8')))
  expect(importing).toEqual([])
})

test('a client without a dispatcher does not load undici', async () => {
  const node = await stubNode(success(200, 'c', 'value'))
  const script = `
    const loaded = []
    require('node:module').registerHooks({ load: (url, context, next) => (loaded.push(url), next(url, context)) })
    import(process.argv[1]).then(async ({ connect }) => {
      const value = await (await connect(process.argv[2], { timeout: '2m' })).bucket('b').get('k')
      console.log(value, ['/msgpackr/', '/undici/'].map((name) => loaded.some((url) => url.includes(name))).join())
    })`
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', script, join(CLIENT, 'index.ts'), node.url])
  expect(stdout).toBe('value true,false\n')
})

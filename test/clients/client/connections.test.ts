// What the client makes of connections that fail or lead elsewhere, and of answers that a proxy makes up.

import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Client, type ClientOptions, connect, createClient } from '../../../src/clients/client/index.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { peerPortUrl, redisPortUrl } from '../../helpers/other-ports.ts'
import { closedPort, listen } from '../../helpers/servers.ts'
import { problem, stubNode, success } from './stub-node.ts'
import { transport } from './transports.ts'

function open(url: string, options: ClientOptions = {}): Client {
  const db = createClient(url, { timeout: '50s', discover: false, ...transport(), ...options })
  onTestFinished(() => db.close())
  return db
}

const put = (url: string): Promise<unknown> => open(url).request('PUT', '/v1/kv/b/k', { body: 'v' })

test('a write to a closed port is not applied', async () => {
  const failure = { outcome: 'not-applied', cause: { code: 'ECONNREFUSED' } }
  await expect(put(`http://127.0.0.1:${await closedPort()}`)).rejects.toMatchObject(failure)
})

test.each([
  ['before its response', '', 'socket hang up'],
  ['during its response', 'HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\npart', 'the response was cut off'],
])('a write whose connection closes %s is unknown', async (_, sent, message) => {
  const port = await listen(createServer((socket) => socket.once('data', () => socket.end(sent))))
  const failure = { outcome: 'unknown', cause: { code: 'ECONNRESET', message } }
  await expect(put(`http://127.0.0.1:${port}`)).rejects.toMatchObject(failure)
})

test('an aborted request gives up its connection', async () => {
  const server = createServer()
  const aborting = new AbortController()
  const db = open(`http://127.0.0.1:${await listen(server)}`)
  const reading = db.request('GET', '/v1/kv/b/k', { signal: aborting.signal }).catch((error: unknown) => error)
  const [socket] = (await once(server, 'connection')) as [Socket]
  await once(socket, 'data')
  aborting.abort()
  await once(socket, 'close')
  expect(await reading).toMatchObject({ name: 'AbortError' })
})

test.each(['..', '.', '%2F', '%2e%2e', 'a/../b', 'a//b', 'a\\b'])(
  'the path segment %s is sent unchanged',
  async (key) => {
    const node = await stubNode(success(200, 'c', 1))
    await open(node.url).request('GET', `/v1/kv/b/${key}`)
    expect(node.received).toMatchObject([{ path: `/v1/kv/b/${key}` }])
  },
)

test.each([502, 503, 504])(
  'a write that a gateway answers with %i in JSON is unknown, and repeated',
  async (status) => {
    const gateway = { status, headers: { 'retry-after': '0' }, body: { code: 'UPSTREAM_FAILED' } }
    const node = await stubNode(gateway, problem(412, 'precondition-failed'))
    const writing = open(node.url).bucket('b').set('k', 1, { ifNoneMatch: '*' })
    await expect(writing).rejects.toMatchObject({ code: 'unavailable', outcome: 'unknown' })
    expect(node.received).toHaveLength(2)
  },
)

test('a write for which a proxy wants credentials is not applied, and not repeated', async () => {
  const node = await stubNode({ status: 407 })
  await expect(open(node.url).bucket('b').set('k', 1)).rejects.toThrow(/the proxy asks for a valid user name/)
  await expect(open(node.url).bucket('b').set('k', 1)).rejects.toMatchObject({
    name: 'AuthError',
    outcome: 'not-applied',
  })
  expect(node.received).toHaveLength(2)
})

// The timeout is longer than that of the test, so the call must not wait for it.
test.each([
  ['peer', true, peerPortUrl],
  ['peer', false, peerPortUrl],
  ['Redis', true, redisPortUrl],
  ['Redis', false, redisPortUrl],
])('the %s port of a node is named at once (discover: %s)', async (name, discover, serve) => {
  const url = await serve()
  const options = { timeout: '1h', discover, ...transport() }
  const refusal = { name: 'UnavailableError', code: 'unavailable' }
  const message = expect.stringContaining(`${url}: this is the ${name} port of a Quorate node`) as unknown
  await expect(connect(url, options)).rejects.toMatchObject({ ...refusal, message })
  await expect(open(url, options).bucket('b').set('k', 1)).rejects.toMatchObject({ message, outcome: 'not-applied' })
})

test('an address is probed again once its connections have closed, and not before', async () => {
  const paths: string[] = []
  const sockets: Socket[] = []
  const server = createHttpServer(({ url = '' }, response) => {
    paths.push(url)
    response.end(JSON.stringify({ id: 'cluster', members: [] }))
  }).on('connection', (socket: Socket) => sockets.push(socket))
  server.keepAliveTimeout = 0
  const db = open(`http://127.0.0.1:${await listen(server)}`, { discover: true })
  const now = vi.spyOn(clock, 'now')
  const isProbedAt = async (ms: number): Promise<boolean> => {
    now.mockReturnValue(ms)
    paths.length = 0
    await db.request('GET', '/call')
    return paths[0] !== '/call'
  }
  expect([await isProbedAt(0), await isProbedAt(3000)]).toEqual([true, false])
  await Promise.all(sockets.map((socket) => once(socket.end(), 'close')))
  expect(await isProbedAt(3500)).toBe(true)
})

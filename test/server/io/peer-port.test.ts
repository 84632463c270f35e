// How the peer port treats clients that are not peers, and links over real sockets.

import { createConnection } from 'node:net'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { SocketTransport } from '../../../src/server/io/socket-transport.ts'
import { endOfIteration, SystemClock } from '../../../src/server/io/system-clock.ts'
import { OsRandom } from '../../../src/server/io/os-random.ts'
import { PeerLinks } from '../../../src/dynamo/link/links.ts'
import { FRAME_CODEC } from '../../../src/server/node/peer-protocol.ts'
import type { Connection, Listener } from '../../../src/support/ports/transport.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { IPV6_LOOPBACK } from './ipv6.ts'
import { write } from '../../dynamo/link/two-nodes.ts'
import { socketHooks } from './socket-hooks.ts'

const WITHIN_MS = 20_000
const cleanups: (() => Promise<void>)[] = []

afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup()
})

async function listening(received: string[] = []): Promise<{ listener: Listener; accepted: Connection[] }> {
  const accepted: Connection[] = []
  const listener = await new SocketTransport().listen('127.0.0.1:0', (connection) => {
    accepted.push(connection)
    connection.onData = (bytes) => received.push(Buffer.from(bytes).toString())
  })
  cleanups.push(() => listener.close())
  return { listener, accepted }
}

/** Sends `bytes` and returns everything that the port replies before it closes the connection. */
function knock(address: string, bytes: string): Promise<string> {
  const [host = '', port = ''] = address.split(':')
  return new Promise((resolve) => {
    const socket = createConnection(Number(port), host, () => socket.write(bytes))
    let answer = ''
    socket.on('data', (data: Buffer) => {
      answer += data.toString()
    })
    socket.on('error', () => {})
    socket.on('close', () => resolve(answer))
  })
}

describe('the peer port', () => {
  test('rejects other protocols with an HTTP error', async () => {
    const { listener, accepted } = await listening()
    expect(await knock(listener.address, 'GET / HTTP/1.1\r\nHost: x\r\n\r\n')).toMatch(/^HTTP\/1.1 426 /)
    expect(
      await knock(listener.address, 'GET / HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n'),
    ).toMatch(/^HTTP\/1.1 426 /)
    expect(await knock(listener.address, '\x16\x03\x01\x02\x00garbage\r\n\r\n')).toMatch(/^HTTP\/1.1 400 /)
    expect(await knock(listener.address, 'CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n')).toMatch(/^HTTP\/1.1 405 /)
    expect(accepted).toEqual([])
  })

  test('delivers bytes that arrive in the same packet as the upgrade request', async () => {
    const received: string[] = []
    const { listener } = await listening(received)
    const [host = '', port = ''] = listener.address.split(':')
    const socket = createConnection(Number(port), host)
    cleanups.push(() => Promise.resolve(void socket.destroy()))
    socket.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: quorate\r\n\r\nearly')
    await vi.waitUntil(() => received.join('') === 'early')
    socket.write(' late')
    await vi.waitUntil(() => received.join('') === 'early late')
  })

  test('at its limit closes idle connections, keeps upgraded ones, and still admits a peer', async () => {
    const received: string[] = []
    const listener = await new SocketTransport(4).listen('127.0.0.1:0', (connection) => {
      connection.onData = (bytes) => received.push(Buffer.from(bytes).toString())
    })
    cleanups.push(() => listener.close())
    const before = await new SocketTransport().connect(listener.address, WITHIN_MS)
    let closed = 0
    for (let i = 0; i < 20; i++) void knock(listener.address, '').then(() => closed++)
    await vi.waitUntil(() => closed === 17)
    const after = await new SocketTransport().connect(listener.address, WITHIN_MS)
    for (const connection of [before, after]) connection.write(Buffer.from('x'))
    await vi.waitUntil(() => received.length === 2)
    expect(closed).toBe(18)
    for (const connection of [before, after]) connection.close()
  })

  test.skipIf(IPV6_LOOPBACK === undefined)('is reached at an IPv6 address, with or without a zone', async () => {
    const remotes: string[] = []
    const listener = await new SocketTransport().listen('[::1]:0', ({ remote }) => remotes.push(remote))
    cleanups.push(() => listener.close())
    for (const address of [listener.address, listener.address.replace('::1', `::1%${IPV6_LOOPBACK}`)])
      (await new SocketTransport().connect(address, WITHIN_MS)).close()
    expect(remotes).toEqual([expect.stringMatching(/^\[::1\]:\d+$/), expect.stringMatching(/^\[::1\]:\d+$/)])
  })

  test('connecting to an address that no URL can hold fails with unreachable', async () => {
    await expect(new SocketTransport().connect('not^a^host:1', 1000)).rejects.toMatchObject({
      code: 'unreachable',
      message: 'not^a^host:1 is not a valid address',
    })
  })

  test('connecting to a plain HTTP server fails with unreachable', async () => {
    const { createServer } = await import('node:http')
    const server = createServer((_, response) => response.end('hello'))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    cleanups.push(() => new Promise((resolve) => server.close(() => resolve())))
    const bound = server.address()
    const port = bound !== null && typeof bound === 'object' ? bound.port : 0
    await expect(new SocketTransport().connect(`127.0.0.1:${port}`, 1000)).rejects.toMatchObject({
      code: 'unreachable',
    })
  })

  test('connecting to a server that never answers times out with unreachable', async () => {
    const { createServer } = await import('node:net')
    const server = createServer(() => {})
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    cleanups.push(() => Promise.resolve(void server.close()))
    const bound = server.address()
    const port = bound !== null && typeof bound === 'object' ? bound.port : 0
    await expect(new SocketTransport().connect(`127.0.0.1:${port}`, 200)).rejects.toMatchObject({ code: 'unreachable' })
  })
})

describe('links over sockets', () => {
  test('connect, answer requests, and carry a large value', async () => {
    const table = new Map<string, string>()
    const start = async (name: string): Promise<PeerLinks> => {
      const clock = new SystemClock()
      const links: PeerLinks = new PeerLinks({
        codec: FRAME_CODEC,
        clock,
        transport: new SocketTransport(),
        random: new OsRandom(),
        logger: SILENT_LOGGER,
        listenAddress: '127.0.0.1:0',
        seeds: [],
        secrets: ['secret'],
        schedule: endOfIteration,
        settings: { connectTimeoutMs: WITHIN_MS, greetingTimeoutMs: WITHIN_MS, failureTimeoutMs: 2 * WITHIN_MS },
      })
      links.attach(socketHooks(name, links, table))
      await links.start()
      cleanups.push(() => links.close())
      table.set(name, links.address)
      return links
    }
    const a = await start('a')
    const b = await start('b')
    a.dialing.dialMissing()
    await vi.waitUntil(() => a.reachable('b') && b.reachable('a'))
    const sizes = [0, 1, 1000, 100_000, 16 * 1024 * 1024]
    const answers = await Promise.all(
      sizes.map((size) => a.request('b', write({ keyState: new Uint8Array(size) }), { budgetMs: WITHIN_MS })),
    )
    expect(answers.map(({ reply }) => (reply.type === 'write' ? reply.siblings : -1))).toEqual(sizes)
    await b.close()
    await vi.waitUntil(() => !a.reachable('b'))
  })
})

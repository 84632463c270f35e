// Large writes to a TLS connection are encrypted in slices, and arrive unchanged.

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { connect, TLSSocket } from 'node:tls'
import * as fc from 'fast-check'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { terminateTls } from '../../../src/server/http/connections/tls-termination.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import type { HttpLimits } from '../../../src/server/http/limits.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { slicedWriter, TLS_SLICE_BYTES } from '../../../src/support/sliced-writes.ts'
import { createRespServer } from '../../../src/server/resp/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import { RedisCounters } from '../../../src/support/telemetry/traffic.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { startNode } from './in-memory-node.ts'

const MIB = 2 ** 20
/** More than the kernel buffers for a client that does not read. */
const HUGE_BYTES = 12 * MIB

const authority = await newAuthority()
const { cert, key } = await issue(authority)
const certificate = { cert: Buffer.from(cert), key: Buffer.from(key), leaf: new X509Certificate(cert), expiresAtMs: 0 }
const tls = { certificate: () => certificate, allowsPlainHttp: false }
const terminate = (server: Server) => terminateTls(server, tls, 20_000)

const node = await startNode({ limits: { valueBytesMax: HUGE_BYTES } }, afterAll)
await node.putBucket('redis-0', { conflict: 'lww' })
const put = (bucket: string, name: string, bytes: number) => {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(bytes, 'x') }
  return node.coordinator.put({ bucket, key: name, content, timeoutMs: 20_000 })
}
await Promise.all([put('redis-0', 'large', MIB), put('redis-0', 'small', 4096)])
await Promise.all([put('b', 'siblings', MIB / 2), put('b', 'siblings', MIB / 2 + 1)])
await put('b', 'huge', HUGE_BYTES)

const http = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, tls })
const redis = await createRespServer({
  ...{ node, admission: new Admission(NODE_EVENT_LOOP), hosts: ['127.0.0.1'], port: 0, logger: recordingLogger() },
  ...{ counters: new RedisCounters(), access: new AccessControl(null), databases: [], isMultiLoose: false },
  tls: { terminate, allowsPlainText: false },
})
afterAll(() => Promise.all([http.close(0), redis.close(0)]))

function open(port: number): TLSSocket {
  const socket = connect({ port, host: '127.0.0.1', ca: authority.cert }).on('error', () => {})
  onTestFinished(() => void socket.destroy())
  return socket
}

/** Records how many bytes a socket holds with each write. Node encrypts at most that much at once. */
function recordWrites(): number[] {
  const sizes: number[] = []
  const { write } = TLSSocket.prototype as { write: (...args: unknown[]) => boolean }
  const spy = vi.spyOn(TLSSocket.prototype, 'write').mockImplementation(function (this: Socket, ...args) {
    sizes.push(this.writableLength + args[0].length)
    return write.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
  return sizes
}

const get = (target: string, headers = ''): string => `GET ${target} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`
const BATCH = JSON.stringify({ ops: [{ op: 'get', bucket: 'redis-0', key: 'large' }] })

test.each([
  ['a value', http, get('/v1/kv/redis-0/large')],
  ['siblings', http, get('/v1/kv/b/siblings', 'Accept: multipart/mixed\r\n')],
  ['a listing', http, get('/v1/kv/redis-0?values=true')],
  ['a batch', http, `POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${BATCH.length}\r\n\r\n${BATCH}`],
  ['an event', http, get('/v1/kv/redis-0/large/watch', 'Accept: text/event-stream\r\n')],
  ['pipelined responses', http, get('/v1/kv/redis-0/large').repeat(2)],
  ['a value from the Redis port', redis, 'GET large\r\n'],
  ['pipelined replies from the Redis port', redis, 'GET small\r\n'.repeat(256)],
])('a node encrypts %s in slices', async (_what, { port }, request) => {
  const sizes = recordWrites()
  const socket = open(port)
  let bytes = 0
  await new Promise((read) => socket.on('data', ({ length }) => (bytes += length) >= MIB && read(0)).write(request))
  expect(sizes.reduce((sum, size) => sum + size)).toBeGreaterThan(MIB)
  // An event stream has its own slices of 64 KiB, which HTTP frames as chunks.
  expect(Math.max(...sizes)).toBeLessThan(65 * 1024)
})

test.each([
  ['HTTP', http, get('/v1/kv/redis-0/large').repeat(2) + get('/v1/kv/redis-0/small')],
  ['Redis', redis, 'GET large\r\nGET large\r\nGET small\r\n'],
])('a client of the %s port that closes its sending side gets all its responses', async (_what, { port }, request) => {
  const received = (await buffer(open(port).end(request))).toString()
  expect(received.match(/x{100,}/g)?.map(({ length }) => length)).toEqual([MIB, MIB, 4096])
})

/** Starts a server of its own, and leaves it in the middle of a response. */
async function stalledResponse(limits: Partial<HttpLimits>) {
  const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, tls, limits })
  onTestFinished(() => server.close(0))
  const socket = open(server.port)
  socket.write(get('/v1/kv/b/huge'))
  await once(socket, 'readable')
  return { server, socket }
}

test('a server that drains sends the rest of a response', async () => {
  const { server, socket } = await stalledResponse({})
  const [received, hasDrained] = await Promise.all([buffer(socket), server.finish(20_000)])
  expect([received.length - received.indexOf('\r\n\r\n') - 4, hasDrained]).toEqual([HUGE_BYTES, true])
})

test('a client that stops reading is disconnected', async () => {
  const { server, socket } = await stalledResponse({ unreadMs: 200 })
  expect(await server.finish(20_000)).toBe(true)
  expect((await buffer(socket)).length).toBeLessThan(HUGE_BYTES)
})

test('a response keeps its room in the budget until its client leaves', async () => {
  const { server, socket } = await stalledResponse({ responseBytesMax: HUGE_BYTES + MIB / 2 })
  const statusLine = async () =>
    (await buffer(open(server.port).end(get('/v1/kv/redis-0/large')))).toString('latin1', 0, 12)
  expect(await statusLine()).toBe('HTTP/1.1 429')
  socket.destroy()
  await expect.poll(statusLine).toBe('HTTP/1.1 200')
})

/** Returns a function that opens a connection, and resolves with both of its ends and a writer for the server's. */
async function listen(): Promise<() => Promise<{ client: TLSSocket; socket: Socket; writer: Writable }>> {
  const server = createServer({ allowHalfOpen: true }, (socket) => void server.emit('secured', socket))
  terminate(server)
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return async () => {
    const client = open((server.address() as AddressInfo).port)
    const [socket] = (await once(server, 'secured')) as [Socket]
    return { client, socket: socket.on('error', () => {}).resume(), writer: slicedWriter(socket) }
  }
}

test('any writes arrive in order, even at a client that has closed its sending side', async () => {
  const sizes = recordWrites()
  const accept = await listen()
  const length = fc.oneof(
    fc.nat(100),
    fc.nat(3 * TLS_SLICE_BYTES),
    fc.constantFrom(TLS_SLICE_BYTES, TLS_SLICE_BYTES + 1),
  )
  const writes = fc.array(fc.record({ length, encoding: fc.constantFrom('utf8', 'latin1', undefined) }), {
    maxLength: 6,
  })
  const property = fc.property(writes, fc.boolean(), async (all, isCorked) => {
    const { client, writer } = await accept()
    client.end()
    const written: number[] = []
    if (isCorked) writer.cork()
    const sent = all.map(({ length: chars, encoding }, at) => {
      const text = ''.padEnd(chars, `é${at}abcde`)
      writer.write(encoding ? text : Buffer.from(text), encoding ?? 'utf8', () => written.push(at))
      return Buffer.from(text, encoding)
    })
    const [received] = await Promise.all([buffer(client), once(writer.end(), 'finish')])
    expect(received.equals(Buffer.concat(sent))).toBe(true)
    expect(written).toEqual([...all.keys()])
  })
  await fc.assert(property, { numRuns: 30 })
  expect(Math.max(...sizes)).toBe(TLS_SLICE_BYTES)
})

test('a write counts as unsent while its client does not read, and ends when the client leaves', async () => {
  const { client, socket, writer } = await (await listen())()
  const ended = new Promise((done) => writer.write(Buffer.alloc(64 * MIB), done))
  await once(client, 'readable')
  expect(writer.writableLength).toBe(64 * MIB)
  client.destroy()
  await ended
  await expect.poll(() => socket.destroyed).toBe(true)
})

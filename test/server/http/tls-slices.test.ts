// Large writes to a TLS connection are encrypted in slices, and arrive unchanged.

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { connect, type TLSSocket } from 'node:tls'
import fc from 'fast-check'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { TLS_SLICE_BYTES } from '../../../src/server/http/connections/sliced-writes.ts'
import { terminateTls } from '../../../src/server/http/connections/tls-termination.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { createRespServer } from '../../../src/server/resp/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import { RedisCounters } from '../../../src/support/telemetry/traffic.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { startNode } from './in-memory-node.ts'

const MIB = 2 ** 20

const authority = await newAuthority()
const { cert, key } = await issue(authority)
const certificate = { cert: Buffer.from(cert), key: Buffer.from(key), leaf: new X509Certificate(cert), expiresAtMs: 0 }
const tls = { certificate: () => certificate, allowsPlainHttp: false }
const terminate = (server: Server) => terminateTls(server, tls, 20_000)

const node = await startNode({}, afterAll)
await node.putBucket('redis-0', { conflict: 'lww' })
const put = (bucket: string, name: string, bytes: number) => {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(bytes, 'x') }
  return node.coordinator.put({ bucket, key: name, content, timeoutMs: 20_000 })
}
await Promise.all([put('redis-0', 'large', MIB), put('redis-0', 'small', 4096)])
await Promise.all([put('b', 'siblings', MIB / 2), put('b', 'siblings', MIB / 2 + 1)])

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

/** Records the size of each write that reaches Node's encryption, which keeps a buffer as large as the largest. */
function recordWrites(): number[] {
  const sizes: number[] = []
  const writev = Socket.prototype._writev!
  const spies = [
    vi.spyOn(Socket.prototype, '_writev').mockImplementation(function (this: Socket, writes, done) {
      sizes.push(writes.reduce((sum, { chunk, encoding }) => sum + Buffer.byteLength(chunk as Buffer, encoding), 0))
      writev.call(this, writes, done)
    }),
    vi.spyOn(Socket.prototype, '_write').mockImplementation(function (this: Socket, chunk: Buffer, encoding, done) {
      Socket.prototype._writev!.call(this, [{ chunk, encoding }], done)
    }),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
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
  expect(Math.max(...sizes)).toBeLessThanOrEqual(TLS_SLICE_BYTES)
})

/** Returns a function that opens a connection, and resolves with both of its ends. */
async function listen(): Promise<() => Promise<{ client: TLSSocket; socket: Socket }>> {
  const server = createServer({ allowHalfOpen: true }, (socket) => void server.emit('secured', socket))
  terminate(server)
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return async () => {
    const client = open((server.address() as AddressInfo).port)
    const [socket] = (await once(server, 'secured')) as [Socket]
    return { client, socket: socket.on('error', () => {}).resume() }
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
  const property = fc.asyncProperty(writes, fc.boolean(), async (all, isCorked) => {
    const { client, socket } = await accept()
    client.end()
    const written: number[] = []
    if (isCorked) socket.cork()
    const sent = all.map(({ length: chars, encoding }, at) => {
      const text = ''.padEnd(chars, `é${at}abcde`)
      socket.write(encoding ? text : Buffer.from(text), encoding, () => written.push(at))
      return Buffer.from(text, encoding)
    })
    const [received] = await Promise.all([buffer(client), once(socket.end(), 'finish')])
    expect(received.equals(Buffer.concat(sent))).toBe(true)
    expect(written).toEqual([...all.keys()])
  })
  await fc.assert(property, { numRuns: 30 })
  expect(Math.max(...sizes)).toBe(TLS_SLICE_BYTES)
})

test('a write counts as unsent while its client does not read, and ends when the client leaves', async () => {
  const { client, socket } = await (await listen())()
  const ended = new Promise((done) => socket.write(Buffer.alloc(64 * MIB), done))
  await once(client, 'readable')
  expect(socket.writableLength).toBe(64 * MIB)
  client.destroy()
  await ended
  await expect.poll(() => socket.destroyed).toBe(true)
})

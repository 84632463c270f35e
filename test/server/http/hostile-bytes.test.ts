// Over a real socket: paths, headers and bodies that no client library would send.

import { once } from 'node:events'
import { connect } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import * as fc from 'fast-check'
import type { HttpLimits } from '../../../src/server/http/limits.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, halfClosed, isWhole, statusOf } from './exchange.ts'
import { startNode, type TestNode } from './in-memory-node.ts'
import { deferRequestTimeouts } from './server-timeouts.ts'

let node: TestNode
let server: HttpServer

async function serve(timeouts: Partial<HttpLimits> = {}): Promise<void> {
  const limits = { valueBytesMax: 4096, ...timeouts }
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits })
}

/** Only for tests that wait for a timeout, because a stall of the process can then turn any request into a 408. */
async function useShortTimeouts(): Promise<void> {
  await server.close(0)
  await serve({ requestTimeoutMs: 600, headersTimeoutMs: 300 })
  deferRequestTimeouts()
}

beforeEach(async () => {
  node = await startNode()
  await serve()
})
afterEach(async () => await server.close(0))

const request = (method: string, target: string, headers: readonly string[] = [], body = ''): string =>
  [`${method} ${target} HTTP/1.1`, 'Host: x', 'Connection: close', ...headers, '', body].join('\r\n')

const NOTHING = 'n=0, required=0, replied=0, hinted=0, durable=0, guarantee="eventual", node="node-0", ring=0'

const codeOf = (text: string): unknown => {
  expect(text).toMatch(/\r\ncontent-type: application\/problem\+json\r\n/i)
  const problem = JSON.parse(bodyOf(text)) as Record<string, unknown>
  expect(problem).toMatchObject({ status: statusOf(text), type: `urn:quorate:error:${String(problem['code'])}` })
  return problem['code']
}

test('any UTF-8 key is decoded correctly, however much of it is percent-encoded', async () => {
  const encodeAll = (text: string): string =>
    [...Buffer.from(text)].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')
  const anyKey = fc
    .string({ unit: 'binary', minLength: 1, maxLength: 200 })
    .filter((key) => key.isWellFormed() && key !== '.' && key !== '..')
  await fc.assert(
    fc.property(anyKey, async (key) => {
      for (const spelled of [encodeURIComponent(key), encodeAll(key)]) {
        const text = await exchange(server.port, request('GET', `/v1/kv/b/${spelled}`))
        expect(statusOf(text)).toBe(404)
        expect(node.asked[0]).toMatchObject({ bucket: 'b', key })
      }
    }),
    { numRuns: 150 },
  )
})

test('a path with raw non-ASCII bytes or a space is a bad request', async () => {
  for (const target of ['/v1/kv/b/gr\xc3\xbc\xc3\x9fe', '/v1/kv/b/\xff', '/v1/kv/b/a b']) {
    expect(codeOf(await exchange(server.port, request('GET', target)))).toBe('bad-request')
  }
})

test('the key is parsed from absolute-form targets and with special characters', async () => {
  for (const [target, key] of [
    ['http://127.0.0.1:1/v1/kv/b/abs', 'abs'],
    ['/v1/kv/b/a%2Fb', 'a/b'],
    ['/v1/kv/b/a+b;c=1&d', 'a+b;c=1&d'],
    ['/v1/kv/b/%2541', '%41'],
    ['/v1/kv/b/...', '...'],
    ['/v1/kv/b/%00', '\0'],
    ['/v1/kv/b/a#b', 'a#b'],
  ] as const) {
    expect(statusOf(await exchange(server.port, request('GET', target))), target).toBe(404)
    expect(node.asked[0], target).toMatchObject({ bucket: 'b', key })
  }
})

test('invalid bucket names and keys are refused', async () => {
  const refused: [string, number, string][] = [
    ['/v1/kv/b/.', 400, 'bad-key'],
    ['/v1/kv/b/..', 400, 'bad-key'],
    ['/v1/kv/b/%2E', 400, 'bad-key'],
    ['/v1/kv/b/%2e%2E', 400, 'bad-key'],
    ['/v1/kv/../k', 400, 'bad-key'],
    ['/v1/ring/b/..', 400, 'bad-key'],
    ['/v1/buckets/..', 400, 'bad-key'],
    ['/v1/kv/b/%', 400, 'bad-url'],
    ['/v1/kv/b/%4', 400, 'bad-url'],
    ['/v1/kv/b/%zz', 400, 'bad-url'],
    ['/v1/kv/b/%ff', 400, 'bad-url'],
    ['/v1/kv/b/%ed%a0%80', 400, 'bad-url'],
    ['/v1/kv/b/%c0%af', 400, 'bad-url'],
    [`/v1/kv/b/${'%61'.repeat(1025)}`, 414, 'key-too-long'],
    [`/v1/kv/b/${'%C3%A4'.repeat(513)}`, 414, 'key-too-long'],
    [`/v1/kv/${'a'.repeat(256)}/k`, 414, 'key-too-long'],
  ]
  for (const [target, status, code] of refused) {
    const text = await exchange(server.port, request('GET', target))
    expect([statusOf(text), codeOf(text)], target.slice(0, 40)).toEqual([status, code])
    const receipt = /\r\nquorate-receipt: ([^\r]*)/.exec(text)?.[1]
    expect(receipt, target.slice(0, 40)).toBe(/^\/v1\/kv\/[^/]+\/[^/]+$/.test(target) ? NOTHING : undefined)
  }
  expect(node.asked).toHaveLength(0)
  for (const target of [
    `/v1/kv/b/${'%61'.repeat(1024)}`,
    `/v1/kv/${'%C3%A4'.repeat(127)}a/${'%F0%9F%98%80'.repeat(256)}`,
  ]) {
    expect(statusOf(await exchange(server.port, request('GET', target)))).toBe(404)
  }
})

test('malformed HTTP is a 400 problem, and oversized headers are a 431 problem', async () => {
  for (const bytes of [
    'nonsense\r\n\r\n',
    'GET / HTTP/9.9\r\n\r\n',
    request('GET', '/', ['bad header']),
    request('GET', '/', ['A: \x01']),
    '\x16\x03\x01\x02\x00\x01\x00\x01',
  ]) {
    const text = await exchange(server.port, bytes)
    expect([statusOf(text), codeOf(text)], JSON.stringify(bytes)).toEqual([400, 'bad-request'])
  }
  const large = await exchange(server.port, request('GET', '/v1/kv/b/k', [`A: ${'x'.repeat(70_000)}`]))
  expect([statusOf(large), codeOf(large)]).toEqual([431, 'headers-too-large'])
  const hostless = await exchange(server.port, 'GET /v1/kv/b/k HTTP/1.1\r\nConnection: close\r\n\r\n')
  expect([statusOf(hostless), codeOf(hostless)]).toEqual([400, 'bad-request'])
  const expectation = await exchange(
    server.port,
    request('PUT', '/v1/kv/b/k', ['Expect: tea', 'Content-Length: 1'], 'x'),
  )
  expect([statusOf(expectation), codeOf(expectation)]).toEqual([417, 'expectation-failed'])
  expect(node.asked).toHaveLength(0)
})

test('only complete bodies are acted upon', async () => {
  const chunked = ['Transfer-Encoding: chunked']
  expect(statusOf(await exchange(server.port, request('PUT', '/v1/kv/b/k', chunked, '3\r\nabc\r\n0\r\n\r\n')))).toBe(
    201,
  )
  expect(statusOf(await exchange(server.port, request('PUT', '/v1/kv/b/e', chunked, '0\r\n\r\n')))).toBe(201)
  expect(statusOf(await exchange(server.port, request('PUT', '/v1/kv/b/e2', ['Content-Length: 0'])))).toBe(201)
  expect(statusOf(await exchange(server.port, request('PUT', '/v1/kv/b/e3')))).toBe(201)
  const asked = node.asked.length
  expect(codeOf(await exchange(server.port, request('PUT', '/v1/kv/b/k', chunked, '3\r\nabc\r\nzz\r\n')))).toBe(
    'bad-request',
  )
  expect(
    codeOf(
      await exchange(server.port, request('PUT', '/v1/kv/b/k', ['Transfer-Encoding: chunked, nonsense'], '0\r\n\r\n')),
    ),
  ).toBe('bad-request')
  expect(
    codeOf(await exchange(server.port, request('PUT', '/v1/kv/b/k', ['Content-Length: 3', ...chunked], '0\r\n\r\n'))),
  ).toBe('bad-request')
  expect(codeOf(await exchange(server.port, request('PUT', '/v1/kv/b/k', ['Content-Length: -1'], 'x')))).toBe(
    'bad-request',
  )
  for (const [header, body] of [
    ['Content-Length: 4097', 'x'.repeat(4097)],
    ['Transfer-Encoding: chunked', `1388\r\n${'x'.repeat(5000)}\r\n0\r\n\r\n`],
  ] as const) {
    const text = await exchange(server.port, request('PUT', '/v1/kv/b/k', [header], body))
    expect([statusOf(text), codeOf(text)]).toEqual([413, 'value-too-large'])
  }
  expect(node.asked).toHaveLength(asked)
})

test('a request with a Content-Type and no body is answered without waiting for one', async () => {
  const json = ['Content-Type: application/json']
  for (const [method, target] of [
    ['PUT', '/v1/buckets/b'],
    ['PUT', '/v1/dev/links'],
  ] as const) {
    const text = await exchange(server.port, request(method, target, json))
    expect([statusOf(text), codeOf(text)], target).toEqual([400, 'bad-body'])
  }
  expect(statusOf(await exchange(server.port, request('PUT', '/v1/kv/b/k', json)))).toBe(201)
  expect(statusOf(await exchange(server.port, request('DELETE', '/v1/kv/b/k', json)))).toBe(204)
  expect(statusOf(await exchange(server.port, request('PUT', '/v1/buckets/b', ['Content-Type: text/plain'])))).toBe(400)
  expect(statusOf(await exchange(server.port, request('POST', '/v1/repair', json)))).toBe(200)
  expect(statusOf(await exchange(server.port, request('POST', '/v1/repair')))).toBe(200)
  expect(statusOf(await exchange(server.port, request('GET', '/v1/kv/b', json)))).toBe(200)
})

test('Expect: 100-continue gets a 413 for an oversized body, and a 100 otherwise', async () => {
  const large = await exchange(
    server.port,
    request('PUT', '/v1/kv/b/k', ['Expect: 100-continue', 'Content-Length: 9999']),
  )
  expect([statusOf(large), codeOf(large)]).toEqual([413, 'value-too-large'])
  const asked = await exchange(
    server.port,
    request('PUT', '/v1/kv/b/k', ['Expect: 100-continue', 'Content-Length: 1'], 'x'),
  )
  expect(asked).toMatch(/^HTTP\/1\.1 100 Continue\r\n\r\nHTTP\/1\.1 201 /)
})

test('slow requests are 408', async () => {
  await useShortTimeouts()
  for (const start of [
    'GET /v1/kv/b/k HTTP/1.1\r\nHos',
    'PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nabc',
  ]) {
    const text = await exchange(server.port, start)
    expect([statusOf(text), codeOf(text)]).toEqual([408, 'slow-request'])
    expect(/\r\nquorate-receipt: ([^\r]*)/i.exec(text)?.[1]).toBe(NOTHING)
  }
  expect(node.asked).toHaveLength(0)
})

test('a malformed chunked body is refused with a receipt', async () => {
  const text = await exchange(server.port, request('PUT', '/v1/kv/b/%6B', ['Transfer-Encoding: chunked'], 'zz\r\n'))
  expect([statusOf(text), codeOf(text)]).toEqual([400, 'bad-request'])
  expect(text).toContain(`\r\nQuorate-Receipt: ${NOTHING}\r\n`)
})

test('a client that half-closes gets its responses, or a 400 if its request is incomplete', async () => {
  const put = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\n'
  const get = 'GET /v1/kv/b/k HTTP/1.1\r\nHost: x\r\n\r\n'
  expect(await halfClosed(server.port, `${put}tea`)).toMatch(/^HTTP\/1\.1 201 /)
  const three = await halfClosed(server.port, get + `${put}tea` + get.replace('/k', '/%6B'))
  expect(three.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 204', 'HTTP/1.1 300'])
  const { length } = node.asked
  for (const half of [
    `${put}te`,
    put,
    'GET /v1/kv/b/k HT',
    `${put.replace('Content-Length: 3', 'Transfer-Encoding: chunked')}2\r\nte`,
  ]) {
    const text = await halfClosed(server.port, half)
    expect([statusOf(text), codeOf(text)], half).toEqual([400, 'bad-request'])
  }
  expect(await halfClosed(server.port, '')).toBe('')
  expect(node.asked).toHaveLength(length)
})

test('CONNECT gets a 405, or only closes the connection if a response is in progress', async () => {
  const connect = 'CONNECT example.org:443 HTTP/1.1\r\nHost: example.org:443\r\n\r\n'
  const refused = await exchange(server.port, `${connect}bytes of the tunnel`)
  expect([statusOf(refused), codeOf(refused)]).toEqual([405, 'method-not-allowed'])
  expect(refused).toMatch(/\r\nAllow: *\r\n/)
  const { get } = node.coordinator
  vi.spyOn(node.coordinator, 'get').mockImplementation(async (options) => {
    await new Promise((resolve) => setImmediate(resolve))
    return await get(options)
  })
  const behind = await exchange(server.port, `GET /v1/kv/b/k HTTP/1.1\r\nHost: x\r\n\r\n${connect}`)
  expect(behind.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 404'])
  expect(statusOf(await exchange(server.port, request('GET', '/healthz')))).toBe(200)
})

test('a response that is being sent completes even if its request body turns out malformed', async () => {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(8 << 20, 'x') }
  await node.coordinator.put({ bucket: 'b', key: 'k', content, timeoutMs: 1000 })
  const socket = connect(server.port, '127.0.0.1')
  const chunks: Buffer[] = []
  socket.write('GET /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n')
  socket.once('data', () => socket.write('no chunk\r\n'))
  socket.on('data', (chunk: Buffer) => void chunks.push(chunk))
  await once(socket, 'close')
  expect(isWhole(Buffer.concat(chunks).toString('latin1'))).toBe(true)
})

test('garbage after a complete write does not replace its response', async () => {
  const { put } = node.coordinator
  vi.spyOn(node.coordinator, 'put').mockImplementation(async (options) => {
    // The garbage came in the same segment: one event loop iteration later it has been parsed.
    await new Promise((resolve) => setImmediate(resolve))
    return await put(options)
  })
  const write = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx'
  const text = await exchange(server.port, `${write}GARBAGE\r\n\r\n`)
  expect(text).toMatch(/^HTTP\/1\.1 201 /)
  expect(text).not.toContain('HTTP/1.1 400')
})

test('values, content types and metadata keep every byte on the wire', async () => {
  const value = Buffer.from(Array.from({ length: 256 }, (_, i) => i))
  for (const size of [1, 20]) {
    const body = Buffer.concat(Array.from({ length: size }, () => value)).subarray(0, 4096)
    const head = ['Content-Type: \xe4 odd;;type', 'Quorate-Meta-Name: gr\xfc\xdfe', `Content-Length: ${body.length}`]
    const put = await exchange(server.port, request('PUT', `/v1/kv/b/${size}`, head, body.toString('latin1')))
    expect(statusOf(put)).toBe(201)
    const got = await exchange(server.port, request('GET', `/v1/kv/b/${size}`))
    expect(bodyOf(got)).toBe(body.toString('latin1'))
    expect(got).toContain('\r\ncontent-type: \xe4 odd;;type\r\n')
    expect(got).toContain('\r\nquorate-meta-name: gr\xfc\xdfe\r\n')
  }
})

test('a connection serves several requests, and an early 413 does not break it', async () => {
  const two =
    `PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 5000\r\n\r\n${'x'.repeat(5000)}` +
    request('GET', '/v1/kv/b/k')
  const text = await exchange(server.port, two)
  expect(text).toMatch(/^HTTP\/1\.1 413 /)
  expect(text).toMatch(/\nHTTP\/1\.1 404 /)
  expect(isWhole(text)).toBe(true)
})

test('a request that was answered early gets no second answer when its body fails', async () => {
  await useShortTimeouts()
  const early413 = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 5000\r\n\r\n'
  const early404 = 'GET /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n'
  for (const [start, then, status] of [
    [early413, null, 413],
    [early404, null, 404],
    [early404, 'no chunk\r\n', 404],
  ] as const) {
    const socket = connect(server.port, '127.0.0.1')
    let text = ''
    socket.setEncoding('latin1').on('data', (chunk: string) => (text += chunk))
    socket.write(start)
    await expect.poll(() => isWhole(text)).toBe(true)
    // If nothing more is sent, the request times out on the server.
    if (then !== null) socket.write(then)
    await once(socket, 'close')
    expect(text.match(/HTTP\/1\.1 \d+/g), `${start}${then}`).toEqual([`HTTP/1.1 ${status}`])
  }
})

test('a body in one-byte chunks does not keep a buffer for each chunk', async () => {
  const socket = connect(server.port, '127.0.0.1')
  const bytes = 4000
  socket.write('PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n')
  socket.write('1\r\nx\r\n'.repeat(bytes))
  const large = vi.spyOn(Buffer, 'concat')
  socket.write('0\r\n\r\n')
  socket.resume()
  await once(socket, 'close')
  const pieces = large.mock.calls.map(([list]) => list.length)
  large.mockRestore()
  expect(Math.max(0, ...pieces)).toBeLessThan(10)
  const got = await exchange(server.port, request('GET', '/v1/kv/b/k'))
  expect(bodyOf(got)).toBe('x'.repeat(bytes))
})

// Pipelined requests run one after the other, and none is lost or waits forever.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { IncomingMessage } from 'node:http'
import { connect, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { IncomingRequest } from '../../../src/server/http/connections/incoming-request.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, isWhole, statusOf } from './exchange.ts'
import { slowDown, startNode, type TestNode } from './in-memory-node.ts'
import { type RawClient, rawClient } from './raw-client.ts'

const LARGE_BYTES = 1 << 19
const FLOOD_BYTES = 24 << 20

let node: TestNode
let gate: PromiseWithResolvers<void>
let server: HttpServer
const sockets: Socket[] = []
beforeEach(async () => {
  node = await startNode()
  // A write takes a few event loop iterations, so that a request that did not wait for it would overtake it.
  const { put: write } = node.coordinator
  vi.spyOn(node.coordinator, 'put').mockImplementation(async (options) => {
    if (options.key === 'slow') await gate.promise
    for (let i = 0; i < 5; i++) await new Promise(setImmediate)
    return write(options)
  })
  gate = slowDown(node, 'get')
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null })
})
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
})

const client = (sent: string): Promise<RawClient> => rawClient(server.port, sent, sockets)

const get = (key: string): string => `GET /v1/kv/b/${key} HTTP/1.1\r\nHost: x\r\n\r\n`
const remove = (key: string): string => `DELETE /v1/kv/b/${key} HTTP/1.1\r\nHost: x\r\n\r\n`
const put = (key: string, body: string, more = ''): string =>
  `PUT /v1/kv/b/${key} HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n${more}\r\n${body}`
const statuses = (text: string): number[] => [...text.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status))
/**
 * Completes a request on another connection. By then the server has read as much of the earlier input as it is going
 * to.
 */
const anIterationLater = async (): Promise<void> => {
  await exchange(server.port, get('other'), isWhole)
}

describe('requests on a key', () => {
  const key = 'k'

  test('each request sees the effect of the previous one', async () => {
    const { text } = await client(put(key, 'a') + get(key) + remove(key) + get(key))
    await expect.poll(() => statuses(text())).toEqual([201, 200, 204, 404])
    const again = await client(put(key, 'b') + get(key) + put(key, 'c', 'Quorate-Context: latest\r\n') + get(key))
    await expect.poll(() => statuses(again.text())).toEqual([201, 200, 204, 200])
    expect(again.text().endsWith('\r\n\r\nc')).toBe(true)
  })

  // Otherwise hundreds of requests in one packet would block all other clients.
  test('each request gets its own iteration of the event loop', async () => {
    let iteration = 0
    const iterations: number[] = []
    const tick = (): void => void (iteration++, (ticking = setImmediate(tick)))
    let ticking = setImmediate(tick)
    const run = node.coordinator.run.bind(node.coordinator)
    vi.spyOn(node.coordinator, 'run').mockImplementation((calls) => (iterations.push(iteration), run(calls)))
    const { text } = await client(get(key).repeat(50))
    await expect.poll(() => statuses(text()).length).toBe(50)
    clearImmediate(ticking)
    expect(new Set(iterations).size).toBe(50)
  })

  test('a body that arrives while its request waits is stored intact', async () => {
    const value = Array.from({ length: LARGE_BYTES / 16 }, (_, i) => String(i).padStart(16, '.')).join('')
    const small = await client(get('slow') + put(key, 'small') + put(key, '', 'Quorate-Context: latest\r\n'))
    const whole = await client(get('slow') + put(`${key}l`, value))
    const chunks = `4\r\nfour\r\n${value.length.toString(16)}\r\n${value}\r\n0\r\n\r\n`
    const chunked = await client(
      `${get('slow')}PUT /v1/kv/b/${key}c HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`,
    )
    const pieces = await client(get('slow') + put(`${key}p`, value).slice(0, -9))
    await expect.poll(() => node.asked.length).toBe(4)
    await anIterationLater()
    pieces.socket.write(value.slice(-9, -5))
    await anIterationLater()
    expect(node.asked.length).toBe(6)
    gate.resolve()
    pieces.socket.write(value.slice(-5))
    await expect.poll(() => statuses(small.text())).toEqual([404, 201, 204])
    for (const { text } of [whole, chunked, pieces]) await expect.poll(() => statuses(text())).toEqual([404, 201])
    for (const [name, stored] of [
      ['l', value],
      ['c', `four${value}`],
      ['p', value],
    ] as const)
      expect(bodyOf(await exchange(server.port, get(`${key}${name}`), isWhole)) === stored, name).toBe(true)
    expect(statusOf(await exchange(server.port, get(key), isWhole))).toBe(200)
    // The connection is still usable.
    pieces.socket.write(get('none'))
    await expect.poll(() => statuses(pieces.text())).toEqual([404, 201, 404])
  })

  test('a waiting request is not executed if its client disconnects', async () => {
    const { socket } = await client(get('slow') + put(key, 'x') + remove(key))
    await expect.poll(() => node.asked.length).toBe(1)
    await anIterationLater()
    socket.resetAndDestroy()
    await anIterationLater()
    gate.resolve()
    await anIterationLater()
    expect(statusOf(await exchange(server.port, get(key), isWhole))).toBe(404)
    expect(node.asked.filter((options) => 'key' in options && options.key === 'k')).toHaveLength(1)
  })

  test('100 Continue is sent only when the request is next', async () => {
    const { socket, text } = await client(get('slow') + put(key, 'tea', 'Expect: 100-continue\r\n').slice(0, -3))
    await expect.poll(() => node.asked.length).toBe(1)
    await anIterationLater()
    expect(text()).toBe('')
    gate.resolve()
    await expect.poll(() => statuses(text())).toEqual([404, 100])
    socket.write('tea')
    await expect.poll(() => statuses(text())).toEqual([404, 100, 201])
  })
})

test('a half-closed connection is closed after the last response, even if that is a refusal', async () => {
  const { promise: closed, resolve } = Promise.withResolvers<void>()
  const socket = connect({ port: server.port, host: '127.0.0.1', allowHalfOpen: true })
  sockets.push(socket)
  let text = ''
  socket.setEncoding('latin1').on('data', (chunk: string) => (text += chunk))
  socket.on('end', resolve)
  const refused = (bytes: number): string => put('x', 'x'.repeat(bytes)).replace('/b/x', '/a%/x')
  socket.write(refused(20_000).slice(0, 15_000))
  socket.end(refused(20_000).slice(15_000) + get('slow') + refused(50))
  await expect.poll(() => node.asked.length).toBe(1)
  // Wait until the server has also received the client's FIN.
  for (let i = 0; i < 200; i++) await new Promise((resolve) => setImmediate(resolve))
  gate.resolve()
  await closed
  expect(statuses(text)).toEqual([400, 404, 400])
})

test('a request that arrives during the drain is refused, after the earlier ones are answered', async () => {
  const { socket, text, ended } = await client(put('slow', 'a') + get('slow'))
  await expect.poll(() => node.asked.length).toBe(1)
  const finished = server.finish(20_000)
  node.lifecycle.finish()
  socket.write(get('late'))
  gate.resolve()
  expect(await finished).toBe(true)
  await ended
  expect(statuses(text()).slice(0, 2)).toEqual([201, 200])
  expect([[], [503]]).toContainEqual(statuses(text()).slice(2))
})

test('the server stops reading a flood of requests while one is pending', async () => {
  const flood = get('flood').repeat(1000)
  const { socket } = await client(get('slow'))
  await expect.poll(() => node.asked.length).toBe(1)
  for (let sent = 0; sent < FLOOD_BYTES; sent += flood.length) socket.write(flood)
  for (let i = 0; i < 100; i++) await anIterationLater()
  expect(socket.writableLength).toBeGreaterThan(FLOOD_BYTES / 2)
})

test('the server does not read the body of a waiting request, even after a large response', async () => {
  const head = `PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: ${FLOOD_BYTES}\r\n\r\n`
  const { socket } = await client(`GET /openapi.json HTTP/1.1\r\nHost: x\r\n\r\n${get('slow')}${head}`)
  await expect.poll(() => node.asked.length).toBe(1)
  socket.write(Buffer.alloc(FLOOD_BYTES))
  for (let i = 0; i < 100; i++) await anIterationLater()
  expect(socket.writableLength).toBeGreaterThan(FLOOD_BYTES / 2)
})

test('the server stops reading complete requests with bodies that arrive one by one', async () => {
  let came = 0
  const onRequest = (message: unknown): void => {
    if ((message as { request: IncomingMessage }).request.method === 'PUT') came++
  }
  subscribe('http.server.request.start', onRequest)
  onTestFinished(() => void unsubscribe('http.server.request.start', onRequest))
  const { socket, text } = await client(get('slow'))
  socket.setNoDelay(true)
  for (let i = 0; i < 20; i++) {
    socket.write(put(`k${i}`, 'a'))
    await anIterationLater()
  }
  expect(came).toBeLessThan(5)
  gate.resolve()
  await expect.poll(() => statuses(text()).length).toBe(21)
})

describe('one connection cannot monopolize an iteration of the event loop', () => {
  /**
   * Records the iteration in which each response finishes, and the most chunks of bodies that were delivered in one
   * iteration.
   */
  function watchIterations(): { answered: number[]; chunksMax: number } {
    const seen = { answered: [] as number[], chunksMax: 0 }
    let iteration = 0
    const push = vi.spyOn(IncomingRequest.prototype, 'push')
    const tick = (): void => {
      iteration++
      seen.chunksMax = Math.max(seen.chunksMax, push.mock.calls.length)
      push.mockClear()
      ticking = setImmediate(tick)
    }
    let ticking = setImmediate(tick)
    const onAnswer = (): void => void seen.answered.push(iteration)
    subscribe('http.server.response.finish', onAnswer)
    onTestFinished(() => {
      clearImmediate(ticking)
      push.mockRestore()
      unsubscribe('http.server.response.finish', onAnswer)
    })
    return seen
  }

  // These requests are answered before the parser reaches the next one, so no response is pending to make them wait.
  test.each([
    ['for their route', 'POST /nowhere HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\na'],
    ['for their Expect header', 'GET /healthz HTTP/1.1\r\nHost: x\r\nExpect: wonders\r\n\r\n'],
  ])('with requests that are refused at once %s', async (_, request) => {
    const { answered } = watchIterations()
    const { text } = await client(request.repeat(50))
    await expect.poll(() => statuses(text()).length).toBe(50)
    expect(new Set(answered).size).toBeGreaterThanOrEqual(49)
  })

  test.each([
    ['is stored', 'PUT /v1/kv/b/k', [201, 200]],
    ['had to wait', `${get('k')}PUT /v1/kv/b/k`, [404, 201, 200]],
    ['is refused', 'PUT /nowhere', [404, 404]],
    ['is never read', 'GET /v1/kv/b/k', [404, 404]],
  ])('with a body in chunks of one byte that %s', async (_, start, expected) => {
    const seen = watchIterations()
    const head = `${start} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n`
    const { text } = await client(`${head}${'1\r\na\r\n'.repeat(250_000)}0\r\n\r\n${get('k')}`)
    await expect.poll(() => statuses(text())).toEqual(expected)
    // One read from the socket has 64 KiB, and a chunk takes six bytes.
    expect(seen.chunksMax).toBeGreaterThan(0)
    expect(seen.chunksMax).toBeLessThanOrEqual(Math.ceil((64 << 10) / 6) + 1)
  })
})

// Load shedding by the body budget: bodies that do not fit are refused while other requests are served. However a
// request ends, its reservation is released exactly once.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { HTTP_LIMITS, type HttpLimits, SMALL_BODY_BYTES } from '../../../src/server/http/limits.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, isWhole, statusOf } from './exchange.ts'
import { slowDown, startNode, type TestNode } from './in-memory-node.ts'
import { type RawClient, rawClient } from './raw-client.ts'
import { deferRequestTimeouts, NO_TIMEOUTS } from './server-timeouts.ts'

const SPACE = 200_000
const LIMITS = { ...NO_TIMEOUTS, bodyBytesMax: SPACE, smallBodyBytesMax: 0, valueBytesMax: SPACE }

let node: TestNode
let gate: PromiseWithResolvers<void>
let server: HttpServer
const sockets: Socket[] = []
const start = async (limits: Partial<HttpLimits>): Promise<void> => {
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits })
}
beforeEach(async () => {
  node = await startNode()
  gate = slowDown(node, 'put')
  await start(LIMITS)
})
afterEach(async () => {
  gate.resolve()
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
})

const client = (sent: string): Promise<RawClient> => rawClient(server.port, sent, sockets)

const head = (method: string, target: string, ...headers: readonly string[]): string =>
  `${[`${method} ${target} HTTP/1.1`, 'Host: x', ...headers].join('\r\n')}\r\n\r\n`
const announced = (key: string, bytes: number, ...headers: readonly string[]): string =>
  head('PUT', `/v1/kv/b/${key}`, `Content-Length: ${bytes}`, ...headers)
const put = (key: string, bytes: number, ...headers: readonly string[]): string =>
  announced(key, bytes, ...headers) + 'x'.repeat(bytes)
const chunk = (bytes: number): string => `${bytes.toString(16)}\r\n${'x'.repeat(bytes)}\r\n`
const inChunks = (key: string, ...chunks: readonly number[]): string =>
  head('PUT', `/v1/kv/b/${key}`, 'Transfer-Encoding: chunked') + chunks.map(chunk).join('')
const END = '0\r\n\r\n'

const ask = (bytes: string): Promise<string> => exchange(server.port, bytes, isWhole)
const statusTo = async (bytes: string): Promise<number> => statusOf(await ask(bytes))
const statuses = (text: string): number[] => [...text.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status))

/** Starts an upload that reserves `bytes` and never sends its body. */
async function stalled(bytes: number): Promise<RawClient> {
  const upload = await client(announced('stalled', bytes))
  await expect.poll(() => statusTo(put('probe', SPACE - bytes + 1))).toBe(429)
  return upload
}

/** Asserts that exactly the whole budget is available. */
async function allSpaceIsBack(valueBytes = SPACE): Promise<void> {
  await expect.poll(() => statusTo(put('whole', valueBytes))).toBeLessThan(300)
  const uploads: RawClient[] = []
  while (uploads.length * valueBytes < SPACE) uploads.push(await client(announced('whole', valueBytes)))
  await expect.poll(() => statusTo(put('probe', 1))).toBe(429)
  for (const { socket } of uploads) socket.write('x'.repeat(valueBytes))
  for (const { text } of uploads) await expect.poll(() => statuses(text())[0]).toBeLessThan(300)
}

test('the default budget holds sixteen values of the largest size', () => {
  expect(HTTP_LIMITS.bodyBytesMax).toBeGreaterThanOrEqual(16 * (16 << 20))
})

describe('requests on a key', () => {
  const key = 'k'

  test('a body that does not fit is refused, and other requests are served', async () => {
    const { socket, text } = await stalled(SPACE - 1000)
    const refused = await ask(put(key, 1001))
    expect(statusOf(refused)).toBe(429)
    expect(refused).toMatch(/\r\nretry-after: 1\r\n/i)
    expect(refused).toMatch(/\r\ncontent-type: application\/problem\+json\r\n/i)
    expect(refused).toMatch(/\r\nquorate-receipt: n=1, required=0, replied=0, /i)
    expect(JSON.parse(bodyOf(refused))).toMatchObject({ code: 'overloaded', status: 429 })
    expect(await statusTo(head('GET', `/v1/kv/b/${key}`))).toBe(404)
    expect(await statusTo(put(key, 1000))).toBe(201)
    expect(await statusTo(head('GET', `/v1/kv/b/${key}`))).toBe(200)
    expect(await statusTo(head('DELETE', `/v1/kv/b/${key}`))).toBe(204)
    socket.write('x'.repeat(SPACE - 1000))
    await expect.poll(() => statuses(text())).toEqual([201])
    await allSpaceIsBack()
  })

  test('a chunked body is refused once it outgrows the budget', async () => {
    await stalled(SPACE / 2)
    const upload = await client(inChunks(key, 40_000))
    await expect.poll(() => statusTo(put('probe', SPACE / 2 - 30_000))).toBe(429)
    expect(upload.text()).toBe('')
    upload.socket.write(chunk(80_000))
    await expect.poll(() => statuses(upload.text())).toEqual([429])
    upload.socket.write(chunk(50_000) + END + head('GET', `/v1/kv/b/${key}`))
    await expect.poll(() => statuses(upload.text())).toEqual([429, 404])
  })

  test('after a 429 the connection stays usable, as it does after a 413', async () => {
    await stalled(SPACE - 1000)
    const answers = async (bytes: number): Promise<string> => {
      const { socket, text } = await client(announced(key, bytes))
      await expect.poll(() => isWhole(text())).toBe(true)
      socket.write('x'.repeat(bytes) + head('GET', `/v1/kv/b/${key}`))
      await expect.poll(() => statuses(text()).length).toBe(2)
      return (
        text()
          .match(/HTTP\/1\.1 \d+|\r\nconnection: \S+/gi)
          ?.join('')
          .toLowerCase() ?? ''
      )
    }
    const tooLarge = await answers(SPACE + 1)
    expect(tooLarge).toContain('413')
    expect(await answers(1001)).toBe(tooLarge.replace('413', '429'))
  })

  test('an Expect: 100-continue request is refused before it sends its body', async () => {
    await stalled(SPACE - 1000)
    const refused = await exchange(server.port, announced(key, 1001, 'Expect: 100-continue'))
    expect(statuses(refused)).toEqual([429])
    expect(refused).toMatch(/\r\nconnection: close\r\n/i)
    const { text } = await client(announced(key, 1000, 'Expect: 100-continue'))
    await expect.poll(() => statuses(text())).toEqual([100])
  })

  test('small bodies are accepted even if large ones exhaust the budget', async () => {
    await server.close(0)
    await start({ ...LIMITS, smallBodyBytesMax: 2 * SMALL_BODY_BYTES })
    const large = await client(announced('stalled', SPACE))
    await expect.poll(() => statusTo(put(key, SMALL_BODY_BYTES + 1))).toBe(429)
    expect(await statusTo(put(key, 3))).toBe(201)
    expect(await statusTo(inChunks(key, 3) + END)).toBe(204)
    expect(statusOf(await ask(inChunks(key, SMALL_BODY_BYTES, 1) + END))).toBe(429)
    for (let i = 0; i < 2; i++) await client(announced('stalled', SMALL_BODY_BYTES))
    await expect.poll(() => statusTo(put(key, 3))).toBe(429)
    large.socket.destroy()
    await expect.poll(() => statusTo(put(key, SMALL_BODY_BYTES + 1))).toBeLessThan(300)
  })

  const leave = async ({ socket }: RawClient): Promise<void> => {
    await expect.poll(() => statusTo(put('probe', SPACE))).toBe(429)
    socket.resetAndDestroy()
  }
  const endings: readonly (readonly [string, () => Promise<void>])[] = [
    ['refused after its body arrived', async () => expect(await statusTo(put(key, SPACE, 'Quorate-W: tea'))).toBe(400)],
    ['abandoned in the middle of its body', async () => await leave(await client(put(key, SPACE).slice(0, -1)))],
    ['abandoned in the middle of its chunks', async () => await leave(await client(inChunks(key, 40_000, 40_000)))],
    [
      'abandoned before its response',
      async () => {
        const gone = await client(put(`slow${key}`, SPACE))
        await expect.poll(() => node.asked.length).toBe(1)
        await leave(gone)
        gate.resolve()
      },
    ],
    [
      'abandoned while it waits to start',
      async () => {
        const gone = await client(put('slow', 1) + put(key, SPACE))
        await expect.poll(() => node.asked.length).toBe(1)
        gone.socket.resetAndDestroy()
        gate.resolve()
      },
    ],
    [
      'ended by a malformed chunk',
      async () => expect(statusOf(await exchange(server.port, `${inChunks(key, 40_000)}zz\r\n`))).toBe(400),
    ],
    [
      'too slow',
      async () => {
        await server.close(0)
        await start({ ...LIMITS, requestTimeoutMs: 600, headersTimeoutMs: 300 })
        deferRequestTimeouts()
        const listening = new Set<Server>()
        const onRequest = (message: unknown): void => void listening.add((message as { server: Server }).server)
        subscribe('http.server.request.start', onRequest)
        onTestFinished(() => void unsubscribe('http.server.request.start', onRequest))
        expect(statusOf(await exchange(server.port, announced(key, SPACE)))).toBe(408)
        // The uploads that measure the budget afterwards must not time out.
        for (const one of listening) Object.assign(one, { requestTimeout: 0, headersTimeout: 0 })
      },
    ],
  ]
  test.each(endings)('the budget is released by a request that is %s', async (_name, end) => {
    await end()
    await allSpaceIsBack()
  })
})

test('the rest of an oversized body reserves no budget', async () => {
  await server.close(0)
  await start({ ...LIMITS, valueBytesMax: SPACE / 2 })
  const { socket, text } = await client(inChunks('k', SPACE / 2, 40_000))
  await expect.poll(() => statuses(text())).toEqual([413])
  socket.write(chunk(SPACE / 2) + END + head('GET', '/v1/kv/b/k'))
  await expect.poll(() => statuses(text())).toEqual([413, 404])
  await allSpaceIsBack(SPACE / 2)
})

test('administrative routes are served while the budget is exhausted', async () => {
  await stalled(SPACE)
  expect(await statusTo(put('k', 1))).toBe(429)
  for (const target of ['/healthz', '/readyz', '/v1/cluster']) expect(await statusTo(head('GET', target))).toBe(200)
  const settings = '{"w":1}'.padEnd(1000)
  const json = ['Content-Type: application/json', `Content-Length: ${settings.length}`]
  expect(await statusTo(head('PUT', '/v1/buckets/b', ...json) + settings)).toBe(200)
  const { text } = await client(head('PUT', '/v1/buckets/b', ...json, 'Expect: 100-continue'))
  await expect.poll(() => statuses(text())).toEqual([100])
  const shed = /\nquorate_http_overloaded_total (\d+)/.exec(await ask(head('GET', '/metrics')))?.[1]
  expect(Number(shed)).toBeGreaterThanOrEqual(2)
})

import type { Socket } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { SURPLUS_CONNECTIONS_MAX } from '../../../src/server/http/limits.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, isWhole, statusOf } from './exchange.ts'
import { startNode, type TestNode } from './in-memory-node.ts'
import { type RawClient, rawClient } from './raw-client.ts'

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`

let node: TestNode
let server: HttpServer
let admitted: RawClient[]
const sockets: Socket[] = []

beforeEach(async () => {
  node = await startNode()
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits: { connectionsMax: 2 } })
  admitted = await Promise.all([1, 2].map(() => rawClient(server.port, get('/readyz'), sockets)))
  await vi.waitUntil(() => admitted.every(({ text }) => isWhole(text())))
})
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
})

test('a connection beyond the limit gets one 503 and is closed, and its requests are not carried out', async () => {
  const put = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx'
  const answer = await exchange(server.port, put + put)
  expect(statusOf(answer)).toBe(503)
  expect(answer).toMatch(/\r\nretry-after: 1\r\n/i)
  expect(answer).toMatch(/\r\nconnection: close\r\n/i)
  expect(JSON.parse(bodyOf(answer))).toMatchObject({ code: 'too-many-connections', outcome: 'not-applied' })
  expect(node.asked).toEqual([])
})

test('admitted connections are still served, and closing one frees a slot', async () => {
  admitted[0]?.socket.write(get('/v1/kv/b/k'))
  await expect.poll(() => admitted[0]?.text()).toContain('HTTP/1.1 404')
  admitted[1]?.socket.destroy()
  await expect.poll(async () => statusOf(await exchange(server.port, get('/readyz'), isWhole))).toBe(200)
})

test('silent surplus connections are bounded in number and time, and do not keep a liveness probe out', async () => {
  const silent: RawClient[] = []
  for (let i = 0; i < 3 * SURPLUS_CONNECTIONS_MAX; i++) silent.push(await rawClient(server.port, '', sockets))
  expect(statusOf(await exchange(server.port, get('/healthz')))).toBe(200)
  await new Promise(setImmediate)
  expect(silent.filter(({ socket }) => socket.readable).length).toBeLessThanOrEqual(SURPLUS_CONNECTIONS_MAX)
  await Promise.all(silent.map(({ ended }) => ended))
  expect(admitted.map(({ socket }) => socket.readable)).toEqual([true, true])
})

// What batches may take from a node: concurrency, reads, buffered responses and bodies, and time while it drains.

import type { Socket } from 'node:net'
import { connect } from 'node:net'
import { afterEach, expect, test, vi } from 'vitest'
import { BATCH_VALUE_BYTES_MAX } from '../../../src/server/http/batch/limits.ts'
import { SLICE_KEYS_MIN } from '../../../src/server/http/batch/low-priority.ts'
import type { HttpLimits } from '../../../src/server/http/limits.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { exchange, isWhole, statusOf } from './exchange.ts'
import { startNode, type TestNode } from './in-memory-node.ts'
import { NO_TIMEOUTS } from './server-timeouts.ts'

const MIB = 2 ** 20

let node: TestNode
let gate: PromiseWithResolvers<void>
let server: HttpServer
const sockets: Socket[] = []

/** Keys that begin with `slow` wait for the gate, and all that begin with `large` have the same large value. */
async function start(limits: Partial<HttpLimits> = {}): Promise<void> {
  node = await startNode()
  gate = Promise.withResolvers()
  await store('large', MIB)
  await store('small', 1)
  const { get: read } = node.coordinator
  vi.spyOn(node.coordinator, 'get').mockImplementation(async (options) => {
    if (options.key.startsWith('slow')) await gate.promise
    return read(options.key.startsWith('large') ? { ...options, key: 'large' } : options)
  })
  server = await createHttpServer({
    node,
    host: '127.0.0.1',
    port: 0,
    logger: null,
    limits: { ...NO_TIMEOUTS, ...limits },
  })
}

async function store(key: string, bytes: number): Promise<void> {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(bytes, 'x') }
  await node.coordinator.put({ bucket: 'b', key, content, timeoutMs: 1000 })
}

afterEach(async () => {
  gate.resolve()
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
})

const get = (key: string): object => ({ op: 'get', bucket: 'b', key })
const gets = (prefix: string, length: number): object[] => Array.from({ length }, (_, index) => get(prefix + index))
const post = (ops: readonly object[], headers = {}): Promise<Response> =>
  fetch(`${server.address}/v1/batch`, { method: 'POST', headers, body: Buffer.from(JSON.stringify({ ops })) })

async function batch(ops: readonly object[]): Promise<{ status: number; code?: string }[]> {
  return ((await (await post(ops)).json()) as { results: { status: number }[] }).results
}

const metrics = async (): Promise<string> => (await fetch(`${server.address}/metrics`)).text()

const head = (length: number, more = '', path = '/v1/batch'): string =>
  `POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${length}\r\n${more}\r\n`

/** Sends a batch and never reads its response. */
function abandon(ops: readonly object[]): Socket {
  const body = JSON.stringify({ ops })
  const socket = connect(server.port, '127.0.0.1').on('error', () => {})
  sockets.push(socket)
  socket.write(head(body.length) + body)
  return socket
}

test('1000 large reads get a bounded response, and most are never carried out', async () => {
  await start()
  const body = await (await post([...gets('large', 999), { op: 'delete', bucket: 'b', key: 'small' }])).text()
  const { results } = JSON.parse(body) as { results: { status: number; code?: string }[] }
  expect(body.length).toBeLessThan(BATCH_VALUE_BYTES_MAX + MIB)
  expect(results.filter(({ status }) => status === 200)).toHaveLength(15)
  expect(results.filter(({ code }) => code === 'result-too-large')).toHaveLength(984)
  expect(results.at(-1)?.status).toBe(204)
  expect(node.asked.length).toBeLessThan(128)
  // The next batch expects large values too. Its keys have values of their own, so that its reads are not coalesced.
  for (let index = 0; index < 60; index++) await store(`own${index}`, MIB)
  node.asked.length = 0
  await batch(gets('own', 60))
  expect(node.asked.length).toBeLessThan(60)
})

test('a small value still fits after large ones that did not', async () => {
  await start()
  expect((await batch([...gets('large', 20), get('small')])).slice(-2)).toMatchObject([
    { status: 413 },
    { status: 200 },
  ])
})

test('clients that do not read hold no more than the budget, and small batches are still served', async () => {
  await start({ responseBytesMax: 20 * MIB })
  for (let client = 0; client < 8; client++) abandon(gets('large', 15))
  await expect.poll(metrics).toContain('_count{method="POST",route="/v1/batch",class="2xx"} 8')
  // The kernel may have taken the smaller responses, but not the 15 MiB of the first.
  expect((await batch(gets('large', 6))).at(-1)).toMatchObject({ code: 'result-too-large' })
  expect(await batch([get('small')])).toMatchObject([{ status: 200 }])
  for (const socket of sockets) socket.destroy()
  await expect.poll(async () => (await batch(gets('large', 6))).at(-1)?.status).toBe(200)
})

test('batches share a bounded number of running operations, and slow ones stop no other batch', async () => {
  await start()
  const slow = Array.from({ length: 8 }, () => batch(gets('slow', 200)))
  await expect.poll(() => node.asked.length).toBe(256 + 8)
  expect(await batch(gets('none', 50))).toHaveLength(50)
  expect(node.asked.length).toBe(256 + 8 + 50)
  gate.resolve()
  expect((await Promise.all(slow)).flat().filter(({ status }) => status === 404)).toHaveLength(1600)
})

test('an operation waits for the one before it on its key, and for no other', async () => {
  await start()
  const put = (key: string): object => ({ op: 'put', bucket: 'b', key, text: 'v' })
  const results = batch([get('slow'), put('slow'), put('other')])
  await expect.poll(() => node.asked).toMatchObject([{ key: 'other' }, { key: 'slow' }])
  gate.resolve()
  expect(await results).toMatchObject([{ status: 404 }, { status: 201 }, { status: 201 }])
})

test('operations that have not started when the connection breaks are not carried out', async () => {
  await start()
  const socket = abandon([get('slow'), get('slow')])
  await expect.poll(() => node.asked.length).toBe(1)
  socket.resetAndDestroy()
  expect(await server.finish(20_000)).toBe(true)
  gate.resolve()
  await expect.poll(metrics).toContain('{op="get",class="4xx"} 1')
  expect(node.asked.length).toBe(1)
})

test('a draining node finishes a batch that has arrived, and refuses a later one', async () => {
  await start()
  const early = batch([get('slow'), get('slow')])
  await expect.poll(() => node.asked.length).toBe(1)
  node.lifecycle.finish()
  const finished = server.finish(20_000)
  expect((await post([get('small')])).status).toBe(503)
  gate.resolve()
  expect(await early).toMatchObject([{ status: 404 }, { status: 404 }])
  expect(await finished).toBe(true)
})

test.each(['/v1/batch', '/v1/transactions/b'])('Expect: 100-continue knows the limits of %s', async (path) => {
  await start({ bodyBytesMax: 4 * MIB })
  const statusFor = async (length: number): Promise<number> =>
    statusOf(await exchange(server.port, head(length, 'Expect: 100-continue\r\n', path), isWhole))
  expect([await statusFor(9 * MIB), await statusFor(5 * MIB), await statusFor(2 * MIB)]).toEqual([413, 429, 100])
})

test.each([
  { earlier: 'u=3', priority: 'i, u=7', started: SLICE_KEYS_MIN },
  { earlier: 'u=7', priority: 'u=7', started: 40 },
  { earlier: 'u=3', priority: 'u=1, i', started: 40 },
])(
  'after a request with $earlier, a batch with $priority starts $started operations',
  async ({ earlier, priority, started }) => {
    await start()
    await post([get('small')], { priority: earlier })
    const response = post(gets('slow', 40), { priority })
    await vi.waitFor(() => expect(node.coordinator.get).toHaveBeenCalledTimes(1 + started))
    gate.resolve()
    expect(await (await response).json()).toMatchObject({
      results: Array.from({ length: 40 }, () => ({ status: 404 })),
    })
  },
)

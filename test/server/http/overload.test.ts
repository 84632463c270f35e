// Admission control over HTTP. The test decides when the event loop of `Admission` runs, and what time it is.

import type { Socket } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { Admission, MODEST_CALLERS } from '../../../src/server/service/admission.ts'
import { READ_WAIT_MS_MAX } from '../../../src/server/service/read-queue.ts'
import { STARTS_INITIAL, STARTS_MAX } from '../../../src/server/service/iteration-budget.ts'
import { QUEUE_INTERVAL_MS } from '../../../src/server/service/wait-queue.ts'
import { startNode, StoppedClock, type TestNode } from './in-memory-node.ts'
import { type RawClient, rawClient } from './raw-client.ts'

let node: TestNode
let clock: StoppedClock
let server: HttpServer
let admission: Admission
let nowMs: number
let iterations: (() => void)[]
const sockets: Socket[] = []

beforeEach(async () => {
  clock = new StoppedClock()
  node = await startNode({ clock })
  nowMs = 0
  iterations = []
  admission = new Admission({
    monotonic: () => nowMs,
    after: () => {},
    nextIteration: (callback) => void iterations.push(callback),
  })
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, admission })
})
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
})

function occupy(count: number): void {
  const work = { caller: undefined, bytes: 0, timeoutMs: 5000, flow: () => '', start: queueMicrotask }
  for (let i = 0; i < count; i++) admission.run({ ...work, size: 1, split: () => [], refuse: () => {} })
}

function overload(): void {
  occupy(STARTS_INITIAL + 2 * MODEST_CALLERS)
  for (; nowMs < 2 * QUEUE_INTERVAL_MS; nowMs += 100) admission.refusesAll()
}

async function drain(): Promise<void> {
  while (iterations.length > 0) {
    iterations.shift()?.()
    await new Promise((resolve) => setImmediate(resolve))
  }
}

async function waiting(count: number): Promise<void> {
  await expect.poll(() => admission.stats().waiting).toBe(count)
}

const statuses = (text: string): string[] => text.match(/(?<=HTTP\/1\.1 )\d+/g) ?? []
/** Each on a new connection, because a kept one would be paused until the test runs the loop. */
const call = (path: string, init: Omit<RequestInit, 'headers'> & { headers?: object } = {}): Promise<Response> =>
  fetch(server.address + path, { ...init, headers: { ...init.headers, connection: 'close' } })
const batch = (...keys: string[]): Promise<Response> => {
  const ops = keys.map((key) => ({ op: 'put', bucket: 'b', key, text: 'v' }))
  return call('/v1/batch', { method: 'POST', body: Buffer.from(JSON.stringify({ ops })) })
}

test('an overloaded node refuses requests on keys unapplied, and still answers probes and operators', async () => {
  const put = vi.spyOn(node.coordinator, 'put')
  overload()
  const refusals = [
    await call('/v1/kv/b/k', { method: 'PUT', body: 'v'.repeat(200_000) }),
    await call('/v1/kv/b/k'),
    await call('/v1/kv/b'),
    await batch('k'),
  ]
  for (const response of refusals) {
    expect(response.status).toBe(429)
    expect(response.headers.get('retry-after')).toBe('1')
    expect(response.headers.get('content-type')).toBe('application/problem+json')
    expect(await response.json()).toMatchObject({ code: 'overloaded', status: 429, outcome: 'not-applied' })
  }
  expect(refusals[0]?.headers.get('quorate-receipt')).toContain('replied=0')
  for (const path of ['/healthz', '/readyz', '/v1/cluster']) expect((await call(path)).status).toBe(200)
  const metrics = await (await call('/metrics')).text()
  expect(metrics).toContain('\nquorate_http_overloaded_total 4\n')
  expect(metrics).toMatch(/\nquorate_admission_shed_total\{reason="cpu"\} [1-9]/)
  expect(metrics).toContain(`\nquorate_admission_waiting ${2 * MODEST_CALLERS}\n`)
  await drain()
  expect(put).not.toHaveBeenCalled()
  expect((await call('/v1/kv/b/k', { method: 'PUT', body: 'v' })).status).toBe(201)
})

test('a refusal keeps the connection usable, and does not ask for a body', async () => {
  overload()
  const head = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n'
  const kept = await rawClient(server.port, `${head}\r\nvGET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n`, sockets)
  await expect.poll(() => statuses(kept.text())).toEqual(['429', '200'])
  const expecting = await rawClient(server.port, `${head}Expect: 100-continue\r\n\r\n`, sockets)
  await expecting.ended
  expect(statuses(expecting.text())).toEqual(['429'])
})

test('the operations of a batch wait for admission one by one, and are refused one by one', async () => {
  const put = vi.spyOn(node.coordinator, 'put')
  occupy(STARTS_INITIAL)
  const response = batch('k', 'k')
  await waiting(1)
  overload()
  iterations.shift()?.()
  expect(await (await response).json()).toMatchObject({
    results: [{ status: 201 }, { status: 429, code: 'overloaded', outcome: 'not-applied', retryAfter: 1 }],
  })
  expect(put).toHaveBeenCalledOnce()
})

test('a waiting write is not carried out once its client has gone or its deadline has passed', async () => {
  const put = vi.spyOn(node.coordinator, 'put')
  occupy(STARTS_INITIAL)
  const gone = await rawClient(
    server.port,
    'PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv',
    sockets,
  )
  await waiting(1)
  gone.socket.resetAndDestroy()
  await gone.ended
  const late = call('/v1/kv/b/k', {
    method: 'PUT',
    body: 'v',
    headers: { 'quorate-deadline': String(node.nowMs() + 10) },
  })
  await waiting(2)
  clock.nowMs += 10
  await drain()
  expect(await (await late).json()).toMatchObject({ code: 'deadline-passed', outcome: 'not-applied' })
  expect(admission.stats().shed.gone).toBe(1)
  expect(put).not.toHaveBeenCalled()
})

const GET = 'GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n'
const PROBE = 'GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n'
const RETRY =
  'PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: a\r\nQuorate-Retry-Age: 5\r\nContent-Length: 1\r\n\r\nv'

/** Puts connections in line, each of which takes a whole iteration. */
function crowd(count: number): void {
  for (let queued = 0; queued < count;) if (admission.pauses({ waited: null, resume: () => {} }, STARTS_MAX)) queued++
}

/** A connection that has had one answer, and has sent `next` while it is paused. */
async function pausedClient(next: string): Promise<RawClient> {
  const { pausedConnections } = admission.stats()
  const client = await rawClient(server.port, GET, sockets)
  await expect.poll(() => admission.stats().pausedConnections).toBe(pausedConnections + 1)
  await new Promise((written) => client.socket.write(next, written))
  return client
}

test('a connection is not read until it is next in line, while probes are answered on new and kept connections', async () => {
  const put = vi.spyOn(node.coordinator, 'put')
  crowd(3)
  const client = await pausedClient(RETRY + GET)
  const pausedBy = performance.now()
  const probe = await rawClient(server.port, PROBE, sockets)
  await expect.poll(() => statuses(probe.text())).toEqual(['200'])
  probe.socket.write(PROBE)
  await expect.poll(() => statuses(probe.text())).toEqual(['200', '200'])
  expect(await (await call('/metrics')).text()).toContain('\nquorate_admission_paused_connections 4\n')
  expect(put).not.toHaveBeenCalled()

  const pausedMs = performance.now() - pausedBy
  await expect.poll(() => drain().then(() => statuses(client.text()))).toEqual(['404', '201', '200'])
  // The write may have been in the socket all that time.
  expect(put.mock.calls[0]?.[0].retryAgeMs).toBeGreaterThanOrEqual(5 + pausedMs)
  expect(put.mock.calls[0]?.[0].arrivedAt).toBeLessThanOrEqual(pausedBy)
})

test('a request that has waited too long is refused, but not a later one, nor a probe', async () => {
  const put = vi.spyOn(node.coordinator, 'put')
  crowd(MODEST_CALLERS + 20)
  const [writer, prober, idle] = [await pausedClient(RETRY), await pausedClient(PROBE), await pausedClient('')]
  for (; nowMs <= READ_WAIT_MS_MAX; nowMs += 100) iterations.shift()?.()
  await drain()
  await expect.poll(() => statuses(writer.text() + prober.text())).toEqual(['404', '429', '404', '200'])
  expect(writer.text()).toMatch(/retry-after: 1\r\n.*"not-applied"/s)
  expect(put).not.toHaveBeenCalled()
  expect(admission.stats().shed.cpu).toBe(1)
  idle.socket.write(RETRY)
  await expect.poll(() => statuses(idle.text())).toEqual(['404', '201'])
})

test('a drain answers the request that waits on a paused connection', async () => {
  crowd(1)
  const idle = await rawClient(server.port, PROBE, sockets)
  await expect.poll(() => statuses(idle.text())).toEqual(['200'])
  const client = await pausedClient(GET)
  const finished = server.finish(60_000)
  await idle.ended
  await drain()
  await client.ended
  expect([statuses(client.text()).length, await finished]).toEqual([2, true])
})

// Admission control over HTTP. The test decides when the event loop of `Admission` turns, and what time it is.

import type { Socket } from 'node:net'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { createHttpServer, type HttpServer } from '../../src/http/server.ts'
import { Admission, MODEST_CALLERS } from '../../src/service/admission.ts'
import { STARTS_INITIAL } from '../../src/service/turn-budget.ts'
import { QUEUE_INTERVAL_MS } from '../../src/service/wait-queue.ts'
import { FakeNode } from './fake-node.ts'
import { rawClient } from './raw-client.ts'

const SOON = { timeout: 20_000 }

let node: FakeNode
let server: HttpServer
let admission: Admission
let nowMs: number
let turns: (() => void)[]
const sockets: Socket[] = []

beforeEach(async () => {
  node = new FakeNode()
  nowMs = 0
  turns = []
  admission = new Admission({ monotonic: () => nowMs, after: () => {}, nextTurn: (turn) => void turns.push(turn) })
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, admission })
})
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
})

function occupy(count: number): void {
  const work = { caller: undefined, bytes: 0, timeoutMs: 5000, lane: () => '', start: () => Promise.resolve() }
  for (let i = 0; i < count; i++) void admission.run({ ...work })
}

function overload(): void {
  occupy(STARTS_INITIAL + 2 * MODEST_CALLERS)
  for (; nowMs < 2 * QUEUE_INTERVAL_MS; nowMs += 100) admission.refusesAll()
}

async function drain(): Promise<void> {
  while (turns.length > 0) {
    turns.shift()?.()
    await new Promise((resolve) => setImmediate(resolve))
  }
}

async function waiting(count: number): Promise<void> {
  await expect.poll(() => admission.stats().waiting, SOON).toBe(count)
}

const call = (path: string, init: RequestInit = {}): Promise<Response> => fetch(server.address + path, init)
const batch = (...keys: string[]): Promise<Response> => {
  const ops = keys.map((key) => ({ op: 'put', bucket: 'b', key, text: 'v' }))
  return call('/v1/batch', { method: 'POST', body: Buffer.from(JSON.stringify({ ops })) })
}

test('an overloaded node refuses requests on keys unapplied, and still answers probes and operators', async () => {
  const put = vi.spyOn(node, 'put')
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
  const statuses = (text: string): string[] => text.match(/(?<=HTTP\/1\.1 )\d+/g) ?? []
  const kept = await rawClient(server.port, `${head}\r\nvGET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n`, sockets)
  await expect.poll(() => statuses(kept.text()), SOON).toEqual(['429', '200'])
  const expecting = await rawClient(server.port, `${head}Expect: 100-continue\r\n\r\n`, sockets)
  await expecting.ended
  expect(statuses(expecting.text())).toEqual(['429'])
})

test('the operations of a batch wait for admission one by one, and are refused one by one', async () => {
  const put = vi.spyOn(node, 'put')
  occupy(STARTS_INITIAL)
  const response = batch('k', 'k')
  await waiting(1)
  overload()
  turns.shift()?.()
  expect(await (await response).json()).toMatchObject({
    results: [{ status: 201 }, { status: 429, code: 'overloaded', outcome: 'not-applied', retryAfter: 1 }],
  })
  expect(put).toHaveBeenCalledOnce()
})

test('a waiting write is not carried out once its client has gone or its deadline has passed', async () => {
  const put = vi.spyOn(node, 'put')
  occupy(STARTS_INITIAL)
  const gone = await rawClient(
    server.port,
    'PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv',
    sockets,
  )
  await waiting(1)
  gone.socket.resetAndDestroy()
  await gone.ended
  const late = call('/v1/kv/b/k', { method: 'PUT', body: 'v', headers: { 'quorate-deadline': String(node.now + 10) } })
  await waiting(2)
  node.now += 10
  await drain()
  expect(await (await late).json()).toMatchObject({ code: 'deadline-passed', outcome: 'not-applied' })
  expect(admission.stats().shed.gone).toBe(1)
  expect(put).not.toHaveBeenCalled()
})

// The CORS headers of every kind of response. `test/system/integration/other-origins.test.ts` asks a real browser.

import type { InjectOptions } from 'fastify'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import { startNode } from './in-memory-node.ts'

const ORIGIN = 'https://app.test'
const PREFLIGHT = { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'quorate-meta-a' }

const node = await startNode({}, afterAll)
const app = await buildHttpApp({ node, logger: null, allowedHosts: [], allowedOrigins: [ORIGIN] })
const withoutOption = await buildHttpApp({ node, logger: null })
afterAll(() => Promise.all([app.close(), withoutOption.close()]))

async function ask(request: string, headers: object = {}, payload?: object, to = app) {
  const [method, url] = request.split(' ')
  const answer = await to.inject({ method, url, headers: { origin: ORIGIN, ...headers }, payload } as InjectOptions)
  const cors = Object.entries(answer.headers).filter(([name]) => name.startsWith('access-control-'))
  return { status: answer.statusCode, cors: Object.fromEntries(cors), vary: answer.headers.vary }
}

function shared(status: number): object {
  return {
    status,
    cors: { 'access-control-allow-origin': ORIGIN, 'access-control-expose-headers': '*' },
    vary: 'Origin',
  }
}

test('a preflight allows the methods of the API and the headers that it names, but no cookies', async () => {
  const { status, cors } = await ask('OPTIONS /v1/kv/b/k', PREFLIGHT)
  expect(status).toBe(204)
  expect(cors).toEqual({
    'access-control-allow-origin': ORIGIN,
    'access-control-allow-methods': 'GET, HEAD, PUT, POST, PATCH, DELETE',
    'access-control-allow-headers': 'quorate-meta-a',
    'access-control-max-age': '7200',
  })
})

test('an allowed page may read results', async () => {
  expect(await ask('PUT /v1/kv/b/k', { 'sec-fetch-site': 'cross-site' }, {})).toEqual(shared(201))
  expect(await ask('PUT /v1/kv/b/k', {}, { second: true })).toEqual(shared(204))
  expect(await ask('GET /v1/kv/b/k')).toMatchObject({ status: 300, cors: { 'access-control-allow-origin': ORIGIN } })
  expect(await ask('POST /v1/batch', {}, { ops: [{ op: 'get', bucket: 'b', key: 'k' }] })).toEqual(shared(200))
  expect(await ask('PUT /v1/buckets/a', {}, { conflict: 'atomic' })).toEqual(shared(200))
  expect(await ask('POST /v1/transactions/a', {}, { ops: [{ op: 'get', key: 'k' }] })).toEqual(shared(200))
})

test('an allowed page may send an expiry', async () => {
  const { cors } = await ask('OPTIONS /v1/kv/b/k', {
    ...PREFLIGHT,
    'access-control-request-headers': 'quorate-expires',
  })
  expect(cors).toHaveProperty('access-control-allow-headers', 'quorate-expires')
  expect(await ask('PUT /v1/kv/b/expiring', { 'quorate-expires': '2100-01-01T00:00:00Z' }, {})).toEqual(shared(201))
})

test('an allowed page may read errors, also those of the router and of overload', async () => {
  expect(await ask('GET /v1/kv/b/absent')).toEqual(shared(404))
  expect(await ask('GET /v1/kv/b/k?r=0')).toEqual(shared(400))
  expect(await ask('GET /v1/kv/b/%ff')).toEqual(shared(400))
  expect(await ask('GET /v1/nothing')).toEqual(shared(404))
  expect(await ask('GET /v1/kv/b/k', { host: 'unlisted.test' })).toEqual(shared(403))
  const refusesAll = vi.spyOn(Admission.prototype, 'refusesAll').mockReturnValue(true)
  onTestFinished(() => refusesAll.mockRestore())
  expect(await ask('GET /v1/kv/b/k')).toEqual(shared(429))
  expect(await ask('GET /v1/kv/b/k/watch', { accept: 'text/event-stream', 'last-event-id': 'a' })).toEqual(shared(200))
})

test.for(['http://app.test', 'https://app.test:444', 'https://a.app.test', 'https://app.test.other.test', 'null'])(
  'a page of %s is granted nothing',
  async (origin) => {
    expect(await ask('OPTIONS /v1/kv/b/k', { ...PREFLIGHT, origin })).toEqual({ status: 403, cors: {}, vary: 'Origin' })
    expect((await ask('POST /v1/batch', { origin })).status).toBe(403)
    expect((await ask('GET /v1/kv/b/k', { origin })).cors).toEqual({})
  },
)

test.for(['/v1/dev/links', '/v1/%64ev/links'])('an allowed page cannot use %s', async (path) => {
  expect(await ask(`OPTIONS ${path}`, PREFLIGHT)).toEqual({ status: 403, cors: {}, vary: 'Origin' })
  expect((await ask(`PUT ${path}`, {}, {})).status).toBe(403)
  expect((await ask(`GET ${path}`)).cors).toEqual({})
})

test('other OPTIONS requests and the OpenAPI document do not depend on the option', async () => {
  for (const request of [
    { method: 'OPTIONS', url: '/v1/kv/b/k', payload: 'x' },
    { method: 'OPTIONS', url: '/nothing' },
    { method: 'GET', url: '/openapi.json' },
  ] as const)
    expect((await app.inject(request)).body).toBe((await withoutOption.inject(request)).body)
})

test('without the option, no response has a header of CORS', async () => {
  expect(await ask('OPTIONS /v1/kv/b/k', PREFLIGHT, undefined, withoutOption)).toEqual({ status: 403, cors: {} })
  expect(await ask('PUT /v1/kv/b/k', {}, {}, withoutOption)).toEqual({ status: 403, cors: {} })
  expect(await ask('GET /v1/cluster', {}, undefined, withoutOption)).toEqual({ status: 200, cors: {} })
})

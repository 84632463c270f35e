// POST /v1/kv/{bucket}/{key}/touch.

import type { FastifyInstance, LightMyRequestResponse } from 'fastify'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
let app: FastifyInstance
beforeAll(async () => {
  app = await buildHttpApp({ node, logger: null })
  await node.putBucket('prefs', { conflict: 'lww' })
})
afterAll(async () => await app.close())

const put = (key: string): Promise<LightMyRequestResponse> =>
  app.inject({ method: 'PUT', url: `/v1/kv/prefs/${key}`, payload: key })
const post = (path: string, headers: Record<string, string> = {}, payload = ''): Promise<LightMyRequestResponse> =>
  app.inject({ method: 'POST', url: `/v1/kv/${path}`, headers, payload })

test('a touch answers 204 with the new expiry, and `none` removes it', async () => {
  const { etag } = (await put('a')).headers
  const touched = await post('prefs/a/touch', { 'quorate-ttl': '1h', 'content-type': 'application/json' })
  expect(touched.statusCode).toBe(204)
  expect(touched.headers).toMatchObject({ etag, 'quorate-expires': new Date(node.nowMs() + 3_600_000).toISOString() })
  expect(touched.headers).toHaveProperty('quorate-receipt')
  const kept = await post('prefs/a/touch?ttl=none')
  expect([kept.statusCode, kept.headers['quorate-expires']]).toEqual([204, undefined])
  const { body } = await app.inject({ url: '/metrics' })
  expect(body).toMatch(/_count\{[^}]*route="\/v1\/kv\/:bucket\/:key\/touch"[^}]*\} 2/)
})

test.for([
  ['prefs/missing/touch?ttl=1', {}, '', 404, 'not-found'],
  ['carts/a/touch?ttl=1', {}, '', 409, 'touch-unsupported'],
  ['prefs/b/touch', {}, '', 400, 'bad-header'],
  ['prefs/b/touch', { 'quorate-ttl': '0' }, '', 400, 'bad-header'],
  ['prefs/b/touch?ttl=soon', {}, '', 400, 'bad-query'],
  ['prefs/b/touch?ttl=1', {}, 'a value', 400, 'bad-body'],
  ['prefs/b/touch?ttl=1', { 'if-match': '"other"' }, '', 412, 'precondition-failed'],
] as const)('POST %s with %o and "%s" is %i %s, with a receipt', async ([path, headers, payload, status, code]) => {
  await put('b')
  const answer = await post(path, headers, payload)
  expect(answer.json()).toMatchObject({ status, code })
  expect(answer.headers).toHaveProperty('quorate-receipt')
})

test.for(['touch', 'a%2Ftouch', 'a%2Fb%2Ftouch%2Ftouch'])(
  'the key %s can be written, read and touched',
  async (key) => {
    expect((await put(key)).statusCode).toBe(201)
    expect((await post(`prefs/${key}?ttl=1`)).statusCode).toBe(405)
    expect((await post(`prefs/${key}/touch?ttl=1`)).statusCode).toBe(204)
    expect(node.asked[0]).toMatchObject({ key: decodeURIComponent(key), ttlMs: 1000 })
    expect((await app.inject({ url: `/v1/kv/prefs/${key}` })).body).toBe(key)
  },
)

test('a batch touches keys in order, each with its own status', async () => {
  const on = (op: string, more: object = {}): object => ({ op, bucket: 'prefs', key: 'c', ...more })
  const expires = new Date(node.nowMs() + 60_000).toISOString()
  const ops = [
    on('touch', { ttl: 1 }),
    on('put', { text: 'v' }),
    on('touch', { ttl: '1m' }),
    on('touch', { ttl: null }),
    on('touch', { expiresAt: expires }),
    on('touch', { expiresAt: 1 }),
    on('touch'),
    on('touch', { ttl: 1, bucket: 'carts' }),
    on('get'),
  ]
  const answer = await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })
  const { results } = answer.json<{ results: object[] }>()
  expect(results).toMatchObject([
    { status: 404, code: 'not-found' },
    { status: 201 },
    { status: 204, expires },
    { status: 204 },
    { status: 204, expires },
    { status: 400, outcome: 'not-applied' },
    { status: 400, code: 'bad-body' },
    { status: 409, code: 'touch-unsupported' },
    { status: 200, text: 'v', expires },
  ])
  expect(results[3]).not.toHaveProperty('expires')
})

// POST /v1/kv/{bucket}/{key}/increment, its batch operation, and the settings of atomic buckets.

import type { FastifyInstance, LightMyRequestResponse } from 'fastify'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
let app: FastifyInstance
beforeAll(async () => {
  app = await buildHttpApp({ node, logger: null })
  await node.putBucket('hits', { conflict: 'atomic' })
})
afterAll(async () => await app.close())

const post = (
  payload: string,
  headers: Record<string, string> = {},
  bucket = 'hits',
): Promise<LightMyRequestResponse> =>
  app.inject({ method: 'POST', url: `/v1/kv/${bucket}/home/increment`, headers, payload })

test.for([
  ['', 1],
  ['{}', 1],
  ['{"by": -3}', -3],
  ['{"by": "12"}', 12],
  ['{"by": 1.250e2}', 125],
  ['{"by": 9007199254740991}', 9007199254740991],
  ['{"by": 9007199254740993}', '9007199254740993'],
  ['{"by": "-9223372036854775808"}', '-9223372036854775808'],
] as const)('the body %s is exact', async ([body, value]) => {
  for (const type of ['application/json', 'application/x-www-form-urlencoded']) {
    await app.inject({ method: 'DELETE', url: '/v1/kv/hits/home' })
    const response = await post(body, { 'content-type': type })
    const revision = (await app.inject('/v1/kv/hits/home')).headers['quorate-revision'] ?? 'none'
    expect([response.statusCode, response.json(), response.headers['quorate-revision']]).toEqual([
      200,
      { value },
      revision,
    ])
  }
})

test.for([
  ['{"by": 1.5}', {}, 400, 'bad-body'],
  ['{"by": 1.00000000000000001}', {}, 400, 'bad-body'],
  ['{"by": 1e-400}', {}, 400, 'bad-body'],
  ['{"by": null}', {}, 400, 'bad-body'],
  ['{"by": 1e30}', {}, 400, 'bad-body'],
  ['{"by": 9223372036854775808}', {}, 400, 'bad-body'],
  ['by=1', {}, 400, 'bad-body'],
  ['5', {}, 400, 'bad-body'],
  ['{"amount": 1}', {}, 422, 'unknown-property'],
  ['', { 'quorate-retry-age': 'long' }, 400, 'bad-header'],
  ['', { 'idempotency-key': 'a b' }, 400, 'bad-header'],
] as const)('%s with %o is refused', async ([body, headers, status, code]) => {
  expect((await post(body, headers)).json()).toMatchObject({ status, code })
})

const postWithQuery = (query: string, payload: string): Promise<LightMyRequestResponse> =>
  app.inject({ method: 'POST', url: `/v1/kv/hits/home/increment?${query}`, payload })

test.for([
  ['by=-30', '', -30],
  ['by=0', '', 0],
  ['by=7', '{}', 7],
  ['by=7', '{"by": "7"}', 7],
  ['by=9007199254740993', '{"by": 9007199254740993}', '9007199254740993'],
] as const)('?%s is the amount, with the body "%s"', async ([query, body, value]) => {
  await app.inject({ method: 'DELETE', url: '/v1/kv/hits/home' })
  expect((await postWithQuery(query, body)).json()).toEqual({ value })
})

test.for([
  ['by=2', '{"by": 1}', 'contradicts the body'],
  ['by=9007199254740992', '{"by": 9007199254740993}', 'contradicts the body'],
  ['by=', '', 'by must be a whole number'],
  ['by=1.5', '', 'by must be a whole number'],
  ['by=+5', '', 'without a plus sign'],
  ['by=9223372036854775808', '', 'by must be a whole number'],
  ['by=1&by=1', '', 'give it once'],
  ['BY=2', '', 'did you mean by?'],
] as const)('?%s with the body "%s" is refused', async ([query, body, detail]) => {
  const problem = { status: 400, code: 'bad-query', detail: expect.stringContaining(detail) as string }
  expect((await postWithQuery(query, body)).json()).toMatchObject(problem)
})

test('other buckets refuse an increment, and ignore a malformed idempotency key on DELETE', async () => {
  expect((await post('', {}, 'carts')).json()).toMatchObject({ status: 409, code: 'increment-unsupported' })
  const remove = async (bucket: string): Promise<number> =>
    (await app.inject({ method: 'DELETE', url: `/v1/kv/${bucket}/a`, headers: { 'idempotency-key': 'a b' } }))
      .statusCode
  expect([await remove('carts'), await remove('hits')]).toEqual([204, 400])
})

test('a batch holds increments', async () => {
  const ops = [2, '9007199254740993', undefined, 0.5].map((by) => ({ op: 'increment', bucket: 'hits', key: 'a', by }))
  expect((await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })).json()).toMatchObject({
    results: [
      { status: 200, value: 2, revision: expect.any(Number) as number },
      { value: '9007199254740995' },
      { value: '9007199254740996' },
      { code: 'bad-body' },
    ],
  })
})

test('a retry in a batch grows older while it waits for the operations before it', async () => {
  const ops = [undefined, 100].map((retryAge) => ({
    op: 'increment',
    bucket: 'hits',
    key: 'a',
    idempotencyKey: `try-${retryAge}`,
    retryAge,
  }))
  await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })
  const [retry, first] = node.asked.slice(0, 2).map((options) => Reflect.get(options, 'retryAgeMs') as unknown)
  expect(first).toBeUndefined()
  expect(retry).toBeGreaterThan(100)
})

test('the preset `locks` is atomic, and settings that would break that are refused', async () => {
  const configure = async (payload: object): Promise<unknown> =>
    (await app.inject({ method: 'PUT', url: '/v1/buckets/jobs', payload })).json()
  for (const bad of [{ durability: 'memory' }, { localCacheMs: 5 }, { eviction: true }])
    expect(await configure({ preset: 'locks', ...bad })).toMatchObject({
      status: 400,
      detail: expect.stringContaining('atomic') as unknown,
    })
  expect(await configure({ preset: 'locks' })).toMatchObject({ conflict: 'atomic', durability: 'durable' })
})

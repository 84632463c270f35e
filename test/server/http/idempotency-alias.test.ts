// X-Idempotency-Key works like Idempotency-Key, but never causes a 400.

import { afterAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const ORIGIN = 'https://app.test'

const node = await startNode({}, afterAll)
const app = await buildHttpApp({ node, logger: null, allowedOrigins: [ORIGIN] })
afterAll(async () => await app.close())
await node.putBucket('atomic', { conflict: 'atomic' })
await node.putBucket('cache', { conflict: 'lww', durability: 'memory', eviction: true })

const post = (url: string, payload: object, headers: Record<string, string>) =>
  app.inject({ method: 'POST', url, payload, headers })
const increment = (key: string, headers: Record<string, string>, by = 30) =>
  post(`/v1/kv/atomic/${key}/increment`, { by }, headers)
const valueOf = async (key: string): Promise<string> => (await app.inject(`/v1/kv/atomic/${key}`)).body

test('a retry counts once under either name, and a reuse for another value gets 422', async () => {
  for (const name of ['x-idempotency-key', 'x-idempotency-key', 'idempotency-key'])
    expect((await increment('once', { [name]: 'a' })).json()).toEqual({ value: 30 })
  expect((await increment('once', { 'x-idempotency-key': 'a' }, 31)).statusCode).toBe(422)
})

test.each([
  ['/v1/batch', { op: 'increment', bucket: 'atomic', key: 'batch', by: 30 }],
  ['/v1/transactions/atomic', { op: 'increment', key: 'transaction', by: 30 }],
])('each write of a retried %s counts once', async (url, op) => {
  for (let attempt = 0; attempt < 2; attempt++) await post(url, { ops: [op, op] }, { 'x-idempotency-key': 'a' })
  expect(await valueOf(op.key)).toBe('60')
})

test('Idempotency-Key wins, even if it is malformed', async () => {
  for (const other of ['a', 'b']) await increment('both', { 'idempotency-key': 'c', 'x-idempotency-key': other })
  expect(await valueOf('both')).toBe('30')
  expect((await increment('both', { 'idempotency-key': 'a b', 'x-idempotency-key': 'a' })).statusCode).toBe(400)
})

test.each(['', 'a b', 'a'.repeat(65)])('the malformed key %j is ignored', async (key) => {
  expect((await increment('malformed', { 'x-idempotency-key': key })).statusCode).toBe(200)
})

test('a write with a lease token ignores it, alone and in a batch', async () => {
  const leaseOf = async (key: string): Promise<string> =>
    String(
      (await app.inject({ url: `/v1/kv/cache/${key}`, headers: { 'quorate-lease': '9s' } })).headers[
        'quorate-lease-token'
      ],
    )
  const headers = { 'x-idempotency-key': 'a', 'quorate-lease-token': await leaseOf('alone') }
  expect((await app.inject({ method: 'PUT', url: '/v1/kv/cache/alone', headers })).statusCode).toBe(201)

  const put = { op: 'put', bucket: 'cache', key: 'batched', text: 'v' }
  const ops = [{ ...put, leaseToken: await leaseOf('batched') }, put]
  const resultsWith = async (name: string) => (await post('/v1/batch', { ops }, { [name]: 'a' })).json<object>()
  expect(await resultsWith('x-idempotency-key')).toMatchObject({ results: [{ status: 201 }, { status: 204 }] })
  expect(await resultsWith('idempotency-key')).toMatchObject({ results: [{ status: 400 }, {}] })
})

test('a page may send it, and OpenAPI has it wherever it has Idempotency-Key', async () => {
  const asked = { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'x-idempotency-key' }
  const preflight = await app.inject({ method: 'OPTIONS', url: '/v1/kv/b/k', headers: { origin: ORIGIN, ...asked } })
  expect(preflight.headers['access-control-allow-headers']).toBe('x-idempotency-key')
  const { body } = await app.inject('/openapi.json')
  const count = (name: string): number => body.split(new RegExp(`"name": ?"${name}"`, 'i')).length - 1
  expect(count('idempotency-key')).toBeGreaterThan(0)
  expect(count('x-idempotency-key')).toBe(count('idempotency-key'))
})

// A request for a part or a trial of a step that cannot be undone changes nothing.

import { afterAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())

const NAMES = ['prefix', 'dryRun', 'olderThan', 'keys[0]']
const KEY = '/v1/kv/orders/south'
const MEMBER = '/v1/cluster/members/node-0'

async function expectRefusals(method: 'POST' | 'DELETE' | 'PATCH', url: string, payload: object = {}): Promise<void> {
  for (const name of NAMES) {
    const inQuery = await app.inject({ method, url, payload, query: { [name]: '' } })
    expect(inQuery.json()).toMatchObject({ status: 400, code: 'bad-query', parameter: name })
    const inBody = await app.inject({ method, url, payload: { ...payload, [name]: true } })
    expect(inBody.json<{ code: string }>().code).toMatch(/^(?:bad-body|unknown-property)$/)
  }
}

describe.each([
  ['POST', '/v1/buckets/orders/clear'],
  ['DELETE', '/v1/buckets/orders'],
] as const)('%s %s', (method, url) => {
  beforeEach(async () => {
    await node.putBucket('orders', { conflict: 'lww' })
    await app.inject({ method: 'PUT', url: KEY, payload: 'paid' })
  })

  test('keeps all keys if it is narrowed', async () => {
    await expectRefusals(method, url)
    for (const payload of [['north'], { options: { dryRun: true } }])
      expect((await app.inject({ method, url, payload })).statusCode).toBe(400)
    expect((await app.inject(KEY)).body).toBe('paid')
  })

  test('ignores what clients and proxies add', async () => {
    const answer = await app.inject({ method, url: `${url}?_=1&requestId=a`, payload: {} })
    expect([answer.statusCode, (await app.inject(KEY)).statusCode]).toEqual([204, 404])
  })
})

test.each([
  ['POST', '/v1/cluster/leave', {}],
  ['POST', `${MEMBER}/leave`, {}],
  ['POST', `${MEMBER}/remove`, {}],
  ['POST', `${MEMBER}/replace`, { with: 'node-9' }],
  ['DELETE', `${MEMBER}/replace`, {}],
  ['PATCH', MEMBER, { weight: 2 }],
] as const)('%s %s changes no member if it is narrowed', async (method, url, payload) => {
  using change = vi.spyOn(node, 'changeMembers')
  using cancel = vi.spyOn(node, 'cancelReplacement')
  await expectRefusals(method, url, payload)
  expect([change.mock.calls, cancel.mock.calls]).toEqual([[], []])
})

test('a plan may be called a dry run', async () => {
  const answer = await app.inject({ method: 'POST', url: '/v1/cluster/plan?dryRun=true', payload: {} })
  expect(answer.statusCode).toBe(200)
})

test('losses cannot be accepted in part or as a trial', async () => {
  await expectRefusals('POST', '/v1/repair/accept-loss')
})

describe('the deletion of a key', () => {
  const STOCK = '/v1/kv/stock/south'
  const TRANSACTION = '/v1/transactions/stock'
  const remove = (url: string, payload = '') => app.inject({ method: 'DELETE', url, payload })
  const post = (url: string, op: object) => app.inject({ method: 'POST', url, payload: { ops: [op] } })
  const value = async () => (await app.inject(STOCK)).body
  const IN_TRANSACTION = { op: 'delete', key: 'south' }
  const IN_BATCH = { ...IN_TRANSACTION, bucket: 'stock' }

  beforeEach(async () => {
    await node.putBucket('stock', { conflict: 'atomic' })
    await app.inject({ method: 'PUT', url: STOCK, payload: 'kept' })
  })

  test.each(['dryRun=true', 'field=a', 'version=1'])('is refused with ?%s, however it is sent', async (query) => {
    const answers = [
      await remove(`${STOCK}?${query}`),
      await post(`/v1/batch?${query}`, IN_BATCH),
      await post(`${TRANSACTION}?${query}`, IN_TRANSACTION),
    ]
    for (const answer of answers) expect(answer.json()).toMatchObject({ status: 400, code: 'bad-query' })
    expect(await value()).toBe('kept')
  })

  test.each(['{"context":"a"}', 'ifMatch=1', '[]', 'kept'])('is refused with the body %s', async (payload) => {
    expect((await remove(STOCK, payload)).json()).toMatchObject({ status: 400, code: 'bad-body' })
    expect(await value()).toBe('kept')
  })

  test('is refused with a field of another operation', async () => {
    for (const field of [{ remove: ['a'] }, { text: 'old' }, { by: 1 }, { ttl: '1h' }, { resolve: 'newest' }]) {
      const inBatch = await post('/v1/batch', { ...IN_BATCH, ...field })
      expect(inBatch.json()).toMatchObject({ results: [{ status: 400, code: 'bad-body', outcome: 'not-applied' }] })
      expect((await post(TRANSACTION, { ...IN_TRANSACTION, ...field })).json()).toMatchObject({ index: 0 })
    }
    expect(await value()).toBe('kept')
  })

  test.each(['', 'null', '{ }\n'])(
    'passes with its own and incidental parameters, and the body %j',
    async (payload) => {
      expect((await remove(`${STOCK}?w=1&n=3&_=1&requestId=a`, payload)).statusCode).toBe(204)
    },
  )

  test('passes in a batch with inherited options and null fields', async () => {
    const answer = await post('/v1/batch?ttl=1h', { ...IN_BATCH, remove: null, w: 1 })
    expect(answer.json()).toMatchObject({ results: [{ status: 204, superseded: 1 }] })
  })
})

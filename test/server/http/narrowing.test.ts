// A request for a part or a trial of a step that cannot be undone changes nothing.

import { afterAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())

const NAMES = ['prefix', 'start', 'end', 'key', 'keys', 'match', 'pattern', 'filter', 'limit', 'dryRun']
const SPELLINGS = ['PREFIX', 'dry-run', 'DRY_RUN', 'dry.run', 'dry run', 'keys[]', 'keys[0]', 'where[prefix]']
const KEY = '/v1/kv/orders/south'
const MEMBER = '/v1/cluster/members/node-0'

async function expectRefusals(method: 'POST' | 'DELETE' | 'PATCH', url: string, payload: object = {}): Promise<void> {
  for (const name of [...NAMES, ...SPELLINGS]) {
    const inQuery = await app.inject({ method, url, payload, query: { [name]: '' } })
    expect(inQuery.json()).toMatchObject({ status: 400, code: 'bad-query', parameter: name })
    const inBody = await app.inject({ method, url, payload: { ...payload, [name]: true } })
    expect(inBody.json()).toMatchObject({ status: 400, code: 'bad-body' })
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

  test('ignores other unknown names', async () => {
    const answer = await app.inject({ method, url: `${url}?_=1&api_key=a`, payload: { reason: 'prefix' } })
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

test('the deletion of a key has no trial, and ignores the other names', async () => {
  await app.inject({ method: 'PUT', url: KEY, payload: 'paid' })
  for (const query of ['dryRun=true', 'dry-run', 'DRY_RUN=All', 'dryRun=false&dryRun=true']) {
    const answer = await app.inject({ method: 'DELETE', url: `${KEY}?${query}` })
    expect(answer.json()).toMatchObject({ status: 400, code: 'bad-query' })
  }
  expect((await app.inject(KEY)).body).toBe('paid')
  await app.inject({ method: 'DELETE', url: `${KEY}?dryRun=false&key=a&limit=1` })
  expect((await app.inject(KEY)).statusCode).toBe(404)
})

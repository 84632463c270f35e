// A request in the terms of another store either works as it was meant, or is told what to send instead.

import { afterAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())

async function ask(request: string, payload?: object, headers: Record<string, string> = {}): Promise<object> {
  const [method, url] = request.split(' ') as ['GET', string]
  const answer = await app.inject({ method, url, headers, ...(payload && { payload }) })
  return { ...(answer.body !== '' && answer.json<object>()), status: answer.statusCode }
}

function refusal(code: string, advice: string): object {
  return { code, detail: expect.stringContaining(advice) as string }
}

test.each([
  'PUT /v1/kv/b/k?n=5',
  'PUT /v1/kv/b/k?n=3&N=5',
  'PUT /v1/kv/b/k?n=3&n=5',
  'PUT /v1/kv/b/k?n=all',
  'GET /v1/kv/b/k?n=5',
  'DELETE /v1/kv/b/k?n=5',
  'POST /v1/kv/b/k/increment?n=5',
  'GET /v1/kv/b/k/watch?n=5',
])('%s is told how to set N, and writes nothing', async (request) => {
  expect(await ask(request)).toMatchObject(refusal('bad-query', 'quorate bucket b n=5'))
  expect(await ask('GET /v1/kv/b/k')).toMatchObject({ status: 404 })
})

test('the n of the bucket is accepted, also with fewer members than that', async () => {
  await node.putBucket('five', { n: 5 })
  expect(await ask('PUT /v1/kv/five/k?n=5')).toEqual({ status: 201 })
  expect(await ask('PUT /v1/kv/unconfigured/k?n=3')).toEqual({ status: 201 })
  expect(await ask('PUT /v1/kv/five/k?n=3')).toMatchObject(refusal('bad-query', '"five" has n=5'))
})

test('a batch and a transaction are told how to set N', async () => {
  const ops = [{ op: 'get', bucket: 'b', key: 'k' }]
  for (const request of ['POST /v1/batch?n=5', 'POST /v1/transactions/b?n=5'])
    expect(await ask(request, { ops })).toMatchObject(refusal('bad-query', 'quorate bucket b n=5'))
  expect(await ask('POST /v1/batch?n=3', { ops })).toMatchObject({ status: 200 })
  expect(JSON.stringify(await ask('POST /v1/batch', { ops: [{ ...ops[0], n: 5 }] }))).toContain('N is a setting')
})

test.each([
  ['quorate-n', 'N is a setting of the bucket'],
  ['x-quorate-replicas', 'N is a setting of the bucket'],
  ['quorate-consistency', 'Quorate-W'],
  ['quorate-consistency-level', 'Quorate-R'],
])('the header %s is not taken for a misspelling', async (header, advice) => {
  const problem = await ask('PUT /v1/kv/b/k', undefined, { [header]: '3' })
  expect(problem).toMatchObject({ ...refusal('bad-header', advice), header })
  expect(problem).not.toHaveProperty('nearest')
})

test('a consistency level is refused wherever R is an option', async () => {
  const expected = refusal('bad-query', '?r=')
  for (const request of [
    'GET /v1/kv/b/k?consistency=all',
    'PUT /v1/kv/b/k?Consistency=3',
    'GET /v1/kv/b?consistency=one',
  ])
    expect(await ask(request)).toMatchObject(expected)
  expect(await ask('POST /v1/batch?consistency=all', { ops: [] })).toMatchObject(expected)
  expect(await ask('GET /v1/buckets?consistency=all')).toMatchObject({ status: 200 })
})

test('other unknown parameters are ignored', async () => {
  expect(await ask('PUT /v1/kv/b/k?replicas=5&fresh=true')).toEqual({ status: 201 })
})

test.each(['PUT', 'POST', 'DELETE'])('%s with one name is told that a key needs a bucket', async (method) => {
  expect(await ask(`${method} /v1/kv/foo?w=2`)).toMatchObject(refusal('method-not-allowed', '/v1/kv/{bucket}/{key}'))
})

test('mode is another name for conflict', async () => {
  const put = (settings: object): Promise<object> => ask('PUT /v1/buckets/prefs', settings)
  expect(await put({ mode: 'lww', conflict: 'set' })).toMatchObject(refusal('bad-body', 'contradicts'))
  expect(await put({ mode: 'newest' })).toMatchObject(refusal('bad-body', 'mode must be one of'))
  const created = await put({ preset: 'sessions', mode: 'lww' })
  expect(created).toMatchObject({ status: 200, conflict: 'lww' })
  expect(created).not.toHaveProperty('mode')
  expect(await put({ mode: 'lww', conflict: 'lww' })).toEqual(created)
  expect(await put({ mode: 'set' })).toMatchObject({ code: 'bucket-fixed' })
})

test.each(['cache', 'locks', 'sessions'])('the preset %s is named when it is given as a mode', async (preset) => {
  for (const name of ['mode', 'conflict'])
    expect(await ask(`PUT /v1/buckets/new-${preset}`, { [name]: preset })).toMatchObject(
      refusal('bad-body', `preset=${preset}`),
    )
})

test('ttl is another name for ttlSeconds', async () => {
  const put = (settings: object): Promise<object> => ask('PUT /v1/buckets/brief', settings)
  for (const [ttl, ttlSeconds] of [
    ['1h', 3600],
    ['none', null],
    [90, 90],
    [null, null],
  ])
    expect(await put({ ttl })).toMatchObject({ status: 200, ttlSeconds })
  expect(await put({ ttl: '1m', ttlSeconds: 60 })).toEqual(await put({ ttlSeconds: 60 }))
  expect(await put({ ttl: 60, ttlSeconds: null })).toMatchObject(refusal('bad-body', 'contradicts'))
  expect(await put({ ttl: 'soon' })).toMatchObject(refusal('bad-body', 'ttl must be'))
})

// A refusal names the field, the cause, the valid values and what was given.

import { afterAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

const app = await buildHttpApp({ node: await startNode({}, afterAll), logger: null })
afterAll(async () => await app.close())

async function detailOf(request: string, payload?: string, headers: Record<string, string> = {}): Promise<string> {
  const [method, url] = request.split(' ') as ['GET', string]
  const answer = await app.inject({ method, url, headers, ...(payload !== undefined && { payload }) })
  return answer.json<{ detail: string }>().detail
}

const BUCKET = 'PUT /v1/buckets/b'
const PLAN = 'POST /v1/cluster/plan'

test.for([
  [BUCKET, '{"conflict":"lwww"}', 'one of: siblings, lww, atomic, counter, set, map (got "lwww")'],
  [BUCKET, '{"r":"most"}', 'r must be an integer from 1 to 15, or one of: one, quorum, all (got "most")'],
  [BUCKET, '{"n":"3"}', 'n must be an integer from 1 to 15 (got "3")'],
  [BUCKET, '{"sloppy":"no"}', 'sloppy must be true or false (got "no")'],
  [BUCKET, '{"ttlSeconds":0}', 'ttlSeconds must be a number greater than 0 and at most 3155760000, or null (got 0)'],
  [BUCKET, '{"w":4}', "w must be at most the bucket's n, which is 3 (got 4)"],
  [
    BUCKET,
    '{"conflct":1,"n":0}',
    'unknown property "conflct" (did you mean conflict?); the valid ones are: preset, n, r, w,',
  ],
  [BUCKET, '[]', 'the body must be a JSON object (got an array of length 0)'],
  [BUCKET, '', 'the body must be a JSON object (got none)'],
  [BUCKET, '{n: 3}', 'the body is not valid JSON: Expected property name'],
  [BUCKET, 'n=3', 'not form fields or text (got "n=3")'],
  [BUCKET, '{"__proto__":{}}', 'must not have a property named __proto__'],
  [PLAN, '{"set":[{"name":"a"},{"name":"b","weight":0}]}', 'set[1].weight must be a number from 0.01 to 100 (got 0)'],
  [PLAN, '{"join":[{"name":"a","rack":1}]}', 'unknown property "rack" in join[0]; the valid ones are: name, weight'],
  [PLAN, '{"leave":"a"}', 'leave must be an array of at most 100 items (got "a")'],
  ['POST /v1/cluster/members/node-1/remove', '{"force":1}', 'force must be true or false (got 1)'],
  ['POST /v1/cluster/members/node-1/replace', '{}', 'with is missing; it must be 1 to 63 letters'],
  ['PUT /v1/dev/links', '{"cut":[["a"]]}', 'cut[0] must be an array of 2 items (got an array of length 1)'],
  ['GET /v1/kv/b?limit=0', undefined, 'limit must be an integer from 1 to 1000 (got 0)'],
  ['GET /v1/ring?n=x', undefined, 'n must be an integer from 1 to 15 (got "x")'],
  ['GET /v1/kv/b/k?explain=2', undefined, 'explain must be one of: ?1, ?0, true, false, 1, 0 (got "2")'],
  ['GET /v1/key', undefined, 'no route has the path "/v1/key"'],
  ['POST /v1/kv/b/k', undefined, 'POST is not allowed on this route; use one of: DELETE, GET, HEAD, PUT'],
] as const)('%s %s', async ([request, payload, detail]) => {
  expect(await detailOf(request, payload)).toContain(detail)
})

test('repeated input is short and has no control characters', async () => {
  const text = `\u001b[2J\n\u009b\u202e${'x'.repeat(5000)}`
  for (const detail of [
    await detailOf(BUCKET, JSON.stringify({ conflict: text })),
    await detailOf(BUCKET, JSON.stringify({ [text]: 1 })),
    await detailOf(BUCKET, `{"a": ${text}`),
    await detailOf(`POST /v1/cluster/members/${encodeURIComponent(text)}/remove`),
    await detailOf(`GET /v1/kv/b/k?r=${encodeURIComponent(text)}`),
  ])
    expect(detail).toMatch(/^[ -~…]{1,400}$/)
})

test('a failed precondition says which one failed and why', async () => {
  const PUT = 'PUT /v1/kv/b/k'
  expect(await detailOf(PUT, 'x', { 'if-match': '*' })).toContain('the key has no live value')
  const etag = String((await app.inject({ method: 'PUT', url: '/v1/kv/b/k', payload: 'x' })).headers.etag)
  for (const request of [PUT, 'DELETE /v1/kv/b/k', 'GET /v1/kv/b/k']) {
    for (const tags of [`W/${etag}`, `"other", W/${etag}`])
      expect(await detailOf(request, undefined, { 'if-match': tags })).toContain('weak entity tag')
    expect(await detailOf(request, undefined, { 'if-match': '"other"' })).toContain('does not name the current ETag')
    expect(await detailOf(request, undefined, { 'if-match': 'bare' })).toMatch(/^if-match must be .*\(got "bare"\)/)
  }
  expect(await detailOf(PUT, 'x', { 'if-none-match': '*' })).toContain('already has a value')
  expect(await detailOf(PUT, 'x', { 'if-none-match': '*', 'if-match': etag })).toContain('cannot both hold')
  const since = { 'if-unmodified-since': new Date(0).toUTCString() }
  expect(await detailOf('GET /v1/kv/b/k', undefined, since)).toContain('If-Unmodified-Since')
})

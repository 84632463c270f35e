// On real processes, a bucket keeps the mode that its application expects: across clearing, and with a member down.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const EVENTUALLY = { interval: 200 }

let cluster: TestCluster

beforeAll(
  async () => void (cluster = await startCluster({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })),
)
afterAll(() => cluster.stop())

async function ask(method: string, path: string, body?: object, mode?: string) {
  const response = await fetch(`${cluster.node(0).url}/v1${path}`, {
    method,
    headers: { 'quorate-timeout': '30s', ...(mode !== undefined && { 'quorate-expect-conflict': mode }) },
    body: body ? Buffer.from(JSON.stringify(body)) : null,
  })
  const text = await response.text()
  return { status: response.status, body: JSON.parse(text || '{}') as Record<string, unknown> }
}

/** Repeats a request that needs every member, because a busy machine can make one look unreachable for a moment. */
async function withAllMembers(method: string, path: string, body?: object): Promise<void> {
  await expect.poll(async () => (await ask(method, path, body)).status, EVENTUALLY).toBeLessThan(300)
}

test('every route on keys refuses another mode, and leaves the bucket unconfigured', async () => {
  const refusal = { status: 409, body: { code: 'wrong-bucket-mode', conflict: 'siblings', configured: false } }
  for (const [method, path, body] of [
    ['PUT', '/k', {}],
    ['GET', '/k'],
    ['DELETE', '/k'],
    ['POST', '/k/touch?ttl=1m'],
    ['POST', '/k/increment'],
    ['POST', '/k/update', { add: ['a'] }],
    ['GET', ''],
    ['GET', '?values=true'],
  ] as const)
    expect(await ask(method, `/kv/fresh${path}`, body, 'lww'), `${method} ${path}`).toMatchObject(refusal)
  expect((await ask('HEAD', '/kv/fresh/k', undefined, 'lww')).status).toBe(409)
  expect((await ask('GET', '/kv/fresh/k', undefined, 'siblings')).status).toBe(404)
  expect((await ask('GET', '/kv/fresh/k', undefined, 'cache')).body).toMatchObject({ code: 'bad-header' })
  expect((await ask('GET', '/buckets?all=true')).body['buckets']).toEqual([])

  await withAllMembers('PUT', '/buckets/fresh', { conflict: 'lww' })
  expect((await ask('PUT', '/kv/fresh/k', {}, 'LWW')).status).toBe(201)
  expect((await ask('DELETE', '/kv/fresh/k', undefined, 'atomic')).body).toMatchObject({
    conflict: 'lww',
    configured: true,
  })
  expect((await ask('GET', '/kv/fresh?values=true', undefined, 'lww')).body['keys']).toEqual(['k'])
})

test('the header is the default of a batch, and each operation may expect its own mode', async () => {
  await withAllMembers('PUT', '/buckets/totals', { conflict: 'counter' })
  const add = { op: 'increment', bucket: 'totals', key: 'k' }
  const ops = [add, { ...add, expectConflict: 'counter' }, { ...add, expectConflict: 'sum' }]
  expect((await ask('POST', '/batch', { ops }, 'atomic')).body['results']).toMatchObject([
    { status: 409, code: 'wrong-bucket-mode', conflict: 'counter', configured: true, outcome: 'not-applied' },
    { status: 200, value: 1 },
    { status: 400, property: 'expectConflict' },
  ])
})

test('a cleared cache stays a cache, and a deleted one takes no write that expects it', async () => {
  await withAllMembers('PUT', '/buckets/pages', { preset: 'cache', ttlSeconds: '1h' })
  const { body: settings } = await ask('GET', '/buckets/pages')
  await ask('PUT', '/kv/pages/old', {}, 'lww')
  await withAllMembers('POST', '/buckets/pages/clear')
  expect((await ask('GET', '/buckets/pages')).body).toEqual(settings)
  expect((await ask('PUT', '/kv/pages/new?w=all', {}, 'lww')).status).toBe(201)
  expect((await ask('GET', '/kv/pages')).body['keys']).toEqual(['new'])

  await withAllMembers('DELETE', '/buckets/pages')
  expect((await ask('PUT', '/kv/pages/k', {}, 'lww')).body).toMatchObject({ configured: false })
  await withAllMembers('PUT', '/buckets/pages', { preset: 'cache' })
})

test('with a member down, settings can be repeated but the bucket cannot be cleared', async () => {
  await withAllMembers('PUT', '/buckets/locks', { preset: 'locks' })
  await ask('PUT', '/kv/locks/k', {})
  await cluster.kill(2)
  expect((await ask('PUT', '/buckets/locks', { preset: 'locks' })).status).toBe(200)
  expect((await ask('POST', '/buckets/locks/clear')).body).toMatchObject({
    code: 'members-unreachable',
    members: ['node-2'],
    outcome: 'not-applied',
  })
  expect((await ask('GET', '/kv/locks/k')).status).toBe(200)
})

// The routes of snapshots: their answers, their problems and their permissions.

import { expect, onTestFinished, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { startCluster, startNode, type TestNode } from './in-memory-node.ts'

async function serve(node: TestNode, access?: AccessControl) {
  const app = await buildHttpApp({ node, logger: null, ...(access && { access }) })
  onTestFinished(() => app.close())
  return {
    app,
    put: (path: string, payload: string | Buffer, headers = {}) =>
      app.inject({ method: 'PUT', url: `/v1/kv/${path}`, payload, headers }),
    take: (buckets: unknown, headers = {}) =>
      app.inject({ method: 'POST', url: '/v1/snapshots', payload: { buckets }, headers }),
    end: (id: string, headers = {}) => app.inject({ method: 'DELETE', url: `/v1/snapshots/${id}`, headers }),
  }
}

async function atomicNode(access?: AccessControl) {
  const node = await startNode()
  for (const bucket of ['a', 'b']) await node.putBucket(bucket, { conflict: 'atomic' })
  return serve(node, access)
}

test('a snapshot is taken, read and ended through different nodes, and its items are those of a live listing', async () => {
  const nodes = await startCluster()
  await nodes[0].putBucket('a', { conflict: 'atomic' })
  const [first, second, third] = await Promise.all(nodes.map((node) => serve(node)))
  await first!.put('a/text', 'old', { 'content-type': 'x/y', 'quorate-meta-m': 'v', 'quorate-ttl': '1h' })
  await first!.put('a/packed', Buffer.of(0xff, 0), { 'content-encoding': 'br' })
  const live = (await first!.app.inject('/v1/kv/a?values=true')).json<{ keys: string[] }>()
  const { id, takenAt } = (await first!.take(['a', 'a'])).json<{ id: string; takenAt: string }>()
  expect(new Date(takenAt).toISOString()).toBe(takenAt)
  await third!.put('a/text', 'new')
  await third!.put('a/created', 'new')

  expect((await second!.app.inject(`/v1/kv/a?snapshot=${id}`)).json()).toEqual({ ...live, snapshot: true })
  const keysOnly = await second!.app.inject(`/v1/kv/a?snapshot=${id}&values=false`)
  expect(keysOnly.json()).toEqual({ keys: live.keys, cursor: null, more: false, snapshot: true })
  expect([(await third!.end(id)).statusCode, (await first!.end(id)).statusCode]).toEqual([204, 204])
  expect((await second!.app.inject(`/v1/kv/a?snapshot=${id}`)).json()).toMatchObject({
    status: 410,
    code: 'snapshot-expired',
    detail: expect.stringContaining('it was deleted') as string,
  })
})

test('a page whose items outgrow its size ends early, and no key is skipped', async () => {
  const { app, put, take } = await atomicNode()
  // A control character takes six bytes in JSON.
  const keys = Array.from({ length: 8 }, (_, at) => `k${at}`)
  for (const key of keys) await put(`a/${key}`, '\x01'.repeat(300_000), { 'content-type': 'text/plain' })
  const { id } = (await take(['a'])).json<{ id: string }>()
  const pages: string[][] = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const answer = await app.inject(`/v1/kv/a?snapshot=${id}&cursor=${cursor}`)
    const page: { keys: string[]; cursor: string | null } = answer.json()
    pages.push(page.keys)
    cursor = page.cursor
  }
  expect(pages.flat().sort()).toEqual(keys)
  expect(pages.length).toBeGreaterThan(3)
})

test('a bad request names its cause', async () => {
  const { app, take, end } = await atomicNode()
  const { id } = (await take(['a'])).json<{ id: string }>()
  const altered = id.slice(0, 5) + (id[5] === 'A' ? 'B' : 'A') + id.slice(6)
  const answers = {
    none: await take([]),
    many: await take(Array.from({ length: 10_001 }, (_, at) => `b${at}`)),
    number: await take([1]),
    empty: await take(['']),
    mode: await take(['a', 'plain']),
    altered: await app.inject(`/v1/kv/a?snapshot=${altered}`),
    blank: await app.inject('/v1/kv/a?snapshot='),
    long: await app.inject(`/v1/kv/a?snapshot=${'A'.repeat(10_000)}`),
    other: await app.inject(`/v1/kv/b?snapshot=${id}`),
    ordered: await app.inject(`/v1/kv/a?snapshot=${id}&order=asc`),
    salvage: await app.inject(`/v1/kv/a?snapshot=${id}&salvage=true`),
    cursor: await app.inject(`/v1/kv/a?snapshot=${id}&cursor=x`),
    key: await app.inject(`/v1/kv/a/k?snapshot=${id}`),
    ended: await end(altered),
  }
  const codes = Object.entries(answers).map(([name, answer]) => [name, answer.json<{ code: string }>().code])
  expect(Object.fromEntries(codes)).toEqual({
    none: 'bad-body',
    many: 'bad-body',
    number: 'bad-body',
    empty: 'bad-key',
    mode: 'wrong-bucket-mode',
    altered: 'bad-snapshot',
    blank: 'bad-snapshot',
    long: 'bad-snapshot',
    other: 'bad-snapshot',
    ordered: 'bad-request',
    salvage: 'bad-request',
    cursor: 'bad-cursor',
    key: 'bad-query',
    ended: 'bad-snapshot',
  })
  expect(answers.mode.json()).toMatchObject({
    bucket: 'plain',
    detail: expect.stringContaining('is not configured') as string,
  })
})

test('a refusal has its obstacle', async () => {
  const node = await startNode()
  await node.putBucket('a', { conflict: 'atomic' })
  vi.spyOn(node.snapshots, 'take').mockResolvedValue({ type: 'no-snapshot', obstacle: 'too-many', members: [] })
  const { take } = await serve(node)
  const refused = await take(['a'])
  expect(refused.json()).toMatchObject({ status: 503, code: 'no-snapshot', obstacle: 'too-many' })
  expect(refused.headers['retry-after']).toBe('1')
})

test('taking, reading and ending need read on the buckets', async () => {
  const access = new AccessControl((token) => token)
  access.setTokens([
    { name: 'both', hash: 'both', scopes: ['read:a', 'read:b'] },
    { name: 'one', hash: 'one', scopes: ['read:a'] },
  ])
  const { app, take, end } = await atomicNode(access)
  const as = (token: string) => ({ authorization: `Bearer ${token}` })
  const { id } = (await take(['a', 'b'], as('both'))).json<{ id: string }>()
  const read = (bucket: string, token: string) =>
    app.inject({ url: `/v1/kv/${bucket}?snapshot=${id}`, headers: as(token) })
  const answers = [
    await take(['a']),
    await take(['a', 'b'], as('one')),
    await take(['secret'], as('one')),
    await read('b', 'one'),
    await end(id),
    await end(id, as('one')),
    await read('a', 'one'),
    await end(id, as('both')),
    await read('a', 'both'),
  ]
  expect(answers.map(({ statusCode }) => statusCode)).toEqual([401, 403, 403, 403, 401, 403, 200, 204, 410])
})

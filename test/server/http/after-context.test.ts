// `Quorate-Timestamp: after-context` in single requests and batches. `system/scenarios/cluster/after-context.test.ts` has
// the races.

import { afterAll, expect, test } from 'vitest'
import { PRESETS } from '../../../src/core/membership/bucket-settings.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({ clock: new SystemClock() }, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(() => app.close())
for (const conflict of ['lww', 'siblings', 'atomic', 'map', 'set'] as const)
  await node.putBucket(conflict, { conflict })
await node.putBucket('cache', PRESETS.cache)

const AFTER = { 'quorate-timestamp': 'after-context' }

function ask(line: string, payload: string | object = '', headers: Record<string, string> = {}) {
  const [method, path] = line.split(' ') as ['GET', string]
  return app.inject({ method, url: `/v1/${path}`, payload, headers })
}

async function batch(ops: object[], headers: Record<string, string> = AFTER) {
  const answer = await ask('POST batch', { ops }, headers)
  return answer.json<{ results: { status: number; context?: string; etag?: string; invalid?: string }[] }>().results
}

async function read(path: string) {
  const { headers } = await ask(`GET ${path}`)
  return { context: String(headers['quorate-context']), etag: String(headers.etag) }
}

test('a write replaces what its context has seen, and loses to a write that it has not seen', async () => {
  await ask('PUT kv/lww/k', 'bad')
  const { context, etag } = await read('kv/lww/k')
  const headers = { ...AFTER, 'quorate-context': context }
  await ask('PUT kv/lww/k', 'good', { ...headers, 'if-match': etag })
  expect((await ask('GET kv/lww/k')).body).toBe('good')
  expect((await read('kv/lww/k')).etag).not.toBe(etag)

  await ask('PUT kv/lww/k', 'customer')
  expect((await ask('PUT kv/lww/k', 'stale', headers)).statusCode).toBe(204)
  expect((await ask('DELETE kv/lww/k', '', headers)).statusCode).toBe(204)
  expect((await ask('GET kv/lww/k')).body).toBe('customer')
})

test('a batch’s header applies to its puts and deletes, whether or not a read returned a context', async () => {
  const keys = ['changed', 'created', 'deleted', 'new-1', 'new-2'].map((key) => ({ bucket: 'lww', key }))
  const gets = keys.map((key) => ({ op: 'get', ...key }))
  for (const { key } of keys.slice(0, 3)) await ask(`PUT kv/lww/${key}`, 'bad')
  await ask('DELETE kv/lww/deleted')
  const reads = await batch(gets)
  expect(reads.map(({ context }) => typeof context === 'string')).toEqual([true, true, true, false, false])
  const writes = reads.map(({ status, context, etag }, at) => ({
    ...keys[at],
    ...(at === 1 ? { op: 'delete' } : { op: 'put', text: 'good' }),
    ...(context && { context }),
    ...(status === 200 ? { ifMatch: etag } : { ifNoneMatch: '*' }),
  }))
  expect((await batch(writes)).map(({ status }) => status)).toEqual([204, 204, 201, 201, 201])
  expect((await batch(gets)).map(({ status }) => status)).toEqual([200, 404, 200, 200, 200])
  for (const key of ['new-1', 'new-2']) {
    const found = await node.coordinator.get({ bucket: 'lww', key, timeoutMs: 5000 })
    expect(found).toMatchObject({ versions: [{ timestamp: 1 }] })
  }
})

test('the TTL and Last-Modified count from now, also after a touch, and the metadata stays the client’s', async () => {
  const beforeMs = Date.now() - 1000
  await ask('PUT kv/lww/dated?ttl=60', 'v', { ...AFTER, 'if-none-match': '*', 'quorate-meta-a': 'b' })
  expect(Date.parse(String((await ask('GET kv/lww/dated')).headers['quorate-expires']))).toBeGreaterThan(
    beforeMs + 60_000,
  )
  expect((await ask('POST kv/lww/dated/touch?ttl=90')).statusCode).toBe(204)
  const { headers } = await ask('GET kv/lww/dated')
  expect(Date.parse(String(headers['last-modified']))).toBeGreaterThanOrEqual(beforeMs)
  expect(Object.keys(headers).filter((name) => name.startsWith('quorate-meta-'))).toEqual(['quorate-meta-a'])
})

test('an update of a map sets only the fields that nobody has set since its context', async () => {
  const update = (set: object, headers = {}, context?: string) =>
    batch([{ op: 'update', bucket: 'map', key: 'k', set, context }], headers)
  await update({ a: 'bad', b: 'bad' })
  const { context } = await read('kv/map/k')
  await update({ b: 'customer', c: 'customer' })
  await update({ a: 'good', b: 'good', c: 'good', d: 'good' }, AFTER, context)
  await update({ a: 'unseen', e: 'good' }, AFTER)
  const { value } = (await ask('GET kv/map/k')).json<{ value: object }>()
  expect(value).toEqual({ a: 'good', b: 'customer', c: 'customer', d: 'good', e: 'good' })
  expect(await update({ a: 1 }, AFTER, 'latest')).toMatchObject([{ status: 400, invalid: 'timestamp' }])
})

test('a set ignores the header', async () => {
  const key = { bucket: 'set', key: 'k' }
  const results = await batch([
    { op: 'update', ...key, add: ['x'] },
    { op: 'delete', ...key },
  ])
  expect(results.map(({ status }) => status < 300)).toEqual([true, true])
})

test.for([
  ['PUT kv/lww/r', {}, 'needs the Quorate-Context'],
  ['DELETE kv/lww/r', { 'quorate-context': 'latest' }, 'needs the Quorate-Context'],
  ['PUT kv/lww/r', { 'if-none-match': '*', 'idempotency-key': 'k' }, 'takes no Idempotency-Key'],
  ['PUT kv/lww/r', { 'quorate-timestamp': 'now' }, 'must be'],
  ['PUT kv/siblings/r', { 'if-none-match': '*' }, 'conflict=siblings'],
  ['PUT kv/atomic/r', { 'if-none-match': '*' }, 'conflict=atomic'],
  ['PUT kv/cache/r', { 'if-none-match': '*' }, 'eviction'],
] as const)('%s with %j is refused: %s', async ([line, headers, detail]) => {
  const answer = await ask(line, '', { ...AFTER, ...headers })
  expect([answer.statusCode, answer.json<{ detail: string }>().detail]).toEqual([400, expect.stringContaining(detail)])
})

test('an application’s own timestamps are not taken for the header', async () => {
  const headers = { timestamp: '1', 'x-timestamp': '1' }
  expect((await ask('PUT kv/lww/signed?timestamp=1', 'v', headers)).statusCode).toBe(201)
  const ops = [{ op: 'get', bucket: 'lww', key: 'signed' }]
  expect((await ask('POST batch?timestamp=1', { ops }, headers)).statusCode).toBe(200)
})

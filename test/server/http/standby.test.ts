// A standby refuses every writer but a mirror, and goes on serving reads.

import { afterAll, expect, test } from 'vitest'
import { type BucketSettings, PRESETS } from '../../../src/core/membership/bucket-settings.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({ clock: new SystemClock() }, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(() => app.close())

async function ask(line: string, payload: string | object = '', headers: Record<string, string> = {}) {
  const [method, url] = line.split(' ') as ['GET', string]
  const answer = await app.inject({ method, url, payload, headers })
  return answer.statusCode < 400 ? answer.statusCode : `${answer.statusCode} ${answer.json<{ code: string }>().code}`
}

const REFUSED = '409 standby'
const MODES: Record<string, Partial<BucketSettings>> = {
  siblings: {},
  lww: { conflict: 'lww' },
  atomic: { conflict: 'atomic' },
  cache: PRESETS.cache,
  counter: { conflict: 'counter' },
  set: { conflict: 'set' },
}

test.for(Object.keys(MODES))('a standby refuses every write until it is promoted: %s', async (bucket) => {
  await node.putBucket(bucket, { ...MODES[bucket], standby: true })
  const key = `/v1/kv/${bucket}/k`
  const writes = [
    `PUT ${key}`,
    `DELETE ${key}`,
    `POST ${key}/touch?ttl=5`,
    `POST ${key}/increment`,
    `DELETE /v1/kv/${bucket}?prefix=k`,
    `POST /v1/buckets/${bucket}/clear`,
  ]
  for (const line of writes) expect(await ask(line), line).toBe(REFUSED)
  expect(await ask(`GET ${key}`, '', { 'quorate-lease': '5s' })).toBe(REFUSED)
  const ops = [
    ...['a', 'b'].map((name) => ({ op: 'put', bucket, key: name, text: 'v' })),
    { op: 'update', bucket, key: 'c', add: ['x'] },
    { op: 'get', bucket, key: 'a' },
  ]
  const batch = await app.inject({ method: 'POST', url: '/v1/batch', payload: { ops } })
  const statuses = batch.json<{ results: { status: number }[] }>().results.map(({ status }) => status)
  expect(statuses).toEqual([409, 409, 409, 404])
  expect(await ask(`DELETE /v1/kv/${bucket}?prefix=k&dryRun=true`)).toBe(200)
  await node.putBucket(bucket, { standby: false })
  expect(await ask(`DELETE ${key}`)).toBe(204)
})

test('a standby runs only the transactions that read', async () => {
  await node.putBucket('accounts', { conflict: 'atomic', standby: true })
  const read = { op: 'get', key: 'a' }
  expect(await ask('POST /v1/transactions/accounts', { ops: [read, { op: 'get', key: 'b' }] })).toBe(200)
  expect(await ask('POST /v1/transactions/accounts', { ops: [read, { op: 'put', key: 'b', text: 'v' }] })).toBe(REFUSED)
})

test('a mirror’s write needs the present standby epoch', async () => {
  const put = (epoch: number) => ask('PUT /v1/kv/target/k', 'v', { 'quorate-mirror': String(epoch) })
  expect(await put(0)).toBe('409 not-standby')
  await node.putBucket('target', { standby: true })
  expect([await put(1), await put(3)]).toEqual([201, '503 not-ready'])
  await node.putBucket('target', { standby: false })
  expect([await put(1), await put(2)]).toEqual(['409 not-standby', '409 not-standby'])
  await node.putBucket('target', { standby: true })
  expect([await put(1), await put(3)]).toEqual(['409 not-standby', 204])
})

test('only the answer to a request that names standby has a verdict on the other writer', async () => {
  const verdictOf = async (payload: object): Promise<unknown> =>
    (await app.inject({ method: 'PUT', url: '/v1/buckets/lone', payload })).headers['quorate-other-writer']
  for (const standby of [true, false, false]) expect(await verdictOf({ standby })).toBe('stopped')
  expect(await verdictOf({ ttlSeconds: 5 })).toBeUndefined()
})

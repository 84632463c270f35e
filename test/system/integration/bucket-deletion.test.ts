// Deletes buckets on real processes: with hints outstanding, with a crash right afterwards, and with a member down.

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const KEYS = 1000
const VALUE_BYTES = 4000
const EVENTUALLY = { interval: 200 }

/** The fields of the responses that the test reads. */
interface Body {
  readonly code: string
  readonly hints: number
  readonly keys: readonly string[]
  readonly buckets: readonly object[]
  readonly storage: { readonly keys: number; readonly hints: number }
}

let cluster: TestCluster

beforeAll(async () => void (cluster = await startCluster({ nodes: 3, args: ['--partitions', '32'] })))
afterAll(() => cluster.stop())

async function ask(node: number, method: string, path: string, body?: object | string, headers = {}) {
  const response = await fetch(cluster.node(node).url + path, {
    method,
    headers: { 'content-type': typeof body === 'string' ? 'text/plain' : 'application/json', ...headers },
    body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
  })
  const text = await response.text()
  const json = JSON.parse(response.headers.get('content-type')?.includes('json') ? text : '{}') as Body
  return { status: response.status, text, json, context: response.headers.get('quorate-context') ?? '' }
}

/** Repeats a request that needs every member, because a busy machine can make one look unreachable for a moment. */
async function withAllMembers(node: number, method: string, path: string, body?: object): Promise<number> {
  let status = 503
  await expect.poll(async () => (status = (await ask(node, method, path, body)).status), EVENTUALLY).not.toBe(503)
  return status
}

function diskBytes(node: number): number {
  const directory = cluster.node(node).dataDirectory
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.size)
  return sizes.reduce<number>((sum, size) => sum + (size ?? 0), 0)
}

const everyNode = <T>(of: (node: number) => Promise<T>): Promise<T[]> => Promise.all([0, 1, 2].map(of))
const PATIENT = { 'quorate-timeout': '30000' }

test('a deleted bucket stays deleted, and its space is given back', async () => {
  const { context } = await ask(0, 'PUT', '/v1/kv/pages/0', 'old', PATIENT)
  await ask(0, 'PUT', '/v1/kv/other/k', 'kept', { ...PATIENT, 'quorate-w': 'all' })
  expect((await ask(1, 'PUT', '/v1/buckets/pages', { conflict: 'lww' })).json.code).toBe('bucket-fixed')

  // Node 0 holds hints for node 2 and cannot deliver them, while node 1 reaches both.
  await ask(0, 'PUT', '/v1/dev/links', { cut: [['node-0', 'node-2']] })
  const text = 'x'.repeat(VALUE_BYTES)
  const ops = Array.from({ length: KEYS }, (_, key) => ({ op: 'put', bucket: 'pages', key: String(key), text }))
  expect((await ask(0, 'POST', '/v1/batch', { ops }, PATIENT)).status).toBe(200)
  await expect.poll(async () => (await ask(0, 'GET', '/v1/hints')).json.hints, EVENTUALLY).toBeGreaterThan(KEYS / 2)
  expect(diskBytes(0)).toBeGreaterThan(KEYS * VALUE_BYTES)
  const { json: all } = await ask(1, 'GET', '/v1/buckets?all=true')
  expect(all.buckets).toMatchObject(['other', 'pages'].map((name) => ({ name, configured: false })))

  expect(await withAllMembers(1, 'DELETE', '/v1/buckets/pages')).toBe(204)
  await cluster.kill(0)
  expect((await ask(1, 'DELETE', '/v1/buckets/other')).json).toMatchObject({
    status: 503,
    code: 'members-unreachable',
    outcome: 'not-applied',
  })
  await cluster.heal()
  await cluster.restart(0)

  expect(await withAllMembers(2, 'PUT', '/v1/buckets/pages', { n: 2, conflict: 'lww' })).toBe(200)
  const stale = { ...PATIENT, 'quorate-context': context }
  expect((await ask(0, 'GET', '/v1/kv/pages/0', undefined, stale)).status).toBe(404)
  const written = await ask(0, 'PUT', '/v1/kv/pages/0', 'new', stale)
  expect(written.status).toBe(201)
  expect((await ask(2, 'DELETE', '/v1/kv/pages/0', undefined, stale)).status).toBe(204)
  const session = { ...PATIENT, 'quorate-context': written.context }
  expect((await ask(1, 'GET', '/v1/kv/pages/0', undefined, session)).text).toBe('new')

  const stored = async (): Promise<number> =>
    (await everyNode((node) => ask(node, 'GET', '/v1/stats'))).reduce(
      (sum, { json }) => sum + json.storage.keys + json.storage.hints,
      0,
    )
  await expect.poll(stored, EVENTUALLY).toBe(3 + 2)
  await expect.poll(() => Math.max(...[0, 1, 2].map(diskBytes)), EVENTUALLY).toBeLessThan((KEYS * VALUE_BYTES) / 2)
  for (const { json } of await everyNode((node) => ask(node, 'GET', '/v1/kv/pages', undefined, PATIENT)))
    expect(json.keys).toEqual(['0'])
  expect((await ask(2, 'GET', '/v1/kv/other/k', undefined, PATIENT)).text).toBe('kept')

  // A context of the new bucket supersedes as usual.
  await ask(2, 'DELETE', '/v1/kv/pages/0', undefined, session)
  expect((await ask(1, 'GET', '/v1/kv/pages/0', undefined, PATIENT)).status).toBe(404)
})

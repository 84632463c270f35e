// Counters, sets and maps on a cluster of real processes: over HTTP, through the client and the CLI, and in backups.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { type Client, connect } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { runCli } from '../../tools/cli/fake-node.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-data-types-'))
let cluster: TestCluster
let db: Client

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
  db = await connect(cluster.urls, { timeout: '60s' })
  for (const conflict of ['counter', 'set', 'map', 'atomic'] as const) await db.createBucket(conflict, { conflict })
})

afterAll(async () => {
  await db.close()
  await cluster.stop()
  rmSync(directory, { recursive: true })
})

async function send(method: string, path: string, body: string | null = null): Promise<[number, string]> {
  const answer = await fetch(`${cluster.node(0).url}/v1/${path}`, {
    method,
    headers: { 'quorate-timeout': '60s', 'content-type': 'application/json' },
    body,
  })
  return [answer.status, (await answer.text()).trim()]
}

async function cli(...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await runCli([...args, '--url', cluster.node(1).url])
  expect(status, stderr).toBe(0)
  return stdout.trim()
}

test('values keep long numbers and any field name, and appear in listings and batches', async () => {
  expect(await send('POST', 'kv/counter/big/increment', '{"by": 9007199254740993}')).toEqual([
    200,
    '{"value":"9007199254740993"}',
  ])
  const fields = '{"__proto__":{"a":[null]},"id":12345678901234567890}'
  await send('POST', 'kv/map/odd/update', `{"set": ${fields}}`)
  expect(await send('GET', 'kv/map/odd')).toEqual([200, `{"value":${fields}}`])
  const ops = [
    { op: 'update', bucket: 'set', key: 'batch', add: ['b', 'a', 'c'] },
    { op: 'update', bucket: 'set', key: 'batch', remove: ['c'] },
    { op: 'increment', bucket: 'counter', key: 'batch', by: -2 },
    { op: 'update', bucket: 'set', key: 'gone', add: ['a'] },
    { op: 'delete', bucket: 'set', key: 'gone' },
  ]
  expect(JSON.parse((await send('POST', 'batch', JSON.stringify({ ops })))[1])).toMatchObject({
    results: [{ created: true }, { status: 200, value: ['a', 'b'] }, { value: -2 }, {}, { status: 204 }],
  })
  expect((await send('GET', 'kv/set/gone'))[0]).toBe(404)
  expect(await Array.fromAsync(db.bucket('set').entries())).toMatchObject([{ key: 'batch', value: ['a', 'b'] }])
})

test.each([
  ['PUT', 'set/k', 'a', 409, 'put-unsupported'],
  ['POST', 'counter/k/touch?ttl=5', null, 409, 'touch-unsupported'],
  ['POST', 'set/k/increment', null, 409, 'increment-unsupported'],
  ['POST', 'set/k/update', '{"set": {}}', 409, 'update-unsupported'],
  ['POST', 'map/k/update', '{"add": []}', 409, 'update-unsupported'],
  ['POST', 'plain/k/update', '{"add": []}', 409, 'update-unsupported'],
  ['POST', 'set/k/update', '{}', 400, 'bad-body'],
  ['POST', 'set/k/update', '{"add": [1]}', 400, 'bad-body'],
  ['POST', 'map/k/update', '{"set": 1}', 400, 'bad-body'],
  ['POST', 'set/k/update', '{"ad": ["a"]}', 422, 'unknown-property'],
  ['POST', 'set/k/update', '{"add": ["\\ud800"]}', 400, 'bad-body'],
  ['POST', 'set/k/update', `{"add": ["${'x'.repeat(1025)}"]}`, 413, 'value-too-large'],
  ['POST', 'map/k/update', `{"set": {"a": ${'['.repeat(100_000)}${']'.repeat(100_000)}}}`, 400, 'bad-body'],
  ['POST', 'map/k/update', `{"set": {"a": "${'x'.repeat(256 << 10)}"}}`, 413, 'collection-too-large'],
])('%s %s is refused, case %#', async (method, path, body, status, code) => {
  expect(JSON.parse((await send(method, `kv/${path}`, body))[1])).toMatchObject({ status, code })
})

test.each([true, false])('the client counts and edits, with batch=%s', async (batch) => {
  await using own = await connect(cluster.urls, { batch, timeout: '60s' })
  const keys = ['x', 'y'].map((key) => `${key}-${batch}`)
  const each = <T>(call: (key: string) => Promise<T>): Promise<T[]> => Promise.all(keys.map(call))
  for (const bucket of [own.bucket('counter'), own.bucket('atomic')]) {
    expect(await each((key) => bucket.increment(key))).toEqual([1, 1])
    for (const _ of [1, 2])
      expect(await each((key) => bucket.increment(key, -4n, { idempotencyKey: 'once' }))).toEqual([-3n, -3n])
    expect(await bucket.getMany(keys)).toEqual([-3, -3])
  }
  const [tags, carts] = [own.bucket('set'), own.bucket('map')]
  await each((key) => tags.add(key, new Set(['a', 'b'])))
  await each((key) => tags.remove(key, ['a']))
  await each((key) => carts.setFields(key, { milk: { litres: 2 }, tea: 1 }))
  await each((key) => carts.removeFields(key, ['tea']))
  expect([await tags.get(keys[0]!), await carts.get(keys[1]!)]).toEqual([['b'], { milk: { litres: 2 } }])
  await expect(tags.add('k', 'ab' as never)).rejects.toMatchObject({ outcome: 'not-applied' })
  await expect(carts.setFields('k', { total: () => 1 })).rejects.toThrow('cannot represent a function')
  await expect(tags.increment('k', 0.5)).rejects.toThrow('safe integer')
})

test('the CLI increments and updates', async () => {
  expect([await cli('incr', 'counter', 'cli'), await cli('incr', 'counter', 'cli', '-5')]).toEqual(['1', '-4'])
  expect(await cli('incr', 'atomic', 'cli', '--by', '7')).toBe('7')
  expect(await cli('update', 'set', 'cli', '--add', 'b', '--add', 'a')).toBe('["a","b"]')
  expect(await cli('update', 'map', 'cli', '--set', 'n=2', '--set', 's=a=b')).toBe('{"n":2,"s":"a=b"}')
  expect(await cli('update', 'map', 'cli', '{"remove": ["n"]}')).toBe('{"s":"a=b"}')
  expect(await cli('update', 'map', 'long', '--set', 'n=12345678901234567891')).toBe('{"n":12345678901234567891}')
})

test('a backup restores content types and metadata that headers cannot carry', async () => {
  const many = Object.fromEntries(Array.from({ length: 2500 }, (_, at) => [at.toString(36), '']))
  // The first "é" makes the backup read its key with a single GET.
  const values = [{ contentType: 'x'.repeat(100_000), meta: { a: 'é' } }, { meta: many }, { meta: { a: ' é ' } }]
  const batch = async (query: string, fields: readonly object[]): Promise<unknown> => {
    const ops = fields.map((one, at) => ({ op: 'put', bucket: 'wide', key: String(at), text: 'v', ...one }))
    return JSON.parse((await send('POST', `batch${query}`, JSON.stringify({ ops })))[1])
  }
  await batch('?relaxLimits=true', values)
  const file = join(directory, 'wide')
  await cli('backup', file, '--bucket', 'wide')
  await db.deleteBucket('wide')
  await cli('restore', file)
  expect(
    await batch(
      '',
      values.map(() => ({ op: 'get' })),
    ),
  ).toMatchObject({ results: values })
})

test('a backup restores the same values however often it is loaded, and an import replaces them', async () => {
  await db.bucket('counter').increment('saved', 41, { ttl: '1h' })
  await db.bucket('set').add('empty', [])
  const names = ['counter', 'set', 'map']
  const exported = (): Promise<string[][]> =>
    Promise.all(names.map(async (name) => (await cli('export', '--bucket', name)).split('\n').sort()))
  const before = await exported()
  const file = join(directory, 'backup')
  await cli('backup', file)
  for (const name of names) await db.deleteBucket(name)
  for (const _ of [1, 2]) await cli('restore', file)
  expect(await exported()).toEqual(before)

  await db.bucket('counter').increment('saved', 100)
  await db.bucket('set').add('empty', ['later'])
  for (const [at, name] of names.entries()) {
    writeFileSync(`${file}.jsonl`, before[at]!.join('\n'))
    for (const _ of [1, 2]) await cli('import', `${file}.jsonl`, '--bucket', name)
  }
  expect(await exported()).toEqual(before)
})

// What each front end and tool shows after the logs of all replicas were damaged. The tests run in order.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { configure, keyUrl, send } from './stored-values.ts'

const WITHIN = { timeout: 240_000 }
const BUCKETS = { files: 'siblings', 'redis-0': 'atomic', 'redis-1': 'lww', hits: 'counter', tags: 'set' }
const LOST = { status: 500, code: 'value-lost', absent: true }
const JSON_TYPE = { 'content-type': 'application/json' }

let cluster: TestCluster
let url: string

const cli = (...words: string[]): Promise<Ran> => runCli([...words, '--url', url])
const backupFile = (): string => join(cluster.directory, 'nightly')
const statusOf = async (bucket: string, key: string): Promise<number> =>
  (await fetch(keyUrl(url, bucket, key), { method: 'HEAD' })).status
const post = async (path: string, body: object): Promise<unknown> =>
  (await fetch(url + path, { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) })).json()

async function write(bucket: string, key: string): Promise<void> {
  if (bucket === 'hits') await post(`/v1/kv/hits/${key}/increment`, { by: 7 })
  else if (bucket === 'tags') await post(`/v1/kv/tags/${key}/update`, { add: ['red'] })
  else await send('PUT', keyUrl(url, bucket, key), 'text')
  expect(await statusOf(bucket, key), bucket).toBe(200)
}

beforeAll(async () => {
  const args = ({ sparePort }: { sparePort: number }): string[] => [`--resp-port=${sparePort}`]
  cluster = await startCluster({ nodes: 2, args, timeoutMs: WITHIN.timeout })
  url = cluster.node(0).url
  for (const [bucket, conflict] of Object.entries(BUCKETS))
    await configure(url, bucket, { conflict, ...(bucket === 'files' && { changesSeconds: 3600 }) })
  for (const key of ['first', 'victim', 'kept']) for (const bucket of Object.keys(BUCKETS)) await write(bucket, key)
  await cli('backup', backupFile())
  for (const node of [0, 1]) await cluster.kill(node, 'SIGTERM')
  for (const { dataDirectory } of cluster.nodes) {
    for (const name of readdirSync(dataDirectory).filter((one) => one.startsWith('log-'))) {
      const file = join(dataDirectory, name)
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('victim', 'VICTIM'), 'latin1')
    }
  }
  await Promise.all([0, 1].map((node) => cluster.restart(node)))
  for (const origin of cluster.urls) {
    const isRebuilt = async (): Promise<boolean> => (await send('GET', `${origin}/v1/repair`)).includes('"filling":0')
    await until('the rebuild has ended', isRebuilt, WITHIN.timeout)
  }
})
afterAll(() => cluster.stop())

test('in every mode a lost key gets an error, while intact keys and deleted ones work', async () => {
  for (const bucket of Object.keys(BUCKETS)) {
    for (const origin of cluster.urls)
      expect(await (await fetch(keyUrl(origin, bucket, 'victim'))).json(), bucket).toMatchObject(LOST)
    expect(await statusOf(bucket, 'kept'), bucket).toBe(200)
    await send('DELETE', keyUrl(url, bucket, 'new'))
    expect(await statusOf(bucket, 'new'), bucket).toBe(404)
    await write(bucket, 'new')
  }
})

test('batches and transactions report a lost key', async () => {
  const ops = ['kept', 'victim'].map((key) => ({ op: 'get', key }))
  const each = [{ status: 200 }, { status: 500, code: 'value-lost' }]
  expect(await post('/v1/batch', { ops: ops.map((op) => ({ ...op, bucket: 'redis-0' })) })).toMatchObject({
    results: each,
  })
  expect(await post('/v1/transactions/redis-0', { ops })).toMatchObject(LOST)
  const writing = { ops: [...ops, { op: 'put', key: 'count', text: '1' }] }
  expect(await post('/v1/transactions/redis-0', writing)).toMatchObject({ results: [...each, { status: 201 }] })
})

test('an HTTP write that depends on a lost key is refused, unless a restore may have sent it', async () => {
  const increment = { op: 'increment', by: 1, key: 'victim' }
  const update = { op: 'update', bucket: 'tags', add: ['blue'], key: 'victim' }
  const put = { op: 'put', text: '1', key: 'victim' }
  const refused = [
    update,
    ...['hits', 'redis-0'].map((bucket) => ({ ...increment, bucket })),
    ...['files', 'redis-0'].map((bucket) => ({ ...put, bucket, ifMatch: '*' })),
    { op: 'delete', bucket: 'redis-1', key: 'victim', ifMatch: '*' },
    { op: 'touch', bucket: 'redis-1', key: 'victim', ttl: 5 },
  ]
  expect(await post('/v1/batch', { ops: refused })).toMatchObject({ results: refused.map(() => LOST) })
  for (const op of [increment, { ...put, ifNoneMatch: '*' }, { op: 'check', key: 'victim', ifNoneMatch: '*' }])
    expect(await post('/v1/transactions/redis-0', { ops: [{ op: 'delete', key: 'kept' }, op] })).toMatchObject(LOST)
  expect(await statusOf('redis-0', 'kept')).toBe(200)

  const restoring = [update, { ...increment, bucket: 'hits' }].map((op) => ({ ...op, key: 'old', context: 'latest' }))
  expect(await post('/v1/batch', { ops: restoring })).toMatchObject({ results: [{ status: 200 }, { status: 200 }] })
})

test('a Redis write that depends on a lost key changes nothing, and works after a DEL', async () => {
  using redis = await RawClient.connect(cluster.node(1).sparePort)
  const lost = saying('value-lost')
  const strings = ['INCR @', 'INCRBYFLOAT @ 1', 'APPEND @ a', 'SET @ 1 NX', 'SET @ 1 XX', 'GETSET @ 1', 'EXPIRE @ 9']
  const others = ['HSET @ f 1', 'SADD @ a', 'ZADD @ 1 a', 'MSETNX @ 1 kept 1', "EVAL redis.pcall('incr',KEYS[1]) 1 @"]
  for (const [at, pattern] of [...strings, ...others].entries()) {
    const command = pattern.replace('@', `w${at}`)
    expect(await redis.pipeline(command, `EXISTS w${at}`), command).toEqual([lost, lost])
    expect((await redis.pipeline('MULTI', command, 'EXEC')).at(-1), command).toEqual(['*1', lost])
    expect((await redis.pipeline('MULTI', 'DEL kept', command, 'EXEC')).at(-1), command).toEqual(['*2', lost, lost])
    const afterDeletes = await redis.pipeline(`DEL w${at}`, command, `DEL w${at}`, 'MULTI', command, 'EXEC')
    expect(JSON.stringify(afterDeletes), command).not.toContain('ERR')
  }
  expect(await redis.pipeline('GET kept')).toEqual(['$text'])
})

test('a Redis read of a lost key fails alone, in a pipeline, a transaction and a script', async () => {
  using redis = await RawClient.connect(cluster.node(1).sparePort)
  const lost = saying('value-lost')
  const script = "EVAL return(redis.call('get',KEYS[1]))"
  const reads = ['GET victim', 'EXISTS victim', 'HGET victim f', 'MGET kept victim', 'GETDEL victim']
  for (const read of [...reads, `${script} 1 victim`, `${script} 2 victim kept`])
    expect(await redis.pipeline(read), read).toEqual([lost])
  expect(await redis.pipeline('GET a', 'DEL a', 'EXISTS a', 'SET a 1', 'GET a')).toEqual([
    lost,
    ':0',
    ':0',
    '+OK',
    '$1',
  ])
  expect((await redis.pipeline('MULTI', 'GET b', 'SET b 1', 'GET b', 'EXEC')).at(-1)).toEqual(['*3', lost, '+OK', '$1'])
  expect(await redis.pipeline('SELECT 1', 'GET victim', 'GET kept')).toEqual(['+OK', lost, '$text'])
})

test('no command of a script takes a lost key for empty', async () => {
  using redis = await RawClient.connect(cluster.node(1).sparePort)
  for (const call of [
    "'getdel',KEYS[1]",
    "'getex',KEYS[1]",
    "'spop',KEYS[1]",
    "'sunionstore',KEYS[2],KEYS[1]",
    "'rename',KEYS[1],KEYS[2]",
  ]) {
    const replies = await redis.pipeline(`EVAL return(redis.call(${call})) 2 victim other`)
    expect.soft(replies, call).toEqual([saying('value-lost')])
  }
})

test('transactions and scripts store the deletion of a lost key', async () => {
  using redis = await RawClient.connect(cluster.node(1).sparePort)
  const script = "EVAL return(redis.call('del',KEYS[1]))"
  const deletes = {
    d1: () => post('/v1/transactions/redis-0', { ops: ['d1', 'other'].map((key) => ({ op: 'delete', key })) }),
    d2: () => redis.pipeline(`${script} 1 d2`),
    d3: () => redis.pipeline(`${script} 2 d3 other`),
    d4: () => redis.pipeline('MULTI', 'DEL d4', 'DEL other', 'EXEC'),
  }
  using watcher = await RawClient.connect(cluster.node(0).sparePort)
  for (const [key, run] of Object.entries(deletes)) {
    expect(await watcher.pipeline(`WATCH ${key}`)).toEqual(['+OK'])
    expect.soft(JSON.stringify(await run()), key).not.toMatch(/ERR|value-lost/)
    expect.soft(await statusOf('redis-0', key), key).toBe(404)
    // Only a stored change ends a watch.
    expect.soft((await watcher.pipeline('MULTI', `SET ${key} 1`, 'EXEC')).at(-1), key).toEqual(['*-1'])
  }
})

test('a feed still reports a deletion', async () => {
  await send('DELETE', keyUrl(url, 'files', 'first'))
  expect(await send('GET', `${url}/v1/changes/files`)).toContain('{"key":"first","deleted":true}')
})

test('the cluster warns, and a backup says that it may lack keys and keeps the earlier file', async () => {
  expect((await cli('cluster')).stderr).toContain('repair --accept-loss')
  expect(await cli('keys', 'files')).toMatchObject({ status: 0, stderr: saying('may lack keys') })
  expect(await send('GET', `${url}/metrics`)).toContain('\nquorate_unaccepted_losses 2\n')
  expect(await cli('backup', backupFile())).toMatchObject({ status: 0, stderr: saying(/may lack keys[^]*is kept as/) })
  const verified = await runCli(['restore', backupFile(), '--verify', '--json'])
  expect(JSON.parse(verified.stdout)).toMatchObject({ mayLackKeys: true })
})

test('the earlier backup restores the keys, and accepting the loss ends the errors', async () => {
  const earlier = readdirSync(cluster.directory).find((name) => name.startsWith('nightly.')) ?? ''
  expect(await cli('restore', join(cluster.directory, earlier))).toMatchObject({ status: 0 })
  for (const bucket of Object.keys(BUCKETS)) expect(await statusOf(bucket, 'victim'), bucket).toBe(200)
  expect(await send('GET', keyUrl(url, 'hits', 'victim'))).toContain('{"value":7}')
  expect(await statusOf('files', 'never')).toBe(500)

  const accepted = await runCli(['repair', '--accept-loss', '--url', cluster.node(1).url])
  expect(accepted).toMatchObject({ status: 0, stdout: saying('node-0') })
  expect(await statusOf('files', 'never')).toBe(404)
  expect(await send('GET', `${url}/metrics`)).toContain('\nquorate_unaccepted_losses 0\n')
  expect((await cli('backup', backupFile())).stderr).not.toContain('may lack')
})

test('after a lost disk, the tools guard only the bucket that had a single copy', async () => {
  for (const n of [1, 2]) {
    await configure(url, `n${n}`, { n, changesSeconds: 3600 })
    await configure(url, `copy${n}`, { n, standby: true })
    await write(`n${n}`, 'key')
  }
  await cluster.kill(1, 'SIGTERM')
  rmSync(cluster.node(1).dataDirectory, { recursive: true })
  await cluster.restart(1)
  const isRebuilt = async (): Promise<boolean> => (await fetch(`${cluster.node(1).url}/readyz?complete=true`)).ok
  await until('the rebuild has ended', isRebuilt, WITHIN.timeout)

  expect(await cli('backup', backupFile())).toMatchObject({ status: 0, stderr: saying(/may lack keys[^]*is kept as/) })
  for (const n of [1, 2]) {
    const mirror = ['mirror', '--from', url, '--to', url, '--bucket', `n${n}`, '--into', `copy${n}`, '--once']
    expect(await runCli(mirror)).toMatchObject(n === 1 ? { status: 1, stderr: saying('lost keys') } : { status: 0 })
    for (const command of [['keys'], ['export', '--bucket']])
      expect((await cli(...command, `n${n}`)).stderr.includes('may lack keys'), command[0]).toBe(n === 1)
  }
})

// What each front end shows of values on disk, and of one whose only copy is corrupt.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { connect } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { configure, keyUrl, send, storedTexts } from './stored-values.ts'

const BUCKETS = { files: 'siblings', 'redis-0': 'lww' }
const KEYS = ['a', 'b', 'lost', 'y', 'z']
const valueOf = (key: string): string => `<${key}>`.padEnd(1000, '.')

let cluster: TestCluster
let url: string

const cli = (...words: string[]): Promise<Ran> => runCli([...words, '--url', url])
const fileOf = (name: string): string => join(cluster.directory, name)
const json = async (path: string, init?: RequestInit): Promise<Record<string, unknown>> =>
  (await (await fetch(url + path, init)).json()) as Record<string, unknown>
const metric = async (name: string): Promise<number> =>
  Number((await send('GET', `${url}/metrics`)).split(`\n${name} `)[1]?.split('\n')[0])

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, args: ({ sparePort }) => [`--resp-port=${sparePort}`] })
  const { dataDirectory } = cluster.node(0)
  url = cluster.node(0).url
  for (const [bucket, conflict] of Object.entries(BUCKETS)) {
    await configure(url, bucket, { n: 1, conflict, values: 'disk', changesSeconds: 3600 })
    for (const key of KEYS) await send('PUT', keyUrl(url, bucket, key), valueOf(key))
  }
  await until('all values are on disk', async () => (await metric('quorate_values_on_disk')) === 10)
  await cli('backup', fileOf('intact'))
  for (const name of readdirSync(dataDirectory).filter((one) => one.startsWith('values-'))) {
    const file = join(dataDirectory, name)
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('<lost>', '<LOST>'), { encoding: 'latin1', flag: 'r+' })
  }
})
afterAll(() => cluster.stop())

test('the metrics show the values on disk', async () => {
  expect(await metric('quorate_values_disk_bytes')).toBe(10_000)
  expect(await metric('quorate_bucket_disk_bytes{bucket="files"}')).toBe(5000)
  expect(await metric('quorate_storage_bytes')).toBeLessThan(2000)
  expect(await metric('quorate_values_movable_bytes')).toBeLessThan(200)
})

test('a repair that waits for its scrub finds the values that nobody has read, and fails', async () => {
  const { status, stdout, stderr } = await cli('repair', '--wait', '--json')
  expect([status, JSON.parse(stdout)]).toMatchObject([1, { scrub: { repaired: 0, unreadable: 2 } }])
  expect(stderr).toContain('no reachable replica has an intact copy of 2 values')
})

test('a GET, a batch and a listing report value-lost for that key alone', async () => {
  const lost = { status: 500, code: 'value-lost' }
  expect(await json('/v1/kv/files/lost')).toMatchObject(lost)
  const body = JSON.stringify({ ops: ['lost', 'a'].map((key) => ({ op: 'get', bucket: 'files', key })) })
  const batch = await json('/v1/batch', { method: 'POST', body, headers: { 'content-type': 'application/json' } })
  expect(batch).toMatchObject({ results: [lost, { status: 200, text: valueOf('a') }] })
  const seen: unknown[] = []
  for (let cursor: unknown = ''; typeof cursor === 'string';) {
    const page = await json(`/v1/kv/files?values=true${cursor && `&cursor=${cursor}`}`)
    seen.push(page['keys'] ?? `${String(page['key'])}: ${String(page['code'])}`)
    cursor = page['cursorAfterKey'] ?? page['cursor']
  }
  expect(seen.flat().map(String).sort()).toEqual(['a', 'b', 'lost: value-lost', 'y', 'z'])
  await until('the value is counted', async () => (await metric('quorate_values_unreadable')) > 0)
  expect(await metric('quorate_values_corrupt_total')).toBeGreaterThan(0)
})

test('the client, the Redis port and the command line name the cause, without a retry', async () => {
  await using db = await connect(url)
  const error = { name: 'QuorateError', code: 'value-lost', status: 500, attempts: [{ code: 'value-lost' }] }
  await expect(db.bucket('files').get('lost')).rejects.toMatchObject(error)
  await expect(db.bucket('redis-0').touch('lost', '1h')).rejects.toMatchObject({ ...error, outcome: 'not-applied' })
  using redis = await RawClient.connect(cluster.node(0).sparePort)
  expect(await redis.pipeline('GET lost', 'GET a')).toEqual([saying('-ERR value-lost'), `$${valueOf('a')}`])
  expect(await redis.pipeline('MGET a lost')).toEqual([saying(/^-ERR value-lost: .* of "lost"/)])
  const [all, strings] = await redis.pipeline('SCAN 0 COUNT 100', 'SCAN 0 COUNT 100 TYPE string')
  expect(strings).toEqual(all)
  expect(await cli('get', 'files', 'lost')).toMatchObject({ status: 1, stdout: '', stderr: saying('value-lost') })
})

test('an export and a backup name the lost key, save the others and fail', async () => {
  const exported = await cli('export', '--bucket', 'files')
  expect(exported).toMatchObject({ status: 1, stderr: saying('"lost" in "files" is left out') })
  const lines = exported.stdout.trim().split('\n')
  expect(lines.map((line) => (JSON.parse(line) as { key: string }).key).sort()).toEqual(['a', 'b', 'y', 'z'])
  const backup = await cli('backup', fileOf('lacking'), '--json')
  expect([backup.status, JSON.parse(backup.stdout)]).toMatchObject([1, { keys: 8, lost: 2 }])
  expect((await cli('restore', fileOf('lacking'), '--verify')).status).toBe(1)
  expect(JSON.parse((await cli('backup', fileOf('salvaged'), '--r', '1', '--json')).stdout)).toMatchObject({
    keys: 8,
    lost: 2,
  })
})

test('a mirror names the lost key in every run, copies the others and keeps its own copy of that key', async () => {
  await using standby = await startCluster({ nodes: 1 })
  const [to] = standby.urls
  await send('PUT', keyUrl(to, 'files', 'lost'), 'the last copy')
  await runCli(['bucket', 'files', 'standby=true', '--url', to])
  for (const [written, ...flags] of [[4, '--prune'], [0]] as const) {
    const ran = await runCli(['mirror', '--from', url, '--to', to, '--bucket', 'files', '--once', '--json', ...flags])
    expect(ran).toMatchObject({ status: 1, stderr: saying('"lost" in "files" is skipped: source: value-lost') })
    expect(JSON.parse(ran.stdout)).toMatchObject({ written, deleted: 0, skipped: 1 })
  }
  expect(await storedTexts(to, 'files', 'lost')).toEqual(['the last copy'])
})

test('a restore replaces the lost values, and gives a new bucket its place of values', async () => {
  const { status, stdout, stderr } = await cli('restore', fileOf('intact'), '--json')
  expect([status, JSON.parse(stdout)]).toMatchObject([0, { unchanged: 8 }])
  expect(stderr).toContain('"files" has keys with a lost value')
  for (const bucket of Object.keys(BUCKETS)) expect(await storedTexts(url, bucket, 'lost')).toEqual([valueOf('lost')])
  expect(await cli('repair', '--wait')).toMatchObject({ status: 0, stdout: saying(/^values unreadable +0$/m) })
  for (const key of KEYS) expect(await storedTexts(url, 'files', key)).toEqual([valueOf(key)])
  expect(await json('/v1/cluster')).toMatchObject({ warnings: [] })
  await send('DELETE', `${url}/v1/buckets/files`)
  expect((await cli('bucket', 'files')).stdout).toMatch(/^values +auto$/m)
  await cli('restore', fileOf('intact'))
  expect((await cli('bucket', 'files')).stdout).toMatch(/^values +disk$/m)
})

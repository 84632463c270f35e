// Cache buckets on a real node, whose budget is for the resident memory of the process.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { type Answer, kvPath, problemCode } from '../../../scripts/harness/http-client.ts'

const MIB = 2 ** 20
/** The process alone exceeds this budget, so data gets the minimum of 16 MiB however the overhead varies. */
const MEMORY = '64MiB'
const DATA_BYTES = 16 * MIB
const VALUE = Buffer.alloc(32 * 1024, 'v')

let cluster: Cluster

beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1, args: ['--memory-bytes-max', MEMORY] })
})
afterAll(() => cluster.stop())

function call(method: 'GET' | 'PUT' | 'DELETE', path: string, body?: Buffer): Promise<Answer> {
  return cluster.http.call(cluster.node(0).url, method, path, {
    headers: { 'quorate-timeout': '60s' },
    ...(body && { body }),
  })
}

async function configure(bucket: string, settings: object): Promise<void> {
  expect((await call('PUT', `/v1/buckets/${bucket}`, Buffer.from(JSON.stringify(settings)))).status).toBe(200)
}

/** Returns the distinct statuses. */
async function each(method: 'GET' | 'PUT', bucket: string, bytes: number): Promise<number[]> {
  const statuses = new Set<number>()
  for (let i = 0; i < bytes / VALUE.length; i++)
    statuses.add((await call(method, kvPath(bucket, `k${i}`), method === 'PUT' ? VALUE : undefined)).status)
  return [...statuses]
}

async function metric(series: string): Promise<number> {
  const lines = (await call('GET', '/metrics')).body.toString().split('\n')
  return Number(lines.find((line) => line.startsWith(`${series} `))?.slice(series.length))
}

test('a bucket stays within maxBytes, reports its evictions and refuses a larger value', async () => {
  await configure('small', { preset: 'cache', maxBytes: '512KiB' })
  expect(await each('PUT', 'small', 2.5 * MIB)).toEqual([201])
  expect(await each('GET', 'small', 2.5 * MIB)).toEqual([404, 200])
  expect(await metric('quorate_bucket_bytes_max{bucket="small"}')).toBe(MIB / 2)
  expect(await metric('quorate_bucket_bytes{bucket="small"}')).toSatisfy(
    (bytes) => bytes > 0.425 * MIB && bytes <= MIB / 2,
  )
  const keys = await metric('quorate_bucket_keys{bucket="small"}')
  expect(await metric('quorate_evictions_total{bucket="small",reason="memory"}')).toBe(80 - keys)
  expect(await metric('quorate_cache_reads_total{bucket="small",result="hit"}')).toBe(keys)
  const refused = await call('PUT', kvPath('small', 'large'), Buffer.alloc(MIB / 2 + 1))
  expect([refused.status, problemCode(refused)]).toEqual([413, 'value-too-large'])
})

test('a bucket without maxBytes gives way to a durable one, and no write is refused', async () => {
  await configure('pages', { preset: 'cache' })
  expect(await each('PUT', 'pages', 5 * DATA_BYTES)).toEqual([201])
  expect(await metric('quorate_bucket_bytes{bucket="pages"}')).toBeGreaterThan(0.7 * DATA_BYTES)
  expect(await metric('quorate_storage_bytes')).toBeLessThan(DATA_BYTES)
  expect(await each('PUT', 'orders', 10 * MIB)).toEqual([201])
  expect(await metric('quorate_storage_bytes')).toBeLessThan(DATA_BYTES)
  expect(await each('GET', 'orders', 10 * MIB)).toEqual([200])
})

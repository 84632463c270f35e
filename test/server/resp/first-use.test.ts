// What the first commands on a database create, with all members up and with one down.

import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'

const WITHIN = { timeout: 180_000 }
const READS = ['GET k', 'EXISTS k', 'DBSIZE', 'SCAN 0', 'KEYS *', 'FLUSHDB']

async function start(nodes: number): Promise<TestCluster> {
  const cluster = await startRespCluster(nodes)
  onTestFinished(() => cluster.stop())
  return cluster
}

async function json(cluster: TestCluster, path: string, node = 0): Promise<unknown> {
  return (await fetch(`${cluster.urls[node]}/v1/${path}`)).json()
}

test('with a member down, every database takes its first write', async () => {
  const cluster = await start(3)
  for (const node of [0, 1, 2])
    await expect.poll(() => json(cluster, 'buckets/redis-0', node), WITHIN).toMatchObject({ conflict: 'atomic' })
  await cluster.kill(2)
  using client = await RawClient.connect(cluster.node(0).sparePort)
  const replies = await client.pipeline(...READS, 'SELECT 1', ...READS)
  expect(replies.filter((reply) => String(reply).startsWith('-'))).toEqual([])
  expect(await json(cluster, 'kv/redis-0/k')).toMatchObject({ code: 'not-found' })
  expect(await json(cluster, 'buckets?all=true')).toMatchObject({ buckets: [] })
  expect(await client.send('SET', 'k', 1)).toBe('+OK')
  expect(await client.pipeline('SELECT 0', 'SET k 1', 'INCR k')).toEqual(['+OK', '+OK', ':2'])
  expect(await json(cluster, 'buckets')).toMatchObject({ buckets: [{ name: 'redis-0' }, { name: 'redis-1' }] })
})

test('after reads, database 0 can still be configured, deleted and restored into', async () => {
  const cluster = await start(1)
  const cli = (...words: string[]) => runCli([...words, '--url', cluster.node(0).url])
  const file = join(scratchDirectory(), 'backup')
  using client = await RawClient.connect(cluster.node(0).sparePort)
  await client.pipeline(...READS)
  await configure(cluster, 'redis-0', { preset: 'cache', n: 2 })
  await client.send('SET', 'k', 'saved')
  await cli('backup', file)
  await cli('bucket', 'redis-0', '--delete', '--yes')
  expect(await client.send('GET', 'k')).toBe('$-1')
  expect(await json(cluster, 'buckets/redis-0')).toMatchObject({ conflict: 'atomic', n: 3 })
  expect(await cli('restore', file)).toMatchObject({ status: 0 })
  expect(await json(cluster, 'buckets/redis-0')).toMatchObject({ eviction: true, n: 2 })
  expect(await client.send('GET', 'k')).toBe('$saved')

  await fetch(`${cluster.urls[0]}/v1/kv/redis-1/k`, { method: 'PUT', body: 'v' })
  await client.send('SELECT', 1)
  expect(await client.send('SET', 'k', 1)).toMatch(/^-ERR the bucket "redis-1" got keys before it was configured/)
})

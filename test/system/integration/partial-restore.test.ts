// One tenant of a Redis database is rolled back on real nodes, although a member is down and the first run is killed.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { configure } from './stored-values.ts'

const WITHIN_MS = 240_000
const ADDED = 300

test('a second run finishes a prune that was killed', async () => {
  await using cluster = await Cluster.prepare({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
  const { url, respPort } = cluster.node(0)
  await Promise.all(cluster.nodes.map((node) => cluster.startNodes([node], '--resp-port', String(node.respPort))))
  await cluster.whole(WITHIN_MS)
  await configure(url, 'redis-0', { conflict: 'atomic' })
  const where = ['--bucket', 'redis-0', '--url', url, '--retry-for', '2m']
  const file = join(cluster.folder, 'backup')
  using redis = await RawClient.connect(respPort)
  const binary = (text: string): Buffer => Buffer.from(text, 'latin1')
  const old = binary('t/\xff')
  const added = binary('t/\xfe')
  const foreign = binary('u/\xff')
  const read = () =>
    redis.pipeline('HGETALL t/h', 'SMEMBERS t/s', 'ZSCORE t/z a', 'PEXPIRETIME t/h', ['MGET', old, added])
  const size = async (): Promise<number> => Number(String(await redis.send('DBSIZE')).slice(1))

  await redis.pipeline('HSET t/h f 1', 'EXPIRE t/h 9000', 'SADD t/s a', 'ZADD t/z 1.5 a', ['SET', old, 1])
  const before = await read()
  expect((await runCli(['backup', file, ...where])).stdout).toContain('4 keys')
  await redis.pipeline('SET t/h text', 'SADD t/s b', 'DEL t/z', ['INCR', old], ['SET', added, 1], ['SET', foreign, 1])
  const stdin = Array.from({ length: ADDED }, (_, at) => `{"key":"t/${at}","value":1}\n`).join('')
  const imported = await runCli(['import', '-', ...where, '--concurrency', '64'], { stdin })
  expect(imported.status, imported.stderr).toBe(0)
  await cluster.node(2).kill()

  const restore = ['restore', file, ...where, '--prefix', 't/', '--overwrite', '--prune', '--yes']
  using first = spawn(process.execPath, [MAIN, ...restore, '--concurrency', '1'], { stdio: 'ignore' })
  const exited = once(first, 'exit')
  await until('the prune has begun', async () => (await size()) < ADDED, WITHIN_MS)
  first.kill('SIGKILL')
  await exited
  const second = await runCli([...restore, '--json'])
  expect([second.status, JSON.parse(second.stdout)]).toMatchObject([0, { unchanged: 4, spared: 0 }])
  expect([await read(), await redis.send('GET', foreign), await size()]).toEqual([before, '$1', 5])
})

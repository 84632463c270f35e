// Transactions of 1,000 keys begin only once every member has left the latest release, and then outlive their coordinator.
// The test runs that release from git.

import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { kvPath } from '../../../scripts/harness/http-client.ts'
import { MAIN, type NodeProcess } from '../../../scripts/harness/node-process.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'

const WITHIN_MS = 90_000
const BUCKET = 'redis-0'
const PATH = `/v1/transactions/${BUCKET}`
const headers = { 'quorate-timeout': '60000' }
const KEYS = Array.from({ length: 1000 }, (_, at) => `k${1000 + at}`)
/** These hold large values, so that the other keys are locked and released only in later groups. */
const LARGE = KEYS.slice(1, 5)
const COUNTERS = KEYS.toSpliced(1, LARGE.length)
const INCREMENT = JSON.stringify({
  ops: [...LARGE.map((key) => ({ op: 'touch', key, ttl: 3600 })), ...COUNTERS.map((key) => ({ op: 'increment', key }))],
})

/** The distinct values of the counters. Each is read by itself, because the release has no transaction of this size. */
async function sumsThrough(cluster: Cluster, node: NodeProcess): Promise<unknown[]> {
  const body = JSON.stringify({ ops: COUNTERS.map((key) => ({ op: 'get', bucket: BUCKET, key })) })
  let results: readonly { readonly status: number; readonly text?: string }[] = []
  const areRead = async (): Promise<boolean> => {
    const answer = await cluster.call(node, 'POST', '/v1/batch', { body, headers, timeoutMs: WITHIN_MS })
    results = (JSON.parse(String(answer.body)) as { results: typeof results }).results
    return results.every(({ status }) => status < 429)
  }
  await until(`${node.name} reads all keys`, areRead, WITHIN_MS)
  return [...new Set(results.map(({ text }) => text))]
}

test('transactions of 1,000 keys wait for the last upgrade', { timeout: 5 * WITHIN_MS }, async ({ skip }) => {
  const { commit } = releaseOf()
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  const args = ['--partitions', '16', '--log-level', 'warn', ...SLOW_FAILURE_DETECTION]
  await using cluster = await Cluster.prepare({ nodes: 3, main: MAIN, args })
  const [coordinator, last] = [cluster.node(0), cluster.node(1)]
  last.main = release.main
  await Promise.all(cluster.nodes.map((node) => cluster.startNodes([node], '--resp-port', String(node.respPort))))
  await cluster.whole()
  await cluster.configure(BUCKET, { conflict: 'atomic' })
  const increment = { body: INCREMENT, headers, timeoutMs: WITHIN_MS }

  for (const node of [coordinator, last]) {
    expect(await cluster.http.call(node.url, 'POST', PATH, increment)).toMatchObject({ status: 413 })
    using redis = await RawClient.connect(node.respPort)
    const replies = await redis.pipeline('MULTI', ...KEYS.map((key) => `SET ${key} 0`), 'EXEC')
    expect(replies.at(-1)).toEqual(['*1000', ...KEYS.map(() => '+OK')])
  }

  await last.terminate()
  last.main = MAIN
  await cluster.startNodes([last])
  await cluster.whole()
  for (const key of LARGE)
    await cluster.call(last, 'PUT', kvPath(BUCKET, key), { body: Buffer.alloc(1 << 20), headers })
  // The answer comes before the release of the keys.
  await cluster.call(coordinator, 'POST', PATH, increment)
  await coordinator.kill()
  expect(await sumsThrough(cluster, last)).toEqual(['1'])

  coordinator.main = release.main
  await cluster.startNodes([coordinator])
  await cluster.whole()
  expect(await sumsThrough(cluster, coordinator)).toEqual(['1'])
  expect(await cluster.http.call(last.url, 'POST', PATH, increment)).toMatchObject({ status: 413 })
})

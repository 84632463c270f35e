// Sends malformed input to the peer port, and fills a node up to its quotas. Every limit must produce a clear error,
// and no node may crash. The client port is covered by `test/server/http` and the HTTP fuzzer.

import { Cluster } from '../../harness/cluster.ts'
import { type Answer, kvPath, problemCode } from '../../harness/http-client.ts'
import { until } from '../../harness/waiting.ts'
import { type ScenarioOptions, startNodes } from '../scenario.ts'
import type { Verdict } from '../verdict.ts'
import { hostilePeers } from './hostile-peers.ts'

export async function hostile(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict } = options
  {
    await using cluster = await startNodes(options, { nodes: 3 })
    await hostilePeers(cluster, cluster.node(1), verdict, short ? 600 : 6000, random)
    await cluster.quiet()
    verdict.hold(cluster.serving.length === cluster.nodes.length, 'a node died of hostile input')
  }
  await Promise.all([
    full(verdict, 'memory', ['--memory-bytes-max', '1MiB']),
    full(verdict, 'the disk', ['--disk-bytes-max', '8MiB']),
  ])
}

/**
 * Checks that a node at its quota rejects writes with 507, still serves reads and deletes, and accepts writes again
 * after enough deletes.
 */
async function full(verdict: Verdict, what: string, limit: readonly string[]): Promise<void> {
  await using cluster = await Cluster.start({ nodes: 1, args: ['--log-level', 'warn', ...limit] })
  const node = cluster.node(0)
  await cluster.configure('full', { values: 'memory' })
  const body = Buffer.alloc(100_000, 'f')
  const put = (key: string): Promise<Answer> => cluster.http.call(node.url, 'PUT', kvPath('full', key), { body })
  let answer: Answer | null = null
  let stored = 0
  for (; stored < 200; stored++) {
    answer = await put(`k${stored}`)
    if (answer.status >= 300) break
  }
  verdict.metrics[`values of 100 kB until ${what} was full`] = stored
  const refusal = answer && `${answer.status} ${problemCode(answer)}`
  verdict.hold(refusal === '507 storage-full', `with ${what} full, a write was answered with ${refusal}`)
  const { storage } = await cluster.json<{ storage: { full: boolean; fullReason: string } }>(node, '/v1/stats')
  verdict.hold(storage.full, `${what} is full, but /v1/stats does not report it`)
  for (let i = 0; i < stored; i++) {
    const read = await cluster.http.call(node.url, 'GET', kvPath('full', `k${i}`))
    verdict.hold(read.status === 200 && read.body.equals(body), `a read with ${what} full: ${read.status}`)
    if (i % 4 === 3) continue
    const deleted = await cluster.http.call(node.url, 'DELETE', kvPath('full', `k${i}`))
    verdict.hold(deleted.status === 204, `a delete with ${what} full: ${deleted.status}`)
  }
  const isTaken = async (): Promise<boolean> => (answer = await put('again')).status === 201
  await until(() => `a write after deletions, ${what}: ${answer?.status} ${answer?.body.toString()}`, isTaken, 30_000)
}

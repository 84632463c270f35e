// Wipes a node's data directory and restarts it, first on an idle cluster and then under load. Strict reads through
// every node must stay correct, the node must bootstrap, and anti-entropy traffic must stay close to the size of the
// missing data. Traffic is what the restarted node sends and receives, so each byte is counted once.

import { setTimeout as delay } from 'node:timers/promises'
import { repeat, startLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { AuditedClient, valueOf } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { type ScenarioOptions, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

/** Anti-entropy may transfer this multiple of the missing data, plus `BYTES_EACH` per key and per partition. */
const DATA_FACTOR = 1.2
const BYTES_EACH = 64
const AT_A_TIME = 16
const BOOTSTRAP_WITHIN_MS = 180_000

export async function wipe(options: ScenarioOptions): Promise<void> {
  const { seconds, short, verdict, printStatus } = options
  await using cluster = await startNodes(options, { args: ['--anti-entropy-interval-ms', '600s'] })
  const client = new AuditedClient(cluster, options)
  // The keys are loaded without fallbacks or retries.
  await cluster.whole()
  const keys = short ? 300 : 5000
  await repeat(keys, AT_A_TIME, async (index) => {
    const done = await client.write(client.audit.begin(`loaded-${index}`, 'put', new Set()), { sloppy: false })
    if (done.outcome !== 'acknowledged') throw new Error(`loading key ${index}: ${done.why}`)
  })
  await cluster.quiet()
  printStatus('the keys are loaded; wiping a node of the idle cluster')
  await rebuild(client, cluster.node(2), 'idle')

  printStatus('wiping a node under load, with strict reads through every node')
  await using workload = startWorkload(client, options)
  const reads = options.random.fork('reads')
  await using readers = startLoad(cluster.nodes.length, { pauseMs: short ? 50 : 5 }, async ({ caller }) => {
    const node = cluster.node(caller)
    if (node.isHealthy && (await client.read(`loaded-${reads.integer(0, keys)}`, { node })))
      verdict.count(`reads through ${node.name}`)
  })
  await Promise.all([rebuild(client, cluster.node(4), 'under load'), delay(seconds * 1000)])
  await client.untilWritten(20)
  await readers.stop()
  await workload.stop()
  // Background repair is off, so that the traffic is that of the bootstrap alone.
  await checkEverything(client, { short: true })
}

async function rebuild(client: AuditedClient, node: NodeProcess, when: string): Promise<void> {
  const { cluster, verdict } = client
  await node.restart({ isWiped: true })
  verdict.inject('a wiped directory')
  const isComplete = async (): Promise<boolean> =>
    (await cluster.repair(node)).filling === 0 && (await cluster.member(node, node))?.status === 'self'
  await until(`${node.name} has bootstrapped`, isComplete, BOOTSTRAP_WITHIN_MS, 100)
  await judgeTraffic(client, node, when)
}

async function judgeTraffic(client: AuditedClient, node: NodeProcess, when: string): Promise<void> {
  const { cluster, audit, verdict, bucket } = client
  const { bytesSent, bytesReceived } = await cluster.repair(node)
  // Anti-entropy compares every partition that the node owns, including empty ones.
  const { members } = await cluster.json<{
    readonly members: readonly { readonly name: string; readonly owned: number }[]
  }>(node, '/v1/ring')
  const compared = members.find(({ name }) => name === node.name)?.owned ?? 0
  let keys = 0
  let data = 0
  for (const key of audit.keys) {
    if (!(await cluster.primariesOf(bucket, key)).includes(node.name)) continue
    keys++
    // The key's live data is the versions that no other write has superseded.
    const writes = audit.writesOf(key).filter((write) => write.outcome === 'acknowledged' && write.kind === 'put')
    const superseded = new Set(writes.flatMap((write) => [...write.saw]))
    for (const write of writes) if (!superseded.has(write.id)) data += key.length + valueOf(write).length
  }
  const traffic = bytesSent + bytesReceived
  const allowed = DATA_FACTOR * data + BYTES_EACH * (keys + compared)
  verdict.metrics[`${when}: anti-entropy bytes, and their limit`] = `${traffic}, ${Math.round(allowed)}`
  verdict.hold(
    traffic <= allowed,
    `${when}: anti-entropy transferred ${traffic} bytes; the limit is ${Math.round(allowed)}`,
  )
}

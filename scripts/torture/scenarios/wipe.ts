// Wipes a node's data directory and restarts it, first on an idle cluster and then under load. Strict reads through
// every node must stay correct, the node must bootstrap, and anti-entropy traffic must stay close to the size of the
// missing data. Traffic is what the restarted node sends and receives, so each byte is counted once.

import { setTimeout as delay } from 'node:timers/promises'
import { Audit } from '../audit.ts'
import { AuditedClient, valueOf } from '../audited-client.ts'
import { Cluster, type RepairJson } from '../cluster.ts'
import { checkEverything, inParallel } from '../final-check.ts'
import { isStrict, kvPath } from '../http-client.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'
import { Workload } from '../workload.ts'

/** Anti-entropy may transfer this multiple of the missing data, plus `BYTES_EACH` per key and per partition. */
const DATA_FACTOR = 1.2
const BYTES_EACH = 64
const BOOTSTRAP_WITHIN_MS = 180_000

export async function wipe({ seconds, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ args: ['--log-level', 'warn', '--anti-entropy-interval-ms', '600s'] })
  printStatus(`five nodes are ready; data and logs in ${cluster.folder}`)
  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  await bootstrappingCountsInNoRead(cluster, verdict)
  printStatus('checked that a bootstrapping replica does not count toward a read quorum')
  await preload(client, short ? 400 : 5000)
  await cluster.quiet()
  printStatus('the keys are loaded; wiping a node of the idle cluster')
  const calm = cluster.node(2)
  await wipeAndStart(calm)
  await bootstrapped(cluster, calm)
  await judgeTraffic(client, calm, 'idle')

  printStatus('wiping a node under load, with strict reads through every node')
  const workload = new Workload(client, { clients: 1, paceMs: short ? 20 : 5 })
  const stop = new AbortController()
  workload.begin()
  const readers = Promise.all(cluster.nodes.map((node) => readThrough(client, node, stop.signal)))
  const wiped = cluster.node(4)
  const startedAt = performance.now()
  const sampled = { bootstrapping: 0, last: '' }
  await wipeAndStart(wiped)
  await until('the wiped node lists itself as a member', async () => (await statusOf(cluster, wiped)) !== '', 10_000)
  await bootstrapped(cluster, wiped, (metrics) => {
    sampled.bootstrapping++
    sampled.last = `${metrics.filling} partitions, last error ${metrics.lastError}`
  })
  verdict.metrics['under load: ms from restart to bootstrapped'] = Math.round(performance.now() - startedAt)
  verdict.metrics['under load: polls while bootstrapping, and the last one'] =
    `${sampled.bootstrapping}, ${sampled.last}`
  await judgeTraffic(client, wiped, 'under load')
  const rest = seconds * 1000 - (performance.now() - startedAt)
  if (rest > 0) await delay(rest)
  stop.abort()
  await Promise.all([readers, workload.end()])
  await cluster.quiet()
  await checkEverything(client)
  return verdict
}

/**
 * Checks that a bootstrapping replica does not count toward a read quorum. Two primaries hold a value, and one of them
 * is wiped and kept from bootstrapping. The third primary never had the value and can reach only the wiped one. A
 * strict read through it must fail instead of returning "not found".
 */
async function bootstrappingCountsInNoRead(cluster: Cluster, verdict: Verdict): Promise<void> {
  const [bucket, key] = ['narrow', 'held-by-two']
  const [without, holder, wiped] = (await cluster.primariesOf(bucket, key)).map((name) => cluster.named(name))
  if (without === undefined || holder === undefined || wiped === undefined)
    throw new Error('the key must have three primaries')
  const path = kvPath(bucket, key)
  const strictly = { 'quorate-sloppy': '?0', 'quorate-timeout': '2000' }
  await cluster.cut([[without.name, holder.name]])
  const put = await cluster.http.call(holder.url, 'PUT', path, { headers: strictly, body: 'held' })
  verdict.hold(
    put.status === 201 && isStrict(put),
    `a write to two primaries: ${put.status} ${put.headers['quorate-receipt']}`,
  )
  await cluster.cut([
    [without.name, holder.name],
    [wiped.name, holder.name],
  ])
  await wipeAndStart(wiped)
  for (let i = 0; i < 5; i++) {
    const read = await cluster.http.call(without.url, 'GET', path, { headers: strictly })
    verdict.hold(read.status === 503, `a read with one primary bootstrapping and one unreachable: ${read.status}`)
    verdict.count('reads that must not count a bootstrapping replica')
  }
  const left = (await cluster.repair(wiped)).filling
  verdict.hold(left > 0, 'the wiped node finished bootstrapping without reaching the only replica that has the value')
  await cluster.cut([])
  await cluster.quiet()
  for (const read of await cluster.fromEach(path, { ...strictly, 'quorate-r': 'all' })) {
    verdict.hold(read.body.toString() === 'held', `after the cut: ${read.status} ${read.body.toString()}`)
  }
}

async function preload(client: AuditedClient, count: number): Promise<void> {
  const keys = Array.from({ length: count }, (_, index) => `loaded-${index}`)
  await inParallel(keys, async (key) => {
    const done = await client.write(client.audit.begin(key, 'put', new Set()), { sloppy: false })
    if (done.outcome !== 'acknowledged') throw new Error(`loading ${key}: ${done.why}`)
  })
}

export async function wipeAndStart(node: NodeProcess): Promise<void> {
  await node.kill()
  node.wipe()
  node.start()
  await node.ready()
}

async function statusOf(cluster: Cluster, node: NodeProcess): Promise<string> {
  const { members } = await cluster.json<{
    readonly members: readonly { readonly name: string; readonly status: string }[]
  }>(node, '/v1/cluster')
  return members.find(({ name }) => name === node.name)?.status ?? ''
}

async function bootstrapped(
  cluster: Cluster,
  node: NodeProcess,
  whileBootstrapping: (metrics: RepairJson) => void = () => {},
): Promise<void> {
  let last = ''
  await until(
    () => `${node.name} has bootstrapped: ${last}`,
    async () => {
      const metrics = await cluster.repair(node)
      last = JSON.stringify(metrics)
      if (metrics.filling > 0) whileBootstrapping(metrics)
      return metrics.filling === 0 && (await statusOf(cluster, node)) === 'self'
    },
    BOOTSTRAP_WITHIN_MS,
    100,
  )
}

async function judgeTraffic(client: AuditedClient, node: NodeProcess, when: string): Promise<void> {
  const { cluster, audit, verdict, bucket } = client
  const { bytesSent, bytesReceived } = await cluster.repair(node)
  // Anti-entropy compares every partition that the node owns, including empty ones.
  const { members } = await cluster.json<{
    readonly members: readonly { readonly name: string; readonly owned: number }[]
  }>(node, '/v1/ring')
  const compared = members.find(({ name }) => name === node.name)?.owned ?? 0
  const partitions = new Set<number>()
  let keys = 0
  let data = 0
  await inParallel(audit.keys, async (key) => {
    const path = `/v1/ring/${bucket}/${encodeURIComponent(key)}`
    const place = await cluster.json<{ readonly partition: number; readonly preferenceList: readonly string[] }>(
      cluster.node(0),
      path,
    )
    if (!place.preferenceList.includes(node.name)) return
    keys++
    partitions.add(place.partition)
    // The key's live data is the versions that no other write has superseded.
    const writes = audit.writesOf(key).filter((write) => write.outcome === 'acknowledged' && write.kind === 'put')
    const superseded = new Set(writes.flatMap((write) => [...write.saw]))
    for (const write of writes) if (!superseded.has(write.id)) data += key.length + valueOf(write).length
  })
  const traffic = bytesSent + bytesReceived
  const allowed = DATA_FACTOR * data + BYTES_EACH * (keys + compared)
  const allowedTightly = DATA_FACTOR * data + BYTES_EACH * (keys + partitions.size)
  verdict.metrics[`${when}: keys, partitions, data bytes that differed`] = `${keys}, ${partitions.size}, ${data}`
  verdict.metrics[`${when}: anti-entropy bytes (sent, received)`] = `${traffic} (${bytesSent}, ${bytesReceived})`
  verdict.metrics[`${when}: bytes allowed, fraction used`] = `${Math.round(allowed)}, ${(traffic / allowed).toFixed(3)}`
  verdict.metrics[`${when}: fraction used, counting only non-empty partitions`] = (traffic / allowedTightly).toFixed(3)
  verdict.hold(
    traffic <= allowed,
    `${when}: anti-entropy transferred ${traffic} bytes; the limit is ${Math.round(allowed)}`,
  )
}

/** Sends audited strict reads of the preloaded keys through one node until the signal aborts. */
async function readThrough(client: AuditedClient, node: NodeProcess, signal: AbortSignal): Promise<void> {
  const loaded = client.audit.keys.filter((key) => key.startsWith('loaded-'))
  const random = client.random.fork(`reads through ${node.name}`)
  while (!signal.aborted) {
    await delay(5)
    if (!node.running || !node.reportedReady) continue
    const read = await client.read(random.pick(loaded), { node })
    if (read !== null) client.verdict.count(`reads through ${node.name}`)
  }
}

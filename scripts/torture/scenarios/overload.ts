// Measures the peak throughput of three nodes, then offers 70 % and three times that rate open-loop. The short form
// runs only the closed-loop part, whose outcome does not depend on the speed of the machine.

import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../cluster.ts'
import { kvPath } from '../http-client.ts'
import type { NodeProcess } from '../node-process.ts'
import { Load, type Phase, READ_BUCKET, READ_KEYS, VALUE, WRITTEN_BUCKET } from '../overload/load.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'

const NODES = 3
const CLOSED_LOOP_CONNECTIONS = 400
const OPEN_LOOP_CONNECTIONS = 3000 * NODES
const PEAK_CONNECTIONS = 192
const WARM_UP_SECONDS = 20
const PAUSE_MS = 1200
const MODERATE = 0.7
const RECOVERY_SECONDS = 10
const MIB = 2 ** 20
/** A node may grow by this much under overload, and by `KEY_BYTES` for each key that it stores meanwhile. */
const GROWTH_BYTES = 256 * MIB
const KEY_BYTES = 512

export async function overload({ seconds, short, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ nodes: NODES, args: ['--log-level', 'warn'] })
  await cluster.whole()
  const first = cluster.node(0)
  for (let key = 0; key < READ_KEYS; key++)
    await cluster.http.call(first.url, 'PUT', kvPath(READ_BUCKET, String(key)), { body: VALUE })
  using load = new Load(cluster.nodes.map(({ plan }) => plan.clientPort))
  const report = (name: string, phase: Phase): Phase => {
    verdict.metrics[name] = String(phase)
    printStatus(`${name}: ${String(phase)}`)
    const { other } = phase.counts
    verdict.hold(other === 0, `${name}: ${other} failed without not-applied: ${phase.samples.join('; ')}`)
    return phase
  }
  const shed = async (): Promise<number> => sum(await scrapeAll(cluster, 'quorate_admission_shed_total'))

  await load.connect(NODES * CLOSED_LOOP_CONNECTIONS)
  const closed = load.closedLoop(CLOSED_LOOP_CONNECTIONS, 4, first.plan.clientPort)
  await delay(1000)
  if (process.platform !== 'win32') await pauseOnce(first, verdict)
  // The pause can make requests time out on a busy machine, so only the node's own count of shed requests is judged.
  const { served, refused, other } = (await closed).counts
  verdict.count('answered in the closed loop', served + refused + other)
  verdict.hold((await shed()) === 0, 'connections that wait for their answers were shed')
  if (short) return verdict

  await cluster.whole()
  // The compiler needs a while, and a peak that is too low would make the rest of the run meaningless.
  await load.closedLoop(PEAK_CONNECTIONS, WARM_UP_SECONDS)
  const peak = report('peak', await load.closedLoop(PEAK_CONNECTIONS, 10)).perSecond('served')
  await load.connect(OPEN_LOOP_CONNECTIONS)
  const moderate = report('70 % of the peak', await load.openLoop(MODERATE * peak, 10))
  verdict.hold(moderate.counts.refused === 0, `${moderate.counts.refused} requests were shed at 70 % of the peak`)

  const opensBefore = sum(await scrapeAll(cluster, 'quorate_link_opens_total'))
  const residentBefore = await scrapeAll(cluster, 'process_resident_memory_bytes')
  const watch = new Watch(cluster, verdict)
  const flood = report('three times the peak', await load.openLoop(3 * peak, seconds))
  const recovery = report('recovery', await load.openLoop(MODERATE * peak, RECOVERY_SECONDS))
  const after = report('afterwards', await load.openLoop(MODERATE * peak, 5))
  await watch.end()
  const opens = sum(await scrapeAll(cluster, 'quorate_link_opens_total')) - opensBefore
  verdict.hold(opens === 0, `links were closed and opened again ${opens} times`)
  verdict.hold(after.counts.refused === 0, `requests were still shed ${RECOVERY_SECONDS} s after the overload`)
  const growth = Math.max(...watch.residentMax.map((bytes, index) => bytes - (residentBefore[index] ?? 0)))
  const stored = sum([flood, recovery, after].map(({ counts }) => counts.served)) / 2
  verdict.hold(growth <= GROWTH_BYTES + stored * KEY_BYTES, `a node grew by ${Math.round(growth / MIB)} MiB`)
  Object.assign(verdict.metrics, {
    'offered load / peak': (flood.perSecond('served', 'refused', 'other') / peak).toFixed(2),
    'goodput / peak (aim: 0.8)': (flood.perSecond('served') / peak).toFixed(2),
    'last refusal after the overload, ms': Math.round(recovery.lastRefusalMs),
    'largest growth of a node, MiB': Math.round(growth / MIB),
    'slowest readiness probe, ms': Math.round(watch.slowestProbeMs),
  })
  await auditWrites(cluster, load, verdict)
  return verdict
}

async function pauseOnce(node: NodeProcess, verdict: Verdict): Promise<void> {
  node.signal('SIGSTOP')
  verdict.inject('SIGSTOP')
  await delay(PAUSE_MS)
  node.signal('SIGCONT')
}

/** Polls every node as an orchestrator and Prometheus would. */
class Watch {
  readonly residentMax: number[] = []
  slowestProbeMs = 0
  #isOver = false
  readonly #polls: Promise<void>[]

  constructor(cluster: Cluster, verdict: Verdict) {
    this.#polls = cluster.nodes.map(async (node, index) => {
      while (!this.#isOver) {
        const askedAtMs = performance.now()
        verdict.hold(await cluster.readyz(node), `${node.name} failed a readiness probe`)
        this.slowestProbeMs = Math.max(this.slowestProbeMs, performance.now() - askedAtMs)
        const text = (await cluster.http.tryCall(node.url, 'GET', '/metrics'))?.body.toString() ?? ''
        const reachable = sumOf(text, 'quorate_peer_reachable')
        verdict.hold(reachable === NODES - 1, `${node.name} reported ${reachable} reachable peers`)
        this.residentMax[index] = Math.max(this.residentMax[index] ?? 0, sumOf(text, 'process_resident_memory_bytes'))
        await delay(2000)
      }
    })
  }

  async end(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#polls)
  }
}

/** Lists the keys of all replicas, so a refused write is found even if only one of them holds it. */
async function auditWrites(cluster: Cluster, load: Load, verdict: Verdict): Promise<void> {
  const listed = new Set<number>()
  for (let cursor = '', more = true; more;) {
    const path = `/v1/kv/${WRITTEN_BUCKET}?r=all&limit=1000&cursor=${encodeURIComponent(cursor)}`
    const page = await cluster.json<{ keys: string[]; cursor: string; more: boolean }>(cluster.node(0), path)
    for (const key of page.keys) listed.add(Number(key))
    ;({ cursor, more } = page)
  }
  for (const [key, fate] of load.writes.entries()) {
    verdict.writes[fate === 'served' ? 'acknowledged' : fate === 'refused' ? 'failed' : 'unknown']++
    if (fate === 'served' && !listed.has(key)) verdict.violate(`the acknowledged write ${key} is lost`)
    if (fate === 'refused' && listed.has(key)) verdict.violate(`the refused write ${key} was applied`)
  }
}

/** The metric's value on each node, summed over its labels. */
async function scrapeAll(cluster: Cluster, metric: string): Promise<number[]> {
  return (await cluster.fromEach('/metrics')).map(({ body }) => sumOf(body.toString(), metric))
}

/** NaN if the metric is missing, which fails every check. */
function sumOf(text: string, metric: string): number {
  const samples = [...text.matchAll(new RegExp(`^${metric}(?:\\{.*\\})? (\\S+)$`, 'gm'))]
  return samples.length === 0 ? Number.NaN : sum(samples.map(([, value]) => Number(value)))
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

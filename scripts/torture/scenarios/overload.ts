// Overloads nodes, which must refuse requests without applying them, serve the others, and recover.
//
// No fixed load overloads every machine, so the first part takes capacity away instead: it starves a node of CPU time
// until it sheds requests. The long form also measures the peak throughput of three nodes, and offers 70 % and three
// times that rate in an open loop.

import { setTimeout as delay } from 'node:timers/promises'
import { runLoad, startLoad } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { callersOf, Load } from '../overload/load.ts'
import { type ScenarioOptions, startNodes } from '../scenario.ts'

const NODES = 3
/** A node sheds nothing for delay alone while at most 512 callers wait. */
const MODEST_CONNECTIONS = 400
const MANY_CONNECTIONS = 1200
const REFUSALS_MIN = 20
const WITHIN_MS = 60_000
/** An admitted request must succeed, however slow the node is made. */
const PATIENT = { headers: 'Quorate-Timeout: 60000\r\n' }
const PAUSE_MS = 1200
/**
 * A starved node is stopped whenever it is ahead of this rate, at which each connection waits for two seconds. A stop is
 * shorter than the 200 ms that the node would discount as a pause.
 */
const STARVED = { perSecond: MANY_CONNECTIONS / 2, stoppedMs: 100, runningMs: 5 }

const OPEN_LOOP_CONNECTIONS = 3000 * NODES
const PEAK_CONNECTIONS = 192
const MODERATE = 0.7
const RECOVERY_SECONDS = 10
const MIB = 2 ** 20
/** A node may grow by this much under overload, and by `KEY_BYTES` for each key that it stores meanwhile. */
const GROWTH_BYTES = 256 * MIB
const KEY_BYTES = 512

export async function overload(options: ScenarioOptions): Promise<void> {
  if (process.platform === 'win32') options.verdict.skip('starved nodes', 'this needs SIGSTOP and SIGCONT')
  else await whileStarved(options)
  if (!options.short) await beyondPeak(options)
}

async function whileStarved(options: ScenarioOptions): Promise<void> {
  const { verdict } = options
  // The slow node must not be taken for dead. Peers that all miss it give up after three heartbeats, whatever the timeout.
  const args = ['--heartbeat-ms', '2000', '--failure-timeout-ms', '120s']
  await using cluster = await startNodes(options, { nodes: NODES, args })
  await cluster.whole()
  const node = cluster.node(0)
  const load = new Load(cluster, options)
  await load.fill()
  const many = callersOf([node], MANY_CONNECTIONS, PATIENT)
  const modest = many.slice(0, MODEST_CONNECTIONS)
  const servesAll = async (name: string): Promise<boolean> =>
    (await load.run(name, modest, { seconds: 0.5 })).failed === 0
  const shed = (): Promise<number> => cluster.metric(node, 'quorate_admission_shed_total')

  await load.connect(modest)
  const [isServed] = await Promise.all([servesAll('across a pause'), delay(200).then(() => pauseFor(node, PAUSE_MS))])
  verdict.hold(isServed, `requests of only ${MODEST_CONNECTIONS} closed-loop connections were shed`)

  await load.connect(many.slice(MODEST_CONNECTIONS))
  const shedBefore = await shed()
  const abort = new AbortController()
  const { signal } = abort
  const flood = load.run('a starved node', many, { signal })
  const from = performance.now()
  const answeredBefore = load.answered
  const starving = runLoad(1, { signal, pauseMs: STARVED.runningMs }, async () => {
    const allowed = (STARVED.perSecond * (performance.now() - from)) / 1000
    if (load.answered - answeredBefore > allowed) await pauseFor(node, STARVED.stoppedMs)
  })
  await until('a starved node sheds requests', () => load.shed >= REFUSALS_MIN, WITHIN_MS).finally(() => abort.abort())
  await Promise.all([flood, starving])
  await until('the node serves all requests again', () => servesAll('after the overload'), WITHIN_MS)

  const counted = (await shed()) - shedBefore
  verdict.count('requests shed', counted)
  verdict.hold(counted === load.shed, `${load.shed} requests got 429, but the node counts ${counted}`)
  await load.audit()
}

async function pauseFor(node: NodeProcess, ms: number): Promise<void> {
  node.signal('SIGSTOP')
  await delay(ms)
  node.signal('SIGCONT')
}

async function beyondPeak(options: ScenarioOptions): Promise<void> {
  const { seconds, verdict } = options
  await using cluster = await startNodes(options, { nodes: NODES })
  await cluster.whole()
  const scrape = (name: string): Promise<number[]> =>
    Promise.all(cluster.nodes.map((node) => cluster.metric(node, name)))
  const load = new Load(cluster, options)
  await load.fill()
  const callers = callersOf(cluster.nodes, OPEN_LOOP_CONNECTIONS)
  // The compiler needs a while, and a peak that is too low would make the rest of the run meaningless.
  await load.run('warm-up', callers.slice(0, PEAK_CONNECTIONS), { seconds: 20 })
  const closed = await load.run('peak', callers.slice(0, PEAK_CONNECTIONS), { seconds: 10 })
  const peak = closed.operations / closed.seconds
  await load.connect(callers)
  const moderate = { ratePerSecond: MODERATE * peak, seconds: RECOVERY_SECONDS }
  const before = await load.run('70 % of the peak', callers, moderate)
  verdict.latency.expect(before.failed === 0, `${before.failed} requests were shed at 70 % of the peak`)

  const opens = await scrape('quorate_link_opens_total')
  const resident = await scrape('process_resident_memory_bytes')
  let growth = 0
  // Polls every node as an orchestrator and Prometheus would.
  await using probes = startLoad(NODES, { pauseMs: 2000 }, async ({ caller }) => {
    const node = cluster.node(caller)
    verdict.hold(await cluster.readyz(node), `${node.name} failed a readiness probe`)
    const reachable = await cluster.metric(node, 'quorate_peer_reachable')
    verdict.hold(reachable === NODES - 1, `${node.name} reported ${reachable} reachable peers`)
    const bytes = await cluster.metric(node, 'process_resident_memory_bytes')
    growth = Math.max(growth, bytes - (resident[caller] ?? 0))
  })
  const flood = await load.run('three times the peak', callers, { ratePerSecond: 3 * peak, seconds })
  const recovery = await load.run('recovery', callers, moderate)
  const after = await load.run('afterwards', callers, moderate)
  await probes.stop()
  verdict.hold((await scrape('quorate_link_opens_total')).join() === opens.join(), 'links were closed and opened again')
  verdict.latency.expect(after.failed === 0, `requests were still shed ${RECOVERY_SECONDS} s after the overload`)
  const stored = (flood.operations + recovery.operations + after.operations) / 2
  verdict.hold(growth <= GROWTH_BYTES + stored * KEY_BYTES, `a node grew by ${Math.round(growth / MIB)} MiB`)
  verdict.metrics['goodput / peak (aim: 0.8)'] = (flood.operations / flood.seconds / peak).toFixed(2)
  if (after.failed > 0) {
    // The machine may have slowed down since the peak was measured. A closed loop adapts to that, so it must be served.
    const servesAll = async (): Promise<boolean> =>
      (await load.run('a closed loop afterwards', callers.slice(0, PEAK_CONNECTIONS), { seconds: 2 })).failed === 0
    await until('the nodes serve all requests again', servesAll, WITHIN_MS)
  }
  await load.audit()
}

// Grows and shrinks a cluster under a steady load of 40 % of the capacity of six nodes. Three nodes become six, one
// dies and is replaced, all restart in turn, and three leave. No request may fail, no write may be lost, no strict read
// may be stale, and latencies must stay within the limits in `elastic/latencies.ts`.
//
// All nodes share one machine, so they start at low CPU priority; otherwise the results would measure competition for
// the CPU. Latencies are compared with a baseline taken while no change is in progress. The six-node baseline is taken
// twice, because the machine's speed varies.

import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../cluster.ts'
import { isUnnoticed, LONGEST_MS_MAX, SPAN_P99_MS_MAX, type Stretch } from '../elastic/latencies.ts'
import { Ledger } from '../elastic/ledger.ts'
import { SteadyLoad } from '../elastic/load.ts'
import { MachineWatch } from '../elastic/machine.ts'
import { Movement } from '../elastic/movement.ts'
import { giveUp, awaitJoin } from '../membership-actions.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'

const LOAD_SHARE = 0.4
const CONCURRENCY = 32
const SHORT_IN_PROGRESS_MAX = 8
/** A p99 above this means that requests are queueing and the cluster is not keeping up. */
const KEEPING_UP_MS = 50
const STEP_MS = 8000
const NODE_ARGS = ['--log-level', 'warn']
/** The size of a record apart from its value: key, clock and version metadata. */
const RECORD_BYTES = 60

interface Scale {
  readonly keys: number
  readonly valueBytes: number
  /** The duration of each baseline measurement. */
  readonly calmSeconds: number
  /** The pause between restarts. The long form uses the same pause as the Docker Swarm stack. */
  readonly restSeconds: number
  /**
   * A fixed request rate, or null to derive it from the measured capacity. Latencies are compared only if it is null.
   */
  readonly ratePerSecond: number | null
}

const LONG: Scale = { keys: 20_000, valueBytes: 1000, calmSeconds: 20, restSeconds: 15, ratePerSecond: null }
const SHORT: Scale = { keys: 1000, valueBytes: 300, calmSeconds: 2, restSeconds: 0, ratePerSecond: 100 }

export async function elastic(options: ScenarioOptions): Promise<Verdict> {
  const { short, random, printStatus } = options
  const verdict = new Verdict()
  const scale = short ? SHORT : LONG
  const rate = scale.ratePerSecond ?? LOAD_SHARE * (await capacityOfSix(options, verdict, scale))
  verdict.metrics['requests per second'] = Math.round(rate)
  // Short runs may share the machine with other tests, where a low-priority node might never get to start.
  await using cluster = await Cluster.start({ nodes: 3, args: NODE_ARGS, startsAtLowPriority: !short })
  printStatus(`three nodes are ready, ${Math.round(rate)} requests per second; data and logs in ${cluster.folder}`)
  using service = new Service(cluster, options, verdict, scale)
  await service.open(rate)

  await service.calm('three nodes, warming up')
  const withThree = await service.calm('three nodes')
  const joining = await service.change('three join', async () => {
    await Promise.all([cluster.join(), cluster.join(), cluster.join()])
    await cluster.untilStable()
  })
  const withSix = await service.calm('six nodes')
  const replacing = await service.change('one dies and is replaced', async () => {
    const [dead, observer] = random.fork('dead').shuffle(cluster.nodes) as [NodeProcess, NodeProcess]
    service.gone.push(dead)
    const joiningNode = await cluster.guest()
    await giveUp(cluster, dead, joiningNode, observer)
    joiningNode.start()
    await awaitJoin(cluster, joiningNode)
  })
  const restarting = await service.change('all restart in turn', async () => {
    for (const node of cluster.nodes) {
      node.signal('SIGTERM')
      await node.exited
      node.start()
      await node.ready()
      await cluster.whole()
      await delay(scale.restSeconds * 1000)
    }
  })
  const withSixAgain = await service.calm('six nodes again')
  const leaving = await service.change('three leave', async () => {
    service.gone.push(...random.fork('leaving').shuffle(cluster.nodes).slice(0, 3))
    await Promise.all(service.gone.map((node) => cluster.leave(node)))
    await cluster.untilStable()
  })
  const calmMs = (withSix.p99Ms + withSixAgain.p99Ms) / 2
  service.compare('three join', joining, withThree.p99Ms)
  service.compare('one dies and is replaced', replacing, calmMs)
  service.compare('all restart in turn', restarting, calmMs)
  service.compare('three leave', leaving, calmMs)
  await service.calm('three nodes again')
  await service.close()
  return verdict
}

/** Measures the highest open-loop request rate that six nodes sustain without queueing. */
async function capacityOfSix(
  { random, printStatus }: ScenarioOptions,
  verdict: Verdict,
  scale: Scale,
): Promise<number> {
  await using cluster = await Cluster.start({ nodes: 6, args: NODE_ARGS })
  const { keys, valueBytes, calmSeconds } = scale
  const ledger = new Ledger(keys)
  using load = new SteadyLoad({
    nodes: () => cluster.nodes,
    ledger,
    verdict,
    random: random.fork('capacity'),
    valueBytes,
  })
  await load.fill(CONCURRENCY)
  await load.fullSpeed(calmSeconds / 2, CONCURRENCY)
  const atMost = await load.fullSpeed(calmSeconds, CONCURRENCY)
  let kept = 0
  const keepsUp = async (rate: number): Promise<boolean> => {
    const from = performance.now()
    load.begin(rate)
    await delay(STEP_MS)
    await load.end()
    return load.latencies.between(from, from + STEP_MS).p99Ms <= KEEPING_UP_MS
  }
  // Try each rate twice, because one failure may be noise from the machine.
  for (let rate = atMost / 4; rate < atMost && ((await keepsUp(rate)) || (await keepsUp(rate))); rate *= 1.15)
    kept = rate
  const metrics = `${Math.round(kept)} requests per second sustained; ${Math.round(atMost)} with ${CONCURRENCY} closed-loop clients`
  verdict.metrics['capacity of six nodes'] = metrics
  verdict.hold(kept > 0, 'six nodes cannot sustain a quarter of their closed-loop throughput')
  printStatus(`capacity of six nodes: ${metrics}`)
  return kept
}

/** Runs the load against the cluster and measures each phase of the scenario. */
class Service {
  /** Nodes that have died or are leaving. Clients keep trying them until the change is complete. */
  readonly gone: NodeProcess[] = []
  readonly #cluster: Cluster
  readonly #printStatus: ScenarioOptions['printStatus']
  readonly #verdict: Verdict
  readonly #scale: Scale
  readonly #ledger: Ledger
  readonly #load: SteadyLoad

  constructor(cluster: Cluster, { random, printStatus }: ScenarioOptions, verdict: Verdict, scale: Scale) {
    this.#cluster = cluster
    this.#printStatus = printStatus
    this.#verdict = verdict
    this.#scale = scale
    this.#ledger = new Ledger(scale.keys)
    this.#load = new SteadyLoad({
      nodes: () => [...cluster.nodes, ...this.gone],
      ledger: this.#ledger,
      verdict,
      random: random.fork('clients'),
      valueBytes: scale.valueBytes,
    })
  }

  async open(ratePerSecond: number): Promise<void> {
    await this.#load.fill(CONCURRENCY)
    // A fixed rate may exceed what a shared machine can serve, and an unbounded queue would then time requests out.
    this.#load.begin(ratePerSecond, this.#judgesLatency ? Infinity : SHORT_IN_PROGRESS_MAX)
  }

  /** Stops the load, waits for convergence and checks every key. */
  async close(): Promise<void> {
    await this.#load.end()
    const { maxMs } = this.#load.latencies.between(0, performance.now())
    this.#verdict.metrics['longest request, ms'] = Math.round(maxMs)
    if (this.#judgesLatency)
      this.#verdict.hold(
        maxMs <= LONGEST_MS_MAX,
        `a request took ${maxMs.toFixed(0)} ms; the limit is ${LONGEST_MS_MAX} ms`,
      )
    await this.#cluster.quiet()
    await this.#load.check(CONCURRENCY)
    Object.assign(this.#verdict.writes, this.#ledger.tally)
  }

  [Symbol.dispose](): void {
    this.#load[Symbol.dispose]()
  }

  calm(what: string): Promise<Stretch> {
    return this.#measured(what, () => delay(this.#scale.calmSeconds * 1000))
  }

  async change(what: string, work: () => Promise<void>): Promise<Stretch> {
    const { keys, valueBytes } = this.#scale
    using movement = await Movement.begin(this.#cluster)
    const times = await this.#measured(what, work)
    this.gone.length = 0
    this.#verdict.inject(what)
    const { bytes, least } = await movement.end(keys * (valueBytes + RECORD_BYTES))
    this.#report(`${what}, moved`, `${mega(bytes)} MB; the least possible is ${mega(least)} MB`)
    return times
  }

  compare(what: string, { p99Ms, spanP99Ms }: Stretch, calmMs: number): void {
    if (!this.#judgesLatency) return
    const isHeld = isUnnoticed(calmMs, p99Ms)
    this.#verdict.hold(isHeld, `${what}: p99 ${p99Ms.toFixed(1)} ms, baseline ${calmMs.toFixed(1)} ms`)
    const isServed = spanP99Ms <= SPAN_P99_MS_MAX
    this.#verdict.hold(isServed, `${what}: overall p99 ${spanP99Ms.toFixed(1)} ms; the limit is ${SPAN_P99_MS_MAX} ms`)
  }

  /** Latencies are only meaningful on a machine of its own, at a rate derived from that machine's capacity. */
  get #judgesLatency(): boolean {
    return this.#scale.ratePerSecond === null
  }

  async #measured(what: string, work: () => Promise<void>): Promise<Stretch> {
    const machine = new MachineWatch()
    const from = performance.now()
    await work()
    const to = performance.now()
    await this.#load.answered()
    const times = this.#load.latencies.between(from, to)
    const { p99Ms, worstP99Ms, spanP99Ms, maxMs } = times
    const windows = `p99 ${p99Ms.toFixed(1)} ms, in the worst window ${worstP99Ms.toFixed(1)}`
    const metrics = `${windows}, overall ${spanP99Ms.toFixed(1)}, longest ${maxMs.toFixed(0)}`
    this.#report(what, `${((to - from) / 1000).toFixed(1)} s; ${metrics}; machine ${String(machine)}`)
    return times
  }

  #report(what: string, metrics: string): void {
    this.#verdict.metrics[what] = metrics
    this.#printStatus(`${what}: ${metrics}`)
  }
}

function mega(bytes: number): string {
  return (bytes / 1e6).toFixed(1)
}

// A service that grows and shrinks under a steady load of 40 % of what six processes can carry: three nodes become six, one dies and is replaced, all
// are restarted in turn, three leave. No request fails, no write is lost, no strict read is stale, hardly anybody waits longer, and nobody long.
//
// All of them share one machine. So that this shows the cluster and not the machine, whoever starts does it with the time that others leave.
// Times are compared with those while nothing happens; of six nodes these are taken twice, since the machine is not always the same.

import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../cluster.ts'
import { isUnnoticed, LONGEST_MS_MAX, SPAN_P99_MS_MAX, type Stretch } from '../elastic/latencies.ts'
import { Ledger } from '../elastic/ledger.ts'
import { SteadyLoad } from '../elastic/load.ts'
import { MachineWatch } from '../elastic/machine.ts'
import { Movement } from '../elastic/movement.ts'
import { giveUp, welcome } from '../member-plays.ts'
import type { NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'

const LOAD_SHARE = 0.4
const AT_ONCE = 32
/** Whoever waits longer than this, of a hundred, does so because work piles up. */
const KEEPING_UP_MS = 50
const STEP_MS = 8000
const NODE_ARGS = ['--log-level', 'warn']
/** A record's key, clock and versions beside its value. */
const RECORD_BYTES = 60

interface Scale {
  readonly keys: number
  readonly valueBytes: number
  /** Of each measurement while nothing happens. */
  readonly calmSeconds: number
  /** From one restarted node to the next: as the stack for Docker Swarm does it. */
  readonly restSeconds: number
  /** Null: it is measured, and so are the times. */
  readonly ratePerSecond: number | null
}

const LONG: Scale = { keys: 20_000, valueBytes: 1000, calmSeconds: 20, restSeconds: 15, ratePerSecond: null }
const SHORT: Scale = { keys: 1000, valueBytes: 300, calmSeconds: 2, restSeconds: 0, ratePerSecond: 100 }

export async function elastic(options: ScenarioOptions): Promise<Verdict> {
  const { short, random, printStatus } = options
  const verdict = new Verdict()
  const scale = short ? SHORT : LONG
  const rate = scale.ratePerSecond ?? LOAD_SHARE * (await capacityOfSix(options, verdict, scale))
  verdict.metrics['requests a second'] = Math.round(rate)
  // Where no times are compared the machine may be busy, and leave none to start in.
  await using cluster = await Cluster.start({ nodes: 3, args: NODE_ARGS, startsAside: !short })
  printStatus(`three nodes serve, ${Math.round(rate)} requests a second; data and logs in ${cluster.folder}`)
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
    await welcome(cluster, joiningNode)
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

/** The highest rate at which the same requests may come steadily, whether or not those before were answered, without work piling up. */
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
  await load.fill(AT_ONCE)
  await load.fullSpeed(calmSeconds / 2, AT_ONCE)
  const atMost = await load.fullSpeed(calmSeconds, AT_ONCE)
  let kept = 0
  const keepsUp = async (rate: number): Promise<boolean> => {
    const from = performance.now()
    load.begin(rate)
    await delay(STEP_MS)
    await load.end()
    return load.latencies.between(from, from + STEP_MS).p99Ms <= KEEPING_UP_MS
  }
  // Once may be the machine's fault.
  for (let rate = atMost / 4; rate < atMost && ((await keepsUp(rate)) || (await keepsUp(rate))); rate *= 1.15)
    kept = rate
  const metrics = `${Math.round(kept)} requests a second steadily; ${Math.round(atMost)} where ${AT_ONCE} clients wait for their answers`
  verdict.metrics['six processes carry'] = metrics
  verdict.hold(kept > 0, 'six processes do not carry a quarter of what they answer at most')
  printStatus(`six processes carry ${metrics}`)
  return kept
}

/** The cluster with its clients, and how they fare from one change to the next. */
class Service {
  /** Who has died, or is leaving: clients know them until the change is over. */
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
    await this.#load.fill(AT_ONCE)
    this.#load.begin(ratePerSecond)
  }

  /** No client works any more: what is there now is what is left. */
  async close(): Promise<void> {
    await this.#load.end()
    const { maxMs } = this.#load.latencies.between(0, performance.now())
    this.#verdict.hold(maxMs <= LONGEST_MS_MAX, `a request took ${maxMs.toFixed(0)} ms; ${LONGEST_MS_MAX} are allowed`)
    await this.#cluster.quiet()
    await this.#load.check(AT_ONCE)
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
    // A rate that was not measured says nothing about times.
    if (this.#scale.ratePerSecond !== null) return
    const isHeld = isUnnoticed(calmMs, p99Ms)
    this.#verdict.hold(isHeld, `${what}: p99 ${p99Ms.toFixed(1)} ms, without it ${calmMs.toFixed(1)} ms`)
    const isServed = spanP99Ms <= SPAN_P99_MS_MAX
    this.#verdict.hold(isServed, `${what}: p99 of all ${spanP99Ms.toFixed(1)} ms; ${SPAN_P99_MS_MAX} are allowed`)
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
    const metrics = `${windows}, of all ${spanP99Ms.toFixed(1)}, longest ${maxMs.toFixed(0)}`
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

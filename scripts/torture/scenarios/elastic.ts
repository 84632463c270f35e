// Grows and shrinks a cluster under a steady load. Three nodes become six, one dies and is replaced, all restart in
// turn, and three leave. No request may fail, no write may be lost, no strict read may be stale, and latencies are compared
// with the targets in `elastic/latencies.ts`.
//
// All nodes share one machine, so they start at low CPU priority; otherwise the results would measure competition for
// the CPU. Latencies are compared with a baseline taken while no change is in progress. The six-node baseline is taken
// twice, because the machine's speed varies.

import { availableParallelism } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import type { NodeProcess } from '../../harness/node-process.ts'
import { isUnnoticed, LONGEST_MS_MAX, SPAN_P99_MS_MAX, type Stretch } from '../elastic/latencies.ts'
import { Ledger } from '../elastic/ledger.ts'
import { SteadyLoad } from '../elastic/load.ts'
import { awaitJoin, giveUp } from '../membership-actions.ts'
import { type ScenarioOptions, startNodes } from '../scenario.ts'
import type { Verdict } from '../verdict.ts'

/** One for each node, and one for the load generator. */
const CORES_MIN = 7
/**
 * A change makes every node busy at once, with placement, recompiling and transfers. On shared cores the load must leave
 * room for that work of all nodes, and the p99 is the time that they wait for a core, so it is not judged.
 */
const SHARES_CORES = availableParallelism() < CORES_MIN
const LOAD_SHARE = SHARES_CORES ? 0.15 : 0.4
const CONCURRENCY = 32
const SHORT_RATE = 60
/** A fixed rate may exceed what a shared machine can serve, and an unbounded queue would then time requests out. */
const SHORT_CALLERS = 8
/** A p99 above this means that requests are queueing and the cluster is not keeping up. */
const KEEPING_UP_MS = 50
const STEP_MS = 8000

interface Scale {
  readonly keys: number
  /** The duration of each baseline measurement. */
  readonly calmSeconds: number
  /** The pause between restarts. The long form uses the same pause as the Docker Swarm stack. */
  readonly restSeconds: number
  readonly restarts: number
}

const LONG: Scale = { keys: 20_000, calmSeconds: 20, restSeconds: 15, restarts: 6 }
const SHORT: Scale = { keys: 300, calmSeconds: 0, restSeconds: 0, restarts: 2 }

export async function elastic(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict } = options
  const scale = short ? SHORT : LONG
  const rate = short ? SHORT_RATE : LOAD_SHARE * (await capacityOfSix(options))
  verdict.metrics['requests per second'] = Math.round(rate)
  // Short runs may share the machine with other tests, where a low-priority node might never get to start.
  await using cluster = await startNodes(options, { nodes: 3, startsAtLowPriority: !short })
  /** Nodes that have died or are leaving. Clients keep trying them until the change is complete. */
  const gone: NodeProcess[] = []
  const ledger = new Ledger(scale.keys)
  const nodes = (): NodeProcess[] => [...cluster.nodes, ...gone]
  const load = new SteadyLoad({ nodes, http: cluster.http, ledger, verdict, random: random.fork('clients') })
  await load.fill(CONCURRENCY)
  await using running = load.start(rate, short ? SHORT_CALLERS : undefined)
  const calm = (what: string): Promise<Phase> => measured(options, load, what, () => delay(scale.calmSeconds * 1000))
  const change = (what: string, work: () => Promise<void>): Promise<Phase> => {
    verdict.inject(what)
    return measured(options, load, what, work).finally(() => gone.splice(0))
  }

  await calm('three nodes, warming up')
  const withThree = await calm('three nodes')
  const joining = await change('three join', async () => {
    await Promise.all([cluster.join(), cluster.join(), cluster.join()])
    await cluster.untilStable()
  })
  const withSix = await calm('six nodes')
  const replacing = await change('one dies and is replaced', async () => {
    const [dead, observer] = random.fork('dead').shuffle(cluster.nodes) as [NodeProcess, NodeProcess]
    gone.push(dead)
    const joiningNode = await cluster.guest()
    await giveUp(cluster, dead, joiningNode, observer)
    joiningNode.start()
    await awaitJoin(cluster, joiningNode)
  })
  const restarting = await change('nodes restart in turn', async () => {
    for (const node of cluster.nodes.slice(0, scale.restarts)) {
      await node.terminate()
      await node.restart()
      await cluster.whole()
      await delay(scale.restSeconds * 1000)
    }
  })
  const withSixAgain = await calm('six nodes again')
  const leaving = await change('three leave', async () => {
    gone.push(...random.fork('leaving').shuffle(cluster.nodes).slice(0, 3))
    await Promise.all(gone.map((node) => cluster.leave(node)))
    await cluster.untilStable()
  })
  await calm('three nodes again')
  await running.stop()
  await cluster.quiet()
  await load.check(CONCURRENCY)
  Object.assign(verdict.writes, ledger.tally)

  // Latencies are only meaningful on a machine of its own, at a rate derived from that machine's capacity.
  if (short) return
  const { maxMs } = load.latencies.between(0, performance.now())
  const miss = `a request took ${maxMs.toFixed(0)} ms; the target is ${LONGEST_MS_MAX} ms`
  verdict.latency.expect(maxMs <= LONGEST_MS_MAX, miss)
  if (SHARES_CORES) return verdict.latency.skip('the p99 targets', `they need ${CORES_MIN} cores`)
  compare(verdict, joining, withThree.p99Ms)
  for (const phase of [replacing, restarting, leaving])
    compare(verdict, phase, (withSix.p99Ms + withSixAgain.p99Ms) / 2)
}

/** Measures the highest open-loop request rate that six nodes sustain without queueing. */
async function capacityOfSix(options: ScenarioOptions): Promise<number> {
  const { verdict, printStatus } = options
  await using cluster = await startNodes(options, { nodes: 6 })
  const { keys, calmSeconds } = LONG
  const random = options.random.fork('capacity')
  const load = new SteadyLoad({
    nodes: () => cluster.nodes,
    http: cluster.http,
    ledger: new Ledger(keys),
    verdict,
    random,
  })
  await load.fill(CONCURRENCY)
  await load.fullSpeed(calmSeconds / 2, CONCURRENCY)
  const atMost = await load.fullSpeed(calmSeconds, CONCURRENCY)
  const lowestRate = atMost / 4
  let kept = 0
  const keepsUp = async (rate: number): Promise<boolean> => {
    const from = performance.now()
    const running = load.start(rate)
    await delay(STEP_MS)
    await running.stop()
    return load.latencies.between(from, from + STEP_MS).p99Ms <= KEEPING_UP_MS
  }
  // Try each rate twice, because one failure may be noise from the machine.
  for (let rate = lowestRate; rate < atMost && ((await keepsUp(rate)) || (await keepsUp(rate))); rate *= 1.15)
    kept = rate
  const metrics = `${Math.round(kept)} requests per second sustained; ${Math.round(atMost)} with ${CONCURRENCY} closed-loop clients`
  verdict.metrics['capacity of six nodes'] = metrics
  verdict.latency.expect(kept > 0, 'six nodes cannot sustain a quarter of their closed-loop throughput')
  printStatus(`capacity of six nodes: ${metrics}`)
  // The safety checks need a load even if no rate was sustained.
  return Math.max(kept, lowestRate)
}

interface Phase extends Stretch {
  readonly what: string
}

async function measured(
  { verdict, printStatus }: ScenarioOptions,
  load: SteadyLoad,
  what: string,
  work: () => Promise<void>,
): Promise<Phase> {
  const from = performance.now()
  await work()
  const to = performance.now()
  await load.answered()
  const times = load.latencies.between(from, to)
  const { p99Ms, spanP99Ms, maxMs } = times
  const latencies = `p99 ${p99Ms.toFixed(1)} ms, overall ${spanP99Ms.toFixed(1)}, longest ${maxMs.toFixed(0)}`
  verdict.metrics[what] = `${((to - from) / 1000).toFixed(1)} s; ${latencies}`
  printStatus(`${what}: ${verdict.metrics[what]}`)
  return { what, ...times }
}

function compare({ latency }: Verdict, { what, p99Ms, spanP99Ms }: Phase, calmMs: number): void {
  latency.expect(isUnnoticed(calmMs, p99Ms), `${what}: p99 ${p99Ms.toFixed(1)} ms, baseline ${calmMs.toFixed(1)} ms`)
  const isServed = spanP99Ms <= SPAN_P99_MS_MAX
  latency.expect(isServed, `${what}: overall p99 ${spanP99Ms.toFixed(1)} ms; the target is ${SPAN_P99_MS_MAX} ms`)
}

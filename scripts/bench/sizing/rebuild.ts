// Measures the rebuild of a wiped node: its CPU time per record, and its duration under client writes, for comparison
// with the capacity planner's estimate.

import { totalmem } from 'node:os'
import { lossOfOne, type Span } from '../../../src/capacity/loss.ts'
import type { CostModel } from '../../../src/capacity/measured.ts'
import { planFor, type CapacityQuery } from '../../../src/capacity/plan.ts'
import { Cluster } from '../../torture/cluster.ts'
import type { NodeProcess } from '../../torture/node-process.ts'
import { until } from '../../torture/waiting.ts'
import type { Session } from '../parts/session.ts'
import type { LoadPlan } from '../quorum/load-plan.ts'
import { checked } from '../quorum/measure.ts'
import { cpuSeconds, type Load } from '../quorum/processes.ts'
import type { Total } from './costs.ts'
import { LONG_TIMEOUT_ARGS, setCopies } from './requests.ts'

export interface Records {
  readonly keys: number
  readonly valueBytes: number
}

export interface Rebuild {
  /** The rebuild's CPU seconds for each value size. */
  readonly totals: readonly Total[]
  /** The size of all records, which were rebuilt in `seconds` under `writesPerSecond`. */
  readonly bytes: number
  readonly seconds: number
  readonly writesPerSecond: number
}

/** With three nodes, each holds a replica of every key. */
const NODES = 3
/** A baseline with a few records per partition, to subtract the fixed cost of comparing partitions. */
const FEW: Records = { keys: 5000, valueBytes: 1 }
const WRITES_PER_SECOND = 100
const FULL_WITHIN_MS = 1_800_000
const POLL_MS = 200

export async function rebuildOf(session: Session, load: Load, sizes: readonly Records[]): Promise<Rebuild> {
  const cluster = await Cluster.start({ nodes: NODES, args: LONG_TIMEOUT_ARGS })
  session.onEnd(() => cluster.stop())
  const [emptied, ...others] = cluster.nodes as [NodeProcess, ...NodeProcess[]]
  const totals: Total[] = []
  let cpuBefore = 0
  let writes: LoadPlan | null = null
  for (const { keys, valueBytes } of [FEW, ...sizes]) {
    const bucket = `values-${valueBytes}`
    await setCopies(cluster, bucket, NODES)
    writes = {
      ...{ operation: 'put', bucket, ports: others.map((node) => node.plan.clientPort), connections: 64, keys },
      ...{ valueBytes, headers: {}, until: 'each-key-once', ratePerSecond: null, contexts: true, strict: false },
    }
    checked(writes, await load.run(writes))
    const { cpu } = await rebuilt(cluster, emptied)
    totals.push({ records: keys, bytes: keys * (`key-${keys}`.length + valueBytes), total: cpu - cpuBefore })
    cpuBefore = cpu
  }
  let isFull = false
  const writing = (async () => {
    const plan = { ...(writes as LoadPlan), until: { seconds: 1 }, ratePerSecond: WRITES_PER_SECOND }
    while (!isFull) checked(plan, await load.run(plan))
  })()
  const { seconds } = await rebuilt(cluster, emptied)
  isFull = true
  await writing
  const bytes = totals.reduce((sum, total) => sum + total.bytes, 0)
  return { totals: totals.slice(1), bytes, seconds, writesPerSecond: WRITES_PER_SECOND }
}

async function rebuilt(
  cluster: Cluster,
  node: NodeProcess,
): Promise<{ readonly cpu: number; readonly seconds: number }> {
  await node.kill()
  node.wipe()
  node.start()
  await node.ready()
  const pids = [node.pid ?? 0]
  const [cpu, from] = [cpuSeconds(pids), performance.now()]
  const isFull = async (): Promise<boolean> => {
    const { filling: bootstrapping, keysRepaired } = await cluster.repair(node)
    return bootstrapping === 0 && keysRepaired > 0
  }
  await until(`${node.name} is rebuilt`, isFull, FULL_WITHIN_MS, POLL_MS)
  return { cpu: cpuSeconds(pids) - cpu, seconds: (performance.now() - from) / 1000 }
}

/** The capacity planner's estimate for the same rebuild. */
export function estimatedRebuild({ totals, bytes, writesPerSecond }: Rebuild, costModel: CostModel): Span {
  const items = totals.reduce((sum, { records }) => sum + records, 0)
  const query: CapacityQuery = {
    useCase: {
      ...{ items, keyBytes: 0, valueBytes: bytes / items, writesPerSecond, readsPerSecond: 0, createsPerSecond: 0 },
      ...{ peakFactor: 1, lifetimeSeconds: null, monthlyGrowth: 0 },
    },
    // All processes run on one machine, so the network is not a bottleneck.
    machine: { memoryBytes: totalmem(), diskBytes: null, networkBytesPerSecond: Infinity },
    ...{ months: 0, zones: 1, copies: NODES, nodes: NODES, isDurable: true, awaySeconds: 0, costModel },
    safety: { loseNodes: 1, loseZones: 0, r: 'quorum', w: 'quorum' },
  }
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return lossOfOne(answer.plan, query).rebuildSeconds
}

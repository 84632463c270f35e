// Measures the rebuild of a wiped node: its CPU time per record, and its duration under client writes, for comparison
// with the capacity planner's estimate.

import { totalmem } from 'node:os'
import { lossOfOne, type Span } from '../../../src/tools/capacity/loss.ts'
import type { CostModel } from '../../../src/tools/capacity/measured.ts'
import { type CapacityQuery, planFor } from '../../../src/tools/capacity/plan.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { BUCKET, HttpDialect, type Task } from '../../harness/load/dialects.ts'
import { type Caller, checked, drive } from '../../harness/load/driver.ts'
import { KEY_BYTES, VALUE_BYTES } from '../../harness/load/key-space.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { loading } from '../../harness/load/tasks.ts'
import { Versions } from '../../harness/load/versions.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { cpuSeconds } from '../../harness/proc.ts'
import { median } from '../../harness/statistics.ts'
import { until } from '../../harness/waiting.ts'
import { startCluster } from '../parts/cluster.ts'
import { inRounds } from '../parts/rounds.ts'
import type { Session } from '../parts/session.ts'
import type { Total } from './costs.ts'

export interface Records {
  readonly keys: number
  readonly valueBytes: number
}

export interface Rebuild {
  /** The rebuild's CPU seconds for each value size, in each round. */
  readonly totals: readonly Total[][]
  /** The number and the size of all records. Their rebuilds took `seconds` under a load of `writesPerSecond`. */
  readonly items: number
  readonly bytes: number
  readonly seconds: readonly number[]
  readonly writesPerSecond: number
}

/** With three nodes, each holds a replica of every key. */
const NODES = 3
/** A baseline with a few records per partition, to subtract the fixed cost of comparing partitions. */
const FEW: Records = { keys: 5000, valueBytes: VALUE_BYTES }
const WRITES_PER_SECOND = 100
const FULL_WITHIN_MS = 1_800_000
const POLL_MS = 200

export async function rebuildOf(session: Session, sizes: readonly Records[], rounds: number): Promise<Rebuild> {
  const cluster = await startCluster(session, { nodes: NODES })
  await cluster.configure(BUCKET, { sloppy: false })
  const [emptied, ...others] = cluster.nodes as [NodeProcess, ...NodeProcess[]]
  const ports = others.map((node) => node.plan.clientPort)
  const callersFor = (valueBytes: number): Caller[] =>
    socketCallers(ports, new HttpDialect({ context: 'latest', valueBytes }), { connections: 64, depth: 1 })
  const totals: Total[][] = []
  let loadedBytes = 0
  let loaded = 0
  let cpuBefore = 0
  for (const { keys, valueBytes } of [FEW, ...sizes]) {
    checked('loading the keys', await drive(callersFor(valueBytes), loading(loaded, loaded + keys, null)))
    loaded += keys
    const bytes = keys * (KEY_BYTES + valueBytes)
    loadedBytes += bytes
    const cpus = await inRounds(rounds, async () => (await rebuilt(cluster, emptied)).cpu)
    totals.push(cpus.map((cpu) => ({ records: keys, bytes, total: cpu - cpuBefore })))
    cpuBefore = median(cpus)
  }
  let isFull = false
  const versions = new Versions(FEW.keys, null)
  const next = (): Task | null => (isFull ? null : versions.take('put'))
  const writing = drive(callersFor(FEW.valueBytes), next, { ratePerSecond: WRITES_PER_SECOND, onJudged: versions.done })
  const rebuilding = inRounds(rounds, async () => (await rebuilt(cluster, emptied)).seconds)
  const seconds = await rebuilding.finally(() => (isFull = true))
  checked('writes during the rebuild', await writing)
  return { totals: totals.slice(1), items: loaded, bytes: loadedBytes, seconds, writesPerSecond: WRITES_PER_SECOND }
}

async function rebuilt(
  cluster: Cluster,
  node: NodeProcess,
): Promise<{ readonly cpu: number; readonly seconds: number }> {
  await node.restart({ isWiped: true })
  const pids = [node.pid ?? 0]
  const cpu = cpuSeconds(pids)
  const from = performance.now()
  const isFull = async (): Promise<boolean> => {
    const { filling: bootstrapping, keysRepaired } = await cluster.repair(node)
    return bootstrapping === 0 && keysRepaired > 0
  }
  await until(`${node.name} is rebuilt`, isFull, FULL_WITHIN_MS, POLL_MS)
  return { cpu: cpuSeconds(pids) - cpu, seconds: (performance.now() - from) / 1000 }
}

/** The capacity planner's estimate for the same rebuild. */
export function estimatedRebuild({ items, bytes, writesPerSecond }: Rebuild, costModel: CostModel): Span {
  const query: CapacityQuery = {
    useCase: {
      items,
      keyBytes: 0,
      valueBytes: bytes / items,
      writesPerSecond,
      readsPerSecond: 0,
      createsPerSecond: 0,
      peakFactor: 1,
      lifetimeSeconds: null,
      monthlyGrowth: 0,
    },
    // All processes run on one machine, so the network is not a bottleneck.
    machine: { memoryBytes: totalmem(), diskBytes: null, networkBytesPerSecond: Infinity },
    months: 0,
    zones: 1,
    copies: NODES,
    nodes: NODES,
    isDurable: true,
    awaySeconds: 0,
    costModel,
    safety: { loseNodes: 1, loseZones: 0, r: 'quorum', w: 'quorum' },
  }
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return lossOfOne(answer.plan, query).rebuildSeconds
}

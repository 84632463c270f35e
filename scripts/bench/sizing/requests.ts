// Measures the CPU time and peer traffic per request, for two value sizes and for one and three replicas. The runs are
// interleaved, so that a slow period of the machine affects all of them alike.

import { setTimeout as delay } from 'node:timers/promises'
import { readTraffic, writeTraffic } from '../../../src/capacity/traffic.ts'
import type { Cluster } from '../../torture/cluster.ts'
import { median } from '../parts/metrics.ts'
import type { LoadPlan } from '../quorum/load-plan.ts'
import { checked, type Operation } from '../quorum/measure.ts'
import { cpuSeconds, type Load } from '../quorum/processes.ts'
import type { Request } from './costs.ts'

/** The medians for one operation, value size and replica count. */
export interface Measured extends Request {
  readonly operation: Operation
  readonly valueBytes: number
  /** The peer traffic per remote replica, excluding the key and value. */
  readonly frameBytes: number
}

export interface FleetParams {
  readonly keys: number
  /** The number of operations per run. */
  readonly operations: number
  readonly rounds: number
  /** The number of unmeasured operations before each kind of run, for JIT compilation. */
  readonly warmUp: number
}

/** A long failure timeout, so that nodes that are slow on a busy machine are not replaced by fallbacks. */
export const LONG_TIMEOUT_ARGS: readonly string[] = ['--failure-timeout-ms', '60000', '--log-level', 'warn']
const COPIES = [1, 3] as const
const IDLE_MS = 10_000
const OPERATIONS: readonly Operation[] = ['put', 'get']
/** The peer frame types that carry client requests. */
const FRAMES = ['request.write', 'reply.write', 'request.read', 'reply.read']

interface Run {
  readonly operation: Operation
  readonly plan: LoadPlan
  readonly bytes: number
  /** The bucket's replication factor. `copies` is the number of replicas that a request contacts. */
  readonly n: number
  readonly copies: number
  readonly cpu: number[]
  readonly traffic: number[]
}

/** Returns the results ordered by size, then replica count, then operation. `total` is in CPU seconds. */
export async function requestsOf(
  cluster: Cluster,
  load: Load,
  sizes: readonly number[],
  params: FleetParams,
): Promise<readonly Measured[]> {
  const runs: Run[] = []
  for (const valueBytes of sizes) {
    for (const copies of COPIES) {
      const bucket = `values-${valueBytes}-copies-${copies}`
      await setCopies(cluster, bucket, copies)
      const ports = cluster.nodes.map((node) => node.plan.clientPort)
      const plan = {
        ...{ bucket, ports, connections: 64, keys: params.keys, valueBytes, headers: {} },
        ...{ ratePerSecond: null, contexts: true, strict: true },
      }
      const loading: LoadPlan = { ...plan, operation: 'put', until: 'each-key-once' }
      checked(loading, await load.run(loading))
      for (const operation of OPERATIONS) {
        // A read contacts R replicas, and a write all of them.
        const asked = operation === 'put' ? copies : Math.floor(copies / 2) + 1
        const keyBytes = `key-${params.keys - 1}`.length
        const measured = { ...plan, operation, until: { operations: params.operations } }
        runs.push({
          operation,
          plan: measured,
          bytes: keyBytes + valueBytes,
          n: copies,
          copies: asked,
          cpu: [],
          traffic: [],
        })
      }
    }
  }
  for (const { plan } of runs) await load.run({ ...plan, until: { operations: params.warmUp } })
  const pids = cluster.nodes.map((node) => node.pid ?? 0)
  const idle = await idleCores(pids)
  for (let round = 0; round < params.rounds; round++) {
    for (const { plan, cpu, traffic } of runs) {
      const before = { cpu: cpuSeconds(pids), traffic: await trafficOf(cluster) }
      const { operations, seconds } = checked(plan, await load.run(plan))
      cpu.push((cpuSeconds(pids) - before.cpu - idle * seconds) / operations)
      traffic.push(((await trafficOf(cluster)) - before.traffic) / operations)
    }
  }
  return runs.map(({ operation, plan, bytes, n, copies, cpu, traffic }) => ({
    ...{ operation, valueBytes: plan.valueBytes, bytes, copies, total: median(cpu) },
    frameBytes: frameBytesOf(median(traffic), (frameBytes) => {
      const path = { nodes: pids.length, copies: n, itemBytes: bytes, frameBytes }
      return operation === 'put' ? writeTraffic(path) : readTraffic(path, copies)
    }),
  }))
}

/** Solves for the frame overhead that gives the measured traffic, which is linear in it. */
function frameBytesOf(measured: number, trafficWith: (frameBytes: number) => number): number {
  const none = trafficWith(0)
  return (measured - none) / (trafficWith(1) - none)
}

export async function setCopies(cluster: Cluster, bucket: string, copies: number): Promise<void> {
  const { status, body } = await cluster.http.call(cluster.node(0).url, 'PUT', `/v1/buckets/${bucket}`, {
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ n: copies, sloppy: false }),
  })
  if (status >= 300) throw new Error(`cannot configure bucket ${bucket}: ${status} ${body.toString()}`)
}

/** The cores that idle nodes use. This is subtracted, because on a slow disk it would dominate the cost per request. */
async function idleCores(pids: readonly number[]): Promise<number> {
  await delay(IDLE_MS)
  const [before, from] = [cpuSeconds(pids), performance.now()]
  await delay(IDLE_MS)
  return (cpuSeconds(pids) - before) / ((performance.now() - from) / 1000)
}

/** The largest process overhead (resident memory that is not data) of any node. */
export async function processBytesOf(cluster: Cluster): Promise<number> {
  const all = cluster.nodes.map(async (node) => {
    const { storage } = await cluster.json<{
      readonly storage: { readonly memory: { readonly overheadBytes: number } }
    }>(node, '/v1/stats')
    return storage.memory.overheadBytes
  })
  return Math.max(...(await Promise.all(all)))
}

async function trafficOf(cluster: Cluster): Promise<number> {
  let bytes = 0
  for (const node of cluster.nodes) {
    const { traffic } = await cluster.json<{
      readonly traffic: { readonly sent: Readonly<Record<string, { readonly bytes: number }>> }
    }>(node, '/v1/stats')
    for (const frame of FRAMES) bytes += traffic.sent[frame]?.bytes ?? 0
  }
  return bytes
}

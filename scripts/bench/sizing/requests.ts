// What a request costs a cluster: CPU time and bytes between nodes, for values of two sizes and for one copy and three. Decides the order of
// runs, in turns, so that a slow moment of the machine meets all; prints nothing.

import { setTimeout as delay } from 'node:timers/promises'
import { readTraffic, writeTraffic } from '../../../src/capacity/traffic.ts'
import type { Cluster } from '../../torture/cluster.ts'
import { median } from '../parts/metrics.ts'
import type { LoadPlan } from '../quorum/load-plan.ts'
import { checked, type Operation } from '../quorum/measure.ts'
import { cpuSeconds, type Load } from '../quorum/processes.ts'
import type { Request } from './costs.ts'

/** Medians of one kind of request on values of one size. */
export interface Measured extends Request {
  readonly operation: Operation
  readonly valueBytes: number
  /** Between nodes, for each copy on another one, beside key and value. */
  readonly frameBytes: number
}

export interface FleetParams {
  readonly keys: number
  /** Of each run. */
  readonly operations: number
  readonly rounds: number
  /** Operations before each of them counts: compilers run until then. */
  readonly warmUp: number
}

/** On a busy machine nodes are late, not away: nobody is to stand in for them. */
export const PATIENT: readonly string[] = ['--failure-timeout-ms', '60000', '--log-level', 'warn']
const COPIES = [1, 3] as const
const IDLE_MS = 10_000
const OPERATIONS: readonly Operation[] = ['put', 'get']
/** Frames that carry requests of clients. */
const FRAMES = ['request.write', 'reply.write', 'request.read', 'reply.read']

interface Run {
  readonly operation: Operation
  readonly plan: LoadPlan
  readonly bytes: number
  /** Of each item, and those that a request asks. */
  readonly n: number
  readonly copies: number
  readonly cpu: number[]
  readonly traffic: number[]
}

/** By size, then by copies, then by operation. `total` is CPU seconds. */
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
      const bootstrapping: LoadPlan = { ...plan, operation: 'put', until: 'each-key-once' }
      checked(bootstrapping, await load.run(bootstrapping))
      for (const operation of OPERATIONS) {
        // A read asks R copies, a write all.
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

/** Traffic grows with it in a line. */
function frameBytesOf(measured: number, trafficWith: (frameBytes: number) => number): number {
  const none = trafficWith(0)
  return (measured - none) / (trafficWith(1) - none)
}

export async function setCopies(cluster: Cluster, bucket: string, copies: number): Promise<void> {
  const { status, body } = await cluster.http.call(cluster.node(0).url, 'PUT', `/v1/buckets/${bucket}`, {
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ n: copies, sloppy: false }),
  })
  if (status >= 300) throw new Error(`the bucket ${bucket}: ${status} ${body.toString()}`)
}

/** What nodes do without any requests: where a disk is slow it would be most of what is counted. */
async function idleCores(pids: readonly number[]): Promise<number> {
  await delay(IDLE_MS)
  const [before, from] = [cpuSeconds(pids), performance.now()]
  await delay(IDLE_MS)
  return (cpuSeconds(pids) - before) / ((performance.now() - from) / 1000)
}

/** Resident memory that is not data, of the node that has most of it. */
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

// Starts a cluster of three durable nodes for a benchmark.

import { Cluster, type ClusterOptions } from '../../harness/cluster.ts'
import type { Session } from './session.ts'

/** A busy machine must not cause failovers. */
const ARGS = ['--failure-timeout-ms', '60000']

/** With `opensResp`, the nodes also serve the Redis protocol. */
export async function startCluster(session: Session, options: ClusterOptions, opensResp = false): Promise<Cluster> {
  const cluster = await Cluster.prepare({ nodes: 3, ...options, args: [...ARGS, ...(options.args ?? [])] })
  session.onEnd(() => cluster.stop())
  await Promise.all(
    cluster.nodes.map((node) => cluster.startNodes([node], ...(opensResp ? ['--resp-port', `${node.respPort}`] : []))),
  )
  return cluster
}

/** The bytes that the nodes have sent each other so far. */
export async function peerBytesOf(cluster: Cluster): Promise<number> {
  let sum = 0
  for (const node of cluster.nodes) {
    const { traffic } = await cluster.json<{ traffic: { sent: Record<string, { bytes: number }> } }>(node, '/v1/stats')
    for (const { bytes } of Object.values(traffic.sent)) sum += bytes
  }
  return sum
}

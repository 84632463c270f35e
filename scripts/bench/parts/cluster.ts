// Starts a cluster of three durable nodes for a benchmark, and configures a bucket.

import { Cluster, type ClusterOptions } from '../../torture/cluster.ts'
import { until } from '../../torture/waiting.ts'
import { BUCKET } from './dialects.ts'
import type { Session } from './session.ts'

const CONFIGURED_WITHIN_MS = 60_000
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

/** Sends the settings to every node, so that none gets a request before it knows the bucket. */
export async function configure(
  cluster: Cluster,
  settings: object,
  bucket: string = BUCKET,
  headers: object = {},
): Promise<void> {
  const request = { headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(settings) }
  for (const { url } of cluster.nodes) {
    let refusal = ''
    const isConfigured = async (): Promise<boolean> => {
      const { status, body } = await cluster.http.call(url, 'PUT', `/v1/buckets/${bucket}`, request)
      refusal = body.toString()
      return status < 300
    }
    await until(() => `the bucket is configured: ${refusal}`, isConfigured, CONFIGURED_WITHIN_MS, 200)
  }
}

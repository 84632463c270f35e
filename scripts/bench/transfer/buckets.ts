// Waits for the work that nodes do on a bucket after a command has ended.

import type { Cluster } from '../../harness/cluster.ts'
import { until } from '../../harness/waiting.ts'

interface Stats {
  readonly storage: { readonly keys: number }
  readonly buckets: readonly { readonly diskBytes: number }[]
}

/** Deletes the only bucket, and waits until its records are freed, which is no part of the next command's cost. */
export async function deleteBucket(cluster: Cluster, bucket: string): Promise<void> {
  await cluster.call(cluster.node(0), 'DELETE', `/v1/buckets/${bucket}`)
  await untilAll(cluster, 'the deleted records are freed', ({ storage }) => storage.keys === 0)
}

export function untilOnDisk(cluster: Cluster, bytes: number): Promise<void> {
  return untilAll(cluster, 'the values are on disk', ({ buckets }) =>
    buckets.some(({ diskBytes }) => diskBytes >= bytes),
  )
}

async function untilAll(cluster: Cluster, what: string, holds: (stats: Stats) => boolean): Promise<void> {
  for (const node of cluster.nodes)
    await until(what, async () => holds(await cluster.json<Stats>(node, '/v1/stats')), 300_000)
}

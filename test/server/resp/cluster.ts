// Starts real nodes that serve the Redis protocol on their spare ports.

import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { type ClusterOptions, startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

export function startRespCluster(
  nodes: number,
  args: readonly string[] = [],
  more: ClusterOptions = {},
): Promise<TestCluster> {
  return startCluster({
    ...more,
    nodes,
    args: ({ sparePort }) => [
      '--resp-port',
      String(sparePort),
      '--partitions',
      '8',
      ...SLOW_FAILURE_DETECTION,
      ...args,
    ],
  })
}

export async function configure(cluster: TestCluster, bucket: string, settings: object): Promise<void> {
  const response = await fetch(`${cluster.urls[0]}/v1/buckets/${bucket}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(settings),
  })
  if (!response.ok) throw new Error(await response.text())
}

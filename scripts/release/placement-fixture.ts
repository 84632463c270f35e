// Records the directories of three members that have grown from one, and have then been given zones and a weight. From
// feature level 9 on, such a cluster has stored its switch to the balanced order of primaries.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { RingStatus } from '../../src/support/schemas/status.ts'
import { Cluster } from '../harness/cluster.ts'
import { jsonBody } from '../harness/http-client.ts'
import { until } from '../harness/waiting.ts'
import { addressOf, archive, ARGS, type Recording } from './fixture.ts'

export interface PlacementFixture extends Recording {
  readonly members: typeof MEMBERS
  /** As in `/v1/ring`. */
  readonly ring: RingStatus
}

const KIND = { name: 'placement', nodes: 3, args: ARGS }
const MEMBERS: readonly { readonly name: string; readonly zone: string; readonly weight: number }[] = [
  { name: 'node-0', zone: 'a', weight: 1 },
  { name: 'node-1', zone: 'b', weight: 2 },
  { name: 'node-2', zone: 'c', weight: 1 },
]
const WITHIN_MS = 60_000

/** Writes `placement.tar.gz` and `placement.json`. */
export async function recordPlacementFixture(main: string, folder: string): Promise<void> {
  await using cluster = await Cluster.start({ ...KIND, main, addressOf, grows: true })
  const { nodes } = cluster
  for (const [index, { name, ...attributes }] of MEMBERS.entries()) {
    await cluster.call(cluster.node(index), 'PATCH', `/v1/cluster/members/${name}`, jsonBody(attributes))
    await cluster.untilStable()
  }
  // In the order of placement, the oldest member is the first primary replica of all partitions.
  for (const node of nodes) {
    const isBalanced = async (): Promise<boolean> =>
      (await cluster.json<RingStatus>(node, '/v1/ring')).members.every(({ primary }) => primary > 0)
    await until(`${node.name} has the balanced order`, isBalanced, WITHIN_MS)
  }
  const ring = await cluster.json<RingStatus>(cluster.node(0), '/v1/ring')
  await Promise.all(nodes.map((node) => node.terminate()))

  archive(cluster, join(folder, 'placement.tar.gz'))
  const fixture: PlacementFixture = { ...KIND, recordedAtMs: Date.now(), members: MEMBERS, ring }
  writeFileSync(join(folder, 'placement.json'), `${JSON.stringify(fixture, null, 2)}\n`)
}

// The replacement of a dead member, across an upgrade from 0.5.0 and a rollback to it.

import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { jsonBody } from '../../../scripts/harness/http-client.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import type { ClusterStatus, MemberPlan } from '../../../src/support/schemas/status.ts'

const WITHIN = { timeout: 300_000 }
const SOON = { timeout: 60_000 }
const { commit } = releaseOf('0.5.0')
const isUnavailable = whyUnavailable(commit) !== null

type Node = ReturnType<Cluster['node']>

async function listsAt(cluster: Cluster, node: Node): Promise<number[][]> {
  return (await cluster.json<{ preferenceLists: number[][] }>(node, '/v1/ring')).preferenceLists
}

/** Three nodes, of which `other` runs `main`, and the last is dead and has a pending replacement. */
async function replaceDead(cluster: Cluster, main: string) {
  const [upgraded, other, dead] = [cluster.node(0), cluster.node(1), cluster.node(2)]
  other.main = main
  await cluster.startNodes(cluster.nodes)
  await cluster.whole(WITHIN.timeout)
  await dead.terminate()
  const reachOfDead = async () => (await statusAt(cluster, other)).members.at(-1)?.reachableFrom
  await expect.poll(reachOfDead, SOON).toBe('nowhere')
  await cluster.call(other, 'POST', `/v1/cluster/members/${dead.name}/replace`, jsonBody({ with: 'awaited' }))
  await expect.poll(() => setOffAt(cluster, upgraded), SOON).toEqual(['remove'])
  return { upgraded, other, dead }
}

function statusAt(cluster: Cluster, node: Node): Promise<ClusterStatus> {
  return cluster.json<ClusterStatus>(node, '/v1/cluster')
}

/** What a change of weight would do to the replaced member. */
async function setOffAt(cluster: Cluster, node: Node): Promise<string[]> {
  const plan = jsonBody({ set: [{ name: node.name, weight: 2 }] })
  const { body } = await cluster.http.call(node.url, 'POST', '/v1/cluster/plan', plan)
  return (JSON.parse(body.toString()) as MemberPlan).setsOff.map(({ change }) => change)
}

async function restartWith(cluster: Cluster, node: Node, main: string): Promise<void> {
  await node.terminate()
  node.main = main
  await cluster.startNodes([node])
}

test.skipIf(isUnavailable)(
  'a removal that 0.5.0 left waiting becomes a handover when its member returns',
  WITHIN,
  async () => {
    using release = checkOut(commit)
    await using cluster = await Cluster.prepare({ nodes: 3, args: ['--partitions', '8'] })
    const { upgraded, other, dead } = await replaceDead(cluster, release.main)
    expect(await listsAt(cluster, upgraded)).toEqual(await listsAt(cluster, other))

    await cluster.startNodes([dead])
    for (const node of cluster.nodes) await expect.poll(() => setOffAt(cluster, node), SOON).toEqual([])
    await cluster.call(other, 'PATCH', `/v1/cluster/members/${other.name}`, jsonBody({ weight: 2 }))
    await expect.poll(async () => (await statusAt(cluster, other)).change, SOON).toBeNull()
    expect((await statusAt(cluster, other)).replacements).toEqual([{ member: dead.name, with: 'awaited' }])
  },
)

test.skipIf(isUnavailable)(
  'a write-off survives a rollback to 0.5.0, which takes it for a handover',
  WITHIN,
  async () => {
    using release = checkOut(commit)
    await using cluster = await Cluster.prepare({ nodes: 3, args: ['--partitions', '8'] })
    const { upgraded, other, dead } = await replaceDead(cluster, MAIN)
    const ring = await listsAt(cluster, upgraded)

    for (const node of [upgraded, other]) await restartWith(cluster, node, release.main)
    expect(await listsAt(cluster, other)).toEqual(ring)
    expect((await statusAt(cluster, other)).replacements).toEqual([{ member: dead.name, with: 'awaited' }])
    expect(await setOffAt(cluster, other)).toEqual([])

    await restartWith(cluster, other, MAIN)
    expect(await setOffAt(cluster, other)).toEqual(['remove'])
  },
)

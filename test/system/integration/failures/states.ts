// The columns of the table in docs/operations/failures.md. Each brings three healthy nodes into its state, and returns
// once they have noticed. Node 0 stays healthy, and node 2 is always affected.

import { setTimeout as delay } from 'node:timers/promises'
import { expect } from 'vitest'
import { CHANGED_WITHIN_MS, type Cluster } from '../../../../scripts/harness/cluster.ts'
import type { NodeProcess } from '../../../../scripts/harness/node-process.ts'

export const POLL = { timeout: CHANGED_WITHIN_MS, interval: 200 }

export const STATES: Record<string, (cluster: Cluster) => Promise<void>> = {
  Dead: (cluster) => kill(cluster, [cluster.node(2)]),
  async Slow(cluster) {
    void stall(cluster.node(2))
  },
  async 'Cut off'(cluster) {
    const [alone, others] = [cluster.node(2), cluster.nodes.slice(0, 2)]
    await cluster.cut(others.map(({ name }) => [name, alone.name]))
    await untilLost(cluster, others, [alone])
    await untilLost(cluster, [alone], others)
  },
  async Rebuilding(cluster) {
    const node = cluster.node(2)
    node.runtimeFlags = ['--import', import.meta.resolve('./endless-rebuild.ts')]
    await node.restart({ isWiped: true })
    await cluster.whole(CHANGED_WITHIN_MS)
  },
  'Out of disk': (cluster) => fill(cluster, [cluster.node(2)], '--disk-bytes-max', 8),
  'Out of memory': (cluster) => fill(cluster, [cluster.node(2)], '--memory-bytes-max', 1),
  'Majority full': (cluster) => fill(cluster, cluster.nodes.slice(1), '--disk-bytes-max', 8),
  'Majority lost': (cluster) => kill(cluster, cluster.nodes.slice(1)),
}

async function kill(cluster: Cluster, nodes: readonly NodeProcess[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill()))
  await untilLost(cluster, cluster.serving, nodes)
}

async function untilLost(cluster: Cluster, by: readonly NodeProcess[], lost: readonly NodeProcess[]): Promise<void> {
  for (const asked of by)
    for (const node of lost)
      await expect.poll(() => cluster.member(asked, node), POLL).toMatchObject({ status: 'unreachable' })
}

async function stall(node: NodeProcess): Promise<void> {
  while (node.running) {
    node.signal('SIGSTOP')
    await delay(400)
    node.signal('SIGCONT')
    await delay(100)
  }
}

/** Restarts the nodes with a budget that their data exceeds, so that no checkpoint or delete gives them space again. */
async function fill(cluster: Cluster, nodes: readonly NodeProcess[], budget: string, mebibytes: number): Promise<void> {
  await cluster.configure('ballast', { values: 'memory' })
  const body = Buffer.alloc(1 << 20, 'x')
  for (let key = 0; key <= mebibytes; key++)
    await cluster.call(cluster.node(0), 'PUT', `/v1/kv/ballast/${key}?w=all&timeout=60s`, { body })
  await Promise.all(nodes.map((node) => node.terminate()))
  await cluster.startNodes(nodes, budget, `${mebibytes}MiB`)
  await cluster.whole(CHANGED_WITHIN_MS)
  for (const node of nodes) await expect.poll(() => cluster.metric(node, 'quorate_storage_full'), POLL).toBe(1)
}

// The recovery of one of three nodes, and the join of a fourth.

import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import { BUCKET } from '../../harness/load/dialects.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import type { Session } from '../parts/session.ts'
import {
  DATABASE,
  loadKeys,
  RECOVERED_WITHIN_MS,
  type Recovery,
  timed,
  timedUnderWrites,
  type Workload,
} from './timing.ts'

const POLL_MS = 100
/** Leaves time for the checkpoints and garbage collection that follow a load. */
const REST_MS = 2000

export async function recoveryOfQuorate(session: Session, workload: Workload): Promise<Recovery> {
  // Failure detection keeps its default settings, because it is part of a recovery.
  const cluster = await Cluster.prepare({
    nodes: 3,
    servesRedis: true,
    args: ['--resp-databases', `${DATABASE}=${BUCKET}`],
  })
  session.onEnd(() => cluster.stop())
  await cluster.startNodes(cluster.nodes)
  await cluster.configure(BUCKET, { conflict: 'lww' })
  const { respPort } = cluster.node(0)
  const node = cluster.node(2)
  await loadKeys(respPort, workload)
  const recover = (): Promise<void> => startUntilComplete(cluster, node, workload.keys)

  await settled(cluster, workload)
  await node.kill()
  const restart = await timed(recover)

  await settled(cluster, workload)
  await node.kill()
  node.wipe()
  const rebuild = await timed(recover)

  await settled(cluster, workload)
  await node.kill()
  node.wipe()
  const rebuildUnderWrites = await timedUnderWrites(respPort, workload, recover)

  await settled(cluster, workload)
  const joinUnderWrites = await timedUnderWrites(respPort, workload, async () => {
    await cluster.join()
    await cluster.untilStable(RECOVERED_WITHIN_MS)
  })
  // Each of four members has about three quarters of the keys.
  await requireKeys(cluster, cluster.node(3), workload.keys / 2)
  return { restart, rebuild, rebuildUnderWrites, joinUnderWrites }
}

/** Waits until each node has all keys and no hints remain, so that earlier work does not count towards a measurement. */
async function settled(cluster: Cluster, { keys }: Workload): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const counts = await Promise.all(cluster.nodes.map((node) => keysOf(cluster, node)))
    return counts.every((count) => count >= keys) && (await cluster.hints()) === 0
  }
  await until('all nodes have all keys', isSettled, RECOVERED_WITHIN_MS, POLL_MS)
  await delay(REST_MS)
}

async function startUntilComplete(cluster: Cluster, node: NodeProcess, keys: number): Promise<void> {
  node.start()
  await node.ready(RECOVERED_WITHIN_MS)
  const isComplete = async (): Promise<boolean> =>
    (await cluster.http.tryCall(node.url, 'GET', '/readyz?complete=true'))?.status === 200
  await until(`${node.name} has all its partitions`, isComplete, RECOVERED_WITHIN_MS, POLL_MS)
  await requireKeys(cluster, node, keys)
}

async function requireKeys(cluster: Cluster, node: NodeProcess, keysMin: number): Promise<void> {
  const keys = await keysOf(cluster, node)
  if (keys < keysMin) throw new Error(`${node.name} has ${keys} keys, and should have ${keysMin} or more`)
}

async function keysOf(cluster: Cluster, node: NodeProcess): Promise<number> {
  const { storage } = await cluster.json<{ readonly storage: { readonly keys: number } }>(node, '/v1/stats')
  return storage.keys
}

// Helpers for scenarios with snapshots.

import { expect } from 'vitest'
import type { SnapshotId } from '../../../../../src/extensions/snapshots/model/snapshot.ts'
import type { ListOptions } from '../../../../../src/dynamo/coordinator/operations.ts'
import { holdersOf } from '../../../../../src/extensions/snapshots/holders.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { nodeOf, type Scenario } from '../scenario.ts'

export function beginTake(through: Host, buckets = [BUCKET]) {
  return nodeOf(through).snapshots.take(buckets, 5000)
}

export function tryTake({ cluster }: Scenario, through: Host, buckets = [BUCKET]) {
  return cluster.time.runToCompletion(beginTake(through, buckets))
}

export async function take(scenario: Scenario, through: Host, buckets = [BUCKET]): Promise<SnapshotId> {
  const outcome = await tryTake(scenario, through, buckets)
  if (outcome.type !== 'taken') throw new Error(JSON.stringify(outcome))
  return outcome.id
}

export function page({ cluster }: Scenario, through: Host, snapshot: SnapshotId, options: Partial<ListOptions> = {}) {
  const listing = { bucket: BUCKET, prefix: '', limit: 100, cursor: null, timeoutMs: 4000, snapshot, ...options }
  return cluster.time.runToCompletion(nodeOf(through).coordinator.list(listing))
}

/** Reads all pages, each through another running node, and returns the values by key. */
export async function contents(scenario: Scenario, snapshot: SnapshotId, options: Partial<ListOptions> = {}) {
  const values: Record<string, string> = {}
  const hosts = scenario.cluster.serving
  let cursor: string | null = null
  for (let pages = 0; pages === 0 || cursor !== null; pages++) {
    const outcome = await page(scenario, hosts[pages % hosts.length]!, snapshot, { ...options, cursor })
    if (outcome.type !== 'page') throw new Error(JSON.stringify(outcome))
    for (const [at, key] of outcome.keys.entries()) {
      expect(values).not.toHaveProperty([key])
      values[key] = Buffer.from(outcome.found![at]!.versions[0]!.content!.bytes).toString()
    }
    cursor = outcome.cursor
  }
  return values
}

export function holderOf(host: Host) {
  return host.node!.components!.snapshots.holder
}

export function countedHolders({ cluster }: Scenario, id: SnapshotId): Host[] {
  return holdersOf(cluster.serving[0]!.node!.components!.clusterView(), id)!.map((name) => cluster.host(name))
}

/** The sum of a figure over all running nodes. */
export function total({ cluster }: Scenario, figure: 'open' | 'holding' | 'bytes' | 'holds'): number {
  return cluster.serving.reduce((sum, host) => sum + holderOf(host).stats[figure], 0)
}

/** A request to hold the bucket, as a coordinator would send it now. */
export function holdRequest(host: Host, nonce = 'nonce') {
  const { membersDigest, settingsOf } = host.node!.components!.clusterView()
  const buckets = [{ bucket: BUCKET, settingsVersion: settingsOf(BUCKET).version }]
  return { type: 'snapshot-hold', nonce, membersDigest, buckets } as const
}

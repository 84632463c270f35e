// Buckets of every mode with a replica that has missed changes, for the tests that compare listings with reads.

import * as fc from 'fast-check'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, nodeOf, Scenario } from '../scenario.ts'

export const KEYS = Array.from({ length: 8 }, (_, i) => `k${i}`)
export const STRICT = { bucket: BUCKET, sloppy: false, timeoutMs: 8000 }
export const PADDING = '<<a value that is long enough for a file>>'.repeat(2)
export const PARTITIONS = 8

let writes = 0

export function change(through: Host, key: string, ttlMs?: number): Promise<{ type: string }> {
  const node = nodeOf(through)
  const { conflict } = node.getBucket(BUCKET).settings
  const options = { ...STRICT, key, ...(ttlMs && { ttlMs }) }
  writes++
  if (conflict === 'counter') return node.coordinator.increment({ ...options, by: 1n })
  if (conflict === 'set') return node.coordinator.update({ ...options, add: [`e${writes % 3}`], remove: ['e0'] })
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(PADDING + writes) }
  return node.coordinator.put({ ...options, content })
}

export async function begin(bucket: Partial<BucketSettings>, nodes = 3, seed = 'lines'): Promise<Scenario> {
  const s = await Scenario.begin({ nodes, seed, bucket, partitions: PARTITIONS })
  for (const key of KEYS) await s.cluster.time.runToCompletion(change(s.r0, key))
  await s.cluster.time.runFor(bucket.values === 'disk' ? 3000 : 100)
  return s
}

export async function restartUnrepaired(s: Scenario, host: Host = s.r1): Promise<void> {
  s.cluster.start(host)
  await s.until(() => {
    for (const { node } of s.cluster.hosts) node?.components?.repairSwitches.set({ handoff: false, antiEntropy: false })
    return host.serving
  })
  await s.reunite()
}

/** Each brings back `r1`, which has missed the latest changes, or leaves it away. */
export const RETURNS: Record<string, (s: Scenario) => Promise<void>> = {
  dead: async () => {},
  stale: restartUnrepaired,
  rebuilding: (s) => {
    s.r1.disk.wipe()
    return s.restart(s.r1)
  },
}

export const scene = fc.record({
  seed: fc.nat().map(String),
  nodes: fc.constantFrom(3, 4),
  changes: fc.array(fc.tuple(fc.constantFrom(...KEYS, 'new'), fc.constantFrom('write', 'write', 'delete', 'expire')), {
    minLength: 3,
  }),
  limit: fc.constantFrom(1, 3, 100),
  busyKey: fc.constantFrom(...KEYS),
})

/** A cluster in which `r1` is dead, and has missed the changes. */
export async function withMissedChanges(
  bucket: Partial<BucketSettings>,
  { seed, nodes, changes }: { seed: string; nodes: number; changes: readonly (readonly [string, string])[] },
): Promise<Scenario> {
  const s = await begin(bucket, nodes, seed)
  const { time } = s.cluster
  await s.kill(s.r1)
  for (const [key, how] of changes) {
    if (how === 'delete') await time.runToCompletion(nodeOf(s.r0).coordinator.delete({ ...STRICT, key }))
    else await time.runToCompletion(change(s.r2, key, how === 'expire' ? 1500 : undefined))
  }
  await time.runFor(1500)
  return s
}

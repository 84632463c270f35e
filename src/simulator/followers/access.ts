// Chooses the node through which a follower sends its requests. It stays with one node for a while, and moves on when that
// one does not serve.

import type { Found, GetOutcome, NotFound } from '../../dynamo/coordinator/operations.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import { ask } from '../clients/ask.ts'
import type { PlannedBucket } from '../plans/seed-plan.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import type { Host } from '../simulated-cluster.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { World } from '../world.ts'

export const TIMEOUT_MS = 800

export class Access {
  readonly random: SeededRandom
  readonly #world: World
  #host: Host | undefined

  constructor(world: World, name: string) {
    this.#world = world
    this.random = world.cluster.random.fork(`follower ${name}`)
  }

  /** Undefined if no node serves. */
  host(): Host | undefined {
    const { serving } = this.#world.cluster
    if (!this.#host || !serving.includes(this.#host) || this.random.chance(0.3))
      this.#host = this.random.shuffle(serving)[0]
    return this.#host
  }

  pause(factor = 1): Promise<void> {
    const { cluster, plan } = this.#world
    return wait(cluster.time, this.random.exponential(factor * (plan.followers?.meanPauseMs ?? 0)))
  }

  /** Null unless the read succeeds and is strict or linearizable. */
  async readStrictly(bucket: PlannedBucket, key: string): Promise<Found | NotFound | null> {
    const r = bucket.settings.w === 'quorum' ? 'quorum' : 'all'
    const outcome: GetOutcome | null = await ask(this.#world, this.host(), 2 * TIMEOUT_MS, ({ operations }) =>
      operations.get({ bucket: bucket.name, key, r, sloppy: false, timeoutMs: TIMEOUT_MS }),
    )
    if (outcome?.type !== 'found' && outcome?.type !== 'not-found') return null
    return isStrict(outcome) ? outcome : null
  }

  /** The planned keys and those that any running node has a record of. */
  keysOf({ name, keys }: PlannedBucket): string[] {
    const all = new Set(keys)
    for (const { node } of this.#world.cluster.hosts) {
      const memtable = node?.components?.storage.memtable
      for (const partition of memtable?.partitions() ?? [])
        for (const { bucket, key } of memtable?.scan(partition, null) ?? []) if (bucket === name) all.add(key)
    }
    return [...all].sort()
  }
}

export function isStrict({ receipt }: Found | NotFound): boolean {
  return receipt.guarantee === 'strict' || receipt.guarantee === 'linearizable'
}

/** Whether the bucket's own R and W overlap, both now and in a cluster that has grown to its N. */
export function hasOverlap({ settings: { n, r, w } }: PlannedBucket, nodes: number): boolean {
  return [Math.min(n, nodes), n].every((size) => effectiveQuorum(r, size) + effectiveQuorum(w, size) > size)
}

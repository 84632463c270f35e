// Makes a change feed report expiries. A feed finds changes by their dots, and an expiry has none. So tombstone GC
// purges no expired version in a bucket with a feed, but offers its key here on every pass. The sweeper only reads the
// key: a strict read replaces the versions that it finds expired (`coordinator/write/expiry-recorder.ts`), and the feed
// reports that like any write. A DELETE would not do, because it would beat a concurrent write and drop a set's
// removals. The read also needs its replicas to agree on the time, so no single clock decides.
//
// The key's first reachable primary replica reads it. The next ones take over in turn, because the first may lack the
// version, have a wrong clock or be unable to write. Atomic buckets have their own sweeper (`atomic/sweeper.ts`).

import { policyOf } from '../../core/causality/merge-policy.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { GetOptions, GetOutcome } from '../../dynamo/coordinator/operations.ts'
import type { Replicas } from '../../dynamo/coordinator/replicas/replicas.ts'
import { SweepQueue, type SweepQueueDeps, type SweepThrottle } from '../../dynamo/coordinator/sweep-queue.ts'
import { feedQuorumsOf } from './feed-quorums.ts'

export interface ExpirySweeperDeps extends SweepQueueDeps {
  readonly clusterView: () => ClusterView
  readonly replicas: Pick<Replicas, 'reachable' | 'slow' | 'unwritable'>
  /** Reads a key of a bucket that is named by its stored name. */
  readonly get: (options: GetOptions) => Promise<GetOutcome>
  /** Whether this node's record of the key still has an expired version. */
  readonly holdsExpired: (name: KeyName) => boolean
  readonly newThrottle: () => SweepThrottle
  /** The interval of tombstone GC. */
  readonly purgeIntervalMs: number
}

/** However many keys expire at once, a node works on at most the product of these. */
const LIMITS = { workersMax: 8, keysMax: 32 }
const BUDGET_MS = 2000
/** How many passes of tombstone GC a primary replica leaves to the one before it. */
const TAKEOVER_PASSES = 1.5

export class ExpirySweeper {
  readonly #deps: ExpirySweeperDeps
  readonly #queue: SweepQueue

  constructor(deps: ExpirySweeperDeps) {
    this.#deps = deps
    this.#queue = new SweepQueue(deps, { ...LIMITS, newThrottle: deps.newThrottle }, async (names) => {
      await Promise.all(names.map((name) => this.#record(name)))
    })
  }

  /** Offers a key with a version that expired `agoMs` ago. */
  offer(name: KeyName, agoMs: number): void {
    const { clusterView, purgeIntervalMs } = this.#deps
    const view = clusterView()
    const reachable = this.#reachablePrimaries(view, name)
    const position = reachable.indexOf(view.self)
    if (position < 0 || reachable.length < feedQuorumsOf(view, name.bucket).read) return
    // If this node has a backlog, the others probably have one too, and taking over would only repeat their work.
    const takesOver = agoMs > position * TAKEOVER_PASSES * purgeIntervalMs && !this.#queue.isBehind
    if (position === 0 || takesOver) this.#queue.add(name)
  }

  async #record(name: KeyName): Promise<void> {
    const { clusterView, replicas, holdsExpired, get } = this.#deps
    if (!holdsExpired(name)) return
    const view = clusterView()
    const { bucket, key } = name
    const read = (r: number): Promise<GetOutcome> => get({ bucket, key, r, sloppy: false, timeoutMs: BUDGET_MS })
    const quorum = feedQuorumsOf(view, bucket).read
    // A touch that only one replica has would lose to the tombstone, so every healthy replica is asked for one.
    const mayBeTouched = policyOf(view.settingsOf(bucket).settings).ordersByTimestamp
    const healthy = this.#reachablePrimaries(view, name).filter(
      (member) => !replicas.slow.has(member) && !replicas.unwritable.has(member),
    )
    if (mayBeTouched && healthy.length > quorum && (await read(healthy.length)).type !== 'quorum-not-met') return
    await read(quorum)
  }

  #reachablePrimaries({ ring }: ClusterView, { partition }: KeyName): readonly string[] {
    return ring.quorumsOf(partition).readers.filter((member) => this.#deps.replicas.reachable(member))
  }
}

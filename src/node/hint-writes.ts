// Connects the coordinator and hinted handoff, which do not import each other. It stores a write that a primary replica
// missed as a hint, and later sends the hint as a write.
//
// Invariant: a hint that may hold an acknowledged write is never discarded before a primary has it.

import type { BucketRegistry } from '../cluster/bucket-registry.ts'
import type { OutgoingWrite } from '../coordinator/replica-answers.ts'
import type { Replicas } from '../coordinator/replicas.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { replicationOf } from '../core/ring/partition.ts'
import { QuorateError } from '../errors.ts'
import type { Clock } from '../ports/clock.ts'
import { deliverToPrimaries } from '../repair/partition-handoff.ts'
import type { Replica } from '../replica/replica.ts'
import type { Hint } from '../storage/hint-store.ts'
import type { Storage } from '../storage/storage.ts'

export interface HintWriteDeps {
  readonly clusterView: () => ClusterView
  readonly clock: Clock
  readonly storage: Storage
  readonly buckets: BucketRegistry
  readonly replica: Replica
  readonly replicas: Replicas
}

/** Stores a hint for `target`, unless the hint store is full. */
export function keepHint(
  { clusterView, storage, replica }: HintWriteDeps,
  { name, keyState }: OutgoingWrite,
  target: string,
): void {
  const { conflict } = clusterView().settingsOf(name.bucket).settings
  try {
    storage.hints.add(target, name, conflict, keyState, replica.hintBytesMax)
  } catch (error) {
    // A storage failure stops the node through its own listener, and no caller waits for this hint.
    if (!(error instanceof QuorateError)) throw error
  }
}

/** Resolves to true if the hint can be removed. */
export function sendHint(deps: HintWriteDeps, hint: Hint, budgetMs: number): Promise<boolean> {
  const { clusterView, clock, buckets, replicas } = deps
  const { partition, bucket, key, keyState, mergedAway } = hint
  const configured = buckets.configured.get(bucket)
  // A bucket's N can be set only while it has no keys. A hint under another N holds nothing acknowledged, and no
  // primary accepts it.
  if (configured && configured.settings.n !== replicationOf(partition)) return Promise.resolve(true)
  const durable = clusterView().settingsOf(bucket).settings.durability === 'durable'
  const write = { name: { partition, bucket, key }, keyState, intent: 'handoff', durable, mergedAway } as const
  return deliverToPrimaries(deps, hint, (primary) => {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    replicas.write(primary, write, null, clock.monotonic() + budgetMs, ({ type }) => resolve(type === 'written'))
    return promise
  })
}

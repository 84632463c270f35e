// Where the coordinator's writes and repair's hints meet, two rooms that do not know each other: a write that a home has missed becomes a hint,
// and a hint becomes a write again. Knows nothing of when. Invariant: no hint is called done that may hold what was acknowledged and is not at home.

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

/** As far as there is room. */
export function keepHint(
  { clusterView, storage, replica }: HintWriteDeps,
  { name, keyState }: OutgoingWrite,
  target: string,
): void {
  const { conflict } = clusterView().settingsOf(name.bucket).settings
  try {
    storage.hints.add(target, name, conflict, keyState, replica.hintBytesMax)
  } catch (error) {
    // A disk that failed stops the node by itself; nobody waits for this.
    if (!(error instanceof QuorateError)) throw error
  }
}

/** True: it need not be kept any more. */
export function sendHint(deps: HintWriteDeps, hint: Hint, budgetMs: number): Promise<boolean> {
  const { clusterView, clock, buckets, replicas } = deps
  const { partition, bucket, key, keyState, mergedAway } = hint
  const configured = buckets.configured.get(bucket)
  // Settled while nobody held a key of it: nothing acknowledged is in a hint by another n, and no home will ever take it.
  if (configured && configured.settings.n !== replicationOf(partition)) return Promise.resolve(true)
  const durable = clusterView().settingsOf(bucket).settings.durability === 'durable'
  const write = { name: { partition, bucket, key }, keyState, intent: 'handoff', durable, mergedAway } as const
  return deliverToPrimaries(deps, hint, (primary) => {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    replicas.write(primary, write, null, clock.monotonic() + budgetMs, ({ type }) => resolve(type === 'written'))
    return promise
  })
}

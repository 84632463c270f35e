// This node's part in retiring old actors: it acknowledges each actor epoch once it has done the work that the epoch
// requires, and removes retired actors from its partition clocks. `core/membership/actor-epochs.ts` explains the
// protocol.
//
// Invariant: a clock marks actors as retired only if this same storage synced with all other primary replicas after
// those actors' last write. A disk restored from an older copy learns of retirements through anti-entropy, together
// with the data.

import type { Actor } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { type ActorEpoch, NONE_RETIRED } from '../../core/causality/actor.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { retiredBy } from '../../core/membership/actor-epochs.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { SyncServiceDeps } from './sync-service.ts'

export interface ActorRetirementDeps extends SyncServiceDeps {
  /**
   * Reports the partitions that have lost data. Such a partition may still recover old writes, so its clock must not
   * retire their actors.
   */
  readonly losses: { isLost(partition: PartitionId): boolean }
  readonly antiEntropy: Pick<AntiEntropy, 'hasSyncedWithAll'>
  /**
   * Which members have acknowledged the current epoch. `by-self` means that this node has, whether or not others have.
   */
  readonly acknowledged: () => 'by-nobody' | 'by-others' | 'by-self'
  /** Persists this node's acknowledgement of the current epoch, and then announces it to all members. */
  readonly acknowledge: (syncDigest: string) => Promise<void>
  /** Whether this node is still coordinating a write under `last` or an earlier actor. */
  readonly isWriting: (last: Actor) => boolean
  /**
   * How many extra actors a clock may hold, beyond one per member for each of `EPOCHS_KEPT` epochs, before a new epoch
   * is requested.
   */
  readonly endedActorsMax: number
  /** Returns the latest actor whose retirement would shrink the stored value of a counter. */
  readonly wantedRetired: () => Actor
  /** The minimum time before this node requests the next epoch. The number of epochs is finite. */
  readonly epochMsMin: number
}

/**
 * Catalog key for the last actor epoch in which this storage synced with all other members, as decimal text. "Era"
 * means epoch.
 */
const SYNCED = 'exchanged-in-era'

/**
 * The number of recent epochs whose actors are not retired yet. A clock with one actor per member in each of them
 * cannot shrink.
 */
const EPOCHS_KEPT = 4

export class ActorRetirement {
  readonly #deps: ActorRetirementDeps
  #epoch: ActorEpoch = 0
  /** The monotonic time at which this process learned of the current epoch. */
  #epochSince = 0

  constructor(deps: ActorRetirementDeps) {
    this.#deps = deps
  }

  /**
   * Retires old actors, and acknowledges the current epoch if its work is done. Returns `needs-sync` if the only work
   * left is an anti-entropy round with every other member.
   */
  async pass(): Promise<'needs-sync' | 'done'> {
    const { clusterView, storage, acknowledged, acknowledge, isWriting, antiEntropy } = this.#deps
    const view = clusterView()
    if (!view) return 'done'
    this.#noteEpoch(view.epochBounds.epoch)
    this.#retire(view)
    const ack = acknowledged()
    if (ack === 'by-self') return 'done'
    if (ack === 'by-nobody' && !this.#isNextWanted(view)) return 'done'
    const { epochBounds, syncDigest } = view
    if (isWriting(epochBounds.ended) || storage.hints.holdsUpTo(epochBounds.written)) return 'done'
    if (!antiEntropy.hasSyncedWithAll(syncDigest)) return 'needs-sync'
    // This entry precedes the acknowledgement in the WAL, so it is durable before any peer receives the
    // acknowledgement.
    storage.setCatalog(SYNCED, Buffer.from(String(epochBounds.epoch)))
    await acknowledge(syncDigest)
    return 'done'
  }

  #noteEpoch(epoch: ActorEpoch): void {
    if (epoch === this.#epoch) return
    this.#epoch = epoch
    this.#epochSince = this.#deps.clock.monotonic()
  }

  #retire({ epochBounds, ring, self }: ClusterView): void {
    const { storage, replica } = this.#deps
    const closed = retiredBy(this.#syncedEpoch)
    const last = closed < epochBounds.retired ? closed : epochBounds.retired
    if (last === NONE_RETIRED) return
    for (const partition of storage.partitions()) {
      if (storage.clockOf(partition).retired >= last || this.#deps.losses.isLost(partition)) continue
      const isCompleteReplica = ring.isPrimary(partition, self) && !replica.isBootstrapping(partition)
      if (isCompleteReplica) replica.sync.joinClock(partition, DotSet.retiredUpTo(last))
    }
  }

  get #syncedEpoch(): ActorEpoch {
    return Number(this.#deps.storage.catalogText(SYNCED) ?? 0)
  }

  #isNextWanted({ ring, epochBounds }: ClusterView): boolean {
    const { storage, endedActorsMax, epochMsMin, clock } = this.#deps
    if (clock.monotonic() - this.#epochSince < epochMsMin) return false
    if (this.#deps.wantedRetired() > epochBounds.retired) return true
    const actorsMax = EPOCHS_KEPT * ring.members.length + endedActorsMax
    return storage.partitions().some((partition) => storage.clockOf(partition).actorCount > actorsMax)
  }
}

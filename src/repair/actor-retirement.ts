// What this node does for lives to be forgotten: it says when it has done what an era asks of it, and takes closed lives out of its clocks.
// What eras are, and why this is enough, is told in `core/membership/actor-epochs.ts`. Invariant: a clock takes lives for closed only where this very
// storage had exchanged with all homes since nothing new came of them; an older disk that was put back gets that by exchange, as it gets the rest.

import type { Actor } from '../core/causality/dot.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import type { ActorEpoch } from '../core/causality/actor.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { retiredBy } from '../core/membership/actor-epochs.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { SyncServiceDeps } from './sync-service.ts'

export interface ActorRetirementDeps extends SyncServiceDeps {
  readonly antiEntropy: Pick<AntiEntropy, 'hasSyncedWithAll'>
  /** The last word on this era: nobody's, others' alone, or this node's too. */
  readonly acknowledged: () => 'by-nobody' | 'by-others' | 'by-self'
  /** Tells all members that this one has done what the era asks; durable first. */
  readonly acknowledge: (syncDigest: string) => Promise<void>
  /** A write under some life up to this one has not ended here. */
  readonly isWriting: (last: Actor) => boolean
  /** A clock may have so many lives beside those of `EPOCHS_KEPT` eras, one of each member. */
  readonly endedActorsMax: number
  /** Nobody wants the next era sooner, for there is an end of them: milliseconds. */
  readonly epochMsMin: number
}

/** The last era in which this storage had exchanged with all others, as decimal text. */
const SYNCED = 'exchanged-in-era'

/** Lives of these are not closed yet: a clock that has no more than one of each member in each would not become smaller. */
const EPOCHS_KEPT = 4

export class ActorRetirement {
  readonly #deps: ActorRetirementDeps
  #epoch: ActorEpoch = 0
  /** When this run first knew of it; monotonic. */
  #epochSince = 0

  constructor(deps: ActorRetirementDeps) {
    this.#deps = deps
  }

  /** `to-exchange`: rounds with all others are what is missing. */
  async pass(): Promise<'needs-sync' | 'done'> {
    const { clusterView, storage, acknowledged, acknowledge, isWriting, antiEntropy } = this.#deps
    const now = clusterView()
    if (!now) return 'done'
    this.#noteEpoch(now.epochBounds.epoch)
    this.#retire(now)
    const ack = acknowledged()
    if (ack === 'by-self' || (ack === 'by-nobody' && !this.#isNextWanted(now))) return 'done'
    const { epochBounds, syncDigest } = now
    if (isWriting(epochBounds.ended) || storage.hints.holdsUpTo(epochBounds.written)) return 'done'
    if (!antiEntropy.hasSyncedWithAll(syncDigest)) return 'needs-sync'
    // In the log before the word, and so durable before anybody hears it.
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
    const closed = retiredBy(this.#syncedIn)
    const last = closed < epochBounds.retired ? closed : epochBounds.retired
    for (const partition of storage.partitions()) {
      if (
        storage.clockOf(partition).retired >= last ||
        !ring.isPrimary(partition, self) ||
        replica.isBootstrapping(partition)
      )
        continue
      replica.joinClock(partition, DotSet.retiredUpTo(last))
    }
  }

  get #syncedIn(): ActorEpoch {
    return Number(Buffer.from(this.#deps.storage.catalog(SYNCED) ?? '0').toString())
  }

  #isNextWanted({ ring }: ClusterView): boolean {
    const { storage, endedActorsMax, epochMsMin, clock } = this.#deps
    if (clock.monotonic() - this.#epochSince < epochMsMin) return false
    const most = EPOCHS_KEPT * ring.members.length + endedActorsMax
    return storage.partitions().some((partition) => storage.clockOf(partition).actorCount > most)
  }
}

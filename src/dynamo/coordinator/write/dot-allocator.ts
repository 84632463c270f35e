// Allocates the dots that identify writes, with one counter per (partition, n). An actor lasts until its actor epoch
// ends or the process exits.
//
// Invariant: no dot is allocated twice, even if its write failed.

import { type Dot, type Actor, ACTOR_BYTES } from '../../../core/causality/dot.ts'
import { type ActorEpoch, actorOf } from '../../../core/causality/actor.ts'
import type { PartitionId } from '../../../core/ring/partition.ts'
import { PartitionMap } from '../../../core/ring/partition-map.ts'
import type { Random } from '../../../support/ports/random.ts'

interface Series {
  readonly actor: Actor
  counter: number
  /** The counter of the most recently abandoned dot. */
  abandoned: number
  gaps: number
}

/**
 * The number of gaps (runs of abandoned dots) after which a partition switches to a new actor. Gaps stay in every clock
 * and context that includes the actor's later dots. The limit is low because a new actor costs a clock only as much as
 * two or three gaps.
 */
const GAPS_MAX = 8

export class DotAllocator {
  readonly #random: Random
  readonly #epochNow: () => ActorEpoch
  readonly #onNewActor: (actor: Actor) => void
  #epoch: ActorEpoch = 0
  #actor: Actor = ''
  readonly #series = new PartitionMap<Series>()

  constructor(random: Random, epochNow: () => ActorEpoch, onNewActor: (actor: Actor) => void = () => {}) {
    this.#random = random
    this.#epochNow = epochNow
    this.#onNewActor = onNewActor
  }

  next(partition: PartitionId): Dot {
    const series = this.#seriesOf(partition)
    series.counter++
    return { actor: series.actor, counter: series.counter }
  }

  /** The dot that `next` will return if it is called before anything is awaited. */
  peek(partition: PartitionId): Dot {
    const { actor, counter } = this.#seriesOf(partition)
    return { actor, counter: counter + 1 }
  }

  /** Switches the partition to a new actor. */
  renew(partition: PartitionId): void {
    this.#series.set(partition, newSeries(this.#newActor()))
  }

  #seriesOf(partition: PartitionId): Series {
    if (this.#epochNow() !== this.#epoch) {
      this.#epoch = this.#epochNow()
      this.#actor = this.#newActor()
      this.#series.clear()
    }
    return this.#series.get(partition) ?? this.#series.set(partition, newSeries(this.#actor))
  }

  /**
   * Records that no replica accepted the dot's write. The dot is not reused: a duplicate of the frame may still be
   * accepted.
   */
  abandon(partition: PartitionId, dot: Dot): void {
    const series = this.#series.get(partition)
    if (series?.actor !== dot.actor) return
    if (dot.counter !== series.abandoned + 1) series.gaps++
    series.abandoned = dot.counter
    if (series.gaps >= GAPS_MAX) this.renew(partition)
  }

  #newActor(): Actor {
    const actor = actorOf(this.#epoch, this.#random.bytes(ACTOR_BYTES))
    this.#onNewActor(actor)
    return actor
  }
}

function newSeries(actor: Actor): Series {
  return { actor, counter: 0, abandoned: 0, gaps: 0 }
}

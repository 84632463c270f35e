// Where dots come from: lives that end with their era, and with the process at the latest; one counter for each (partition, n). Knows
// nothing of what they name. Invariant: no dot is handed out twice, whatever became of its write.

import { type Dot, type Actor, ACTOR_BYTES } from '../core/causality/dot.ts'
import { type ActorEpoch, actorOf } from '../core/causality/actor.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { Random } from '../ports/random.ts'

interface Series {
  readonly actor: Actor
  counter: number
  /** The last one that was burnt. */
  abandoned: number
  gaps: number
}

/**
 * Whoever has seen one dot of a life in a partition carries all the gaps before it, for good: after so many a new life begins there,
 * and what is written under it carries none of them. Few, since a life costs a clock no more than two or three gaps do.
 */
const GAPS_MAX = 8

export class DotAllocator {
  readonly #random: Random
  /** The current one. */
  readonly #epochNow: () => ActorEpoch
  #epoch: ActorEpoch = 0
  #actor: Actor = ''
  readonly #series = new Map<PartitionId, Series>()

  constructor(random: Random, epochNow: () => ActorEpoch) {
    this.#random = random
    this.#epochNow = epochNow
  }

  next(partition: PartitionId): Dot {
    if (this.#epochNow() !== this.#epoch) {
      this.#epoch = this.#epochNow()
      this.#actor = this.#newActor()
      this.#series.clear()
    }
    let series = this.#series.get(partition)
    if (series === undefined) this.#series.set(partition, (series = begun(this.#actor)))
    series.counter++
    return { actor: series.actor, counter: series.counter }
  }

  /** Nobody took the write that it names. It stays a gap: its frame may yet arrive a second time, and be taken then. */
  abandon(partition: PartitionId, dot: Dot): void {
    const series = this.#series.get(partition)
    if (series?.actor !== dot.actor) return
    if (dot.counter !== series.abandoned + 1) series.gaps++
    series.abandoned = dot.counter
    if (series.gaps >= GAPS_MAX) this.#series.set(partition, begun(this.#newActor()))
  }

  #newActor(): Actor {
    return actorOf(this.#epoch, this.#random.bytes(ACTOR_BYTES))
  }
}

function begun(actor: Actor): Series {
  return { actor, counter: 0, abandoned: 0, gaps: 0 }
}

// What a replica remembers of the records that it has evicted from one bucket: one eviction mark per partition.
//
// Simply dropping a record is unsafe. Another replica may still hold an older version of the key, or a hint may deliver
// one, and nothing would show that it is outdated. A mark stands in for all the evicted records at once.
//
// Invariant: for every write of the bucket that the partition clock covers, the replica either holds a version of its
// key with an equal or greater timestamp, or lacks the key and has a mark with such a timestamp. In the second case the
// mark's dots include that of the last version of the key that the replica received.
//
// On disk a bucket has a single timestamp, which bounds those of all its marks and is logged before the removals that
// it covers. After a restart it is the timestamp of every mark, and any dot may have been evicted.

import type { Actor, Dot } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import { hybridFromMs, type HybridTime } from '../../../core/causality/hybrid-clock.ts'
import { Span } from '../../../core/causality/span.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { PartitionId } from '../../../core/ring/partition.ts'
import { invariant } from '../../../errors.ts'
import type { Storage } from '../../storage/storage.ts'

/** An eviction mark as it is sent to another replica. */
export interface EvictionMark {
  /** The greatest timestamp of an evicted version. */
  readonly timestamp: HybridTime
  /** A part of the partition clock that includes the dots of all evicted versions. */
  readonly dots: DotSet
}

interface Mark {
  timestamp: HybridTime
  /** The highest evicted counter of each actor. */
  readonly tops: Map<Actor, number>
}

/** The prefix of the catalog key for a bucket's stored timestamp. The bucket's name follows it. */
const CATALOG_PREFIX = 'evicted/'
/** The stored timestamp runs this far ahead of the marks, so that it needs at most one WAL entry per step. */
const STEP = hybridFromMs(250)

export class EvictionMarks {
  readonly #storage: Storage
  readonly #catalogName: string
  readonly #marks = new Map<PartitionId, Mark>()
  #stored: HybridTime

  constructor(storage: Storage, bucket: string) {
    this.#storage = storage
    this.#catalogName = CATALOG_PREFIX + bucket
    this.#stored = Number(storage.catalogText(this.#catalogName)) || 0
    if (this.#stored === 0) return
    for (const partition of storage.partitions())
      this.adopt(partition, { timestamp: this.#stored, dots: storage.clockOf(partition) })
  }

  /** Returns the timestamp of the partition's mark, or 0 if nothing has been evicted from it. */
  timestampOf(partition: PartitionId): HybridTime {
    return this.#marks.get(partition)?.timestamp ?? 0
  }

  /** Returns the partition's mark, or null if nothing has been evicted from it. */
  of(partition: PartitionId): EvictionMark | null {
    const mark = this.#marks.get(partition)
    if (mark === undefined) return null
    const clock = this.#storage.clockOf(partition)
    const dots: Dot[] = []
    for (const [actor, counter] of mark.tops) {
      if (actor <= clock.retired) mark.tops.delete(actor)
      else dots.push({ actor, counter })
    }
    return { timestamp: mark.timestamp, dots: clock.clip(Span.of(dots)) }
  }

  /** Raises the partition's mark to cover a version. Call it before the version is dropped. */
  cover(partition: PartitionId, { timestamp, dot }: Version): void {
    raiseTop(this.#raise(partition, timestamp), dot.actor, dot.counter)
  }

  /** Takes over another replica's mark. Call before its dots enter the partition clock. */
  adopt(partition: PartitionId, { timestamp, dots }: EvictionMark): void {
    const mark = this.#raise(partition, timestamp)
    const { actors, tops } = dots.tops()
    for (const [at, actor] of actors.entries()) raiseTop(mark, actor, tops[at] as number)
  }

  /** Removes the stored timestamp. Call it when the bucket has been deleted. */
  discard(): void {
    if (this.#stored > 0) this.#storage.setCatalog(this.#catalogName, null)
  }

  #raise(partition: PartitionId, timestamp: HybridTime): Mark {
    if (timestamp > this.#stored) {
      this.#storage.setCatalog(this.#catalogName, Buffer.from(String(timestamp + STEP)))
      this.#stored = timestamp + STEP
    }
    let mark = this.#marks.get(partition)
    if (mark === undefined) {
      mark = { timestamp, tops: new Map() }
      this.#marks.set(partition, mark)
    }
    mark.timestamp = Math.max(mark.timestamp, timestamp)
    invariant(mark.timestamp <= this.#stored, 'the logged timestamp bounds every eviction mark of its bucket')
    return mark
  }
}

function raiseTop({ tops }: Mark, actor: Actor, counter: number): void {
  if (counter > (tops.get(actor) ?? 0)) tops.set(actor, counter)
}

/**
 * Whether a replica with this clock has received every write that the mark stands for. A complete replica has all
 * writes of retired actors, even if its clock has not retired them yet.
 */
export function hasReceived(clock: DotSet, isComplete: boolean, { dots }: EvictionMark): boolean {
  return (isComplete ? dots.open() : dots).isSubsetOf(clock)
}

// Copies of the partition clocks at each gap that recovery finds in the WAL.
//
// A stored record leaves most of its causal context to the partition clock. A record from before a gap may have been
// overwritten inside the gap, and later clock entries can include the dot of that lost write. Read with the current
// clock, the old record would appear to supersede the write that replaced it. It is therefore read with the clock as it
// was at the gap.
// Invariant: the context derived for a record may understate its causal history, but never overstates it.

import { DotSet } from '../../core/causality/dot-set.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { Lsn } from './format/entries.ts'

interface Loss {
  /** The last missing LSN. */
  readonly last: Lsn
  readonly clocks: ReadonlyMap<PartitionId, DotSet>
}

/**
 * The most gaps that are tracked. With more, a record from before the last gap gets no context from the clock at all.
 */
const LOSSES_MAX = 16

const NOTHING: DotSet = DotSet.empty()

export class ClocksAtLoss {
  #losses: Loss[] = []

  get hasGaps(): boolean {
    return this.#losses.length > 0
  }

  /** Records a gap that ends at `last`. `clocks` returns the copies; a partition without one gets an empty clock. */
  note(last: Lsn, clocks: () => ReadonlyMap<PartitionId, DotSet>): void {
    const isOneTooMany = this.#losses.length === LOSSES_MAX
    if (isOneTooMany) this.#losses.pop()
    this.#losses.push({ last, clocks: isOneTooMany ? new Map() : clocks() })
  }

  /**
   * The clock that supplies the causal context of a record last written at `lsn`: the copy at the first later gap,
   * or `now` if there is none.
   */
  clockFor(partition: PartitionId, lsn: Lsn, now: DotSet): DotSet {
    const loss = this.#losses.find(({ last }) => lsn < last)
    return loss ? (loss.clocks.get(partition) ?? NOTHING) : now
  }

  /** Drops the copies once the corruption has been resolved. */
  clear(): void {
    this.#losses = []
  }
}

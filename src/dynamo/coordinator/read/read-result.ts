// What a round of a read and its write-back have found. `read-decisions.ts` decides from these.

import type { Dot } from '../../../core/causality/dot.ts'
import type { HybridTime } from '../../../core/causality/hybrid-clock.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import type { ReadTally, ReadVerdict } from '../../../core/quorum/read-tally.ts'
import type { RefusalReason } from '../../../support/protocol/messages.ts'
import type { Answered } from '../replicas/replica-answers.ts'

/** The answer of a primary replica that is not bootstrapping. */
export interface PrimaryAnswer {
  readonly member: string
  readonly answer: Answered
}

export interface ReadRoundResult {
  readonly verdict: Exclude<ReadVerdict, { state: 'pending' }>
  readonly keyState: KeyState
  /** The greatest eviction mark among the primaries that lack the key, or 0. */
  readonly evictedUpTo: HybridTime
  /** Whether the replies together cover `mustInclude`. */
  readonly contextReached: boolean
  /** The primaries whose answers were merged. */
  readonly primaries: readonly PrimaryAnswer[]
  /** Whether some of these primaries are resyncing, and the rest are too few to overlap every strict write. */
  readonly mayMissWrites: boolean
  /** Whether the round relies on a primary that is catching up, because another has not answered. */
  readonly mayBeBehind?: boolean
  /** The earliest hybrid time among these primaries. All of them have reached it. */
  readonly knownTime: HybridTime
  /**
   * The latest hybrid time among these primaries. It is ahead of this node's clock only if it was too far ahead to be
   * adopted.
   */
  readonly latestTime: HybridTime
  readonly tally: ReadTally<RefusalReason>
}

export interface WrittenBack {
  /** The number of primaries that hold the merged key state. */
  readonly holding: number
  /** Dots in the merged key state that a primary had already superseded. */
  readonly refused: readonly Dot[]
  /** A primary had no space for the key state. */
  readonly isAnyFull?: boolean
}

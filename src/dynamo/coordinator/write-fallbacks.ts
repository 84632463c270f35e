// Chooses the fallbacks of one write round: which of them holds the hint for which slow or absent primary.
//
// Only a full round asks fallbacks, so this belongs to write paths 3 and 4 (`key-coordinator.ts`).
//
// Invariant: each fallback is asked at most once, in the order of `Ring.fallbacks`.

import { neediestOf, type WriteTally } from '../../core/quorum/write-tally.ts'

export interface FallbackRound {
  readonly tally: () => WriteTally
  /** Whether the client still waits for the verdict. */
  readonly isUndecided: () => boolean
  /** Returns true, after telling the tally, if nothing can be sent to the fallback. */
  readonly skips: (fallback: string) => boolean
  readonly ask: (fallback: string, primary: string) => void
}

export class WriteFallbacks {
  readonly #round: FallbackRound
  /** The next position in the list of fallbacks. */
  #position = 0
  /** For each primary, the fallback that holds its hint or was last asked to. */
  readonly #byPrimary = new Map<string, string>()
  /** While primaries move: the slow or absent ones that have been given no fallback yet. */
  readonly #uncovered = new Set<string>()

  constructor(round: FallbackRound) {
    this.#round = round
  }

  /** Finds a fallback for the primary. While primaries move, `coverQuorums` and `coverRest` decide when. */
  cover(primary: string): void {
    if (!this.#round.tally().params.moving || !this.#round.isUndecided()) this.#askNext(primary)
    else if (!this.#byPrimary.has(primary)) this.#uncovered.add(primary)
  }

  /** Finds another fallback for the primary, unless this one has been replaced already. */
  replace(fallback: string, primary: string): void {
    if (this.#byPrimary.get(primary) !== fallback) return
    this.#byPrimary.delete(primary)
    this.cover(primary)
  }

  noteHinted(fallback: string, primary: string): void {
    this.#byPrimary.set(primary, fallback)
  }

  /** Fallbacks may be scarce, so until the verdict they go only to a set of primaries that would lack its quorum. */
  coverQuorums(): void {
    for (;;) {
      const primary = neediestOf(this.#round.tally(), this.#uncovered)
      if (primary === undefined) return
      this.#uncovered.delete(primary)
      this.#askNext(primary)
    }
  }

  /** Call once W is met. */
  coverRest(): void {
    for (const primary of this.#uncovered) this.#askNext(primary)
  }

  #askNext(primary: string): void {
    const tally = this.#round.tally()
    const { sloppy, fallbacks } = tally.params
    if (!sloppy || this.#byPrimary.has(primary) || tally.closed || hasAnswered(tally, primary)) return
    for (;;) {
      const fallback = fallbacks[this.#position++]
      if (fallback === undefined) return
      if (this.#round.skips(fallback)) continue
      this.#byPrimary.set(primary, fallback)
      return this.#round.ask(fallback, primary)
    }
  }
}

/** Whether the primary has acknowledged the write or rejected it for good. */
function hasAnswered({ replicas }: WriteTally, primary: string): boolean {
  const entry = replicas.find(({ replica }) => replica === primary)
  return entry?.state === 'acknowledged' || (entry?.state === 'refused' && !entry.absent)
}

// Chooses the fallbacks of one write round: which of them holds the hint for which slow or absent primary.
//
// Invariant: each fallback is asked at most once, in the order of `Ring.fallbacks`.

import { neediestOf, type WriteTally } from '../../../core/quorum/write-tally.ts'
import type { Acknowledgements } from './acknowledgements.ts'

export interface FallbackRound {
  readonly answers: Acknowledgements
  readonly isCallerWaiting: () => boolean
  readonly isReachable: (fallback: string) => boolean
  readonly ask: (fallback: string, primary: string) => void
}

export class WriteFallbacks {
  readonly #round: FallbackRound
  /** The next position in the list of fallbacks. */
  #position = 0
  /** For each primary, the fallback that holds its hint or was last asked to. */
  readonly #byPrimary = new Map<string, string>()
  /** While the partition moves: the slow or absent primaries that have been given no fallback yet. */
  readonly #unassigned = new Set<string>()

  constructor(round: FallbackRound) {
    this.#round = round
  }

  /** Finds a fallback for the primary. While the partition moves, the two `assign` methods decide when. */
  replacePrimary(primary: string): void {
    const { answers, isCallerWaiting } = this.#round
    if (!answers.tally.params.moving || !isCallerWaiting()) this.#askNext(primary)
    else if (!this.#byPrimary.has(primary)) this.#unassigned.add(primary)
  }

  /** Finds another fallback for the primary, unless this one has been replaced already. */
  replaceFallback(fallback: string, primary: string): void {
    if (this.#byPrimary.get(primary) !== fallback) return
    this.#byPrimary.delete(primary)
    this.replacePrimary(primary)
  }

  noteHinted(fallback: string, primary: string): void {
    this.#byPrimary.set(primary, fallback)
  }

  /**
   * While the partition moves, asks fallbacks only for the primaries of a ring layout that would otherwise lack its
   * quorum. Fallbacks may be scarce, so the other primaries wait until the verdict.
   */
  assignForMovingQuorums(): void {
    for (;;) {
      const primary = neediestOf(this.#round.answers.tally, this.#unassigned)
      if (primary === undefined) return
      this.#unassigned.delete(primary)
      this.#askNext(primary)
    }
  }

  /** Asks fallbacks for the primaries that still have none. Call once W is met. */
  assignRestIfMoving(): void {
    for (const primary of this.#unassigned) this.#askNext(primary)
  }

  #askNext(primary: string): void {
    const { answers, isReachable, ask } = this.#round
    const { tally } = answers
    const { sloppy, fallbacks } = tally.params
    if (!sloppy || this.#byPrimary.has(primary) || tally.closed || hasAnswered(tally, primary)) return
    for (;;) {
      const fallback = fallbacks[this.#position++]
      if (fallback === undefined) return
      if (isReachable(fallback)) {
        this.#byPrimary.set(primary, fallback)
        return ask(fallback, primary)
      }
      answers.note({ type: 'unreachable', replica: fallback })
    }
  }
}

/** Whether the primary has acknowledged the write or rejected it for good. */
function hasAnswered({ replicas }: WriteTally, primary: string): boolean {
  const entry = replicas.find(({ replica }) => replica === primary)
  return entry?.state === 'acknowledged' || (entry?.state === 'refused' && !entry.absent)
}

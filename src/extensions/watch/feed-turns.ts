// Lets the feed pages of one tenant run one at a time, with a pause after each in proportion to its work.
//
// All buckets share the partition clocks, so even an empty page compares every partition that anybody has written. That
// takes milliseconds, and a single write wakes all of a tenant's readers together. Its rate is not charged for the
// partitions, because the writes of other tenants would then use it up.

import type { Clock } from '../../support/ports/clock.ts'
import { Semaphore } from '../../support/semaphore.ts'

/** A turn ends after this time, because a slower page waits for a peer and does not load the node. */
export const TURN_MS_MAX = 50
/** The longest pause, and so the most that the writes of others can delay a tenant's only reader. */
export const PAUSE_MS_MAX = 250

/** Call it once the page is filled, with the pause that its work has earned. */
export type EndTurn = (pauseMs: number) => void

export class FeedTurns {
  readonly #clock: Pick<Clock, 'after'>
  readonly #turns = new Semaphore(1)
  /** The pause after the current turn. A page that has outlasted its own turn adds to that of a later one. */
  #pauseMs = 0

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  /** Resolves with null if the turn has not come within `waitMs`. */
  async take(waitMs: number): Promise<EndTurn | null> {
    const turn = await this.#turns.reserveWithin(1, waitMs, this.#clock)
    if (turn === null) return null
    let isOver = false
    const end = (): void => {
      if (isOver) return
      isOver = true
      lapse.cancel()
      this.#releaseAfterPause(turn)
    }
    const lapse = this.#clock.after(TURN_MS_MAX, end)
    return (pauseMs) => {
      this.#pauseMs += pauseMs
      end()
    }
  }

  #releaseAfterPause(turn: Disposable): void {
    const pauseMs = Math.min(PAUSE_MS_MAX, Math.floor(this.#pauseMs))
    this.#pauseMs = 0
    if (pauseMs === 0) turn[Symbol.dispose]()
    else this.#clock.after(pauseMs, () => turn[Symbol.dispose]())
  }
}

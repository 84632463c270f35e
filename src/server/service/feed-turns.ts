// Lets the feed pages of one token run one at a time, with a pause after each in proportion to its work.
//
// All buckets share the partition clocks, so even an empty page compares every partition that anybody has written. That
// takes milliseconds, and a single write wakes all of a token's readers together. The token's rate is not charged for
// the partitions, because the writes of other tenants would then use it up.

import { Semaphore } from '../../support/semaphore.ts'
import type { Timers } from './allowance.ts'

/** The partitions and keys that a token's pages may examine in a second, if its rate is lower than this. */
export const FEED_WORK_PER_SECOND_MIN = 2000
/** The next page may start after this time, because a slower one waits for a peer and does not load the node. */
export const FEED_TURN_MS_MAX = 50

export class FeedTurns {
  readonly #loop: Timers
  readonly #turns = new Semaphore(1)

  constructor(loop: Timers) {
    this.#loop = loop
  }

  /** Waits for a page's turn. Call the result when the page is filled, with its work. */
  async take(rate: number): Promise<(work: number) => void> {
    const turn = await this.#turns.reserve(1)
    const release = (): void => turn[Symbol.dispose]()
    let isFilled = false
    this.#loop.after(FEED_TURN_MS_MAX, () => isFilled || release())
    return (work) => {
      isFilled = true
      const pauseMs = Math.floor((1000 * work) / Math.max(FEED_WORK_PER_SECOND_MIN, rate))
      if (pauseMs === 0) release()
      else this.#loop.after(pauseMs, release)
    }
  }
}

// Fills the pages of all consumers on a node. Those that make the same request from the same cursor share one page, and
// each page starts from what the page before it found out about that cursor.
//
// Hundreds of large pages at once would all time out, so they queue at two points. A page whose cursor may be far
// behind waits before it begins, because it makes the replicas scan; further consumers can join it meanwhile. And every
// page waits for room before it reads values. So the small pages of consumers that have caught up run side by side.

import type { FeedCursor } from './feed-cursor.ts'
import { type Comparison, FeedPage, type FeedPageDeps, PAGE_BYTES_MAX, type PageQuery } from './feed-page.ts'
import { SharedCalls } from './shared-calls.ts'
import { Semaphore } from '../../support/semaphore.ts'

export const SCANNING_PAGES_MAX = 4
/** The most bytes that all pages read at once. Scanning pages can use only half of it. */
const READING_BYTES_MAX = 2 * SCANNING_PAGES_MAX * PAGE_BYTES_MAX

/** Spaces out the pages of a token with a rate. */
export interface Pacing {
  readonly tenant: string
  /** Waits for a page's turn. The result ends the turn, and takes `FeedPage.work`. */
  readonly takeTurn: () => Promise<(work: number) => void>
}

export class FeedPages {
  readonly #deps: FeedPageDeps
  readonly #scans: Semaphore
  readonly #calls = new WeakMap<FeedCursor, SharedCalls<FeedPage | 'overloaded'>>()
  readonly #comparisons = new WeakMap<FeedCursor, Comparison>()

  constructor(deps: Omit<FeedPageDeps, 'reads'>) {
    this.#deps = { ...deps, reads: new Semaphore(READING_BYTES_MAX) }
    this.#scans = new Semaphore(SCANNING_PAGES_MAX)
  }

  /**
   * Returns the page after the cursor. A cursor belongs to one feed, so it implies the bucket, prefix and partitions.
   */
  after(cursor: FeedCursor, query: PageQuery, pacing?: Pacing): Promise<FeedPage | 'overloaded'> {
    const { view, stored, limit, timeoutMs, skipsLost } = query
    const calls = this.#calls.get(cursor) ?? new SharedCalls<FeedPage | 'overloaded'>(this.#deps.clock)
    this.#calls.set(cursor, calls)
    const { version } = view.settingsOf(stored)
    const name = `${view.membersDigest} ${version} ${limit} ${timeoutMs} ${skipsLost} ${pacing?.tenant ?? ''}`
    if (pacing) return calls.runDeferred(name, 0, (begin) => this.#fillInTurn(cursor, query, pacing, begin))
    if (this.#comparisons.get(cursor)?.isCaughtUp) return calls.run(name, () => this.#fill(cursor, query))
    const { clock } = this.#deps
    const givesUpAt = clock.monotonic() + timeoutMs / 2
    // Equal pages run one after another, so that more consumers share each.
    return calls.runDeferred(name, timeoutMs / 4, async (begin) => {
      using slot = await this.#scans.reserveWithin(1, Math.max(0, givesUpAt - clock.monotonic()), this.#deps.clock)
      begin()
      return slot === null ? 'overloaded' : await this.#fill(cursor, query)
    })
  }

  /** A tenant's pages have a queue of their own, in which its other consumers with this cursor can join them. */
  async #fillInTurn(
    cursor: FeedCursor,
    query: PageQuery,
    { takeTurn }: Pacing,
    begin: () => void,
  ): Promise<FeedPage | 'overloaded'> {
    const endTurn = await takeTurn()
    let work = 0
    try {
      begin()
      const page = await this.#fill(cursor, query)
      if (page !== 'overloaded') work = page.work
      return page
    } finally {
      endTurn(work)
    }
  }

  async #fill(cursor: FeedCursor, query: PageQuery): Promise<FeedPage | 'overloaded'> {
    const page = new FeedPage(this.#deps, query, cursor)
    const comparison = await page.fill(this.#comparisons.get(cursor))
    this.#comparisons.set(page.cursor, comparison)
    return page.lacksRoom && page.isEmpty ? 'overloaded' : page
  }
}

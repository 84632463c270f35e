// Fills the pages of all consumers on a node. Those that make the same request from the same cursor share one page, and
// each page starts from what the page before it found out about that cursor.
//
// Hundreds of large pages at once would all time out, so they queue at two points. A page whose cursor may be far
// behind waits before it begins, because it makes the replicas scan; further consumers can join it meanwhile. And every
// page waits for room before it reads values. So the small pages of consumers that have caught up run side by side.

import type { FeedCursor } from './feed-cursor.ts'
import { type Comparison, FeedPage, type FeedPageDeps, PAGE_BYTES_MAX, type PageQuery } from './feed-page.ts'
import { FeedTurns } from './feed-turns.ts'
import { SharedCalls } from './shared-calls.ts'
import { Semaphore } from '../../support/semaphore.ts'

export const SCANNING_PAGES_MAX = 4
/** The most bytes that all pages read at once. Scanning pages can use only half of it. */
const READING_BYTES_MAX = 2 * SCANNING_PAGES_MAX * PAGE_BYTES_MAX

/** Makes the pages of a token with a rate take turns (`feed-turns.ts`). */
export interface Pacing {
  readonly tenant: string
  /** The `FeedPage.work` that its pages may do in a second. */
  readonly workPerSecond: number
}

/** A page, or why none was filled. `no-turn` means that its tenant's other pages have kept it waiting for too long. */
export type PageResult = FeedPage | 'overloaded' | 'no-turn'

export class FeedPages {
  readonly #deps: FeedPageDeps
  readonly #scans: Semaphore
  readonly #turns = new Map<string, FeedTurns>()
  readonly #calls = new WeakMap<FeedCursor, SharedCalls<PageResult>>()
  readonly #comparisons = new WeakMap<FeedCursor, Comparison>()

  constructor(deps: Omit<FeedPageDeps, 'reads'>) {
    this.#deps = { ...deps, reads: new Semaphore(READING_BYTES_MAX) }
    this.#scans = new Semaphore(SCANNING_PAGES_MAX)
  }

  /**
   * Returns the page after the cursor. A cursor belongs to one feed, so it implies the bucket, prefix and partitions.
   */
  after(cursor: FeedCursor, query: PageQuery, pacing?: Pacing): Promise<PageResult> {
    const { view, stored, limit, timeoutMs, skipsLost } = query
    const calls = this.#calls.get(cursor) ?? new SharedCalls<PageResult>(this.#deps.clock)
    this.#calls.set(cursor, calls)
    const { version } = view.settingsOf(stored)
    const name = `${view.membersDigest} ${version} ${limit} ${timeoutMs} ${skipsLost} ${pacing?.tenant ?? ''}`
    const isCaughtUp = this.#comparisons.get(cursor)?.isCaughtUp === true
    if (isCaughtUp && pacing === undefined) return calls.run(name, () => this.#fill(cursor, query))
    const { clock } = this.#deps
    const givesUpAt = clock.monotonic() + timeoutMs / 2
    const fill = async (begin: () => void): Promise<PageResult> => {
      const waitMs = Math.max(0, givesUpAt - clock.monotonic())
      using slot = isCaughtUp ? undefined : await this.#scans.reserveWithin(1, waitMs, clock)
      begin()
      return slot === null ? 'overloaded' : await this.#fill(cursor, query)
    }
    if (pacing) return calls.runDeferred(name, 0, (begin) => this.#inTurn(pacing, timeoutMs / 4, () => fill(begin)))
    // Equal pages run one after another, so that more consumers share each.
    return calls.runDeferred(name, timeoutMs / 4, fill)
  }

  async #inTurn(
    { tenant, workPerSecond }: Pacing,
    waitMs: number,
    fill: () => Promise<PageResult>,
  ): Promise<PageResult> {
    const turns = this.#turns.getOrInsertComputed(tenant, () => new FeedTurns(this.#deps.clock))
    const endTurn = await turns.take(waitMs)
    if (endTurn === null) return 'no-turn'
    const page = await fill()
    endTurn(typeof page === 'string' ? 0 : (1000 * page.work) / workPerSecond)
    return page
  }

  async #fill(cursor: FeedCursor, query: PageQuery): Promise<FeedPage | 'overloaded'> {
    const page = new FeedPage(this.#deps, query, cursor)
    const comparison = await page.fill(this.#comparisons.get(cursor))
    this.#comparisons.set(page.cursor, comparison)
    return page.lacksRoom && page.isEmpty ? 'overloaded' : page
  }
}

// Fills the pages of all consumers on a node. Those that ask the same question from the same cursor share one page, and
// each page starts from what the page before it found out about that cursor.

import type { FeedCursor } from './feed-cursor.ts'
import { type Comparison, FeedPage, type FeedPageDeps, type PageQuestion } from './feed-page.ts'
import { SharedCalls } from './shared-calls.ts'

export class FeedPages {
  readonly #deps: FeedPageDeps
  readonly #calls = new WeakMap<FeedCursor, SharedCalls<FeedPage>>()
  readonly #comparisons = new WeakMap<FeedCursor, Comparison>()

  constructor(deps: FeedPageDeps) {
    this.#deps = deps
  }

  /** A cursor belongs to one feed, so it implies the question's bucket, prefix and partitions. */
  after(cursor: FeedCursor, question: PageQuestion): Promise<FeedPage> {
    const { view, stored, limit, timeoutMs, skipsLost } = question
    const calls = this.#calls.get(cursor) ?? new SharedCalls<FeedPage>(this.#deps.clock)
    this.#calls.set(cursor, calls)
    const { version } = view.settingsOf(stored)
    return calls.run(`${view.membersDigest} ${version} ${limit} ${timeoutMs} ${skipsLost}`, async () => {
      const page = new FeedPage(this.#deps, question, cursor)
      const comparison = await page.fill(this.#comparisons.get(cursor))
      this.#comparisons.set(page.cursor, comparison)
      return page
    })
  }
}

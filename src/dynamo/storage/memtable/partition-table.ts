// One partition's index: a list of pages in hash order. It rebuilds or splits a page that is full or sparse.
// Invariant: the pages cover all hashes without overlap, and all entries with the same hash are in one page.

import { IndexPage } from './index-page.ts'

export class PartitionTable {
  /** The size of the partition's keys and records in memory. */
  bytes = 0
  count = 0
  #pages: IndexPage[] = [new IndexPage(0)]
  /** The sole page, or null if there are several. It saves a lookup one CPU cache miss. */
  #only: IndexPage | null = this.#pages[0] as IndexPage
  indexBytes: number = (this.#pages[0] as IndexPage).bytes

  /** In hash order. */
  get pages(): readonly IndexPage[] {
    return this.#pages
  }

  pageOf(hash: number): IndexPage {
    return this.#only ?? (this.#pages[this.numberOf(hash)] as IndexPage)
  }

  /** The index in `pages` of the page that covers the hash. */
  numberOf(hash: number): number {
    const pages = this.#pages
    let low = 0
    let high = pages.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if ((pages[middle] as IndexPage).from <= hash) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Inserts an entry. `rank` is the number of entries with the same hash that sort before the new one. */
  insert(hash: number, rank: number, ref: number, label: number): void {
    for (;;) {
      const page = this.pageOf(hash)
      const bytesBefore = page.bytes
      const isInserted = page.insert(page.seek(hash) + rank, hash, ref, label)
      this.indexBytes += page.bytes - bytesBefore
      if (isInserted) break
      this.#rebuild(page, hash)
    }
    this.count++
  }

  remove(page: IndexPage, slot: number): void {
    page.remove(slot)
    this.count--
    if (page.count > 0 || page === this.#pages[0]) {
      if (page.isSparse) this.#rebuild(page, page.from)
      return
    }
    // Drop the empty page. The previous page now covers its hashes.
    this.#replace(page, [])
  }

  /** Replaces the page with one or two that have space for an entry with this hash. */
  #rebuild(page: IndexPage, hash: number): void {
    this.#replace(page, page.rebuilt(hash))
  }

  #replace(page: IndexPage, rebuilt: readonly IndexPage[]): void {
    this.#pages.splice(this.#pages.indexOf(page), 1, ...rebuilt)
    this.#only = this.#pages.length === 1 ? (this.#pages[0] as IndexPage) : null
    this.indexBytes -= page.bytes
    for (const { bytes } of rebuilt) this.indexBytes += bytes
  }
}

// One partition's index: a list of pages in hash order. It rebuilds or splits a page that is full or sparse.
// Invariant: the pages cover all hashes without overlap, and all entries with the same hash are in one page.

import { IndexPage } from './index-page.ts'

export class PartitionTable {
  /** The size of the partition's keys and records in memory. */
  bytes = 0
  #count = 0
  #pages: IndexPage[] = [new IndexPage(0)]
  /** The sole page, or null if there are several. It saves a lookup one CPU cache miss. */
  #only: IndexPage | null = this.#pages[0] as IndexPage
  #indexBytes = (this.#pages[0] as IndexPage).bytes

  get count(): number {
    return this.#count
  }

  get indexBytes(): number {
    return this.#indexBytes
  }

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

  /** Inserts an entry. `behind` is the number of entries with the same hash that sort before the new one. */
  insert(hash: number, behind: number, ref: number, label: number): void {
    for (;;) {
      const page = this.pageOf(hash)
      const bytesBefore = page.bytes
      const isInserted = page.insert(page.seek(hash) + behind, hash, ref, label)
      this.#indexBytes += page.bytes - bytesBefore
      if (isInserted) break
      this.#remake(page, hash)
    }
    this.#count++
  }

  remove(page: IndexPage, slot: number): void {
    page.remove(slot)
    this.#count--
    if (page.count > 0 || page === this.#pages[0]) {
      if (page.isSparse) this.#remake(page, page.from)
      return
    }
    // Drop the empty page. The previous page now covers its hashes.
    this.#replace(page, [])
  }

  /** Replaces the page with one or two that have space for an entry with this hash. */
  #remake(page: IndexPage, hash: number): void {
    this.#replace(page, page.remade(hash))
  }

  #replace(page: IndexPage, remade: readonly IndexPage[]): void {
    this.#pages.splice(this.#pages.indexOf(page), 1, ...remade)
    this.#only = this.#pages.length === 1 ? (this.#pages[0] as IndexPage) : null
    this.#indexBytes -= page.bytes
    for (const { bytes } of remade) this.#indexBytes += bytes
  }
}

// A set of keys in byte order, outside the JavaScript heap. It is a list of pages, each of which holds consecutive keys
// back to back, with a two-byte length before each. The length's top bit marks a key as deleted.
//
// Invariant: every page but a sole one holds at least one key.

const PAGE_BYTES = 4096
const LENGTH_BYTES = 2
const DELETED = 0x8000

interface Page {
  readonly buffer: Buffer
  used: number
  /** Set once `range` has found only deleted keys here, so that it can pass the page without reading it. */
  isAllDeleted: boolean
}

/**
 * `next(bound)` skips ahead, in a time that does not depend on the distance. The bound must lie beyond the latest key, and
 * takes the place of `from`, or of `to` in descending order.
 */
export type KeyIterator = Generator<string, undefined, Uint8Array | undefined>

export class SortedKeys {
  readonly #pages: Page[] = [newPage()]

  get bytes(): number {
    return this.#pages.length * PAGE_BYTES
  }

  /** Adds a key or changes its mark. It must not be longer than a quarter of a page. */
  add(key: Uint8Array, isDeleted = false): void {
    const number = this.#pageOf(key)
    const page = this.#pages[number] as Page
    const at = seek(page, key)
    const header = key.length | (isDeleted ? DELETED : 0)
    page.isAllDeleted &&= isDeleted
    if (at < page.used && compareAt(page, at, key) === 0) return void page.buffer.writeUInt16LE(header, at)
    const size = LENGTH_BYTES + key.length
    if (page.used + size > PAGE_BYTES) {
      this.#split(number)
      return this.add(key, isDeleted)
    }
    page.buffer.copyWithin(at + size, at, page.used)
    page.buffer.writeUInt16LE(header, at)
    page.buffer.set(key, at + LENGTH_BYTES)
    page.used += size
  }

  delete(key: Uint8Array): void {
    const number = this.#pageOf(key)
    const page = this.#pages[number] as Page
    const at = seek(page, key)
    if (at === page.used || compareAt(page, at, key) !== 0) return
    page.buffer.copyWithin(at, endOf(page, at), page.used)
    page.used -= LENGTH_BYTES + key.length
    this.#mergeIfSparse(number)
  }

  /** Merges the page with a neighbour if it is empty, or if the two fill at most half a page. */
  #mergeIfSparse(number: number): void {
    const page = this.#pages[number] as Page
    const first = Math.max(0, number - 1)
    const [left, right] = this.#pages.slice(first, first + 2) as [Page, Page?]
    if (right === undefined || (page.used > 0 && left.used + right.used > PAGE_BYTES / 2)) return
    left.used += right.buffer.copy(left.buffer, left.used, 0, right.used)
    left.isAllDeleted &&= right.isAllDeleted
    this.#pages.splice(first + 1, 1)
  }

  /** The keys in [`from`, `to`). The set must not change during the iteration. */
  *range(from: Uint8Array, to: Uint8Array, isDescending: boolean, omitsDeleted = false): KeyIterator {
    let first = this.#pageOf(from)
    let last = this.#pageOf(to)
    const step = isDescending ? -1 : 1
    for (let number = isDescending ? last : first; first <= number && number <= last; number += step) {
      const page = this.#pages[number] as Page
      if (omitsDeleted && page.isAllDeleted) continue
      const end = number === last ? seek(page, to) : page.used
      const starts: number[] = []
      for (let at = number === first ? seek(page, from) : 0; at < end; at = endOf(page, at))
        if (!omitsDeleted || headerAt(page, at) < DELETED) starts.push(at)
      if (starts.length === 0 && number !== first && number !== last) page.isAllDeleted = true
      let bound: Uint8Array | undefined
      for (const at of isDescending ? starts.reverse() : starts) {
        const isPassed =
          bound !== undefined && (isDescending ? compareAt(page, at, bound) >= 0 : compareAt(page, at, bound) < 0)
        if (!isPassed) bound = yield page.buffer.toString('utf8', at + LENGTH_BYTES, endOf(page, at))
      }
      if (bound === undefined) continue
      const target = this.#pageOf(bound)
      if (target === number) continue
      if (isDescending) [to, last] = [bound, target]
      else [from, first] = [bound, target]
      number = target - step
    }
  }

  /** The last page whose first key is not above `key`, or else the first. */
  #pageOf(key: Uint8Array): number {
    let low = 0
    let high = this.#pages.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (compareAt(this.#pages[middle] as Page, 0, key) <= 0) low = middle
      else high = middle - 1
    }
    return low
  }

  #split(number: number): void {
    const page = this.#pages[number] as Page
    const next = newPage()
    let at = 0
    while (at < page.used / 2) at = endOf(page, at)
    next.used = page.buffer.copy(next.buffer, 0, at, page.used)
    page.used = at
    this.#pages.splice(number + 1, 0, next)
  }
}

function newPage(): Page {
  return { buffer: Buffer.allocUnsafeSlow(PAGE_BYTES), used: 0, isAllDeleted: false }
}

function headerAt({ buffer }: Page, at: number): number {
  return (buffer[at] as number) | ((buffer[at + 1] as number) << 8)
}

function endOf(page: Page, at: number): number {
  return at + LENGTH_BYTES + (headerAt(page, at) & ~DELETED)
}

/** The offset of the first key that is not below `key`. */
function seek(page: Page, key: Uint8Array): number {
  let at = 0
  while (at < page.used && compareAt(page, at, key) < 0) at = endOf(page, at)
  return at
}

/** Compares the key at offset `at` with `key`. For short keys a loop is faster than `Buffer.compare`. */
function compareAt(page: Page, at: number, key: Uint8Array): number {
  const from = at + LENGTH_BYTES
  const length = endOf(page, at) - from
  for (let i = 0; i < length && i < key.length; i++) {
    const difference = (page.buffer[from + i] as number) - (key[i] as number)
    if (difference !== 0) return difference
  }
  return length - key.length
}

// The paging of FLUSHDB and of a delete by prefix. Both go through one or more listings a page at a time, and delete a
// page in batches, each of which shares its messages and its waits for the disk.

/** Where a page begins: the index of its listing, and that listing's cursor. */
export interface PagePosition {
  readonly listing: number
  readonly cursor: string
}

export const FIRST_PAGE: PagePosition = { listing: 0, cursor: '' }

const BATCH_KEYS_MIN = 32
const BATCH_KEYS_MAX = 256
/** The limit on the values of one batch. It is needed because a delete first reads its key's value. */
const BATCH_BYTES_MAX = 32 * 1024 * 1024

/** The position after a page that has ended with `cursor`. Null after the last page of the last listing. */
export function nextPage({ listing }: PagePosition, cursor: string | null, listings: number): PagePosition | null {
  if (cursor !== null) return { listing, cursor }
  return listing + 1 < listings ? { listing: listing + 1, cursor: '' } : null
}

export interface BatchPace {
  /** The size of the first batch, a power of two. */
  readonly keysFirst: number
  /** After a batch that takes longer than this, the next one is smaller. */
  readonly batchMsMax: number
}

/**
 * Splits pages into batches. The deletes of a batch share one timeout, so batches grow only while they finish quickly.
 */
export class DeleteBatches {
  readonly #node: { readonly largestValueBytes: number }
  readonly #monotonic: () => number
  readonly #batchMsMax: number
  #keys: number

  constructor(node: { readonly largestValueBytes: number }, monotonic: () => number, pace: BatchPace) {
    this.#node = node
    this.#monotonic = monotonic
    this.#batchMsMax = pace.batchMsMax
    this.#keys = pace.keysFirst
  }

  /** The caller deletes each batch before it takes the next. */
  *of(page: readonly string[]): Generator<readonly string[]> {
    for (let at = 0; at < page.length;) {
      const size = Math.min(this.#keys, Math.ceil(BATCH_BYTES_MAX / this.#node.largestValueBytes))
      const startedAt = this.#monotonic()
      yield page.slice(at, at + size)
      at += size
      const isSlow = this.#monotonic() - startedAt > this.#batchMsMax
      this.#keys = isSlow ? Math.max(this.#keys / 2, BATCH_KEYS_MIN) : Math.min(this.#keys * 2, BATCH_KEYS_MAX)
    }
  }
}

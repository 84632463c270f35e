// Keeps the latest cursors and event ids in decoded form. A consumer usually returns with the one that it was given,
// and decoding that costs more than a small page. Consumers with equal cursors also get the same object, by which they
// share their pages.

import { decodeCursor, encodeCursor, type EventId, type FeedCursor, type FeedIdentity } from './feed-cursor.ts'

interface Entry {
  readonly cursor: FeedCursor | EventId
  /** The feed's identity as JSON. */
  readonly feed: string
  readonly bytes: number
}

const BUDGET = { bytesMax: 16 << 20, shareOfNode: 1 / 32 }
/** Estimates of what a decoded cursor takes on the heap. */
const HEAP_BYTES = { entry: 512, partition: 160, interval: 32 }

export class CursorCache {
  readonly #bytesMax: number
  /** By text, the oldest first. */
  readonly #entries = new Map<string, Entry>()
  /** A cursor never changes, and belongs to one feed. */
  readonly #texts = new WeakMap<FeedCursor | EventId, string>()
  #bytes = 0

  constructor(nodeBytesMax: number) {
    this.#bytesMax = Math.min(BUDGET.bytesMax, nodeBytesMax * BUDGET.shareOfNode)
  }

  decode(text: string, identity: FeedIdentity): FeedCursor | EventId | 'bad-cursor' | 'cursor-expired' {
    const known = this.#entries.get(text)
    if (known?.feed === JSON.stringify(identity)) return known.cursor
    const decoded = decodeCursor(text, identity)
    if (typeof decoded !== 'string') this.#keep(text, decoded, identity)
    return decoded
  }

  encode(cursor: FeedCursor | EventId, identity: FeedIdentity): string {
    const text = this.#texts.get(cursor) ?? encodeCursor(cursor, identity)
    this.#texts.set(cursor, text)
    this.#keep(text, cursor, identity)
    return text
  }

  #keep(text: string, cursor: FeedCursor | EventId, identity: FeedIdentity): void {
    if (this.#entries.has(text)) return
    const feed = JSON.stringify(identity)
    const bytes = HEAP_BYTES.entry + text.length + feed.length + ('own' in cursor ? 0 : heapBytesOf(cursor))
    if (bytes > this.#bytesMax) return
    this.#entries.set(text, { cursor, feed, bytes })
    this.#bytes += bytes
    for (const [oldest, entry] of this.#entries) {
      if (this.#bytes <= this.#bytesMax) break
      this.#entries.delete(oldest)
      this.#bytes -= entry.bytes
    }
  }
}

function heapBytesOf({ partitions }: FeedCursor): number {
  let bytes = 0
  for (const { seen, pass } of partitions) {
    const intervals = (seen?.intervalCount ?? 0) + (pass?.clock.intervalCount ?? 0)
    bytes += HEAP_BYTES.partition + HEAP_BYTES.interval * intervals + (pass?.after.length ?? 0)
  }
  return bytes
}

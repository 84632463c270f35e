// Keeps the latest cursors and event ids in decoded form. A consumer usually returns with the one that it was given,
// and decoding that costs more than a small page. Consumers with equal cursors also get the same object, by which they
// share their pages.
//
// A short text can decode to megabytes, so the cursors that requests hold have a budget too.

import {
  decodeCursor,
  encodeCursor,
  type EventId,
  type FeedCursor,
  type FeedIdentity,
  type ForeignCursor,
  newCursor,
} from './feed-cursor.ts'
import { ownedText } from '../../owned.ts'

interface Entry {
  readonly cursor: FeedCursor | EventId
  /** The feed's identity as JSON. */
  readonly feed: string
  readonly bytes: number
  /** When the entry was added, in monotonic time. */
  readonly keptAt: number
}

export interface HeldCursor extends Disposable {
  readonly cursor: FeedCursor
}

const BUDGET = { bytesMax: 16 << 20, shareOfNode: 1 / 32 }
/**
 * How long an entry is kept. A consumer returns within its longest wait, so older entries would only let a few
 * consumers gradually fill the budget.
 */
const AGE_MS_MAX = 120_000
/** Estimates of what a decoded cursor takes on the heap. */
const HEAP_BYTES = { entry: 512, partition: 160, interval: 32, watermark: 160 }
/** Cursors up to this size are exempt from the budget, so that a few large ones cannot lock out the usual ones. */
const SMALL_BYTES = 128 << 10

export class CursorCache {
  readonly #bytesMax: number
  readonly #monotonic: () => number
  /** The entries by cursor text, the oldest first. */
  readonly #entries = new Map<string, Entry>()
  /** The text of each cursor. It can be cached because a cursor never changes, and belongs to one feed. */
  readonly #texts = new WeakMap<FeedCursor | EventId, string>()
  #bytes = 0
  /** How many requests hold each cursor that is not small. */
  readonly #holders = new Map<FeedCursor, number>()
  readonly #heldBytesMax: number
  #heldBytes = 0

  constructor(nodeBytesMax: number, heldBytesMax: number, monotonic: () => number) {
    this.#monotonic = monotonic
    this.#heldBytesMax = heldBytesMax
    this.#bytesMax = Math.min(BUDGET.bytesMax, nodeBytesMax * BUDGET.shareOfNode)
  }

  /** The cursor of a consumer that has nothing yet. */
  first(identity: FeedIdentity): FeedCursor {
    const cursor = newCursor(identity)
    const known = this.#entries.get(this.encode(cursor, identity))
    return known?.feed === JSON.stringify(identity) && 'partitions' in known.cursor ? known.cursor : cursor
  }

  /**
   * Reserves memory for a request's cursor. Returns null if the cursors of other requests leave no room. A cursor
   * counts once, however many hold it.
   */
  hold(cursor: FeedCursor): HeldCursor | null {
    const bytes = positionBytesOf(cursor)
    if (bytes <= SMALL_BYTES) return { cursor, [Symbol.dispose]: () => {} }
    const holders = this.#holders.get(cursor) ?? 0
    if (holders === 0) {
      if (this.#heldBytes > 0 && this.#heldBytes + bytes > this.#heldBytesMax) return null
      this.#heldBytes += bytes
    }
    this.#holders.set(cursor, holders + 1)
    return { cursor, [Symbol.dispose]: () => this.#release(cursor, bytes) }
  }

  #release(cursor: FeedCursor, bytes: number): void {
    const holders = (this.#holders.get(cursor) ?? 0) - 1
    if (holders > 0) {
      this.#holders.set(cursor, holders)
      return
    }
    this.#holders.delete(cursor)
    this.#heldBytes -= bytes
  }

  decode(text: string, identity: FeedIdentity): FeedCursor | EventId | ForeignCursor | 'bad-cursor' {
    const known = this.#entries.get(text)
    if (known?.feed === JSON.stringify(identity)) return known.cursor
    const decoded = decodeCursor(text, identity)
    if (typeof decoded !== 'string' && 'watermarks' in decoded) this.#keep(ownedText(text), decoded, identity)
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
    const bytes = HEAP_BYTES.entry + text.length + feed.length + heapBytesOf(cursor)
    if (bytes > this.#bytesMax) return
    const now = this.#monotonic()
    this.#entries.set(text, { cursor, feed, bytes, keptAt: now })
    this.#bytes += bytes
    for (const [oldest, entry] of this.#entries) {
      if (this.#bytes <= this.#bytesMax && now - entry.keptAt < AGE_MS_MAX) break
      this.#entries.delete(oldest)
      this.#bytes -= entry.bytes
    }
  }
}

function heapBytesOf(cursor: FeedCursor | EventId): number {
  const watermarkBytes = HEAP_BYTES.watermark * cursor.watermarks.marks.length
  if ('own' in cursor) return watermarkBytes
  return watermarkBytes + HEAP_BYTES.partition * cursor.partitions.length + positionBytesOf(cursor)
}

/** The size of a cursor's clocks and keys, which the sender of the cursor controls. */
function positionBytesOf({ partitions }: FeedCursor): number {
  let bytes = 0
  for (const { seen, pass } of partitions) {
    const intervals = (seen?.intervalCount ?? 0) + (pass?.clock.intervalCount ?? 0)
    bytes += HEAP_BYTES.interval * intervals + (pass?.after.length ?? 0)
  }
  return bytes
}

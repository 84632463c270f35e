// Keeps the encoding and the digest of a bucket table up to date. Both cover the whole table, and encoding thousands of
// entries again would be most of the cost of a change. So a change replaces only its own row in the bytes.
//
// Invariant: `bytes` equals `encodeBucketTable` of the entries that were set.

import { ByteWriter } from '../bytes.ts'
import { hash64OfBytes, hexOf } from '../hash64.ts'
import { type BucketEntry, type BucketTable, encodeRow, isReserved } from './bucket-entries.ts'
import { compareText, sortedByName } from './identity.ts'

/** The bytes reserved before the rows for their count, in the stored form and in the hashed form. */
const HEAD_BYTES_MAX = 16

export class EncodedBucketTable {
  readonly #stored = new SortedRows()
  readonly #hashed = new SortedRows()
  #digest: string | null = null

  constructor(table: BucketTable) {
    for (const [bucket, entry] of sortedByName(table)) this.set(bucket, entry)
  }

  set(bucket: string, entry: BucketEntry): void {
    const row = encodeRow(bucket, entry)
    this.#stored.set(bucket, row)
    // The protocol's digest counts a withdrawn reservation as a plain entry.
    const { reservation, ...plain } = entry
    const isWithdrawn = Boolean(reservation) && !isReserved(entry)
    this.#hashed.set(bucket, hashedForm(isWithdrawn ? encodeRow(bucket, plain) : row))
    this.#digest = null
  }

  /** The encoded table, as a view that the next `set` overwrites. */
  get bytes(): Buffer {
    return this.#stored.withHead(this.#encodedCount)
  }

  get digest(): string {
    return (this.#digest ??= hexOf(hash64OfBytes(this.#hashed.withHead(hashedForm(this.#encodedCount)))))
  }

  get #encodedCount(): Buffer {
    const writer = new ByteWriter(HEAD_BYTES_MAX)
    writer.varint(this.#stored.count)
    return writer.finish()
  }
}

/** The table is hashed as text: each byte is a Latin-1 character, which is hashed as UTF-8. */
function hashedForm(bytes: Buffer): Buffer {
  return Buffer.from(bytes.toString('latin1'))
}

/** Byte strings that lie in one buffer, in the order of their names. */
class SortedRows {
  readonly #names: string[] = []
  /** Where each row begins, followed by the end of the last. */
  readonly #offsets: number[] = [HEAD_BYTES_MAX]
  #buffer = Buffer.alloc(HEAD_BYTES_MAX)

  get count(): number {
    return this.#names.length
  }

  set(name: string, row: Buffer): void {
    const index = this.#firstIndexFrom(name)
    const start = this.#offsetOf(index)
    if (this.#names[index] !== name) {
      this.#names.splice(index, 0, name)
      this.#offsets.splice(index, 0, start)
    }
    const next = this.#offsetOf(index + 1)
    const end = this.#offsetOf(this.count)
    const growth = row.length - (next - start)
    if (end + growth > this.#buffer.length) {
      const larger = Buffer.alloc(Math.ceil(1.25 * (end + growth)))
      larger.set(this.#buffer)
      this.#buffer = larger
    }
    this.#buffer.copyWithin(next + growth, next, end)
    this.#buffer.set(row, start)
    for (let later = index + 1; later <= this.count; later++) this.#offsets[later] = this.#offsetOf(later) + growth
  }

  /** A view of `head` followed by all rows. */
  withHead(head: Buffer): Buffer {
    const start = HEAD_BYTES_MAX - head.length
    this.#buffer.set(head, start)
    return this.#buffer.subarray(start, this.#offsetOf(this.count))
  }

  #offsetOf(index: number): number {
    return this.#offsets[index] as number
  }

  #firstIndexFrom(name: string): number {
    let low = 0
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compareText(this.#names[middle] as string, name) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}

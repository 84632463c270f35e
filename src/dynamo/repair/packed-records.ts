// Bulk transfer of records to a replica that is bootstrapping. A sync usually sends key states: the sender spells out
// each record's causal context, and the receiver stores that context with the record until the sync has ended and
// tombstone GC strips it again. Packed records are copied in their stored form instead, and need neither step.
//
// Most records leave their context to the partition clock, which the receiver gets only at the end of the sync. Until
// then the receiver cannot tell which versions a packed record has superseded. So a record is packed only if, when the
// sync began, every other primary had reported its whole context. That has two consequences:
//
// - No other primary holds a superseded version, or needs the context from the receiver. One that is bootstrapping too
//   has no report, so nothing is packed then.
// - The clock that the receiver joins covers the context. A superseded version that a late hint brings afterwards is
//   refused, and one that came before is removed by the walk of the Merkle trees that follows the join.
//
// Stripped records rely on the same argument for the writes of other actors.
//
//   page: (bucket, or empty text for the bucket of the previous record | key | record)*, each with its length

import { ByteReader, ByteWriter, MalformedBytes } from '../../core/bytes.ts'
import type { Actor, Dot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import type { KeyRecord } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import { KEY_BYTES_MAX, STORED_NAME_BYTES_MAX } from '../../support/protocol/fields.ts'

export interface PackedRecord {
  readonly bucket: string
  readonly key: string
  /** The encoded record, as a view into the page. */
  readonly bytes: Buffer
  readonly record: KeyRecord
}

/**
 * Whether a record holds nothing but its versions and their values. A reference to a value file would mean nothing on
 * another node.
 */
export function isPackable({ versions, past, span, tokenTombstones }: KeyRecord): boolean {
  const isStripped = span === null && past.isEmpty && tokenTombstones.length === 0
  return isStripped && versions.length > 0 && !versions.some(isReferenced)
}

/**
 * Returns a test of whether `stable` covers the context that a version of a packable record implies: every dot of the
 * same actor in `clock`, up to its own. The test holds only until the clock gains another dot.
 */
export function hasStableContext(clock: DotSet, stable: DotSet): (dot: Dot) => boolean {
  const unstable = clock.subtract(stable)
  const firstUnstable = new Map<Actor, number | undefined>()
  for (const actor of unstable.actors()) firstUnstable.set(actor, unstable.of(actor)[0])
  return (dot) => dot.counter < (firstUnstable.get(dot.actor) ?? Infinity) && stable.has(dot)
}

export class PackedPage {
  readonly #writer = new ByteWriter()
  #bucket: string | null = null

  get bytes(): number {
    return this.#writer.length
  }

  /** Copies a record from the memtable, where it follows its key. */
  addStored(bucket: string, buffer: Buffer, keyAt: number, recordAt: number, recordBytes: number): void {
    this.#addBucket(bucket)
    this.#writer.range(buffer, keyAt, recordAt)
    this.#writer.range(buffer, recordAt, recordAt + recordBytes)
  }

  add(bucket: string, key: string, record: Buffer): void {
    this.#addBucket(bucket)
    this.#writer.text(key)
    this.#writer.range(record, 0, record.length)
  }

  #addBucket(bucket: string): void {
    this.#writer.text(bucket === this.#bucket ? '' : bucket)
    this.#bucket = bucket
  }

  finish(): Buffer {
    return this.#writer.finish()
  }
}

/** Yields the records of a packed page. Throws `MalformedBytes` when it reaches a malformed one. */
export function* unpackRecords(page: Uint8Array): IterableIterator<PackedRecord> {
  const reader = new ByteReader(page)
  let bucket = ''
  while (reader.remaining > 0) {
    bucket = nameOf(reader, STORED_NAME_BYTES_MAX) || bucket
    const key = nameOf(reader, KEY_BYTES_MAX)
    if (bucket === '' || key === '') throw new MalformedBytes('a packed record has no bucket or no key')
    const bytes = reader.bytes()
    const record = decodeRecord(bytes)
    if (!isPackable(record)) throw new MalformedBytes('a packed record holds more than its versions, or none')
    yield { bucket, key, bytes, record }
  }
}

function nameOf(reader: ByteReader, bytesMax: number): string {
  const from = reader.position
  const name = reader.text()
  // The distance includes the length prefix, so it is only a cheap first test.
  if (reader.position - from > bytesMax && Buffer.byteLength(name) > bytesMax)
    throw new MalformedBytes(`a name in a packed record is longer than ${bytesMax} bytes`)
  return name
}

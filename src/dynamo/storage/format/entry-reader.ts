// Decodes entries. Records go from the frame's bytes straight to the target: there can be millions, and an object and
// strings for each would dominate recovery time.
// Invariant: every length is bounds-checked, and text that is not valid UTF-8 is rejected, since a replacement
// character would turn it into a different key.

import { isUtf8 } from 'node:buffer'
import { ByteReader, MalformedBytes } from '../../../core/bytes.ts'
import { type Dot, ACTOR_BYTES } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { actorAt } from '../../../core/hex.ts'
import type { KeyName, PartitionId } from '../../../core/ring/partition.ts'
import { CODE, CONFLICTS, type Entry, type Lsn, RECORD, type StoredHint } from './entries.ts'
import { ownDotOf } from '../../../core/causality/record-encoding.ts'

export interface EntryTarget {
  /**
   * Receives a record entry. `key` (UTF-8), `record` (null for a removal) and `seen` (an encoded dot set, see
   * `RECORD.seen`) alias the frame and are valid only during the call. Bucket names are interned.
   */
  record(
    partition: PartitionId,
    bucket: string,
    key: Uint8Array,
    record: Uint8Array | null,
    received: readonly Dot[],
    lsn: Lsn,
    seen: Uint8Array | null,
  ): void
  /** Receives any other entry. Blobs in the entry alias the frame. */
  entry(entry: Entry, lsn: Lsn): void
}

const NO_DOTS: readonly Dot[] = []
const BUCKETS_MAX = 4096

export class EntryReader {
  readonly #buckets = new Map<string, string>()
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0

  /**
   * Delivers the entries of one frame. The entries of a WAL batch get consecutive LSNs from `firstLsn`; those of a
   * checkpoint block (`isBlock`) all get `firstLsn`. Throws `MalformedBytes` after delivering the entries before the
   * malformed one.
   */
  read(body: Buffer, count: number, firstLsn: Lsn, isBlock: boolean, target: EntryTarget): void {
    this.#bytes = body
    this.#at = 0
    let partition: PartitionId = -1
    let bucket: string | null = null
    for (let i = 0; i < count; i++) {
      const lsn = isBlock ? firstLsn : firstLsn + i
      const code = this.#u8()
      if (code < CODE.record) {
        const reader = new ByteReader(body.subarray(this.#at))
        target.entry(decodeEntry(code, reader), lsn)
        this.#at += reader.position
        continue
      }
      if (code > (CODE.record | RECORD.all)) throw new MalformedBytes(`unknown entry type ${code}`)
      if ((code & RECORD.samePartition) === 0) partition = this.#varint()
      if ((code & RECORD.sameBucket) === 0) bucket = this.#bucket()
      if (partition < 0 || bucket === null)
        throw new MalformedBytes('a record entry refers to a previous one, but is the first in its frame')
      const key = this.#text()
      let received = (code & RECORD.received) === 0 ? NO_DOTS : this.#dots()
      const record = (code & RECORD.removed) === 0 ? this.#blob() : null
      if ((code & RECORD.ownDot) !== 0) received = [ownDot(record)]
      const seen = (code & RECORD.seen) === 0 ? null : this.#blob()
      target.record(partition, bucket, key, record, received, lsn, seen)
    }
    if (this.#at !== body.length) throw new MalformedBytes('trailing bytes')
  }

  #u8(): number {
    if (this.#at >= this.#bytes.length) throw new MalformedBytes('truncated')
    return this.#bytes[this.#at++] as number
  }

  #varint(): number {
    const bytes = this.#bytes
    let at = this.#at
    // Fast paths for one and two bytes. A read past the end gives undefined and fails both comparisons, so `ByteReader`
    // reports it.
    const first = bytes[at] as number
    if (first < 0x80) {
      this.#at = at + 1
      return first
    }
    const second = bytes[++at] as number
    if (second > 0 && second < 0x80) {
      this.#at = at + 1
      return (first & 0x7f) | (second << 7)
    }
    const reader = new ByteReader(bytes.subarray(this.#at))
    const value = reader.varint()
    this.#at += reader.position
    return value
  }

  #blob(): Uint8Array {
    const length = this.#varint()
    const { buffer, byteOffset } = this.#bytes
    const from = this.#at
    if (length > this.#bytes.length - from) throw new MalformedBytes('truncated')
    this.#at = from + length
    return new Uint8Array(buffer, byteOffset + from, length)
  }

  #text(): Uint8Array {
    const text = this.#blob()
    const bytes = this.#bytes
    for (let at = this.#at - text.length; at < this.#at; at++) {
      if ((bytes[at] as number) < 0x80) continue
      if (!isUtf8(text)) throw new MalformedBytes('not UTF-8')
      break
    }
    return text
  }

  /** Interns the name, so that comparing it with the previous bucket is a pointer comparison. */
  #bucket(): string {
    const bytes = this.#text()
    const text = this.#bytes.toString('utf8', this.#at - bytes.length, this.#at)
    const known = this.#buckets.get(text)
    if (known !== undefined) return known
    if (this.#buckets.size >= BUCKETS_MAX) this.#buckets.clear()
    this.#buckets.set(text, text)
    return text
  }

  #dots(): Dot[] {
    const count = this.#varint()
    if (count * (ACTOR_BYTES + 1) > this.#bytes.length - this.#at) throw new MalformedBytes('count exceeds the input')
    const dots: Dot[] = []
    for (let left = count; left > 0; left--) {
      if (ACTOR_BYTES > this.#bytes.length - this.#at) throw new MalformedBytes('truncated')
      const actor = actorAt(this.#bytes, this.#at)
      this.#at += ACTOR_BYTES
      const counter = this.#varint()
      if (counter === 0) throw new MalformedBytes('counter 0')
      dots.push({ actor, counter })
    }
    return dots
  }
}

function ownDot(record: Uint8Array | null): Dot {
  const dot = record && ownDotOf(record)
  if (!dot) throw new MalformedBytes('a record entry has the own-dot flag, but its record has no such dot')
  return dot
}

function decodeEntry(code: number, reader: ByteReader): Entry {
  switch (code) {
    case CODE.clockJoin:
    case CODE.clockReplace:
      return {
        type: 'clock',
        partition: reader.varint(),
        clock: DotSet.decode(reader),
        replace: code === CODE.clockReplace,
      }
    case CODE.catalog:
    case CODE.catalogRemoved:
      return { type: 'catalog', name: reader.text(), bytes: code === CODE.catalog ? reader.bytes() : null }
    case CODE.hint:
    case CODE.mergedHint:
      return { type: 'hint', hint: decodeHint(reader, code === CODE.mergedHint) }
    case CODE.hintRemoved:
      return { type: 'hint-removed', target: reader.text(), address: decodeAddress(reader) }
    case CODE.hintsDropped:
      return { type: 'hints-dropped', target: reader.text() }
    case CODE.cleanShutdown:
      return { type: 'clean-shutdown' }
    case CODE.footer:
      return {
        type: 'footer',
        records: reader.varint(),
        clocks: reader.varint(),
        catalog: reader.varint(),
        hints: reader.varint(),
        chain: reader.varint(),
        through: reader.varint(),
      }
    default:
      throw new MalformedBytes(`unknown entry type ${code}`)
  }
}

function decodeAddress(reader: ByteReader): KeyName {
  return { partition: reader.varint(), bucket: reader.text(), key: reader.text() }
}

function decodeHint(reader: ByteReader, isMerged: boolean): StoredHint {
  const target = reader.text()
  const address = decodeAddress(reader)
  const conflict = CONFLICTS[reader.u8()]
  if (conflict === undefined) throw new MalformedBytes('unknown conflict rule')
  const revision = reader.varint()
  const sinceMs = reader.varint()
  const order = reader.varint()
  const mergedAway = isMerged ? DotSet.decode(reader) : DotSet.empty()
  return { target, ...address, conflict, revision, sinceMs, order, mergedAway, keyState: reader.bytes() }
}

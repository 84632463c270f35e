// The layout of an item, which is one record in the arena. It holds enough to find its index entry from its bytes
// alone.
//
//   lsn u32 (mod 2^32) | partition varint | bucket × 2 (+ 1 with a tail) varint | key length varint
//   | record length varint | key (UTF-8) | record | [tail number u32] | padding
//
// In a bucket with eviction, the highest byte of the LSN holds the item's tag instead, so that tags cost no memory.
//
// A tail is the end of a large record, stored outside the arena (`value-tails.ts`). The record length does not include
// it.
// Invariant: an item's size can be read from its bytes, even after it is freed.

import { UNIT_BYTES } from './arena.ts'

/** The decoded head of an item. Callers reuse one object to avoid allocation. */
export interface ItemHead {
  partition: number
  bucket: number
  keyAt: number
  keyBytes: number
  recordAt: number
  recordBytes: number
  /** The number of the record's tail, or −1 if the whole record is in the item. */
  tail: number
}

const LSN_BYTES = 4
/** The offset of the tag in an item. */
export const TAG_AT = 3
const TAIL_NUMBER_BYTES = 4

function varintBytes(value: number): number {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x20_0000) return 3
  if (value < 0x1000_0000) return 4
  return 5
}

/** The size of an item, including padding. */
export function itemBytes(
  partition: number,
  bucket: number,
  keyBytes: number,
  recordBytes: number,
  hasTail: boolean = false,
): number {
  const head =
    LSN_BYTES + varintBytes(partition) + varintBytes(2 * bucket) + varintBytes(keyBytes) + varintBytes(recordBytes)
  const bytes = head + keyBytes + recordBytes + (hasTail ? TAIL_NUMBER_BYTES : 0)
  return Math.ceil(bytes / UNIT_BYTES) * UNIT_BYTES
}

function writeVarint(buffer: Buffer, at: number, value: number): number {
  let rest = value
  let place = at
  while (rest >= 0x80) {
    buffer[place++] = (rest & 0x7f) | 0x80
    rest >>>= 7
  }
  buffer[place++] = rest
  return place
}

/** Writes an item's head. Returns the offset for the key, which the record follows. */
export function writeHead(
  buffer: Buffer,
  at: number,
  lsn: number,
  partition: number,
  bucket: number,
  keyBytes: number,
  recordBytes: number,
  hasTail: boolean,
): number {
  writeU32(buffer, at, lsn)
  let place = writeVarint(buffer, at + LSN_BYTES, partition)
  place = writeVarint(buffer, place, 2 * bucket + (hasTail ? 1 : 0))
  place = writeVarint(buffer, place, keyBytes)
  return writeVarint(buffer, place, recordBytes)
}

/** Writes the low 32 bits of `value`. */
export function writeU32(buffer: Buffer, at: number, value: number): void {
  buffer[at] = value
  buffer[at + 1] = value >>> 8
  buffer[at + 2] = value >>> 16
  buffer[at + 3] = value >>> 24
}

export function readU32(buffer: Buffer, at: number): number {
  return (
    ((buffer[at] as number) |
      ((buffer[at + 1] as number) << 8) |
      ((buffer[at + 2] as number) << 16) |
      ((buffer[at + 3] as number) << 24)) >>>
    0
  )
}

// The end offset of the last varint read. It serves as a second return value without allocating.
let ended = 0

function readVarint(buffer: Buffer, at: number): number {
  let value = 0
  let shift = 0
  let place = at
  for (;;) {
    const byte = buffer[place++] as number
    value |= (byte & 0x7f) << shift
    if (byte < 0x80) break
    shift += 7
  }
  ended = place
  return value
}

export function readHead(buffer: Buffer, at: number, into: ItemHead): void {
  into.partition = readVarint(buffer, at + LSN_BYTES)
  const bucket = readVarint(buffer, ended)
  into.bucket = bucket >>> 1
  into.keyBytes = readVarint(buffer, ended)
  into.recordBytes = readVarint(buffer, ended)
  into.keyAt = ended
  into.recordAt = ended + into.keyBytes
  into.tail = bucket & 1 ? readU32(buffer, into.recordAt + into.recordBytes) : -1
}

/** The size, including padding, of the item at `at` whose head has been decoded. */
export function sizeOf({ recordAt, recordBytes, tail }: ItemHead, at: number): number {
  return Math.ceil((recordAt - at + recordBytes + (tail < 0 ? 0 : TAIL_NUMBER_BYTES)) / UNIT_BYTES) * UNIT_BYTES
}

/** Like `sizeOf`, but decodes the head itself. */
export function sizeAt(buffer: Buffer, at: number): number {
  readVarint(buffer, at + LSN_BYTES)
  const tailBytes = readVarint(buffer, ended) & 1 ? TAIL_NUMBER_BYTES : 0
  const keyBytes = readVarint(buffer, ended)
  const recordBytes = readVarint(buffer, ended)
  return Math.ceil((ended - at + keyBytes + recordBytes + tailBytes) / UNIT_BYTES) * UNIT_BYTES
}

/** A key as text, or as its UTF-8 bytes. */
export type KeyText = string | Uint8Array

export function bytesOfKey(key: KeyText): number {
  return typeof key === 'string' ? Buffer.byteLength(key) : key.length
}

export function isKey(buffer: Buffer, at: number, bytes: number, key: KeyText): boolean {
  if (typeof key !== 'string') {
    return key.length === bytes && buffer.compare(key, 0, bytes, at, at + bytes) === 0
  }
  if (key.length !== bytes) return key.length < bytes && buffer.toString('utf8', at, at + bytes) === key
  // The byte length equals the UTF-16 length, so the keys can be equal only if both are ASCII.
  for (let i = 0; i < bytes; i++) {
    const unit = key.charCodeAt(i)
    if (unit >= 0x80 || buffer[at + i] !== unit) return false
  }
  return true
}

export function writeKey(buffer: Buffer, at: number, key: KeyText): void {
  if (typeof key === 'string') buffer.write(key, at, 'utf8')
  else buffer.set(key, at)
}

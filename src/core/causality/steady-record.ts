// The compact encoding of a steady record, which most keys have: a single version without a token, whose history is
// covered by the partition clock. It stores a dot, a timestamp, an optional expiry and the value, with about 18 bytes
// of overhead. A record uses this form whenever it can, and the first byte distinguishes it from the general form.
//
//   flags u8 | actor 8 bytes | counter varint | timestamp 7 bytes LE
//   | [expiry in ms after the timestamp, varint] | [content type u8 | value or reference]

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import { actorAt, wordAt, wordsOfActor } from '../hex.ts'
import { type Dot, ACTOR_BYTES } from './dot.ts'
import { msFromHybrid } from './hybrid-clock.ts'
import { decodeRef, encodeRef, ReferencedContent } from './value-ref.ts'
import { codeOfContentType, contentTypeOf } from './version-encoding.ts'
import { NO_META, type Version } from './version.ts'

/** The flag in a record's first byte that marks this form. */
export const STEADY = 8
const TOMBSTONE = 16
const EXPIRES = 32
/** The flag in the first byte of either form that says that a value is not in the record (`value-ref.ts`). */
export const HAS_REFS = 64

/** Seven bytes hold 2^56, which is more than any safe integer. */
const TIMESTAMP_BYTES = 7

/** Whether a record with only this version can use the steady form. */
export function isSteady(version: Version): boolean {
  const { content, token, expiresAtMs } = version
  if (version.touch !== undefined || version.leaseWrite !== undefined || version.writtenAtMs !== undefined) return false
  if (token !== null || (expiresAtMs !== null && expiresAtMs < msFromHybrid(version.timestamp))) return false
  return content === null || (content.meta.length === 0 && codeOfContentType(content.contentType) >= 0)
}

/** Whether arbitrary bytes start with steady flags, followed by a dot that `decodeDot` accepts. */
export function looksSteady(bytes: Uint8Array): boolean {
  const flags = bytes[0] ?? 0
  if (flags < STEADY || flags > (STEADY | TOMBSTONE | EXPIRES)) return false
  let end = 1 + ACTOR_BYTES
  while (end < LONGEST_DOT && (bytes[end] ?? 0) >= 0x80) end++
  return end < LONGEST_DOT && (bytes[end] ?? 0) > 0
}

/** Whether the bytes are a steady record whose version has this dot. */
export function startsWithDot(bytes: Uint8Array, { actor, counter }: Dot): boolean {
  if (!looksSteady(bytes)) return false
  let own = 0
  for (let at = 1 + ACTOR_BYTES, scale = 1; ; at++, scale *= 0x80) {
    const byte = bytes[at] as number
    own += (byte & 0x7f) * scale
    if (byte >= 0x80) continue
    const { high, low } = wordsOfActor(actor)
    return own === counter && wordAt(bytes, 1) === high && wordAt(bytes, 5) === low
  }
}

/** The flags, an actor and a seven-byte counter, which is more than any counter reaches. */
const LONGEST_DOT = 1 + ACTOR_BYTES + 7

/** The version must satisfy `isSteady`. */
export function encodeSteady(writer: ByteWriter, { dot, timestamp, expiresAtMs, content }: Version): void {
  const ref = content instanceof ReferencedContent ? content.ref : null
  writer.u8(STEADY | (content === null ? TOMBSTONE : 0) | (expiresAtMs === null ? 0 : EXPIRES) | (ref ? HAS_REFS : 0))
  writer.actor(dot.actor)
  writer.varint(dot.counter)
  writer.fixed(timestamp, TIMESTAMP_BYTES)
  if (expiresAtMs !== null) writer.varint(expiresAtMs - msFromHybrid(timestamp))
  if (content === null) return
  writer.u8(codeOfContentType(content.contentType))
  if (ref) encodeRef(writer, ref)
  else writer.raw(content.bytes)
}

/** Decodes what follows the flags byte. Throws `MalformedBytes`. The value is a view on the input. */
export function decodeSteady(flags: number, reader: ByteReader): Version {
  if ((flags & ~HAS_REFS) > (STEADY | TOMBSTONE | EXPIRES) || (flags & HAS_REFS && flags & TOMBSTONE))
    throw new MalformedBytes('unknown record flags')
  const dot = decodeDot(reader)
  const timestamp = reader.fixed(TIMESTAMP_BYTES)
  const expiresAtMs = flags & EXPIRES ? msFromHybrid(timestamp) + reader.varint() : null
  if (expiresAtMs !== null && !Number.isSafeInteger(expiresAtMs)) throw new MalformedBytes('expiry too large')
  let content: Version['content'] = null
  if (!(flags & TOMBSTONE)) {
    const contentType = contentTypeOf(reader.u8())
    if (contentType === undefined) throw new MalformedBytes('unknown content type code')
    if (flags & HAS_REFS) {
      content = new ReferencedContent(contentType, NO_META, decodeRef(reader))
      reader.end()
    } else content = { contentType, meta: NO_META, bytes: reader.raw(reader.remaining) }
  }
  return { dot, timestamp, expiresAtMs, token: null, content }
}

/**
 * Reads the expiry time of an encoded record without allocating. Returns `Infinity` if the value never expires, and −1
 * for a tombstone or a record in the general form, which the caller must decode fully.
 */
export function expiryOf(buffer: Uint8Array, at: number): number {
  const flags = buffer[at] as number
  if ((flags & ~HAS_REFS) < STEADY || flags & TOMBSTONE) return -1
  if (!(flags & EXPIRES)) return Infinity
  let place = at + 1 + ACTOR_BYTES
  while ((buffer[place++] ?? 0) >= 0x80);
  let timestamp = 0
  for (let i = TIMESTAMP_BYTES - 1; i >= 0; i--) timestamp = timestamp * 0x100 + (buffer[place + i] as number)
  place += TIMESTAMP_BYTES
  let after = 0
  for (let scale = 1; ; scale *= 0x80) {
    const byte = buffer[place++] ?? 0
    after += (byte & 0x7f) * scale
    if (byte < 0x80) return msFromHybrid(timestamp) + after
  }
}

/** Reads the dot of a stored record's only version without decoding the rest. Returns null for the general form. */
export function steadyDotAt(buffer: Buffer, at: number): Dot | null {
  if (((buffer[at] as number) & ~HAS_REFS) < STEADY) return null
  let counter = 0
  for (let place = at + 1 + ACTOR_BYTES, scale = 1; ; scale *= 0x80) {
    const byte = buffer[place++] ?? 0
    counter += (byte & 0x7f) * scale
    if (byte < 0x80) return { actor: actorAt(buffer, at + 1), counter }
  }
}

export function decodeDot(reader: ByteReader): Dot {
  const dot = { actor: reader.actor(), counter: reader.varint() }
  if (dot.counter === 0) throw new MalformedBytes('counter 0')
  return dot
}

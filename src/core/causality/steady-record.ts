// The bytes of the record that nearly all keys have: one version, all of whose history the partition clock tells. A bare dot, a stamp,
// perhaps a deadline, and the value to the end: 18 bytes beside the value. Knows nothing of merging.
// Invariant: a record has this form exactly if it can; its first byte tells it from the general form.
//
//   flags u8 | life 8 bytes | counter varint | stamp 7 bytes LE | [deadline: ms after the stamp, varint] | [content type u8 | value]

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import { type Dot, ACTOR_BYTES } from './dot.ts'
import { msFromHybrid } from './hybrid-clock.ts'
import { codeOfContentType, contentTypeOf, NO_META, type Version } from './version.ts'

/** In the first byte of a record: it has this form. */
export const STEADY = 8
const TOMBSTONE = 16
const EXPIRES = 32

/** 2^56 units of the hybrid clock: far beyond what a counting number holds. */
const TIMESTAMP_BYTES = 7

/** Whether a version that stands alone has the form. */
export function isSteady(version: Version): boolean {
  const { content, token, expiresAtMs } = version
  if (token !== null || (expiresAtMs !== null && expiresAtMs < msFromHybrid(version.timestamp))) return false
  return content === null || (content.meta.length === 0 && codeOfContentType(content.contentType) >= 0)
}

/** Whether bytes that may be anything begin with what `decodeDot` takes, behind the first one. */
export function looksSteady(bytes: Uint8Array): boolean {
  const flags = bytes[0] ?? 0
  if (flags < STEADY || flags > (STEADY | TOMBSTONE | EXPIRES)) return false
  let end = 1 + ACTOR_BYTES
  while (end < LONGEST_DOT && (bytes[end] ?? 0) >= 0x80) end++
  return end < LONGEST_DOT && (bytes[end] ?? 0) > 0
}

/** A flag, a life, and a counter of seven bytes: more than are ever counted. */
const LONGEST_DOT = 1 + ACTOR_BYTES + 7

/** Only what `isSteady`. */
export function encodeSteady(writer: ByteWriter, { dot, timestamp, expiresAtMs, content }: Version): void {
  writer.u8(STEADY | (content === null ? TOMBSTONE : 0) | (expiresAtMs === null ? 0 : EXPIRES))
  writer.actor(dot.actor)
  writer.varint(dot.counter)
  writer.fixed(timestamp, TIMESTAMP_BYTES)
  if (expiresAtMs !== null) writer.varint(expiresAtMs - msFromHybrid(timestamp))
  if (content === null) return
  writer.u8(codeOfContentType(content.contentType))
  writer.raw(content.bytes)
}

/** Behind the first byte. Throws `MalformedBytes`; the value is a view on the input. */
export function decodeSteady(flags: number, reader: ByteReader): Version {
  if (flags > (STEADY | TOMBSTONE | EXPIRES)) throw new MalformedBytes('unknown record flags')
  const dot = decodeDot(reader)
  const timestamp = reader.fixed(TIMESTAMP_BYTES)
  const expiresAtMs = flags & EXPIRES ? msFromHybrid(timestamp) + reader.varint() : null
  if (expiresAtMs !== null && !Number.isSafeInteger(expiresAtMs)) throw new MalformedBytes('deadline too large')
  let content: Version['content'] = null
  if (!(flags & TOMBSTONE)) {
    const contentType = contentTypeOf(reader.u8())
    if (contentType === undefined) throw new MalformedBytes('unknown content type code')
    content = { contentType, meta: NO_META, bytes: reader.raw(reader.remaining) }
  }
  return { dot, timestamp, expiresAtMs, token: null, content }
}

/**
 * Of an encoded record, without making objects: when its value expires, `Infinity` where it never does; −1 where it is a deletion, or has
 * the general form, and must be looked at as a whole.
 */
export function expiryOf(buffer: Uint8Array, at: number): number {
  const flags = buffer[at] as number
  if (flags < STEADY || flags & TOMBSTONE) return -1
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

export function decodeDot(reader: ByteReader): Dot {
  const dot = { actor: reader.actor(), counter: reader.varint() }
  if (dot.counter === 0) throw new MalformedBytes('counter 0')
  return dot
}

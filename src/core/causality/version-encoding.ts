// The encoding of a version, on disk and on the wire. The folder's README has the layout.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import { NONE_RETIRED } from './actor.ts'
import { type ActorList, placeOf } from './actor-list.ts'
import type { Actor } from './dot.ts'
import { metaOfWrittenAt, writtenAtOfMeta } from './backdating.ts'
import { leaseWriteOfMeta, metaOfLeaseWrite } from './lease-write.ts'
import { decodeAttemptToken, encodeAttemptToken } from '../at-most-once/token-bytes.ts'
import { metaOfTouch, touchOfMeta } from './touch.ts'
import { decodeRef, encodeRef, ReferencedContent } from './value-ref.ts'
import { type Content, type LeaseWrite, NO_META, type Touch, type Version } from './version.ts'

// Common content types are stored as one byte. The indexes are on disk, so only append to this list.
const COMMON_CONTENT_TYPES = [
  'application/octet-stream',
  'application/json',
  'text/plain',
  'text/plain; charset=utf-8',
  'application/json; charset=utf-8',
  'application/x-www-form-urlencoded',
  'text/html',
  'application/msgpack',
  'image/png',
  'image/jpeg',
] as const

export function codeOfContentType(contentType: string): number {
  for (let code = 0; code < COMMON_CONTENT_TYPES.length; code++)
    if (COMMON_CONTENT_TYPES[code] === contentType) return code
  return -1
}

export function contentTypeOf(code: number): string | undefined {
  return COMMON_CONTENT_TYPES[code]
}

export const TOMBSTONE = 1
export const EXPIRES = 2
const HAS_TOKEN = 4
const META = 8
const REPLACES = 16
/** A reference takes the place of the value (`value-ref.ts`). */
const REF = 32
const KNOWN_FLAGS = TOMBSTONE | EXPIRES | HAS_TOKEN | META | REPLACES | REF

/**
 * `actors` is the enclosing format's actor table, so a dot costs an index and a counter. An actor up to `retired` may
 * be missing from the table and is then written inline, after the index `actors.length`. Throws `RangeError` if any
 * other actor is missing.
 */
export function encodeVersion(writer: ByteWriter, version: Version, actors: ActorList, retired: Actor): void {
  const { content } = version
  const meta = storedMetaOf(version)
  writer.u8(
    (content === null ? TOMBSTONE : 0) |
      (version.expiresAtMs === null ? 0 : EXPIRES) |
      (version.token === null ? 0 : HAS_TOKEN) |
      (meta.length > 0 ? META : 0) |
      (version.token?.replaces ? REPLACES : 0) |
      (content instanceof ReferencedContent ? REF : 0),
  )
  const { actor } = version.dot
  const place = placeOf(actors, actor)
  writer.varint(place < 0 && actor <= retired ? actors.length : place)
  if (place < 0) writer.actor(actor)
  writer.varint(version.dot.counter)
  writer.varint(version.timestamp)
  if (version.expiresAtMs !== null) writer.varint(version.expiresAtMs)
  if (version.token !== null) encodeAttemptToken(writer, version.token)
  if (content === null) return
  const code = codeOfContentType(content.contentType)
  writer.u8(code + 1)
  if (code < 0) writer.text(content.contentType)
  if (meta.length > 0) {
    writer.varint(meta.length)
    for (const [name, value] of meta) {
      writer.text(name)
      writer.text(value)
    }
  }
  if (content instanceof ReferencedContent) encodeRef(writer, content.ref)
  else writer.bytes(content.bytes)
}

/** A touch or a lease write is stored as one more metadata entry, after the client's and a backdated value's time. */
function storedMetaOf({ content, touch, leaseWrite, writtenAtMs }: Version): Content['meta'] {
  let own = content?.meta ?? NO_META
  if (writtenAtMs !== undefined) own = [...own, metaOfWrittenAt(writtenAtMs)]
  if (touch) return [...own, metaOfTouch(touch)]
  if (leaseWrite) return [...own, metaOfLeaseWrite(leaseWrite)]
  return own
}

/** Values are views on the input, not copies. */
export function decodeVersion(reader: ByteReader, actors: readonly Actor[], retired: Actor): Version {
  const flags = reader.u8()
  if ((flags & ~KNOWN_FLAGS) !== 0) throw new MalformedBytes('unknown version flags')
  const place = reader.varint()
  const actor = place === actors.length && retired !== NONE_RETIRED ? reader.actor() : actors[place]
  if (actor === undefined || (place === actors.length && actor > retired))
    throw new MalformedBytes('actor index out of range')
  const counter = reader.varint()
  if (counter === 0) throw new MalformedBytes('counter 0')
  const timestamp = reader.varint()
  const expiresAtMs = flags & EXPIRES ? reader.varint() : null
  const replaces = (flags & REPLACES) !== 0
  if (replaces && !(flags & HAS_TOKEN)) throw new MalformedBytes('replaces flag without an idempotency token')
  const token = flags & HAS_TOKEN ? decodeAttemptToken(reader, replaces) : null
  let content: Content | null = null
  let touch: Touch | undefined
  let leaseWrite: LeaseWrite | undefined
  let writtenAtMs: number | undefined
  if (!(flags & TOMBSTONE)) {
    const code = reader.u8()
    const contentType = code === 0 ? reader.text() : contentTypeOf(code - 1)
    if (contentType === undefined) throw new MalformedBytes('unknown content type code')
    const meta = flags & META ? decodeMeta(reader) : NO_META
    touch = touchOfMeta(meta.at(-1))
    leaseWrite = leaseWriteOfMeta(meta.at(-1))
    let own = touch || leaseWrite ? meta.slice(0, -1) : meta
    writtenAtMs = writtenAtOfMeta(own.at(-1))
    if (writtenAtMs !== undefined) own = own.slice(0, -1)
    content =
      flags & REF
        ? new ReferencedContent(contentType, own, decodeRef(reader))
        : { contentType, meta: own, bytes: reader.bytes() }
  } else if (flags & REF) throw new MalformedBytes('a tombstone with a reference')
  let version: Version = { dot: { actor, counter }, timestamp, expiresAtMs, token, content }
  if (writtenAtMs !== undefined) version = { ...version, writtenAtMs }
  if (touch) return { ...version, touch }
  if (leaseWrite) return { ...version, leaseWrite }
  return version
}

function decodeMeta(reader: ByteReader): Content['meta'] {
  const meta: [string, string][] = []
  const count = reader.count(2)
  for (let i = 0; i < count; i++) meta.push([reader.text(), reader.text()])
  return meta
}

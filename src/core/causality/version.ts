// A version is the result of a single write to a key. Versions are immutable, and two versions with the same dot are
// the same version.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import { compareDots, type Dot, type Actor } from './dot.ts'
import { type LeaseWrite, leaseWriteOfMeta, metaOfLeaseWrite } from './lease-write.ts'
import type { HybridTime } from './hybrid-clock.ts'
import { NONE_RETIRED } from './actor.ts'
import { type ActorList, placeOf } from './actor-list.ts'
import { decodeRef, encodeRef, ReferencedContent } from './value-ref.ts'
import { metaOfTouch, originOf, type Touch, touchOfMeta } from './touch.ts'

/** The token that all attempts of one idempotent write share. */
export interface IdempotencyToken {
  /** Hash of (bucket, key, idempotency key): 16 hex digits. */
  readonly id: string
  /** Hash of the body and its metadata, 8 hex digits. A different body with the same id is a client error. */
  readonly fingerprint: string
}

/** The token together with the details of one attempt. */
export interface AttemptToken extends IdempotencyToken {
  /** The greatest timestamp in the attempt's context. The attempt has seen nothing later. */
  readonly contextTimestamp: HybridTime
  /** Whether the coordinator found a live value. Determines the status code of a retry. */
  readonly replaces: boolean
}

export interface Content {
  readonly contentType: string
  /** (lower-case name without prefix, value), in the order given. */
  readonly meta: readonly (readonly [string, string])[]
  readonly bytes: Uint8Array
}

export interface Version {
  readonly dot: Dot
  readonly timestamp: HybridTime
  /** Absolute expiry in milliseconds since the epoch, or null. An expired version acts as its own tombstone. */
  readonly expiresAtMs: number | null
  readonly token: AttemptToken | null
  /** Null for a tombstone. */
  readonly content: Content | null
  /** Present if the version only gives an earlier write a new expiry. The timestamp is then that write's. */
  readonly touch?: Touch
  /** Present if a lease holder wrote the value. A touch does not keep it. */
  readonly leaseWrite?: LeaseWrite
}

/** Whether clients can see the version: it is neither a tombstone nor expired at `nowMs`. */
export function isLive(version: Version, nowMs: number): boolean {
  return version.content !== null && (version.expiresAtMs === null || version.expiresAtMs > nowMs)
}

/** The last-writer-wins order: (timestamp, dot). The touches of a write directly follow it, by (time, dot). */
export function compareByTimestamp(a: Version, b: Version): number {
  return compareOrigins(a, b) || (a.touch?.time ?? 0) - (b.touch?.time ?? 0) || compareDots(a.dot, b.dot)
}

/** The last-writer-wins order of the writes that the versions came from. It ties a write with its touches. */
export function compareOrigins(a: Version, b: Version): number {
  return a.timestamp - b.timestamp || compareDots(originOf(a), originOf(b))
}

/** 0 if there are no versions. */
export function greatestTimestamp(versions: readonly Version[]): HybridTime {
  let greatest = 0
  for (const { timestamp } of versions) if (timestamp > greatest) greatest = timestamp
  return greatest
}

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

/** Returns −1 if the type has no code. */
export function codeOfContentType(contentType: string): number {
  for (let code = 0; code < COMMON_CONTENT_TYPES.length; code++)
    if (COMMON_CONTENT_TYPES[code] === contentType) return code
  return -1
}

/** Returns undefined for an unknown code. */
export function contentTypeOf(code: number): string | undefined {
  return COMMON_CONTENT_TYPES[code]
}

export const NO_META: Content['meta'] = []

const TOMBSTONE = 1
const EXPIRES = 2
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
  const { content, touch, leaseWrite } = version
  const own = content?.meta ?? NO_META
  const meta = touch ? [...own, metaOfTouch(touch)] : leaseWrite ? [...own, metaOfLeaseWrite(leaseWrite)] : own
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
  if (version.token !== null) {
    writer.hex(version.token.id, 8)
    writer.hex(version.token.fingerprint, 4)
    writer.varint(version.token.contextTimestamp)
  }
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
  const token =
    flags & HAS_TOKEN
      ? { id: reader.hex(8), fingerprint: reader.hex(4), contextTimestamp: reader.varint(), replaces }
      : null
  let content: Content | null = null
  let touch: Touch | undefined
  let leaseWrite: LeaseWrite | undefined
  if (!(flags & TOMBSTONE)) {
    const code = reader.u8()
    const contentType = code === 0 ? reader.text() : contentTypeOf(code - 1)
    if (contentType === undefined) throw new MalformedBytes('unknown content type code')
    const meta = flags & META ? decodeMeta(reader) : NO_META
    touch = touchOfMeta(meta.at(-1))
    leaseWrite = leaseWriteOfMeta(meta.at(-1))
    const own = touch || leaseWrite ? meta.slice(0, -1) : meta
    content =
      flags & REF
        ? new ReferencedContent(contentType, own, decodeRef(reader))
        : { contentType, meta: own, bytes: reader.bytes() }
  } else if (flags & REF) throw new MalformedBytes('a tombstone with a reference')
  const version = { dot: { actor, counter }, timestamp, expiresAtMs, token, content }
  return touch ? { ...version, touch } : leaseWrite ? { ...version, leaseWrite } : version
}

function decodeMeta(reader: ByteReader): Content['meta'] {
  const meta: [string, string][] = []
  const count = reader.count(2)
  for (let i = 0; i < count; i++) meta.push([reader.text(), reader.text()])
  return meta
}

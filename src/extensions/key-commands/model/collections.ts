// A Redis hash, set or sorted set as one value: a JSON array, whose content type says which of them it is.
//
//   hash        [[field, value], …]    in the order in which the fields were added
//   set         [member, …]
//   sorted set  [[member, score], …]   by score and then by member; a score is a number, "inf" or "-inf"
//
// A field, value or member is a string if it is valid UTF-8, and otherwise {"base64": "…"}. Redis clients see every
// other stored value as a string. That includes a value that has one of these content types but is malformed, is empty
// or repeats a member.
//
// In memory, fields, values and members are binary strings: each character stands for one byte.

import { valueLengthOf } from '../../../core/causality/value-ref.ts'
import { type Content, NO_META } from '../../../core/causality/version.ts'
import { Collection, type CollectionType, compareNames, type Entry } from './decoded-collection.ts'
import { DecodedValues, VALUE_BYTES_MIN } from './decoded-values.ts'
import type { Member } from './member-list.ts'

export const HASH: CollectionType<string> = {
  name: 'hash',
  contentType: 'application/vnd.quorate.hash+json',
  entryOf: (json) => pairOf(json, bytesOf),
  jsonOf: (field, value) => [jsonOf(field), jsonOf(value)],
}

export const SET: CollectionType<true> = {
  name: 'set',
  contentType: 'application/vnd.quorate.set+json',
  entryOf: (json) => {
    const member = bytesOf(json)
    return member === null ? null : [member, true]
  },
  jsonOf: (member) => jsonOf(member),
}

export const SORTED_SET: CollectionType<number> = {
  name: 'zset',
  contentType: 'application/vnd.quorate.zset+json',
  entryOf: (json) => pairOf(json, scoreOf),
  jsonOf: (member, score) => [jsonOf(member), jsonOfScore(score)],
  compare: compareScored,
}

/** The result of a step encodes a type as its index in this list, so the list is append-only. */
export const COLLECTION_TYPES: readonly CollectionType<unknown>[] = [HASH, SET, SORTED_SET]

/** Up to this length, a loop is faster than a regular expression. */
const SHORT_CHARS_MAX = 16

const decoded = new DecodedValues()
/** Maps each content from `encodeLater` to its collection, until the content's bytes are first read. */
const unencoded = new WeakMap<Content, Collection<unknown>>()

/** The type of collection that the content holds. Null if the content is a string. */
export function collectionTypeOf(content: Content): CollectionType<unknown> | null {
  return countMembers(content) > 0 ? collectionTypeNamedBy(content) : null
}

/** The type that the content has unless it is malformed. */
export function collectionTypeNamedBy({ contentType }: Content): CollectionType<unknown> | null {
  for (const type of COLLECTION_TYPES) if (type.contentType === contentType) return type
  return null
}

/** Whether `collectionTypeOf` may have to decode a large value. */
export function isTypeCostly(content: Content): boolean {
  return collectionTypeNamedBy(content) !== null && content.bytes.length >= VALUE_BYTES_MIN
}

/** The number of members in the collection. 0 if the content is a string. */
export function countMembers(content: Content): number {
  const type = collectionTypeNamedBy(content)
  if (type === null) return 0
  return unencoded.get(content)?.size ?? decoded.countMembers(type, content)
}

/** Whether both values are collections of one type and the first is smaller, as after `HDEL`. */
export function isSmallerCollection(next: Content, held: Content | undefined): boolean {
  if (next.contentType !== held?.contentType) return false
  return (
    COLLECTION_TYPES.some(({ contentType }) => contentType === next.contentType) &&
    valueLengthOf(next) < valueLengthOf(held)
  )
}

/** Null if the content is not of this type. */
export function decodeCollection<Value>(type: CollectionType<Value>, content: Content): Collection<Value> | null {
  if (content.contentType !== type.contentType) return null
  return (unencoded.get(content) as Collection<Value> | undefined) ?? decoded.get(type, content)
}

/**
 * The content of a collection that has members. It is encoded when its bytes are first read, so of all the versions
 * that the commands of one commit make, usually only the last one is. Until then it keeps the members in the heap.
 */
export function encodeLater(collection: Collection<unknown>): Content {
  let bytes: Buffer | undefined
  const content: Content = {
    contentType: collection.type.contentType,
    meta: NO_META,
    get bytes() {
      bytes ??= encodeAndRemember(unencoded.get(content) as Collection<unknown>)
      unencoded.delete(content)
      return bytes
    },
  }
  unencoded.set(content, collection)
  return content
}

function encodeAndRemember(collection: Collection<unknown>): Buffer {
  const bytes = collection.encode()
  decoded.add(collection, bytes)
  return bytes
}

/** `values` must not be empty, and must have no score of −0. */
function encodeCollection<Value>(type: CollectionType<Value>, values: ReadonlyMap<string, Value>): Content {
  return { contentType: type.contentType, meta: NO_META, bytes: Collection.empty(type).with(values).encode() }
}

export function encodeHash(fields: Iterable<Entry<string>>): Content {
  return encodeCollection(HASH, new Map(fields))
}

export function encodeSet(members: Iterable<string>): Content {
  return encodeCollection(SET, new Map(Array.from(members, (member) => [member, true])))
}

/** No score may be NaN. As in a small sorted set of Redis, −0 becomes 0. */
export function encodeSortedSet(scores: Iterable<Entry<number>>): Content {
  return encodeCollection(SORTED_SET, new Map(Array.from(scores, ([member, score]) => [member, score + 0])))
}

export function compareScored(a: Member<number>, b: Member<number>): number {
  if (a.value !== b.value) return a.value < b.value ? -1 : 1
  return compareNames(a, b)
}

export function isAscii(text: string): boolean {
  if (text.length > SHORT_CHARS_MAX) return !/[\x80-\uffff]/.test(text)
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) >= 0x80) return false
  return true
}

function pairOf<Value>(json: unknown, valueOf: (json: unknown) => Value | null): Entry<Value> | null {
  if (!Array.isArray(json) || json.length !== 2) return null
  const member = bytesOf(json[0])
  const value = valueOf(json[1])
  return member === null || value === null ? null : [member, value]
}

function jsonOfScore(score: number): number | 'inf' | '-inf' {
  if (Number.isFinite(score)) return score
  return score > 0 ? 'inf' : '-inf'
}

/** Adding 0 turns −0 into 0. */
function scoreOf(json: unknown): number | null {
  if (typeof json === 'number') return json + 0
  if (json === 'inf') return Infinity
  if (json === '-inf') return -Infinity
  return null
}

function bytesOf(json: unknown): string | null {
  if (typeof json === 'string') {
    if (isAscii(json)) return json
    return json.isWellFormed() ? Buffer.from(json).toString('latin1') : null
  }
  const base64: unknown = (json as { readonly base64?: unknown } | null)?.base64
  const bytes = typeof base64 === 'string' ? Buffer.from(base64, 'base64') : null
  return bytes && bytes.toString('base64') === base64 ? bytes.toString('latin1') : null
}

function jsonOf(text: string): string | { readonly base64: string } {
  if (isAscii(text)) return text
  const bytes = Buffer.from(text, 'latin1')
  const unicode = bytes.toString()
  return bytes.equals(Buffer.from(unicode)) ? unicode : { base64: bytes.toString('base64') }
}

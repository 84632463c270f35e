// A Redis hash, set or sorted set as one value: a JSON array, whose content type says which of them it is.
//
//   hash        [[field, value], …]    in the order in which the fields were added
//   set         [member, …]
//   sorted set  [[member, score], …]   by score and then by member; a score is a number, "inf" or "-inf"
//
// A field, value or member is a string if it is valid UTF-8, and otherwise {"base64": "…"}. Any other value is a string
// to Redis clients, also one with such a content type that is malformed, is empty or repeats a member.
//
// In memory, fields, values and members are binary strings: each character stands for one byte.

import { valueLengthOf } from '../causality/value-ref.ts'
import { type Content, NO_META } from '../causality/version.ts'
import { DecodedValues, VALUE_BYTES_MIN } from './decoded-values.ts'

/** The fields of a hash are its members. */
export type Entry<Value> = readonly [member: string, value: Value]

export interface Collection<Value> {
  readonly members: readonly string[]
  /** For a hash, in the order of `members`. */
  readonly values: ReadonlyMap<string, Value>
}

export interface CollectionType<Value> {
  /** What `TYPE` answers. */
  readonly name: 'hash' | 'set' | 'zset'
  readonly contentType: string
  /** Reads an element of the array. Null if it is malformed. */
  entryOf(json: unknown): Entry<Value> | null
  jsonOf(entry: Entry<Value>): unknown
  /** Without it, members keep the order in which they were given. */
  compare?(this: void, a: Entry<Value>, b: Entry<Value>): number
}

export const HASH: CollectionType<string> = {
  name: 'hash',
  contentType: 'application/vnd.quorate.hash+json',
  entryOf: (json) => pairOf(json, bytesOf),
  jsonOf: ([field, value]) => [jsonOf(field), jsonOf(value)],
}

export const SET: CollectionType<true> = {
  name: 'set',
  contentType: 'application/vnd.quorate.set+json',
  entryOf: (json) => {
    const member = bytesOf(json)
    return member === null ? null : [member, true]
  },
  jsonOf: ([member]) => jsonOf(member),
}

export const SORTED_SET: CollectionType<number> = {
  name: 'zset',
  contentType: 'application/vnd.quorate.zset+json',
  entryOf: (json) => pairOf(json, scoreOf),
  jsonOf: ([member, score]) => [jsonOf(member), Number.isFinite(score) ? score : score > 0 ? 'inf' : '-inf'],
  compare: compareScored,
}

/** A position in this list travels in the result of a step, so the list is append-only. */
export const COLLECTION_TYPES: readonly CollectionType<unknown>[] = [HASH, SET, SORTED_SET]

/** Up to this length, a loop is faster than a regular expression. */
const SHORT_CHARS_MAX = 16

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const decoded = new DecodedValues<Collection<unknown> | null>((collection) => collection?.values.size ?? 0)

/** Null if the content is a string. */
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

/** 0 if the content is a string. */
export function countMembers(content: Content): number {
  const type = collectionTypeNamedBy(content)
  return type === null ? 0 : decoded.countMembers(content, () => parse(type, content.bytes))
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
  return decoded.get(content, () => parse(type, content.bytes)) as Collection<Value> | null
}

/** `values` must not be empty, must have no score of −0, and must not change afterwards. */
export function encodeCollection<Value>(type: CollectionType<Value>, values: ReadonlyMap<string, Value>): Content {
  const entries = type.compare ? [...values].sort(type.compare) : [...values]
  const bytes = Buffer.from(JSON.stringify(entries.map((entry) => type.jsonOf(entry))))
  const content = { contentType: type.contentType, meta: NO_META, bytes }
  // The next command is likely to need what this one wrote.
  decoded.get(content, () => collectionOf(type.compare ? new Map(entries) : values))
  return content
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

export function compareScored(a: Entry<number>, b: Entry<number>): number {
  if (a[1] !== b[1]) return a[1] < b[1] ? -1 : 1
  return a[0] < b[0] ? -1 : Number(a[0] > b[0])
}

export function isAscii(text: string): boolean {
  if (text.length > SHORT_CHARS_MAX) return !/[\x80-\uffff]/.test(text)
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) >= 0x80) return false
  return true
}

/** Without `compare`, `values` must be in order already. The members are listed only if a command needs them. */
export function collectionOf<Value>(
  values: ReadonlyMap<string, Value>,
  { compare }: Pick<CollectionType<Value>, 'compare'> = {},
): Collection<Value> {
  let members: string[] | undefined
  return {
    values,
    get members() {
      return (members ??= compare ? [...values].sort(compare).map(([member]) => member) : [...values.keys()])
    },
  }
}

function parse<Value>(type: CollectionType<Value>, bytes: Uint8Array): Collection<Value> | null {
  let json: unknown
  try {
    json = JSON.parse(utf8.decode(bytes))
  } catch {
    return null
  }
  if (!Array.isArray(json) || json.length === 0) return null
  const values = new Map<string, Value>()
  let previous: Entry<Value> | null = null
  let isInOrder = true
  for (const element of json) {
    const entry = type.entryOf(element)
    if (entry === null) return null
    values.set(entry[0], entry[1])
    if (type.compare && previous !== null && type.compare(previous, entry) > 0) isInOrder = false
    previous = entry
  }
  if (values.size < json.length) return null
  return collectionOf(isInOrder ? values : new Map([...values].sort(type.compare)))
}

function pairOf<Value>(json: unknown, valueOf: (json: unknown) => Value | null): Entry<Value> | null {
  if (!Array.isArray(json) || json.length !== 2) return null
  const member = bytesOf(json[0])
  const value = valueOf(json[1])
  return member === null || value === null ? null : [member, value]
}

/** Adding 0 turns −0 into 0. */
function scoreOf(json: unknown): number | null {
  return typeof json === 'number' ? json + 0 : json === 'inf' ? Infinity : json === '-inf' ? -Infinity : null
}

function bytesOf(json: unknown): string | null {
  if (typeof json === 'string')
    return isAscii(json) ? json : json.isWellFormed() ? Buffer.from(json).toString('latin1') : null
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

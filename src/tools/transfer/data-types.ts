// Brings records into counter, set and map buckets, which take no PUT. A record states the whole value, so what is sent
// is the difference from the stored one: loading a file twice does not double a counter. In a bucket of another mode,
// the export of a counter, set or map becomes a plain value.

import { isUtf8 } from 'node:buffer'
import type { Operation } from '../../clients/client/operations.ts'
import { isInt64 } from '../../extensions/key-commands/model/steps.ts'
import { COLLECTION_BYTES_MAX, ELEMENTS_MAX } from '../../extensions/data-types/model/collection.ts'
import { parseKeepingDigits } from '../../core/exact-json.ts'
import { GROWTH_MAX } from '../../server/service/limits.ts'
import type { Value } from '../../support/export-record.ts'

export type DataType = 'counter' | 'set' | 'map'

/** The increment or update that takes the place of a put. */
export type Change = Pick<Operation, 'op' | 'by' | 'content'>

const SHAPES = { counter: 'a whole number of 64 bits', set: 'an array of strings', map: 'an object' } as const
const TYPE_PARAMETER = 'application/json; quorate-type='

export function dataTypeOf(conflict: unknown): DataType | null {
  return conflict === 'counter' || conflict === 'set' || conflict === 'map' ? conflict : null
}

/**
 * A counter, set or map in one common form. A map has each field with its JSON, a set has each element with '', and a
 * counter has the single entry '' with its digits.
 */
type Entries = ReadonlyMap<string, string>

/**
 * Returns why a bucket of this type cannot take the value. Null if it can: the value is the export of that type, or
 * bare JSON of the right shape.
 */
export function whyNotOfType(type: DataType, value: Value): string | null {
  if (entriesOf(type, value) !== null) return null
  const exported = exportedTypeOf(value)
  const what =
    value.contentEncoding !== null
      ? `a value with the content encoding ${value.contentEncoding}`
      : exported !== null && exported !== type
        ? `a ${exported}`
        : 'the value'
  return `${what} cannot be converted: a bucket with conflict=${type} takes the export of a ${type}, or ${SHAPES[type]} in JSON`
}

/**
 * The export of a counter, set or map as bare JSON; any other value as it is. A counter becomes `text/plain`, as an
 * increment stores it, if the bucket is atomic or if a JSON parser would round the number.
 */
export function plainValueOf(value: Value, isAtomic: boolean): Value {
  const type = exportedTypeOf(value)
  const entries = type && entriesOf(type, value)
  if (!entries) return value
  const json = type === 'counter' ? (entries.get('') ?? '') : collectionJson(type, entries)
  const isText = type === 'counter' && (isAtomic || !Number.isSafeInteger(Number(json)))
  return { ...value, bytes: Buffer.from(json), contentType: isText ? 'text/plain' : 'application/json' }
}

export function exportedTypeOf({ contentType }: Value): DataType | null {
  return contentType.startsWith(TYPE_PARAMETER) ? dataTypeOf(contentType.slice(TYPE_PARAMETER.length)) : null
}

function collectionJson(type: 'set' | 'map', entries: Entries): string {
  const items = [...entries].map(([name, json]) => JSON.stringify(name) + (json && `:${json}`)).join()
  return type === 'set' ? `[${items}]` : `{${items}}`
}

/** Null unless the value is a counter. */
export function sumOf(value: Value): bigint | null {
  const digits = entriesOf('counter', value)?.get('')
  return digits === undefined ? null : BigInt(digits)
}

export function areEqual(type: DataType, a: Value, b: Value): boolean {
  const mine = entriesOf(type, a)
  const theirs = entriesOf(type, b)
  return mine !== null && mine.size === theirs?.size && [...mine].every(([name, json]) => theirs.get(name) === json)
}

/**
 * Returns the increments or updates that turn `stored` into `wanted`. There may be several, because concurrent writes
 * can grow a value beyond what one request can carry. `elements` says which wanted ones an update of a set or map writes.
 */
export function changesOf(
  type: DataType,
  wanted: Value,
  stored: Value | undefined,
  elements: 'all' | 'differing' = 'all',
): Change[] {
  const next: Entries = entriesOf(type, wanted) ?? new Map()
  const held: Entries = (stored && entriesOf(type, stored)) ?? new Map()
  if (type === 'counter')
    return amountsOf(BigInt(next.get('') ?? 0) - BigInt(held.get('') ?? 0)).map((by) => ({
      op: 'increment',
      by: String(by),
    }))
  const update = (put: Entries, remove: Entries = new Map()): Change => {
    const body = `{"${type === 'set' ? 'add' : 'set'}":${collectionJson(type, put)},"remove":${collectionJson('set', remove)}}`
    return { op: 'update', content: { bytes: Buffer.from(body), contentType: 'application/json' } }
  }
  const removals = partsOf(new Map([...held.keys()].filter((name) => !next.has(name)).map((name) => [name, ''])))
  const last = removals.pop()
  const parts = partsOf(
    elements === 'all' ? next : new Map([...next].filter(([name, json]) => held.get(name) !== json)),
  )
  const size = { elements: next.size, bytes: [...next].reduce((sum, entry) => sum + bytesOf(entry), 0) }
  // A value that the cluster will refuse is sent whole, so that no part of it is stored.
  const fits =
    exportedTypeOf(wanted) !== null &&
    size.elements <= GROWTH_MAX * ELEMENTS_MAX &&
    size.bytes <= GROWTH_MAX * COLLECTION_BYTES_MAX
  if (parts.length > 1 && !fits) return [update(next, last)]
  return [
    ...removals.map((part) => update(new Map(), part)),
    ...parts.map((part, at) => update(part, at === 0 ? last : undefined)),
  ]
}

/**
 * Splits a difference into increments that fit in 64 bits. It stays whole if it is more than any two counters can
 * differ by.
 */
function amountsOf(by: bigint): bigint[] {
  return isInt64(by) || !isInt64(by / BigInt(2 * GROWTH_MAX)) ? [by] : [by / 2n, by - by / 2n].flatMap(amountsOf)
}

/** Returns at least one part. Each is within the limits of a collection. */
function partsOf(entries: Entries): Entries[] {
  let part = new Map<string, string>()
  const parts = [part]
  let bytes = 0
  for (const entry of entries) {
    if (part.size === ELEMENTS_MAX || (part.size > 0 && bytes + bytesOf(entry) > COLLECTION_BYTES_MAX)) {
      parts.push((part = new Map<string, string>()))
      bytes = 0
    }
    part.set(...entry)
    bytes += bytesOf(entry)
  }
  return parts
}

function bytesOf([name, json]: readonly [string, string]): number {
  return Buffer.byteLength(name + json)
}

function entriesOf(type: DataType, { bytes, contentType, contentEncoding }: Value): Entries | null {
  const isExport = contentType.startsWith(TYPE_PARAMETER)
  if (contentEncoding !== null || !isUtf8(bytes) || (isExport && contentType !== TYPE_PARAMETER + type)) return null
  try {
    const json = parseKeepingDigits(bytes.toString())
    const value = isExport ? (json as { value: unknown }).value : json
    const text = JSON.stringify(value)
    if (type === 'counter') {
      const sum = /^"?-?\d+"?$/.test(text) ? BigInt(text.replaceAll('"', '')) : null
      // Concurrent increments may have taken an exported counter beyond the range.
      return sum !== null && (isExport || isInt64(sum)) ? new Map([['', String(sum)]]) : null
    }
    if (type === 'set')
      return Array.isArray(value) && value.every((item) => typeof item === 'string')
        ? new Map(value.map((name) => [name, '']))
        : null
    if (!text.startsWith('{')) return null
    return new Map(Object.entries(value as object).map(([name, item]) => [name, JSON.stringify(item)]))
  } catch {
    return null
  }
}

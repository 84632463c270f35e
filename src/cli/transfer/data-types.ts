// Brings records into counter, set and map buckets, which take no PUT. A record states the whole value, so what is sent is
// the difference from the stored one: loading a file twice does not double a counter.

import { parseKeepingDigits } from '../json-object.ts'
import type { Value } from './record.ts'

export type DataType = 'counter' | 'set' | 'map'

/** The request that takes the place of a PUT. */
export interface Change {
  readonly op: 'increment' | 'update'
  /** The JSON of a request of its own. */
  readonly body: string
}

const SHAPES = { counter: 'a whole number', set: 'an array of strings', map: 'an object' } as const
const TYPE_PARAMETER = 'application/json; quorate-type='

export function dataTypeOf(conflict: string | null): DataType | null {
  return conflict === 'counter' || conflict === 'set' || conflict === 'map' ? conflict : null
}

/** A value by its entries: elements with empty texts, fields with their JSON, or a counter's digits under an empty name. */
type Entries = ReadonlyMap<string, string>

/** Null if the value is an export of this type, or the bare JSON of one. */
export function whyNotOfType(type: DataType, value: Value): string | null {
  if (entriesOf(type, value) !== null) return null
  return `a bucket with conflict=${type} takes the export of a ${type}, or ${SHAPES[type]} in JSON`
}

export function areEqual(type: DataType, a: Value, b: Value): boolean {
  const [mine, theirs] = [entriesOf(type, a), entriesOf(type, b)]
  return mine !== null && mine.size === theirs?.size && [...mine].every(([name, json]) => theirs.get(name) === json)
}

export function changeOf(type: DataType, wanted: Value, stored: Value | undefined): Change {
  const next: Entries = entriesOf(type, wanted) ?? new Map()
  const held: Entries = (stored && entriesOf(type, stored)) ?? new Map()
  if (type === 'counter')
    return {
      op: 'increment',
      body: JSON.stringify({ by: String(BigInt(next.get('') ?? 0) - BigInt(held.get('') ?? 0)) }),
    }
  const remove = JSON.stringify([...held.keys()].filter((name) => !next.has(name)))
  const entries = [...next].map(([name, json]) => JSON.stringify(name) + (json && `:${json}`)).join()
  return { op: 'update', body: `{${type === 'set' ? `"add":[${entries}]` : `"set":{${entries}}`},"remove":${remove}}` }
}

function entriesOf(type: DataType, { bytes, contentType, contentEncoding }: Value): Entries | null {
  const isExport = contentType.startsWith(TYPE_PARAMETER)
  if (contentEncoding !== null || (isExport && contentType !== TYPE_PARAMETER + type)) return null
  try {
    const json = parseKeepingDigits(bytes.toString())
    const value = isExport ? (json as { value: unknown }).value : json
    const text = JSON.stringify(value)
    if (type === 'counter')
      return /^"?-?\d+"?$/.test(text) ? new Map([['', String(BigInt(text.replaceAll('"', '')))]]) : null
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

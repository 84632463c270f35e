// Refuses the parts of a value that JSON or MessagePack would store as something else, and finds the stored numbers
// that JavaScript would round.
//
// Some conversions lose no data and are allowed. An object's `toJSON` decides its form, so a `Date` becomes a string in
// JSON. An instance of a class becomes a plain object, and -0 becomes 0. JSON leaves out an undefined property, which
// reads back the same. MessagePack stores a `Map` as an object, and a `Set` as an array.

import {
  isArrayBuffer,
  isBoxedPrimitive,
  isDate,
  isMap,
  isNativeError,
  isPromise,
  isSet,
  isUint8Array,
  isUint8ClampedArray,
} from 'node:util/types'
import { shown } from '../arguments.ts'
import type { Fields } from '../operations.ts'

/** A replacer for `JSON.stringify` that throws at a loss. `part` is `this[name]` after its `toJSON`. */
export function checkJsonPart(this: Fields, name: string, part: unknown): unknown {
  if (typeof part === 'string' || typeof part === 'boolean' || Number.isFinite(part)) return part
  const loss = jsonLossOf(this, name, part)
  if (loss === null) return part
  const place = Array.isArray(this) ? ` at index ${name}` : ` in the property ${shown(name)}`
  throw refusal('JSON', name === '' ? loss : loss + place)
}

function jsonLossOf(holder: Fields, name: string, part: unknown): string | null {
  if (typeof part === 'number') return String(part)
  if (part === null) return isDate(holder[name]) ? 'an invalid Date' : null
  if (part === undefined) return Array.isArray(holder) ? 'undefined' : null
  if (typeof part === 'bigint') return 'a BigInt'
  if (typeof part !== 'object') return `a ${typeof part}`
  // The `toJSON` of a Buffer returns a plain object.
  const given = holder[name]
  return opaqueKindOf(ArrayBuffer.isView(given) ? given : part)
}

/** Throws if msgpackr would lose a part of the value. The cases follow the order in which it looks at an object. */
export function checkMessagePack(value: unknown): void {
  if (typeof value === 'string' && !value.isWellFormed()) throw refusal('MessagePack', 'a string of invalid Unicode')
  if (typeof value === 'function') throw refusal('MessagePack', 'a function')
  if (typeof value !== 'object' || value === null) return
  if (Array.isArray(value)) return value.forEach((element) => checkMessagePack(element))
  if (value.constructor === Object) return checkEntries(Object.entries(value))
  if (value.constructor === Map) return checkEntries(value as Map<unknown, unknown>)
  if (isDate(value) || isArrayBuffer(value) || isUint8Array(value) || isUint8ClampedArray(value)) return
  const converted = hasToJson(value) ? value.toJSON() : value
  if (converted !== value) return checkMessagePack(converted)
  if (value instanceof Set) return value.forEach((element) => checkMessagePack(element))
  const kind = opaqueKindOf(value)
  if (kind !== null) throw refusal('MessagePack', kind)
  checkEntries(Object.entries(value))
}

function checkEntries(entries: Iterable<readonly [unknown, unknown]>): void {
  for (const [key, part] of entries) {
    // A map is read back as an object, and msgpackr then renames `__proto__`.
    if (key === '__proto__' || !isPropertyName(key)) throw refusal('MessagePack', `the key ${shown(key)}`)
    checkMessagePack(key)
    checkMessagePack(part)
  }
}

/** Whether a key of a `Map` finds its value in an object too. */
export function isPropertyName(key: unknown): boolean {
  return typeof key === 'string' || typeof key === 'number' || typeof key === 'bigint'
}

/** Names an object whose content is not in its own properties, such as a `RegExp` or a `Blob`. Null for any other. */
export function opaqueKindOf(value: object): string | null {
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (tag === 'Object' || tag === 'Array') return null
  const isBuiltIn = [ArrayBuffer.isView, isBoxedPrimitive, isMap, isNativeError, isPromise, isSet].some((is) =>
    is(value),
  )
  // An application's own class may have a tag too.
  return isBuiltIn || Object.keys(value).length === 0 ? `the ${value.constructor?.name ?? tag}` : null
}

function refusal(format: string, loss: string): TypeError {
  return new TypeError(`${format} cannot represent ${loss}; convert it first`)
}

/** A double keeps every number of at most 15 digits, unless its exponent has three. */
const LONG_NUMBER = /\d[\d.]{15}|\d[eE][+-]?\d{3}/

/** The numbers in a JSON text that get another value when they are parsed and written again. */
export function roundedNumbersIn(json: string): string[] {
  if (!LONG_NUMBER.test(json)) return []
  const rounded: string[] = []
  JSON.parse(json, (_name, part: unknown, { source = '' }: { readonly source?: string } = {}) => {
    if (typeof part === 'number' && significantDigitsOf(source) !== significantDigitsOf(String(part)))
      rounded.push(source)
    return part
  })
  return rounded
}

function significantDigitsOf(number: string): string {
  const digits = number.replace(/[-.]|e.*/gi, '')
  return /[1-9](?:\d*[1-9])?/.exec(digits)?.[0] ?? ''
}

function hasToJson(value: object): value is { toJSON(): unknown } {
  return 'toJSON' in value && typeof value.toJSON === 'function'
}

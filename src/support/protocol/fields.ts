// Validators for decoded slots. Each returns the value with the type that a message declares, or throws `protocol`.

import { SUFFIX_BYTES_MAX } from '../../core/bucket-generation.ts'
import { uniqueString } from '../../core/hex.ts'
import { QuorateError } from '../../errors.ts'

/** The decoded array of one frame or of a nested entry. */
export type Fields = readonly unknown[]

export const NAME_BYTES_MAX = 255
export const BUCKET_BYTES_MAX = 255
/** Messages name a bucket together with its generation. */
export const STORED_NAME_BYTES_MAX: number = BUCKET_BYTES_MAX + SUFFIX_BYTES_MAX
export const KEY_BYTES_MAX = 1024
/** The limit for digests, sync ids, addresses and storage identities. */
export const LABEL_BYTES_MAX = 512
export const DETAIL_BYTES_MAX = 2048
/** A `traceparent`, a space and a `tracestate`. */
export const TRACE_BYTES_MAX: number = 55 + 1 + 512
export const UINT32_MAX = 0xffffffff
/** This leaves room to increment a number within the safe integers. */
export const WHOLE_MAX: number = 2 ** 53 - 2 ** 40

export function reject(at: number, expected: string): never {
  throw new QuorateError('protocol', `malformed frame: field ${at} is not ${expected}`)
}

export function arrayOf(fields: Fields, at: number): Fields {
  const value = fields[at]
  return Array.isArray(value) ? value : reject(at, 'an array')
}

/** A nested array of exactly this length. */
export function tupleAt(fields: Fields, at: number, length: number): Fields {
  const tuple = arrayOf(fields, at)
  exactly(tuple, length)
  return tuple
}

export function listAt<T>(fields: Fields, at: number, parse: (list: Fields, at: number) => T): T[] {
  const list = arrayOf(fields, at)
  const parsed = new Array<T>(list.length)
  for (let i = 0; i < list.length; i++) parsed[i] = parse(list, i)
  return parsed
}

/** Returns the list itself, after each of its items has passed `check`. */
export function checked(list: Fields, check: (list: Fields, at: number) => unknown): Fields {
  for (let i = 0; i < list.length; i++) check(list, i)
  return list
}

export function boolean(fields: Fields, at: number): boolean {
  const value = fields[at]
  return typeof value === 'boolean' ? value : reject(at, 'a boolean')
}

/** An integer from 0 to `max`. */
export function integer(fields: Fields, at: number, max: number = UINT32_MAX): number {
  const value = fields[at]
  // Number.isInteger accepts -0, but no encoder writes it for a count.
  if (typeof value !== 'number' || !Number.isInteger(value) || value < 0 || value > max || Object.is(value, -0)) {
    return reject(at, `an integer up to ${max}`)
  }
  return value
}

/** A finite number from 0 to 2^53 − 1: times and durations. */
export function amount(fields: Fields, at: number): number {
  const value = fields[at]
  if (typeof value !== 'number' || !(value >= 0 && value <= Number.MAX_SAFE_INTEGER) || Object.is(value, -0)) {
    return reject(at, 'a non-negative number up to 2^53 - 1')
  }
  return value
}

export function text(fields: Fields, at: number, bytesMax: number, bytesMin: number = 0): string {
  const value = fields[at]
  if (typeof value !== 'string') return reject(at, 'text')
  const length = value.length
  if (length < bytesMin || length > bytesMax) return reject(at, `text of ${bytesMin} to ${bytesMax} bytes`)
  if (length * 3 > bytesMax && Buffer.byteLength(value) > bytesMax) return reject(at, `text up to ${bytesMax} bytes`)
  // Received text is always valid UTF-8, but a lone surrogate in outgoing text would be altered by encoding.
  if (!value.isWellFormed()) return reject(at, 'well-formed text')
  return value
}

export function textOrNull(fields: Fields, at: number, bytesMax: number): string | null {
  return fields[at] === null ? null : text(fields, at, bytesMax)
}

type TextParser = (fields: Fields, at: number) => string

const RECURRING_MAX = 256

/**
 * For a slot that has the same few values in nearly all messages. Each value is checked once and then interned, so that
 * the comparisons and lookups that follow work by pointer.
 */
export function recurring(parse: TextParser): TextParser {
  const known = new Map<unknown, string>()
  return (fields, at) => {
    let value = known.get(fields[at])
    if (value !== undefined) return value
    value = uniqueString(parse(fields, at))
    if (known.size >= RECURRING_MAX) known.clear()
    known.set(value, value)
    return value
  }
}

export function label(fields: Fields, at: number): string {
  return text(fields, at, LABEL_BYTES_MAX)
}

/** A view on the frame, not a copy. */
export function binary(fields: Fields, at: number): Uint8Array {
  const value = fields[at]
  return value instanceof Uint8Array ? value : reject(at, 'binary')
}

const HASH = /^[0-9a-f]{16}$/

/** A 64-bit hash as 16 hex digits. */
export function hash(fields: Fields, at: number): string {
  const value = fields[at]
  return typeof value === 'string' && HASH.test(value) ? value : reject(at, 'a hash')
}

/** One value of a closed list, sent as its index. */
export function enumValue<W extends string | number>(fields: Fields, at: number, allowed: readonly W[]): W {
  return allowed[integer(fields, at, allowed.length - 1)] ?? reject(at, 'a known enum value')
}

export function exactly(fields: Fields, length: number): void {
  if (fields.length !== length) {
    throw new QuorateError('protocol', `malformed frame: ${fields.length} fields instead of ${length}`)
  }
}

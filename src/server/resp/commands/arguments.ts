// Reads the arguments of commands. Each function throws the `ReplyError` that Redis would send, or one that names
// Quorate's own limit.

import { isUtf8 } from 'node:buffer'
import { isInt64, parseInt64 } from '../../../extensions/key-commands/model/steps.ts'
import { type Content, NO_META } from '../../../core/causality/version.ts'
import { checkContent, checkKey } from '../../service/checks.ts'
import { KEY_BYTES_MAX, TTL_SECONDS_MAX } from '../../service/limits.ts'
import { BINARY_KEY_BYTES_MAX, nameOfKey } from '../../../support/binary-keys.ts'
import type { Context } from '../draft.ts'
import { errorOfRejected } from '../failures.ts'
import type { Words } from '../parser.ts'
import { OrdinaryError, ReplyError } from '../reply.ts'

export const SYNTAX: ReplyError = new ReplyError('ERR syntax error')
export const NOT_AN_INTEGER: ReplyError = new OrdinaryError('ERR value is not an integer or out of range')

export const OVERFLOW: ReplyError = new OrdinaryError('ERR increment or decrement would overflow')
export const WRONG_TYPE: ReplyError = new ReplyError(
  'WRONGTYPE Operation against a key holding the wrong kind of value',
)

const NOTHING: Buffer = Buffer.alloc(0)
/** How much of a word an error repeats. No name of a command or option is longer. */
export const QUOTED_BYTES_MAX = 128

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`)
}

/** A name or an option, in lower case. */
export function wordOf(word: Buffer = NOTHING): string {
  return word.toString('latin1', 0, QUOTED_BYTES_MAX).toLowerCase()
}

export function quoted(word: Buffer = NOTHING, bytesMax: number = QUOTED_BYTES_MAX): string {
  return word.toString('utf8', 0, bytesMax)
}

export function integerOf(word: Buffer = NOTHING): bigint {
  const value = parseInt64(wordOf(word))
  if (value === null) throw NOT_AN_INTEGER
  return value
}

/** The count of SPOP, ZPOPMIN and ZPOPMAX. Null if there is none. */
export function popCountOf(words: Words): number | null {
  if (words.length > 3) throw SYNTAX
  if (words.length < 3) return null
  const count = parseInt64(wordOf(words[2])) ?? -1n
  if (count < 0n) throw new ReplyError('ERR value is out of range, must be positive')
  return Number(count)
}

export function cursorOf(word: Buffer | undefined): number {
  const cursor = wordOf(word)
  if (!/^\d{1,20}$/.test(cursor) || BigInt(cursor) >= 2n ** 64n) throw new ReplyError('ERR invalid cursor')
  return Number(cursor)
}

/** The name under which a key is stored. */
export function keyOf(word: Buffer = NOTHING): string {
  if (word.length > BINARY_KEY_BYTES_MAX && !isUtf8(word))
    throw new ReplyError(
      `ERR a key has at most ${KEY_BYTES_MAX} bytes as it is stored, or ${BINARY_KEY_BYTES_MAX} if it is not UTF-8 (got ${word.length})`,
    )
  const key = nameOfKey(word)
  const rejection = checkKey(key)
  if (rejection !== null) throw errorOfRejected(rejection)
  return key
}

export function contentOf(bytes: Buffer | undefined, { limits }: Context): Content {
  const content = { contentType: 'application/octet-stream', meta: NO_META, bytes: bytes ?? NOTHING }
  const rejection = checkContent(content, { valueBytesMax: limits.valueBytesMax, metaBytesMax: 0 })
  if (rejection !== null) throw errorOfRejected(rejection)
  return content
}

export type TimeUnit = 'ex' | 'px' | 'exat' | 'pxat'

export function isTimeUnit(word: string): word is TimeUnit {
  return word === 'ex' || word === 'px' || word === 'exat' || word === 'pxat'
}

export interface Expiry {
  /** The fields of a step. */
  readonly fields: { readonly ttlMs: number | null; readonly expiresAtMs: number | null }
  /** Whether the expiry has already passed, in which case the command deletes the key. */
  readonly isPast: boolean
}

export const NO_EXPIRY: Expiry = { fields: { ttlMs: null, expiresAtMs: null }, isPast: false }

export function invalidExpiry([name]: Words): ReplyError {
  return new ReplyError(`ERR invalid expire time in '${wordOf(name)}' command`)
}

export function expiryOf(amount: bigint, unit: TimeUnit, words: Words, { node }: Context): Expiry {
  const nowMs = BigInt(Math.floor(node.nowMs()))
  const ms = unit === 'ex' || unit === 'exat' ? amount * 1000n : amount
  const isRelative = unit === 'ex' || unit === 'px'
  if (!isInt64(ms) || (isRelative && !isInt64(ms + nowMs))) throw invalidExpiry(words)
  const ttlMs = Number(isRelative ? ms : ms - nowMs)
  if (ttlMs > TTL_SECONDS_MAX * 1000)
    return { fields: { ttlMs: TTL_SECONDS_MAX * 1000, expiresAtMs: null }, isPast: false }
  // Conditions compare this expiry with that of a live value, so any time in the past gives the same result.
  if (ttlMs <= 0) return { fields: { ttlMs: null, expiresAtMs: 1 }, isPast: true }
  return { fields: isRelative ? { ttlMs, expiresAtMs: null } : { ttlMs: null, expiresAtMs: Number(ms) }, isPast: false }
}

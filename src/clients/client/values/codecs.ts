// The built-in codecs, which convert between a bucket's values and stored bytes. Each refuses a value of another kind
// whose bytes it could decode by accident (`stored-forms.ts`).

import { Blob } from 'node:buffer'
import { ownedBytes } from '../../../owned.ts'
import { isAnyArrayBuffer, isDataView, isDate, isNativeError, isRegExp, isSharedArrayBuffer } from 'node:util/types'
import { Packr } from 'msgpackr'
import { unpack } from '../../../support/message-pack.ts'
import { invalid, shown } from '../arguments.ts'
import type { Fields } from '../operations.ts'
import {
  digitsOf,
  INCREMENT_TYPE,
  isCompressed,
  isMessagePackType,
  isOneCharacter,
  isPrintable,
  isTextType,
  type Labels,
} from './stored-forms.ts'
import type { Codec, CodecName } from '../api/types.ts'

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
// Without records the output is standard MessagePack, which other languages can read.
const packr = new Packr({ useRecords: false, mapsAsObjects: true, copyBuffers: true })

const BINARY_TYPE = 'application/octet-stream'
const UINT_8 = 0xcc

/** A callback that gets a description of a part of a value that the codec cannot store exactly. */
export type OnLoss = (loss: string) => void

/**
 * A codec that reports what it cannot store. Only a built-in codec gets `onLoss`, because an application's `encode` may
 * give a second argument another meaning.
 */
export interface BuiltInCodec<T> extends Codec<T> {
  encode(value: T, onLoss?: OnLoss): Uint8Array | string
}

const CODECS: Readonly<Record<CodecName, BuiltInCodec<unknown>>> = {
  json: {
    contentType: 'application/json',
    encode: encodeJson,
    decode: decodeJson,
  },
  text: {
    contentType: 'text/plain; charset=utf-8',
    encode(value) {
      if (typeof value === 'string' && value.isWellFormed()) return value
      throw new TypeError(`the text codec takes a string of valid Unicode (got ${shown(value)})`)
    },
    decode: decodeText,
  },
  bytes: {
    contentType: BINARY_TYPE,
    encode(value) {
      if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
      throw new TypeError(`the bytes codec takes a Uint8Array (got ${shown(value)})`)
    },
    // A copy, because several callers may share one response, and a small value should not keep a whole batch alive.
    decode: ownedBytes,
  },
  msgpack: {
    contentType: 'application/msgpack',
    encode: encodeMessagePack,
    decode: decodeMessagePack,
  },
}

export function encodeJson(value: unknown, onLoss?: OnLoss): string {
  let loss: string | null = null
  const text: string | undefined = JSON.stringify(value, function (this: Fields, name: string, part: unknown) {
    refuseLossy(part)
    loss ??= jsonLossOf(this, name, part)
    return part
  })
  if (text === undefined) throw new TypeError(`JSON cannot represent ${shown(value)}`)
  if (loss !== null) onLoss?.(loss)
  return text
}

/**
 * Describes what JSON loses of `holder[name]`, or returns null. `part` is that value after `toJSON`. An undefined
 * property is no loss, because it reads back the same.
 */
function jsonLossOf(holder: Fields, name: string, part: unknown): string | null {
  if (typeof part === 'string' || typeof part === 'boolean' || Number.isFinite(part)) return null
  const isElement = Array.isArray(holder)
  const lost = (what: string, fate: string): string => {
    const place = isElement ? ` at index ${name}` : ` in the property ${shown(name)}`
    return `${what}${name === '' ? '' : place} is ${fate}`
  }
  if (typeof part === 'number') return lost(String(part), 'stored as null')
  if (part === null) return isDate(holder[name]) ? lost('an invalid Date', 'stored as null') : null
  if (part === undefined) return isElement ? lost('undefined', 'stored as null') : null
  if (typeof part === 'function' || typeof part === 'symbol')
    return lost(`a ${typeof part}`, isElement ? 'stored as null' : 'left out')
  if (isRegExp(part) || isAnyArrayBuffer(part) || part instanceof Blob)
    return lost(`the ${part.constructor.name}`, 'stored as {}')
  const given = holder[name]
  if (ArrayBuffer.isView(given))
    return lost(`the ${given.constructor.name}`, isDataView(given) ? 'stored as {}' : 'stored as a plain object')
  return isNativeError(part) ? lost('an Error', 'stored without its message') : null
}

function decodeJson(bytes: Uint8Array, { contentType }: Labels): unknown {
  if (bytes.length === 1 && isMessagePackType(contentType)) throw new TypeError('it is MessagePack')
  const digits = digitsOf(bytes)
  return digits === null ? JSON.parse(utf8.decode(bytes)) : integerIn(digits, contentType)
}

/**
 * Parses an integer. A sum beyond 2^53 is a bigint, as `increment` returns it. A large number that JSON.stringify wrote
 * stays a number.
 */
function integerIn(digits: string, contentType: string): number | bigint {
  const number = Number(digits)
  const isFromJson = contentType !== INCREMENT_TYPE && String(number) === digits
  return Number.isSafeInteger(number) || isFromJson ? number : BigInt(digits)
}

function decodeText(bytes: Uint8Array, labels: Labels): string {
  if (isMessagePackType(labels.contentType)) throw new TypeError('it is MessagePack')
  const text = utf8.decode(bytes)
  if (isCompressed(bytes, labels)) throw new TypeError('it is compressed')
  return text
}

function encodeMessagePack(value: unknown, onLoss?: OnLoss): Uint8Array {
  if (typeof value === 'function') throw new TypeError('MessagePack cannot represent a function')
  checkParts(value, onLoss)
  const bytes = packr.pack(value)
  // The shortest form of 50 is the text "2", which a node would increment to "3". The next longer form is not text.
  return isOneCharacter(bytes) ? Uint8Array.of(UINT_8, ...bytes) : bytes
}

/**
 * Refuses or reports the parts of a value that MessagePack would lose. msgpackr writes one byte for each element of a
 * typed array, nothing for a DataView, and undefined for a function.
 */
function checkParts(value: unknown, onLoss: OnLoss | undefined): void {
  if (typeof value === 'function') onLoss?.('a function in it is stored as undefined')
  if (typeof value !== 'object' || value === null) return
  if (value instanceof Promise || value instanceof Blob || isSharedArrayBuffer(value))
    onLoss?.(`a ${value.constructor.name} is stored as {}`)
  if (ArrayBuffer.isView(value)) {
    if ('BYTES_PER_ELEMENT' in value && value.BYTES_PER_ELEMENT === 1) return
    throw new TypeError(`MessagePack cannot represent a ${value.constructor.name}; use an array or a Uint8Array`)
  }
  if ('toJSON' in value) return
  const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set
  for (const part of isCollection ? value.values() : Object.values(value)) checkParts(part, onLoss)
}

function decodeMessagePack(bytes: Uint8Array, labels: Labels): unknown {
  const { contentType } = labels
  if (isTextType(contentType) && isPrintable(bytes)) {
    const digits = digitsOf(bytes)
    if (digits === null) throw new TypeError('it is text')
    return integerIn(digits, contentType)
  }
  if (contentType === BINARY_TYPE && isOneCharacter(bytes))
    throw new TypeError('it is one character, which could be text or a number')
  return unpack(packr, bytes)
}

/** Throws for a Map, a Set or a Promise, which `JSON.stringify` would silently write as `{}`. */
function refuseLossy(value: unknown): void {
  if (value instanceof Map || value instanceof Set || value instanceof Promise)
    throw new TypeError(`JSON cannot represent a ${value.constructor.name}; convert it, or use a codec of your own`)
}

export function codecOf<T>(codec: CodecName | Codec<T> = 'json'): BuiltInCodec<T> {
  // The caller's type parameter is a claim about the stored values, which a built-in codec cannot check.
  if (typeof codec === 'string' && Object.hasOwn(CODECS, codec)) return CODECS[codec] as Codec<T>
  if (typeof codec === 'object' && typeof codec?.encode === 'function' && typeof codec.decode === 'function')
    return codec
  const names = Object.keys(CODECS).join(', ')
  throw invalid(`codec must be one of: ${names}, or an object with encode and decode (got ${shown(codec)})`)
}

// The built-in codecs, which convert between a bucket's values and stored bytes. Each refuses a value of another kind
// whose bytes it could decode by accident (`stored-forms.ts`), and one that it would store as something else
// (`losses.ts`).

import { ownedBytes } from '../../../owned.ts'
import { Packr } from 'msgpackr'
import { unpack } from '../../../support/message-pack.ts'
import { checkHeaderText, invalid, shown } from '../arguments.ts'
import { checkJsonPart, checkMessagePack } from './losses.ts'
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
// Without records the output is standard MessagePack, which other languages can read. Without `variableMapSize`,
// an object could have only 65,535 keys.
const packr = new Packr({ useRecords: false, variableMapSize: true, mapsAsObjects: true, copyBuffers: true })

const BINARY_TYPE = 'application/octet-stream'
const UINT_8 = 0xcc

const CODECS: Readonly<Record<CodecName, Codec<unknown>>> = {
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

export function encodeJson(value: unknown): string {
  const text: string | undefined = JSON.stringify(value, checkJsonPart)
  if (text === undefined) throw new TypeError(`JSON cannot represent ${shown(value)}`)
  return text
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

function encodeMessagePack(value: unknown): Uint8Array {
  checkMessagePack(value)
  const bytes = packr.pack(value)
  // The shortest form of 50 is the text "2", which a node would increment to "3". The next longer form is not text.
  return isOneCharacter(bytes) ? Uint8Array.of(UINT_8, ...bytes) : bytes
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

export function codecOf<T>(codec: CodecName | Codec<T> = 'json'): Codec<T> {
  // The caller's type parameter is a claim about the stored values, which a built-in codec cannot check.
  if (typeof codec === 'string' && Object.hasOwn(CODECS, codec)) return CODECS[codec] as Codec<T>
  if (typeof codec === 'object' && typeof codec?.encode === 'function' && typeof codec.decode === 'function') {
    checkHeaderText("the codec's contentType", codec.contentType ?? undefined)
    return codec
  }
  const names = Object.keys(CODECS).join(', ')
  throw invalid(`codec must be one of: ${names}, or an object with encode and decode (got ${shown(codec)})`)
}

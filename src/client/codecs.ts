// The built-in codecs, which convert between a bucket's values and stored bytes.

import { Packr } from 'msgpackr'
import { unpack } from '../message-pack.ts'
import { invalid, shown } from './arguments.ts'
import type { Codec, CodecName } from './types.ts'

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
// Without records the output is standard MessagePack, which other languages can read.
const packr = new Packr({ useRecords: false, mapsAsObjects: true, copyBuffers: true })

const CODECS: Readonly<Record<CodecName, Codec<unknown>>> = {
  json: {
    contentType: 'application/json',
    encode(value) {
      const text: string | undefined = JSON.stringify(value, refuseLossy)
      if (text === undefined) throw new TypeError(`JSON cannot represent ${shown(value)}`)
      return text
    },
    decode: (bytes): unknown => JSON.parse(utf8.decode(bytes)),
  },
  text: {
    contentType: 'text/plain; charset=utf-8',
    encode(value) {
      if (typeof value === 'string' && value.isWellFormed()) return value
      throw new TypeError(`the text codec takes a string of valid Unicode (got ${shown(value)})`)
    },
    decode: (bytes) => utf8.decode(bytes),
  },
  bytes: {
    contentType: 'application/octet-stream',
    encode(value) {
      if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
      throw new TypeError(`the bytes codec takes a Uint8Array (got ${shown(value)})`)
    },
    // A copy, because several callers may share one response, and a small value should not keep a whole batch alive.
    decode: (bytes) => Buffer.from(bytes),
  },
  msgpack: {
    contentType: 'application/msgpack',
    encode: (value) => packr.pack(value),
    decode: (bytes): unknown => unpack(packr, bytes),
  },
}

/** `JSON.stringify` writes a Map or a Set as `{}`, which would lose its contents without an error. */
function refuseLossy(_name: string, value: unknown): unknown {
  if (value instanceof Map || value instanceof Set || value instanceof Promise)
    throw new TypeError(`JSON cannot represent a ${value.constructor.name}; convert it, or use a codec of your own`)
  return value
}

export function codecOf<T>(codec: CodecName | Codec<T> = 'json'): Codec<T> {
  // The caller's type parameter is a claim about the stored values, which a built-in codec cannot check.
  if (typeof codec === 'string' && Object.hasOwn(CODECS, codec)) return CODECS[codec] as Codec<T>
  if (typeof codec === 'object' && typeof codec?.encode === 'function' && typeof codec.decode === 'function')
    return codec
  const names = Object.keys(CODECS).join(', ')
  throw invalid(`codec must be one of: ${names}, or an object with encode and decode (got ${shown(codec)})`)
}

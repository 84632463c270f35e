// Tells what kind of value some stored bytes are, so that a codec does not mistake them for one of its own.
//
// The bytes alone cannot tell: an increment stores 1 as the text "1", which is also the MessagePack for 49. Neither can
// the content type alone, because a caller may label a value as it likes, an increment keeps the label, and the Redis
// port labels everything as binary. So the content type decides only where the bytes have more than one reading.

import { isUtf8 } from 'node:buffer'
import { brotliDecompressSync, inflateRawSync, inflateSync } from 'node:zlib'
import type { Sibling } from '../api/types.ts'
import { type Content, NO_META, type StoredSibling } from '../operations.ts'

/** What a codec is told about a value besides its bytes. */
export type Labels = Pick<Sibling<unknown>, 'contentType' | 'contentEncoding'>

/** The content type of a key that an increment has created. */
export const INCREMENT_TYPE = 'text/plain'

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/
const INTEGER_BYTES_MAX = 20
/** The content types of text. They include the form type, which `curl -d` sends by default. */
const TEXT_TYPE = /^(?:text\/|application\/(?:(?:[^;]*\+)?json|x-www-form-urlencoded)\s*(?:;|$))/i
const MESSAGE_PACK_TYPE = /^[^;]*(?:msgpack|messagepack)/i

/** The text of a value that an increment would take for an integer, or null. */
export function digitsOf(bytes: Uint8Array): string | null {
  if (bytes.length > INTEGER_BYTES_MAX) return null
  const text = String.fromCharCode(...bytes)
  return INTEGER.test(text) ? text : null
}

export function isTextType(contentType: string): boolean {
  return TEXT_TYPE.test(contentType)
}

export function isMessagePackType(contentType: string): boolean {
  return MESSAGE_PACK_TYPE.test(contentType)
}

/** Whether the bytes are UTF-8 without control characters, other than tabs and line ends. */
export function isPrintable(bytes: Uint8Array): boolean {
  return isUtf8(bytes) && !/[^\t\n\r\P{Cc}]/u.test(Buffer.from(bytes).toString())
}

/** Whether the value is one printable ASCII character, which MessagePack reads as its code. */
export function isOneCharacter(bytes: Uint8Array): boolean {
  return bytes.length === 1 && isPrintable(bytes)
}

/**
 * The decompressors for encodings whose output may look like text. The other encodings begin with a magic number that
 * is not UTF-8, so no text can be mistaken for them.
 */
const DECOMPRESSORS: Readonly<Record<string, readonly (typeof inflateSync)[]>> = {
  br: [brotliDecompressSync],
  deflate: [inflateSync, inflateRawSync],
}

/** Whether the bytes are compressed as their label says, in an encoding whose output can pass for text. */
export function isCompressed(bytes: Uint8Array, { contentEncoding }: Labels): boolean {
  if (contentEncoding === null) return false
  const outermost = contentEncoding.split(',').at(-1)?.trim() ?? ''
  return (DECOMPRESSORS[outermost] ?? []).some((decompress) => {
    try {
      decompress(bytes, { maxOutputLength: 1 << 16 })
      return true
    } catch (error) {
      return error instanceof Error && 'code' in error && error.code === 'ERR_BUFFER_TOO_LARGE'
    }
  })
}

/** Predicts the sibling that a write of this content will store. The fields that a node assigns are placeholders. */
export function predictedSibling({ bytes, contentType, contentEncoding, meta = NO_META }: Content): StoredSibling {
  const notYet = { version: '', timestamp: new Date(), expiresAt: null }
  return { value: bytes, contentType, contentEncoding: storedEncodingOf(contentEncoding), meta: { ...meta }, ...notYet }
}

/** Normalizes a content encoding as a node does. */
function storedEncodingOf(given: string = ''): string | null {
  const codings = given.split(',').map((coding) => coding.trim().toLowerCase())
  return codings.filter((coding) => coding !== '' && coding !== 'identity').join(', ') || null
}

// Converts between a Redis key, which is any bytes, and the name under which it is stored, which is Unicode text.
//
// A key in UTF-8 is its own name. Any other is stored as `ESCAPE` and its bytes in base64url. A key in UTF-8 that is
// exactly such a name stands for the same key. `ESCAPE` starts with a noncharacter, so no real text does that by chance.

import { isUtf8 } from 'node:buffer'

const NONCHARACTER = '\uFDD0'
const ESCAPE = `${NONCHARACTER}quorate:redis-binary:`

/** The longest key that is not UTF-8 and whose name is within the limit. */
export const BINARY_KEY_BYTES_MAX = 750

export function nameOfKey(key: Buffer): string {
  return isUtf8(key) ? key.toString() : ESCAPE + key.toString('base64url')
}

/** The key as Redis clients see it. A string stands for its UTF-8. */
export function keyOfName(name: string): string | Buffer {
  if (!name.startsWith(ESCAPE)) return name
  const key = Buffer.from(name.slice(ESCAPE.length), 'base64url')
  return nameOfKey(key) === name ? key : name
}

/** Disjoint prefixes of names that together cover all keys that start with `text`. */
export function prefixesOfNames(text: string): readonly string[] {
  if (text === '' || text.startsWith(NONCHARACTER)) return ['']
  const bytes = Buffer.from(text).subarray(0, BINARY_KEY_BYTES_MAX)
  // The base64 of an incomplete group of three bytes depends on the bytes that follow.
  return [text, ESCAPE + bytes.toString('base64url', 0, bytes.length - (bytes.length % 3))]
}

/** Whether the key with this name starts with `text`. Text that spells out `ESCAPE` is compared with the name instead. */
export function keyStartsWith(name: string, text: string): boolean {
  const key = text.startsWith(ESCAPE) ? name : keyOfName(name)
  return typeof key === 'string' ? key.startsWith(text) : key.indexOf(text) === 0
}

// A Redis hash as one value: a JSON array of [field, value] pairs, in the order in which the fields were added. Each field
// and value is a string if it is valid UTF-8, and otherwise {"base64": "…"}. Any other value is a string to Redis clients.

import { valueLengthOf } from '../causality/value-ref.ts'
import { type Content, NO_META } from '../causality/version.ts'

export const HASH_TYPE = 'application/vnd.quorate.hash+json'

/** Whether both values are hashes and the first is smaller, as after `HDEL`. */
export function isSmallerHash(next: Content, held: Content | undefined): boolean {
  return next.contentType === HASH_TYPE && held?.contentType === HASH_TYPE && valueLengthOf(next) < valueLengthOf(held)
}

/** Fields and values are binary strings: each character stands for one byte. */
export type Hash = Map<string, string>

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const ASCII = /^[^\x80-\uffff]*$/

/** Null if the content is not a hash. A hash has at least one field. */
export function decodeHash({ contentType, bytes }: Content): Hash | null {
  if (contentType !== HASH_TYPE) return null
  let pairs: unknown
  try {
    pairs = JSON.parse(utf8.decode(bytes))
  } catch {
    return null
  }
  if (!Array.isArray(pairs)) return null
  const hash: Hash = new Map()
  for (const pair of pairs) {
    const [field = null, value = null] = Array.isArray(pair) && pair.length === 2 ? pair.map(bytesOf) : []
    if (field === null || value === null || hash.has(field)) return null
    hash.set(field, value)
  }
  return hash.size === 0 ? null : hash
}

export function encodeHash(hash: Hash): Content {
  const bytes = Buffer.from(JSON.stringify([...hash].map((pair) => pair.map(jsonOf))))
  return { contentType: HASH_TYPE, meta: NO_META, bytes }
}

function bytesOf(json: unknown): string | null {
  if (typeof json === 'string')
    return ASCII.test(json) ? json : json.isWellFormed() ? Buffer.from(json).toString('latin1') : null
  const base64: unknown = (json as { readonly base64?: unknown } | null)?.base64
  const bytes = typeof base64 === 'string' ? Buffer.from(base64, 'base64') : null
  return bytes && bytes.toString('base64') === base64 ? bytes.toString('latin1') : null
}

function jsonOf(text: string): string | { readonly base64: string } {
  if (ASCII.test(text)) return text
  const bytes = Buffer.from(text, 'latin1')
  const decoded = bytes.toString()
  return bytes.equals(Buffer.from(decoded)) ? decoded : { base64: bytes.toString('base64') }
}
